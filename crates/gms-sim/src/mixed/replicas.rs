//! Generates random scenarios, called *days*, in which identical replicas come and go.
//!
//! On half of the days, the replicas first only start and shut down, which must end no survivor's
//! lease. Then come overlapping faults of the network, DNS and disks, the loss of most voters, and
//! crashes aimed at writes, foundings and changes of voters. Each day draws from a few of these, so
//! that rare sequences repeat. Some days start with fixed seeds, and convert them.
//!
//! The replicas share a few hosts, so new ones soon have the addresses of former voters. T is the
//! member timeout.

use std::time::Duration;

use fastrand::Rng;

use crate::client::Takes;
use crate::network::{Host, StreamMode};
use crate::scenario::{Fault, JobCommand, JobLine, Moment, Scenario, Via};

use super::site::Site;
use super::{empty_day, recipients, with_outages};

/// Generates the scenario of replicas for a random seed. Those with an odd seed trust DNS.
pub fn replicas(seed: u64) -> Scenario {
    with_outages(generate(seed, None))
}

/// The same with operators who bootstrap behind partitions.
pub(super) fn reunions(seed: u64) -> Scenario {
    generate(seed, Some(Fault::FalseBootstrap { host: 0 }))
}

/// The same without jobs or any operator.
pub(super) fn members_only(seed: u64) -> Scenario {
    let mut day = generate(seed, Some(Fault::MembersOnly));
    day.faults.retain(|step| {
        !matches!(
            step.fault,
            Fault::Bootstrap { .. }
                | Fault::FalseBootstrap { .. }
                | Fault::Roles { .. }
                | Fault::StateDir { .. }
                | Fault::DefaultDir { .. }
                | Fault::DurableSchedules { .. }
        )
    });
    with_outages(Scenario { roles: 0, ..day })
}

