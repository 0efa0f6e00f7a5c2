//! Generates random scenarios, called *days*, in which identical replicas come and go.
//!
//! Under constant chaos no deadline would apply, so a day has three parts. First the replicas only
//! start and shut down, which must end no survivor's lease. Then they die one by one, which tests
//! the deadlines. Last come overlapping faults of the network, DNS and disks, and the loss of most
//! voters. Some days start with fixed seeds, and convert them.
//!
//! The replicas share a few hosts, so new ones soon have the addresses of former voters. T is the
//! member timeout.

use std::time::Duration;

use fastrand::Rng;

use crate::client::Takes;
use crate::network::{Host, StreamMode};
use crate::scenario::{Fault, JobLine, Scenario, Via};

use super::site::Site;
use super::{empty_day, recipients};

/// The longest time that healing may take, in T. A wait to rejoin, and then one for voters with
/// durable schedules, can take 60 each.
const HEAL_FOR: u32 = 160;

/// Generates the scenario of replicas for a random seed. Those with an odd seed trust DNS.
pub fn replicas(seed: u64) -> Scenario {
    let mut rng = Rng::with_seed(seed ^ 0x7265_706c_6963_6173);
    let (voters, t) =
        ([3, 3, 3, 3, 3, 3, 5, 1][rng.usize(0..8)], Duration::from_secs([1, 2, 5][rng.usize(0..3)]));
    let members = usize::from(voters) + rng.usize(0..=2);
    let mut scenario = Scenario {
        members,
        roles: rng.u16(0..=1),
        heartbeat_recipients: recipients(seed),
        run_for: Duration::MAX,
        heal_for: t * HEAL_FOR,
        ..empty_day(seed, t)
    };
    let mut day = Day {
        lag: t * rng.u32(0..=4) / 2,
        site: Site { scenario: &mut scenario, rng },
        now: Duration::ZERO,
        trusts_dns: seed % 2 == 1,
        running: (0..members).collect(),
        off: (members..members + 3).collect(),
    };
    day.install(voters);
    for _ in 0..2 {
        day.scale();
        day.now += t * 3;
    }
    day.start_up_to(usize::from(voters) + 1);
    day.now += t + day.lag;
    for _ in 0..if voters > 1 { 6 } else { 0 } {
        day.replace_one();
    }
    for _ in 0..8 {
        day.wait(2);
        match day.site.rng.u32(0..12) {
            0 => day.lose_most(),
            1 => day.cut_power(),
            2..=3 => day.scale(),
            4 => day.replace_one(),
            5 => day.bootstrap(),
            _ => day.trouble(),
        }
    }
    scenario.faults.sort_by_key(|step| step.at);
    scenario.run_for = scenario.faults.last().map_or(t, |step| step.at + t * 2);
    scenario.without_strays()
}

struct Day<'a> {
    site: Site<'a>,
    now: Duration,
    /// How far DNS lags.
    lag: Duration,
    trusts_dns: bool,
    /// The hosts with a replica, and those without.
    running: Vec<Host>,
    off: Vec<Host>,
}

