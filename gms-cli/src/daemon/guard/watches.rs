//! Keeps peers from seeing this member's death before its job's program has ended.
//!
//! Peers hold idle connections to this member, the *watches*. They take an orderly close as proof that the
//! program has ended, and take its job over at once. So the *guardians*, the helper processes that kill the
//! program, must keep those connections open if the member dies.
//!
//! The member puts them all on a shared [`Shelf`], so a guardian holds each one even if it is frozen or
//! starts later. A client, such as `gms lead --at`, does the same with its connection to its member.

use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::net::sockopt::set_socket_linger;
use rustix::net::{AddressFamily, SendFlags, send};

use super::descriptors::{self, Shelf};
use crate::platform::{NOSIGNAL, socket_domain};

/// What the end of a connection tells the other side.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) enum CloseProves {
    /// The program can't write any more.
    #[default]
    ProgramEnded,
    /// Nothing: a process of the program may outlive the guardians.
    Nothing,
}

impl CloseProves {
    /// Sets it for all connections in the `queue` of [`Watches`], from another process.
    pub(super) fn apply_to_all(self, queue: impl AsFd) {
        descriptors::peek(queue).iter().flatten().for_each(|connection| self.apply_to(connection));
    }

    /// Errors say that the connection has ended already.
    //= docs/protocol.md#fd-35
    //= docs/protocol.md#cl-4
    fn apply_to(self, connection: &OwnedFd) {
        let _ = if socket_domain(connection) == Ok(AddressFamily::UNIX) {
            // A client's connection: `-` tells its member that a close proves nothing, and `+` takes that back.
            let byte = if self == Self::ProgramEnded { b"+" } else { b"-" };
            send(connection, byte, SendFlags::DONTWAIT | NOSIGNAL).map(drop)
        } else {
            // The last holder's kernel then sends a reset in place of FIN.
            set_socket_linger(connection, (self == Self::Nothing).then_some(Duration::ZERO))
        };
    }
}

/// The watch connections that this member has accepted. A process that holds its descriptor keeps them open.
#[derive(Debug)]
pub(crate) struct Watches {
    shelf: Shelf,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// Copies of what is on the shelf.
    connections: Vec<OwnedFd>,
    /// What their close proves at present.
    meaning: CloseProves,
    /// How many programs run.
    runs: usize,
}

impl Watches {
    pub(crate) fn new() -> io::Result<Self> {
        Ok(Self { shelf: Shelf::new(&[])?, state: Mutex::default() })
    }

    /// Adds a connection, and drops those that have hung up. It never blocks. After an error, the others stay open.
    pub(crate) fn keep(&self, connection: BorrowedFd<'_>) -> io::Result<()> {
        let mut state = self.state();
        state.connections.retain(|connection| !has_hung_up(connection));
        let copy = connection.try_clone_to_owned()?;
        if state.meaning == CloseProves::Nothing {
            state.meaning.apply_to(&copy);
        }
        self.shelf.put(&state.connections.iter().chain([&copy]).map(AsFd::as_fd).collect::<Vec<_>>())?;
        state.connections.push(copy);
        Ok(())
    }

    /// Sets what the close of these and all later connections proves.
    pub(super) fn mark(&self, meaning: CloseProves) {
        let mut state = self.state();
        if std::mem::replace(&mut state.meaning, meaning) != meaning {
            state.connections.iter().for_each(|connection| meaning.apply_to(connection));
        }
    }

    /// Call it before a program starts.
    pub(super) fn begin_run(&self) {
        self.state().runs += 1;
    }

    /// Call it when a program and all its descendants have ended. Another one may have escaped processes that
    /// only its guardian knows of yet, so the connections count as proof again only after the last.
    pub(super) fn end_run(&self) {
        let mut state = self.state();
        state.runs -= 1;
        if state.runs == 0 {
            drop(state);
            self.mark(CloseProves::ProgramEnded);
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl AsFd for Watches {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.shelf.queue.as_fd()
    }
}

fn has_hung_up(connection: &OwnedFd) -> bool {
    let mut polled = [PollFd::new(connection, PollFlags::empty())];
    poll(&mut polled, Some(&Timespec::default())).is_ok() && polled[0].revents().contains(PollFlags::HUP)
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;
    use std::net::{Shutdown, TcpListener, TcpStream};
    use std::os::unix::net::UnixStream;

    use super::*;

    /// The watcher's end of a connection that nobody but `watches` keeps open.
    fn watcher(watches: &Watches) -> io::Result<UnixStream> {
        let (watcher, accepted) = UnixStream::pair().unwrap();
        watches.keep(accepted.as_fd()).map(|()| watcher)
    }

    fn ends_within(mut watcher: &UnixStream, time: Duration) -> bool {
        watcher.set_read_timeout(Some(time)).unwrap();
        watcher.read(&mut [0]).is_ok()
    }

    #[test]
    fn a_guardian_holds_earlier_and_later_connections() {
        let watches = Watches::new().unwrap();
        let earlier = watcher(&watches).unwrap();
        let guardian = watches.as_fd().try_clone_to_owned().unwrap();
        let both = [earlier, watcher(&watches).unwrap()];
        drop(watches);
        assert!(!both.iter().any(|watcher| ends_within(watcher, Duration::from_millis(10))));
        drop(guardian);
        assert!(both.iter().all(|watcher| ends_within(watcher, Duration::from_mins(1))));
    }

    #[test]
    fn the_end_of_one_run_proves_nothing_about_another() {
        let watches = Watches::new().unwrap();
        (0..2).for_each(|_| watches.begin_run());
        watches.mark(CloseProves::Nothing);
        for expected in [CloseProves::Nothing, CloseProves::ProgramEnded] {
            watches.end_run();
            assert_eq!(watches.state().meaning, expected);
        }
    }

    #[test]
    fn connections_that_hung_up_are_dropped() {
        let watches = Watches::new().unwrap();
        for _ in 0..1000 {
            watcher(&watches).unwrap().shutdown(Shutdown::Both).unwrap();
        }
        assert_eq!(watches.state().connections.len(), 1);
        assert_eq!(rustix::io::ioctl_fionread(&watches), Ok(1), "one message waits");
    }

    #[test]
    fn one_too_many_costs_no_other_connection() {
        let watches = Watches::new().unwrap();
        let first = watcher(&watches).unwrap();
        let (_watcher, other) = UnixStream::pair().unwrap();
        (1..descriptors::MAX).for_each(|_| watches.keep(other.as_fd()).unwrap());
        watcher(&watches).unwrap_err();
        let _guardian = watches.as_fd().try_clone_to_owned().unwrap();
        drop(watches);
        assert!(!ends_within(&first, Duration::from_millis(10)));
    }

    #[test]
    //= docs/protocol.md#fd-35
    fn a_watch_without_proof_ends_with_a_reset() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        for (is_lifted, expected) in [(false, Err(io::ErrorKind::ConnectionReset)), (true, Ok(0))] {
            let watches = Watches::new().unwrap();
            let watcher = || {
                let watcher = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
                watches.keep(listener.accept().unwrap().0.as_fd()).unwrap();
                watcher
            };
            let earlier = watcher();
            watches.mark(CloseProves::Nothing);
            let both = [earlier, watcher()];
            if is_lifted {
                CloseProves::ProgramEnded.apply_to_all(&watches);
            }
            drop(watches);
            for mut watcher in both {
                assert_eq!(watcher.read(&mut [0]).map_err(|error| error.kind()), expected);
            }
        }
    }
}