/// `splits_by` is the fault that lets several clusters work at once, if the day has one.
fn generate(seed: u64, splits_by: Option<Fault>) -> Scenario {
    let (may_split, has_work) =
        (splits_by.is_some(), matches!(splits_by, Some(Fault::FalseBootstrap { .. })));
    let mut rng = Rng::with_seed(seed ^ 0x7265_706c_6963_6173);
    let (voters, t) =
        ([3, 3, 3, 3, 3, 3, 5, 1][rng.usize(0..8)], Duration::from_secs([1, 2, 5][rng.usize(0..3)]));
    let members = usize::from(voters) + rng.usize(0..=2);
    let mut scenario = Scenario {
        members,
        roles: rng.u16(0..=1),
        heartbeat_recipients: recipients(seed),
        run_for: Duration::MAX,

        ..empty_day(seed, t)
    };
    let mut day = Day {
        lag: t * [0, 0, 1, 2, 4, 30][rng.usize(0..6)] / 2,
        site: Site { scenario: &mut scenario, rng },
        now: Duration::ZERO,
        trusts_dns: seed % 2 == 1 && !may_split,
        running: (0..members).collect(),
        off: (members..members + 3).collect(),
    };
    splits_by.into_iter().for_each(|fault| day.push(fault));
    day.install(voters, may_split);
    if has_work {
        day.add_work();
    }
    for _ in 0..2 * day.site.rng.u32(0..=1) {
        day.scale();
        day.now += t * 3;
    }
    day.start_up_to(members);
    day.now += t * 4 + day.lag;
    let episodes = [
        Day::lose_most,
        Day::cut_power,
        Day::scale,
        Day::replace_one,
        Day::bootstrap,
        Day::trouble,
        Day::trouble,
        Day::ambush,
        Day::wind_down,
        Day::fill_disk,
        Day::ambush,
    ];
    let mut todays = day.site.rng.choose_multiple(episodes, 4);
    if day.lag > t * 2 {
        todays[..2].fill(Day::outrun_dns);
    }
    if may_split {
        let split: fn(&mut _) = if has_work { Day::split_at_work } else { Day::split };
        todays.extend([split; 2]);
        split(&mut day);
    }
    // The stopwatch of a reunion is long, so its chaos is shorter.
    for _ in 0..day.site.rng.u32(if has_work { 1..=6 } else { 3..=8 }) {
        day.wait(2);
        todays[day.site.rng.usize(0..todays.len())](&mut day);
    }
    day.wait(2);
    // Faults that would end later stay for the next phase.
    scenario.run_for = day.now;
    scenario.faults.retain(|step| step.at <= scenario.run_for);
    super::finish(scenario)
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

    fn install(&mut self, voters: u8, may_split: bool) {
        let Scenario { members, member_timeout: t, .. } = *self.site.scenario;
        // No host has a directory, or some, or all, or all with durable schedules.
        let (disks, are_slow, has_job) = (self.site.rng.u32(0..6).min(3), self.one_in(2), !self.one_in(3));
        for host in 0..members + self.off.len() {
            if disks > 1 || disks == 1 && self.one_in(2) {
                let sync = if are_slow {
                    self.site.up_to(1) / [4, 20][self.site.rng.usize(0..2)]
                } else {
                    Duration::from_millis(5)
                };
                self.push(Fault::StateDir { host, sync });
            }
            if disks == 3 {
                self.push(Fault::DurableSchedules { host, on: true });
            }
            if has_job && !may_split && host < members.min(3) {
                self.add_jobs(host);
            }
        }
        let converts = !may_split && disks > 1 && members > 2 && !are_slow && self.one_in(4);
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

    /// Gives most hosts the same work, so that each side of a partition has some: a crontab with
    /// long runs and retries, or a client.
    fn add_work(&mut self) {
        let t = self.site.scenario.member_timeout;
        let line = JobLine {
            every: Some(t * [4, 8, 24][self.site.rng.usize(0..3)]),
            lasts: self.site.up_to(12),
            hangs: if self.one_in(3) { 0.3 } else { 0.0 },
            fails: if self.one_in(2) { 0.6 } else { 0.0 },
            retries: self.site.rng.u32(0..=2),
            retry_delay: self.site.up_to(8),
            on_failure: true,
            hook_fails: self.one_in(3),
            ..JobLine::default()
        };
        let client = [Takes::Job, Takes::Role].get(self.site.rng.usize(0..6)).copied();
        let reports_copies = self.one_in(3);
        for host in 0..self.running.len() + self.off.len() {
            if self.one_in(3) {
                continue;
            } else if let Some(takes) = client {
                self.push(Fault::Client { host, takes, hold: None });
                continue;
            } else if reports_copies {
                self.push(Fault::NameHost { host });
            }
            let via = if self.one_in(3) { Via::Session } else { Via::OwnMember };
            self.push(Fault::Job(JobLine { host, ..line }));
            self.push(Fault::StartWorker { host, via, fallback: None });
        }
    }

    /// An operator may give a command to the crontab's job.
    fn command_job(&mut self) {
        use JobCommand::{Pause, Resume, Run};
        if let Some(&command) = [Pause, Resume, Resume, Run].get(self.site.rng.usize(0..6)) {
            let host = self.any_running();
            self.push(Fault::Roles { host, job: 0, command });
        }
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

    /// Gives each side of a partition a cluster, and returns the sides.
    fn bootstrap_sides(&mut self, is_newcomer_alone: bool) -> Vec<Vec<Host>> {
        let (t, mut groups) =
            (self.site.scenario.member_timeout, vec![Vec::new(); self.site.rng.usize(2..=3)]);
        self.start_up_to(self.running.len() + 1);
        let loner = if is_newcomer_alone { self.running.last().copied() } else { None };
        for &host in &self.running {
            let side =
                loner.map_or_else(|| self.site.rng.usize(0..groups.len()), |it| usize::from(it == host));
            groups[side].push(host);
        }
        self.push(Fault::Partition { groups: groups.clone() });
        self.now += t * 2;
        groups
            .iter()
            .filter_map(|side| side.first())
            .for_each(|&host| self.push(Fault::FalseBootstrap { host }));
        self.now += t * 5 + self.site.up_to(11);
        groups
    }

    /// The cluster splits. The next fault often comes while the sides reunite.
    fn split(&mut self) {
        self.bootstrap_sides(false);
        if !self.one_in(4) {
            self.push(Fault::Heal);
        }
    }

    /// The same with commands to a job, and more ways to meet.
    fn split_at_work(&mut self) {
        self.command_job();
        self.wait(1);
        let is_newcomer_alone = self.one_in(3);
        let groups = self.bootstrap_sides(is_newcomer_alone);
        self.command_job();
        self.wait(2);
        match self.site.rng.u32(0..8) {
            0 | 1 => return,
            2 | 3 => self.heal_partly(&groups[0], &groups[1]),
            // One side restarts with its directories, and finds the other.
            side @ (4 | 5) => {
                let hosts = &groups[side as usize - 4];
                hosts.iter().for_each(|&host| self.push(Fault::Restart { host, elsewhere: false }));
            }
            _ => {}
        }
        self.push(Fault::Heal);
    }

    /// For over T, only half of the links between two sides work.
    fn heal_partly(&mut self, side: &[Host], other: &[Host]) {
        self.push(Fault::Heal);
        for &from in side {
            for &to in other {
                if self.one_in(2) {
                    self.push(Fault::Cut { from, to });
                }
            }
        }
        self.now += self.site.scenario.member_timeout * 2 + self.site.up_to(4);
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

    /// A replica dies at a moment that matters, alone or with all others. It returns much later, perhaps
    /// on one side of a partition.
    fn ambush(&mut self) {
        let (t, mut restarts) = (self.site.scenario.member_timeout, self.running.clone());
        let moment =
            [Moment::ListWrite, Moment::ListWrite, Moment::SnapshotWrite, Moment::Founding, Moment::Step]
                [self.site.rng.usize(0..5)];
        // Provoke that moment. A shutdown causes a `Step`, which is a change of the voters. A power cut causes a
        // founding, here without one replica. Both make replicas write their lists and snapshots.
        if moment == Moment::Step || moment != Moment::Founding && self.one_in(4) {
            let host = self.any_running();
            self.push(Fault::ShutDown { host });
        } else {
            restarts.iter().for_each(|&host| self.push(Fault::Crash { host }));
            self.now += t * 2;
            let late = self.any_running();
            restarts.iter().filter(|it| **it != late).for_each(|&host| self.push(Fault::Start { host }));
        }
        // The hosts in `restarts` lose power together with the victim.
        if self.one_in(4) {
            restarts.clear();
        }
        let after = if self.one_in(2) { Duration::ZERO } else { self.site.up_to(1) / 20 };
        self.push(Fault::CrashOn { moment, after, restarts });
        self.now += t * 2;
        if !self.one_in(3) {
            self.start_up_to(self.running.len() + 1);
            self.now += t * 6;
            let side = self.site.rng.choose_multiple(self.running.clone(), self.running.len() / 2);
            // The first group gets all hosts that no other names.
            self.push(Fault::Partition { groups: vec![Vec::new(), side] });
            self.site.push(self.now + t * 6, Fault::Heal);
        }
        self.running.clone().into_iter().for_each(|host| self.push(Fault::Start { host }));
        self.now += t * 6;
    }

    /// All replicas shut down, perhaps with a paused job. All but the last one return.
    fn wind_down(&mut self) {
        let (t, host) = (self.site.scenario.member_timeout, self.any_running());
        if self.one_in(2) {
            self.push(Fault::Roles { host, job: 0, command: JobCommand::Pause });
        }
        self.site.rng.shuffle(&mut self.running);
        for host in self.running.clone() {
            if Some(&host) == self.running.last() || self.one_in(4) {
                self.now += t + self.site.up_to(1);
            }
            self.push(Fault::ShutDown { host });
        }
        self.now += t * 4;
        self.off.extend(self.running.drain(self.running.len().max(2) - 1..));
        self.running.clone().into_iter().for_each(|host| self.push(Fault::Start { host }));
        self.bootstrap();
        self.now += t * 10;
    }

    /// All replicas but one restart, and the operator does not wait until DNS drops that one.
    fn outrun_dns(&mut self) {
        let host = self.take_running();
        self.push(Fault::Crash { host });
        self.off.push(host);
        self.running
            .clone()
            .into_iter()
            .for_each(|host| self.push(Fault::Restart { host, elsewhere: false }));
        self.start_up_to(2);
        self.bootstrap();
        self.now += self.site.up_to(20);
        self.start_up_to(3);
    }

    fn fill_disk(&mut self) {
        let host = self.any_running();
        self.push(Fault::FullDisk { host, on: true });
    }

    /// Adds one temporary fault, during which the day goes on.
    fn trouble(&mut self) {
        let (host, other, share) = (self.any_running(), self.any_running(), self.site.rng.f64());
        let sound_dns = self.dns(0.0, 0.0, Vec::new());
        let (begin, end) = match self.site.rng.u32(0..14) {
            0 => (Fault::Down { host }, Fault::Up { host }),
            1 => (Fault::Stop { host }, Fault::Continue { host }),
            2 => (Fault::Loss { share: 0.4 * share }, Fault::Loss { share: 0.0 }),
            3 => (Fault::BrokenDisk { host, on: true }, Fault::BrokenDisk { host, on: false }),
            11 => (
                Fault::SlowLookups { take: self.site.up_to(12) },
                Fault::SlowLookups { take: Duration::ZERO },
            ),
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