impl Day<'_> {
    fn push(&mut self, fault: Fault) {
        self.site.push(self.now, fault);
    }

    fn one_in(&mut self, count: u32) -> bool {
        self.site.rng.u32(0..count) == 0
    }

    /// Lets up to `timeouts` T pass. A handover takes milliseconds, so many waits are that short.
    fn wait(&mut self, timeouts: u32) {
        self.now += self.site.up_to(timeouts) / [1, 1, 10, 100][self.site.rng.usize(0..4)];
    }

    fn any_running(&mut self) -> Host {
        self.running[self.site.rng.usize(0..self.running.len())]
    }

    fn take_running(&mut self) -> Host {
        // The oldest replicas vote.
        let among = if self.one_in(2) { self.running.len().min(3) } else { self.running.len() };
        self.running.remove(self.site.rng.usize(0..among))
    }

    const fn dns(&self, fails: f64, lacks: f64, omits: Vec<Host>) -> Fault {
        Fault::Dns { lag: self.lag, fails, lacks, omits }
    }

    fn install(&mut self, voters: u8) {
        let Scenario { members, member_timeout: t, .. } = *self.site.scenario;
        // No host has a directory, or some, or all, or all with durable schedules.
        let (disks, are_slow, has_job) = (self.site.rng.u32(0..4), self.one_in(3), self.one_in(2));
        for host in 0..members + self.off.len() {
            if disks > 1 || disks == 1 && self.one_in(2) {
                let sync = if are_slow { self.site.up_to(1) / 4 } else { Duration::from_millis(5) };
                self.push(Fault::StateDir { host, sync });
            }
            if disks == 3 {
                self.push(Fault::DurableSchedules { host, on: true });
            }
            if has_job && host < members.min(3) {
                self.add_jobs(host);
            }
        }
        let converts = disks > 1 && members > 2 && !are_slow && self.one_in(4);
        self.now += t * u32::from(converts);
        self.push(Fault::Replicas { voters, trust_dns: self.trusts_dns.then_some(self.lag) });
        self.push(self.dns(0.0, 0.0, Vec::new()));
        if converts {
            for host in 0..members {
                self.push(Fault::Restart { host, elsewhere: false });
                self.now += t;
            }
            let by = self.any_running();
            self.push(Fault::AutoSeeds { by });
            self.now += t * 10;
        }
        self.now += t;
    }

    /// Gives a host a client with a schedule, or a crontab with a schedule and a service.
    fn add_jobs(&mut self, host: Host) {
        let Scenario { seed, member_timeout: t, .. } = *self.site.scenario;
        if !seed.is_multiple_of(3) {
            return self.push(Fault::Client { host, takes: Takes::Job, hold: None });
        }
        let line = JobLine { host, lasts: t, on_failure: true, ..JobLine::default() };
        self.push(Fault::Job(JobLine { every: Some(t * 3), ..line }));
        self.push(Fault::Job(JobLine { host, job: 1, ..JobLine::default() }));
        self.push(Fault::StartWorker { host, via: Via::OwnMember, fallback: None });
    }

    /// Starts replicas until `count` run. Half of them find their host's last directory.
    fn start_up_to(&mut self, count: usize) {
        while self.running.len() < count && !self.off.is_empty() {
            let host = self.off.swap_remove(self.site.rng.usize(0..self.off.len()));
            if self.one_in(2) {
                self.push(Fault::LoseStateDir { host });
            }
            self.push(Fault::Start { host });
            self.running.push(host);
        }
    }

    /// Some replicas start, and then up to all but one shut down.
    fn scale(&mut self) {
        let more = self.site.rng.usize(0..=3);
        self.start_up_to(self.running.len() + more);
        self.wait(2);
        let is_staggered = self.one_in(2);
        for _ in 0..self.site.rng.usize(0..self.running.len()) {
            let host = self.take_running();
            self.push(Fault::ShutDown { host });
            self.off.push(host);
            if is_staggered {
                self.wait(1);
            }
        }
    }

    /// One replica is killed, or lost with its host, and another one starts.
    fn replace_one(&mut self) {
        let (host, t) = (self.take_running(), self.site.scenario.member_timeout);
        let is_lost = self.one_in(3);
        if is_lost {
            self.push(Fault::Down { host });
        }
        self.push(Fault::Crash { host });
        if is_lost {
            self.now += t * 3 / 2;
            self.push(Fault::Up { host });
        }
        self.off.push(host);
        self.wait(1);
        self.start_up_to(self.running.len() + 1);
        self.now += t * 3 / 2;
    }

    /// Most replicas are killed, or all, and others start.
    fn lose_most(&mut self) {
        let count = self.running.len();
        for _ in 0..self.site.rng.usize(count / 2 + 1..=count) {
            let host = self.take_running();
            self.push(Fault::Crash { host });
            self.off.push(host);
        }
        self.wait(2);
        self.start_up_to(count.max(3));
        // Two operators may have the same idea.
        for _ in 0..self.site.rng.u32(0..=1) + u32::from(!self.trusts_dns) {
            self.bootstrap();
        }
        self.now += self.site.up_to(10);
    }

    fn bootstrap(&mut self) {
        self.wait(2);
        let host = self.any_running();
        self.push(Fault::Bootstrap { host });
    }

    /// All hosts lose their power. Their directories return, some at other addresses.
    fn cut_power(&mut self) {
        for host in self.running.clone() {
            let back = self.now + self.site.up_to(2);
            self.push(Fault::Down { host });
            self.push(Fault::Crash { host });
            self.site.push(back, Fault::Up { host });
            let elsewhere = self.one_in(2);
            self.site.push(back, Fault::Restart { host, elsewhere });
        }
        self.now += self.site.scenario.member_timeout * 2 + self.site.up_to(10);
    }

    /// Adds one temporary fault, during which the day goes on.
    fn trouble(&mut self) {
        let (host, other, share) = (self.any_running(), self.any_running(), self.site.rng.f64());
        let sound_dns = self.dns(0.0, 0.0, Vec::new());
        let (begin, end) = match self.site.rng.u32(0..14) {
            0 => (Fault::Down { host }, Fault::Up { host }),
            1 => (Fault::Stop { host }, Fault::Continue { host }),
            2 => (Fault::Loss { share: 0.4 * share }, Fault::Loss { share: 0.0 }),
            3 => (Fault::FullDisk { host, on: true }, Fault::FullDisk { host, on: false }),
            4 => (Fault::Streams { host, mode: StreamMode::Hang }, Fault::Heal),
            5 => (Fault::Restart { host, elsewhere: true }, Fault::ChangeAddress { host: other }),
            6 => (self.dns(share, 0.0, Vec::new()), sound_dns),
            7 if !self.trusts_dns => (self.dns(0.0, share, Vec::new()), sound_dns),
            8 if !self.trusts_dns => (self.dns(0.0, 0.0, self.running.clone()), sound_dns),
            9..=10 if other != host => (Fault::Cut { from: host, to: other }, Fault::Heal),
            _ => {
                let hosts = 0..self.running.len() + self.off.len();
                let sides: (Vec<_>, Vec<_>) = hosts.partition(|_| self.site.rng.bool());
                (Fault::Partition { groups: vec![sides.0, sides.1] }, Fault::Heal)
            }
        };
        self.push(begin);
        let ends = self.now + self.site.up_to(10);
        self.site.push(ends, end);
    }
}
