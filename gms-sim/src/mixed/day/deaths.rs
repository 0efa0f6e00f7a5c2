//! Draws the opening of a generated scenario: members die while a majority of the voters works.
//!
//! Random faults soon leave no connected majority, and then no deadline for a removal applies. So
//! the opening spares one majority. Any other member may die, the coordinator too. The first deaths
//! happen on a sound network, and the later ones among bad links and starved hosts.

use std::time::Duration;

use crate::network::{Host, StreamMode};
use crate::scenario::{Fault, Step};

use super::Day;

/// How many times members die.
const DEATHS: usize = 12;
/// How many of those come before the first bad link or starved host.
const UNDISTURBED: usize = 4;
/// How long a silent member stays away, in thousandths of the member timeout. Most deadlines have
/// passed by then.
const SILENT_FOR: u64 = 2_300;

// A `Day` builds one random scenario. Its first `seeds` hosts vote, and `wait` takes a range in
// thousandths of the member timeout.
impl Day {
    /// Draws the opening, and returns its length. All hosts run again at its end.
    pub(in crate::mixed) fn deaths(&mut self) -> Duration {
        let spared = self.rng.choose_multiple(0..self.seeds, self.seeds / 2 + 1);
        // Each host that may die, with the time from which it is a member again.
        let mut mortal: Vec<(Duration, Host)> = (0..self.hosts)
            .filter(|host| !spared.contains(host))
            .map(|host| (Duration::ZERO, host))
            .collect();
        self.wait(500, 1_000);
        for round in 0..DEATHS {
            self.rng.shuffle(&mut mortal);
            if round >= UNDISTURBED && round % 2 == 0 {
                self.trouble(mortal[mortal.len() - 1].1);
            }
            self.wait(100, 1_000);
            mortal.sort_by_key(|(back_at, _)| self.now.max(*back_at));
            self.now = self.now.max(mortal[0].0);
            // The first deaths come together and get time to themselves, so they must leave in one view.
            let count = if round == 0 { self.rng.usize(2..=3) } else { 1 };
            // 0 disconnects the host, 1 freezes the process, and the rest crash it.
            let way = self.rng.u32(0..4);
            let at = self.now + self.thousandths(if way < 2 || round == 0 { SILENT_FOR } else { 400 });
            for (back_at, host) in mortal.iter_mut().take(count) {
                let host = *host;
                self.push(match way {
                    0 => Fault::Down { host },
                    1 => Fault::Stop { host },
                    _ => Fault::Crash { host },
                });
                let reboot = [Fault::Crash { host }, Fault::Up { host }, Fault::Start { host }];
                self.faults.extend(reboot.map(|fault| Step { at, fault }));
                *back_at = at + self.thousandths(200);
            }
            if round == 0 {
                self.wait(1_300, 1_400);
            }
        }
        self.now += self.thousandths(SILENT_FOR);
        self.push(Fault::Heal);
        self.now
    }

    /// Starves `host`, or damages some of its links.
    fn trouble(&mut self, host: Host) {
        let other = (host + self.rng.usize(1..self.hosts)) % self.hosts;
        let (from, to) = if self.rng.bool() { (host, other) } else { (other, host) };
        let fault = match self.rng.u32(0..8) {
            0..=2 => Fault::Cut { from, to },
            3 => Fault::Link { from, to, link: self.link() },
            4 => Fault::Partition { groups: vec![vec![other], vec![host]] },
            5 => Fault::HostLoss { host, inward: self.rng.f64(), outward: self.rng.f64() },
            6 => Fault::Streams { host, mode: StreamMode::Hang },
            _ => Fault::Starve { host, share: 0.02 + 0.9 * self.rng.f64(), period: self.period(5, 3_000) },
        };
        self.push(fault);
    }
}
