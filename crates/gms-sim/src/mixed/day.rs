//! Draws the random faults of a generated scenario, called a *day*, in order of time.
//!
//! Each method such as `cuts` or `links` adds faults of one family. The caller gives each family a
//! weight, and `Day::draw` picks among them until the day is over. Times are drawn in thousandths
//! of the member timeout T, so that the faults scale with it.

use std::collections::BTreeSet;
use std::time::Duration;

use fastrand::Rng;

use crate::clock::DRIFT_PPM_MAX;
use crate::network::{Host, Link, Squatter, StreamMode};
use crate::scenario::{Fault, Scenario, Step};

/// The largest jump of a wall clock, in T. Together with their initial errors, two clocks then
/// differ by less than T.
const JUMP_MAX: f64 = 0.18;

/// Draws faults one after the other.
pub(super) struct Day {
    rng: Rng,
    member_timeout: Duration,
    /// The number of voting members, which run on the first hosts.
    seeds: usize,
    hosts: usize,
    /// Whether clocks may stand still. Not if the scenario has exclusive roles or shards: a stopped
    /// clock can produce two owners, and no protocol can prevent that.
    clocks_stop: bool,
    /// The hosts whose wall clock has jumped. Each jumps at most once.
    jumped: BTreeSet<Host>,
    now: Duration,
    end: Duration,
    /// The faults drawn so far.
    pub(super) faults: Vec<Step>,
}

/// Draws one fault, or a few that belong together.
pub(super) type Draw = fn(&mut Day);

impl Day {
    /// A day on which nothing has happened yet.
    pub(super) fn new(scenario: &Scenario, rng: Rng) -> Self {
        Self {
            rng,
            member_timeout: scenario.member_timeout,
            seeds: scenario.seed_count(),
            hosts: scenario.members,
            clocks_stop: scenario.roles + scenario.shards == 0,
            jumped: BTreeSet::new(),
            now: Duration::ZERO,
            end: scenario.run_for,
            faults: Vec::new(),
        }
    }

    /// Converts thousandths of T to a duration.
    fn thousandths(&self, count: u64) -> Duration {
        self.member_timeout.mul_f64(count as f64 / 1_000.0)
    }

    fn push(&mut self, fault: Fault) {
        self.faults.push(Step { at: self.now, fault });
    }

    fn wait(&mut self, from: u64, to: u64) {
        let thousandths = self.rng.u64(from..to);
        self.now += self.thousandths(thousandths);
    }

    fn host(&mut self) -> Host {
        self.rng.usize(0..self.hosts)
    }

    /// Two different hosts.
    fn pair(&mut self) -> (Host, Host) {
        let (a, b) = (self.host(), self.rng.usize(0..self.hosts - 1));
        (a, if b >= a { b + 1 } else { b })
    }

    fn newcomer(&mut self) -> Host {
        self.hosts += 1;
        self.hosts - 1
    }

    /// A random duration of up to 5 T, cut off at the end of the day.
    fn span(&mut self) -> Duration {
        let thousandths = self.rng.u64(50..5_000);
        self.thousandths(thousandths).min(self.end.saturating_sub(self.now))
    }

    /// Adds faults until the day is over. `tables` lists each family with its weight.
    pub(super) fn draw(&mut self, tables: &[(u32, Draw)]) {
        let total = tables.iter().map(|(weight, _)| weight).sum();
        self.wait(0, 2_000);
        while self.now < self.end {
            let mut drawn = self.rng.u32(0..total);
            let table = tables.iter().find(|(weight, _)| {
                let is_it = drawn < *weight;
                drawn = drawn.saturating_sub(*weight);
                is_it
            });
            let (_, draw) = table.expect("drawn below the sum");
            draw(self);
            self.wait(1, 900);
        }
    }

    /// Kills a random set of processes at one instant, and restarts them at once, after T or after
    /// 5 T.
    pub(super) fn restarts(&mut self) {
        let share = self.rng.f64();
        let hosts: Vec<Host> = (0..self.hosts).filter(|_| self.rng.f64() < share).collect();
        let pause = [0, 0, 1_000, 5_000][self.rng.usize(0..4)];
        for host in hosts {
            if pause == 0 {
                self.push(Fault::Restart { host, elsewhere: false });
                continue;
            }
            self.push(Fault::Crash { host });
            let at = self.now + self.thousandths(pause);
            if at < self.end {
                self.faults.push(Step { at, fault: Fault::Start { host } });
            }
        }
    }

    /// A host is off the network for a while. Sometimes processes restart meanwhile.
    pub(super) fn outage(&mut self) {
        let host = if self.rng.bool() { self.rng.usize(0..self.seeds) } else { self.host() };
        self.push(Fault::Down { host });
        self.wait(1, 500);
        if self.rng.u32(0..3) == 0 {
            self.restarts();
        }
        self.wait(100, 3_000);
        self.push(Fault::Up { host });
        self.faults.retain(|step| step.at <= self.end);
    }

    /// Adds a crash, a start, a leave, an expulsion or a change in an application's health.
    pub(super) fn process(&mut self) {
        let host = self.host();
        let fault = match self.rng.u32(0..16) {
            0..=2 => Fault::Crash { host },
            3..=4 => Fault::Restart { host, elsewhere: self.rng.u32(0..3) == 0 },
            5..=8 => Fault::Start { host },
            9 if self.hosts < 20 => Fault::Start { host: self.newcomer() },
            10..=11 => Fault::Leave { host },
            12 => {
                let (host, by) = self.pair();
                Fault::Expel { host, by }
            }
            13 => Fault::Sick { host, sick: true },
            14 => Fault::Sick { host, sick: false },
            _ => {
                let count = self.rng.usize(2..=self.hosts.max(4) / 2);
                for _ in 1..count {
                    let host = self.host();
                    self.push(Fault::Crash { host });
                }
                Fault::Crash { host }
            }
        };
        self.push(fault);
    }

