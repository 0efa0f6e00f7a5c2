//! Estimates whether this machine's cores can carry a cluster.
//!
//! All members share the cores. Forming a cluster and removing a member cost several times what
//! idling does. Once members miss heartbeats they check each other, which adds to the load, and the
//! machine may never recover. So a cluster must leave most of the cores free while it idles.

use std::time::Duration;

use super::Carrier;

/// The share of the cores that an idle cluster may take.
const IDLE_SHARE_MAX: f64 = 1.0 / 3.0;
/// How many times more CPU time an unoptimised member takes.
const UNOPTIMISED: f64 = 20.0;
/// The member timeout at which the costs below were measured.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(5);

/// What decides how large a cluster can be.
#[derive(Clone, Copy, Debug)]
pub struct Capacity {
    /// The cores that this process may use.
    pub cores: usize,
    /// The members' transport.
    pub transport: Carrier,
    /// Whether the members are an optimised build.
    pub is_optimised: bool,
    /// Their member timeout. A shorter one means more heartbeats.
    pub member_timeout: Duration,
}

impl Capacity {
    /// Returns the sizes to run, and a sentence for each that it skips. Only defaults are skipped:
    /// a size that the user asked for gets a warning. `tell` takes the lines for the user.
    pub fn admit(
        self,
        asked: &[u16],
        defaults: &[u16],
        mut tell: impl FnMut(&str),
    ) -> (Vec<usize>, Vec<String>) {
        let (mut sizes, mut skipped) = (Vec::new(), Vec::new());
        for size in if asked.is_empty() { defaults } else { asked }.iter().copied().map(usize::from) {
            match self.shortage(size) {
                Some(why) if asked.is_empty() => {
                    skipped.push(format!("{why}. To try anyway, use --members {size}"));
                    continue;
                }
                Some(why) => tell(&format!("warning: running {why}. The machine may be slow to respond")),
                None => {}
            }
            sizes.push(size);
        }
        skipped.iter().for_each(|why| tell(&format!("skipped {why}")));
        (sizes, skipped)
    }

    /// Says why the cores can't carry this many members, or returns `None` if they can.
    fn shortage(self, members: usize) -> Option<String> {
        // Milliseconds per second and member, fitted to clusters of 10 to 1000 on a 2 GHz Xeon.
        let (base, per_peer) = if self.transport == Carrier::Udp { (0.25, 0.0002) } else { (0.9, 0.0008) };
        let (build, factor) = if self.is_optimised { ("", 1.0) } else { (" unoptimised", UNOPTIMISED) };
        let pace = DEFAULT_TIMEOUT.div_duration_f64(self.member_timeout);
        let idle = members as f64 * (base + per_peer * members as f64) * factor * pace / 1e3;
        let needed = (idle / IDLE_SHARE_MAX).ceil() as usize;
        (needed > self.cores).then(|| {
            format!(
                "{members}{build} members over {}: they take about {idle:.1} cores while idle, so they need \
                 {needed}, and this process has {}",
                self.transport.text(),
                self.cores
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DEFAULTS: [u16; 3] = [100, 300, 1000];

    const fn capacity(cores: usize, transport: Carrier) -> Capacity {
        Capacity { cores, transport, is_optimised: true, member_timeout: DEFAULT_TIMEOUT }
    }

    #[test]
    fn defaults_beyond_the_cores_are_skipped() {
        let sizes = |capacity: Capacity| capacity.admit(&[], &DEFAULTS, |_| ()).0;
        assert_eq!(sizes(capacity(2, Carrier::Udp)), [100, 300, 1000]);
        assert_eq!(sizes(capacity(2, Carrier::Quic)), [100, 300]);
        assert_eq!(sizes(capacity(8, Carrier::Quic)), [100, 300, 1000]);
        assert_eq!(sizes(Capacity { is_optimised: false, ..capacity(2, Carrier::Udp) }), [100]);
        let member_timeout = Duration::from_millis(500);
        assert_eq!(sizes(Capacity { member_timeout, ..capacity(2, Carrier::Udp) }), [100]);
        let why = "1000 members over QUIC: they take about 1.7 cores while idle, so they need 6, and this \
                   process has 2. To try anyway, use --members 1000";
        let mut told = Vec::new();
        let (_, skipped) =
            capacity(2, Carrier::Quic).admit(&[], &DEFAULTS, |line| told.push(line.to_owned()));
        assert_eq!(skipped, [why]);
        assert_eq!(told, [format!("skipped {why}")]);
    }

    #[test]
    fn a_named_size_always_runs() {
        let mut told = String::new();
        let admitted = capacity(1, Carrier::Quic).admit(&[1000], &DEFAULTS, |line| told.push_str(line));
        assert_eq!(admitted, (vec![1000], vec![]));
        assert!(told.starts_with("warning: running 1000 members over QUIC"), "{told}");
    }
}
