//! Raises the thread priority of a voter that serves many members.
//!
//! Every member's lease depends on acks from the seeds. At normal priority, a seed on a busy host
//! can stall for seconds, and then all members lose their leases.
//!
//! If the application opts in, the seed lowers its threads' nice value once it sees many members or
//! many joiners. Joiners count because a mass start can starve the seed before it has admitted
//! them. Over QUIC it can't even count them, so it does not wait.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use crate::member::MemberId;
use crate::message::DatagramBody;
use crate::runtime::alarm;
use crate::time::Timestamp;
use crate::transport::Transport;
use crate::view::View;
use crate::view::reach;

/// Gives a thread 87 times the CPU share of a normal one. A seed needs a tenth of a core while
/// hundreds of members start on its host.
const NICE: i32 = -20;

/// The seed raises its priority above this many members or joiners. With a higher threshold, it
/// could starve before reaching it.
const RAISE_THRESHOLD: usize = 16;
/// How long a discovery request counts as a joiner. They must expire, because `gms doctor` sends
/// them too, each time from a new port.
const JOINER_WINDOW: Duration = Duration::from_secs(5);

/// Decides when to raise the priority, which happens at most once.
#[derive(Debug, Default)]
pub(super) struct SeedPriority {
    pub(super) is_wanted: bool,
    /// The error from raising the priority, until it is logged.
    error: Option<io::Error>,
    /// The senders and times of recent discovery requests.
    joiners: Vec<(SocketAddr, Timestamp)>,
}

impl SeedPriority {
    /// Raises the priority if `me` is a voter among many members. Call it on the member's thread.
    pub(super) fn handle_view(&mut self, view: &View, me: &MemberId, transport: &dyn Transport) {
        if self.is_wanted && view.len() > threshold(transport) && view.is_voter(me) {
            self.raise(transport);
        }
        // Warn only in a large cluster. A small one works well enough at normal priority.
        if reach::is_large(view)
            && let Some(error) = self.error.take()
            && !is_real_time()
        {
            tracing::warn!(
                target: "gms::warning",
                "this voter of a large cluster lacks the highest priority ({error}), so a busy host can cost all members \
                 their leases: set LimitNICE={NICE} in the systemd unit, or grant CAP_SYS_NICE"
            );
        }
    }

    /// Counts joiners, and raises the priority if there are many.
    pub(super) fn handle_datagram(
        &mut self,
        now: Timestamp,
        from: SocketAddr,
        body: &DatagramBody,
        transport: &dyn Transport,
    ) {
        if self.is_wanted && matches!(body, DatagramBody::FindCoordinator { .. }) {
            self.joiners.retain(|(joiner, at)| *joiner != from && now.since(*at) < JOINER_WINDOW);
            self.joiners.push((from, now));
            if self.joiners.len() > threshold(transport) {
                self.raise(transport);
            }
        }
    }

    fn raise(&mut self, transport: &dyn Transport) {
        *self = Self { error: raise_this_thread().err(), ..Self::default() };
        // All threads have the same limit, so the other threads' errors add nothing.
        let raise = || drop(raise_this_thread());
        transport.run_on_threads(raise);
        alarm::run(raise);
    }
}

fn threshold(transport: &dyn Transport) -> usize {
    // A joiner is heard only after its handshake. A starved seed begins hundreds before it ends one,
    // and meanwhile the other seeds' heartbeats wait in its socket.
    if transport.needs_handshakes() { 0 } else { RAISE_THRESHOLD }
}

fn raise_this_thread() -> io::Result<()> {
    // Elsewhere the nice value belongs to the whole process.
    if !crate::platform::IS_LINUX {
        return Err(io::ErrorKind::Unsupported.into());
    }
    // Any other value is the operator's choice.
    if rustix::process::getpriority_process(None)? != 0 {
        return Ok(());
    }
    lowest_allowed(|nice| Ok(rustix::process::setpriority_process(None, nice)?))
}

/// Sets the lowest nice value that the system allows. Fails unless that is [`NICE`].
fn lowest_allowed(mut set: impl FnMut(i32) -> io::Result<()>) -> io::Result<()> {
    set(NICE).inspect_err(|_| _ = (NICE + 1..0).any(|nice| set(nice).is_ok()))
}

/// Whether this thread outranks every nice value. Field 18 of `proc_pid_stat(5)` is negative then.
fn is_real_time() -> bool {
    let stat = std::fs::read_to_string("/proc/thread-self/stat").unwrap_or_default();
    stat.rsplit_once(") ").and_then(|(_, rest)| rest.split(' ').nth(15)).is_some_and(|it| it.starts_with('-'))
}

#[cfg(all(test, target_os = "linux", not(gms_portable)))]
mod tests {
    use std::thread;

    use rustix::process::{getpriority_process, setpriority_process};

    use super::*;
    use crate::message::{Asked, Zeros};
    use crate::testing::{addr, at, id, large_view, seeds_of};
    use crate::transport::memory::MemoryNetwork;

    #[test]
    #[ignore = "needs root"]
    fn only_a_willing_seed_of_many_rises() {
        thread::spawn(|| setpriority_process(None, NICE)).join().unwrap().expect("needs CAP_SYS_NICE");
        for (is_wanted, size, me, before, after) in [
            (true, 17, 0, 0, NICE),
            (false, 17, 0, 0, 0),
            (true, 16, 0, 0, 0),
            (true, 17, 5, 0, 0),
            (true, 17, 0, 3, 3),
        ] {
            let member = thread::spawn(move || {
                setpriority_process(None, before).unwrap();
                let transport = MemoryNetwork::new().bind(addr(0));
                let mut priority = SeedPriority { is_wanted, ..SeedPriority::default() };
                priority.handle_view(&large_view(size, 3, 3), &id(me), &transport);
                (getpriority_process(None).unwrap(), is_real_time())
            });
            assert_eq!(member.join().unwrap(), (after, false));
        }
    }

    #[test]
    fn a_seed_rises_for_many_joiners_at_once() {
        let question = DatagramBody::FindCoordinator {
            cluster_name: "test".into(),
            asker: id(1),
            asked: Asked::default(),
            seeds: seeds_of(3),
            padding: Zeros::default(),
        };
        // How many ask twice, the milliseconds between questions, and whether the seed rises.
        for (joiners, pause, rises) in [(17, 100, true), (16, 0, false), (100, 1_000, false)] {
            let transport = MemoryNetwork::new().bind(addr(0));
            let mut priority = SeedPriority { is_wanted: true, ..SeedPriority::default() };
            for (count, n) in (0..).zip((0..joiners).flat_map(|n| [n, n])) {
                priority.handle_datagram(at(count * pause), addr(n), &question, &transport);
            }
            assert_eq!(!priority.is_wanted, rises, "{joiners}");
        }
    }

    #[test]
    fn a_seed_takes_what_its_limit_allows() {
        for (limit, is_enough) in [(-20, true), (-10, false), (0, false)] {
            let mut value = 0;
            let outcome = lowest_allowed(|nice| {
                value = Some(nice).filter(|nice| *nice >= limit).ok_or(io::ErrorKind::PermissionDenied)?;
                Ok(())
            });
            assert_eq!((value, outcome.is_ok()), (limit, is_enough));
        }
    }
}