    /// Cuts links, partitions the network, disconnects a host, or undoes such faults.
    pub(super) fn cuts(&mut self) {
        let (a, b) = self.pair();
        match self.rng.u32(0..9) {
            0..=1 => {
                self.push(Fault::Cut { from: a, to: b });
                self.push(Fault::Cut { from: b, to: a });
            }
            2..=3 => self.push(Fault::Cut { from: a, to: b }),
            4..=5 => {
                let groups = self.groups();
                self.push(Fault::Partition { groups });
            }
            6 => self.push(Fault::Down { host: a }),
            7 => self.push(Fault::Up { host: a }),
            _ => self.push(Fault::Heal),
        }
    }

    /// Two or three groups of all hosts.
    fn groups(&mut self) -> Vec<Vec<Host>> {
        let count = self.rng.usize(2..=3);
        let mut groups = vec![Vec::new(); count];
        for host in 0..self.hosts {
            let group = self.rng.usize(0..count);
            groups[group].push(host);
        }
        groups
    }

    /// Degrades links or connections, or heals them.
    pub(super) fn links(&mut self) {
        let (a, b) = self.pair();
        let fault = match self.rng.u32(0..10) {
            0..=1 => Fault::Loss { share: self.rng.f64() * 0.7 },
            2..=3 => Fault::HostLoss { host: a, inward: self.rng.f64(), outward: self.rng.f64() },
            4 => Fault::FlipFlop {
                host: a,
                period: self.period(20, 2_500),
                span: self.span(),
                outward: self.rng.bool(),
            },
            5..=6 => Fault::Link { from: a, to: b, link: self.link() },
            7 => Fault::Links { link: self.link() },
            8 => {
                let modes = [StreamMode::Work, StreamMode::Hang, StreamMode::Break, StreamMode::Refuse];
                Fault::Streams { host: a, mode: modes[self.rng.usize(0..4)] }
            }
            _ => Fault::Heal,
        };
        self.push(fault);
    }

    /// A random duration between `from` and `to` thousandths of T, and at least a millisecond.
    fn period(&mut self, from: u64, to: u64) -> Duration {
        let thousandths = self.rng.u64(from..to);
        self.thousandths(thousandths).max(Duration::from_millis(1))
    }

    /// A bad link of one kind or of several.
    fn link(&mut self) -> Link {
        let mut link = Link::default();
        let kinds = self.rng.u32(1..256);
        if kinds & 1 != 0 {
            link.delay_min = self.period(0, 100);
            link.delay_mean = link.delay_min + self.period(1, 200);
        }
        if kinds & 2 != 0 {
            link.tail_chance = self.rng.f64() * 0.3;
            link.tail = self.period(10, 3_000);
        }
        if kinds & 4 != 0 {
            link.loss = self.rng.f64() * 0.8;
        }
        if kinds & 8 != 0 {
            link.duplicate = self.rng.f64() * 0.5;
        }
        if kinds & 16 != 0 {
            link.reorder = self.rng.f64() * 0.5;
        }
        if kinds & 32 != 0 {
            link.mtu = Some(self.rng.u32(100..1_500));
            link.bandwidth = Some(self.rng.u64(2_000..2_000_000));
        }
        if kinds & 64 != 0 {
            link.stream_mtu = Some(self.rng.u32(100..1_500));
        }
        if kinds & 128 != 0 {
            link.streams = [StreamMode::Hang, StreamMode::Break, StreamMode::Refuse][self.rng.usize(0..3)];
        }
        link
    }

    /// Freezes, starves, suspends or resumes a process, or disturbs its clocks.
    pub(super) fn machines(&mut self) {
        let host = self.host();
        let fault = match self.rng.u32(0..11) {
            0..=1 => Fault::Stop { host },
            2..=4 => Fault::Continue { host },
            5..=6 => {
                Fault::Starve { host, share: 0.02 + 0.9 * self.rng.f64(), period: self.period(5, 3_000) }
            }
            7 => Fault::Suspend { host, span: self.span(), clock_stops: self.rng.bool() && self.clocks_stop },
            8 => Fault::Drift { host, ppm: self.rng.i32(-DRIFT_PPM_MAX..=DRIFT_PPM_MAX) },
            9 if self.jumped.insert(host) => {
                let most = JUMP_MAX * self.member_timeout.as_secs_f64();
                Fault::JumpWallClock { host, seconds: most * (2.0 * self.rng.f64() - 1.0) }
            }
            _ => Fault::Heal,
        };
        self.push(fault);
    }

    /// Adds a misleading signal: a firewall that refuses connections to a live member, or another
    /// program on a dead member's port.
    pub(super) fn lies(&mut self) {
        let host = self.host();
        if self.rng.bool() {
            let on = self.rng.u32(0..3) > 0;
            return self.push(Fault::Reject { host, on });
        }
        let squatters = [Squatter::Silent, Squatter::Resets, Squatter::Garbage];
        let squatter = squatters[self.rng.usize(0..3)];
        self.push(Fault::Crash { host });
        self.push(Fault::Squat { host, squatter });
    }
}
