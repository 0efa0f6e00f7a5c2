//! Tests the advice of `gms status` in the simulator. These problems need broken links, clocks or disks, or are
//! too brief to catch in real processes.

use std::time::Duration;

use gms_api::{Grade, Health, Outage};
use gms_core::MemberId;
use gms_core::event::State;
use gms_core::roles::Progress;
use gms_sim::network::{Host, StreamMode};
use gms_sim::scenario::{JobCommand, JobLine, Via};
use gms_sim::{Fault, Observer, Process, Scenario, Step, World, invariants};

const T: Duration = Duration::from_secs(1);
/// How soon advice must work, in member timeouts.
const MENDS_IN: u32 = 30;
/// So rare that no later run can clear a problem in place of the advice.
const RARELY: Duration = Duration::from_mins(1);

/// Three seeds and one more member.
struct Simulation {
    world: World,
    /// The host whose status the test reads.
    asked: Host,
    /// Whether status asks the other members, which takes time if one is silent.
    asks_others: bool,
    /// The process whose record status sees without capabilities, as an early release sends it.
    old_process: Option<MemberId>,
}

impl Simulation {
    fn new(faults: Vec<Fault>) -> Self {
        Self::with(T, faults, invariants::all())
    }

    fn with(member_timeout: Duration, faults: Vec<Fault>, checks: Vec<Box<dyn Observer>>) -> Self {
        let faults = faults.into_iter().map(|fault| Step { at: Duration::ZERO, fault }).collect();
        let scenario = Scenario { members: 4, member_timeout, faults, ..Scenario::default() };
        let mut site = Self {
            world: World::new(scenario, checks).unwrap(),
            asked: 0,
            asks_others: true,
            old_process: None,
        };
        site.world.run_for(member_timeout * 4);
        site.wait("it is healthy", MENDS_IN, |site| site.health().health == Grade::Healthy);
        site
    }

    fn process(&self) -> &Process {
        self.world.processes().iter().rfind(|process| process.host() == self.asked).unwrap()
    }

    fn health(&mut self) -> Health {
        let survey = if self.asks_others { self.world.survey(self.asked) } else { None };
        let Some((mut local, survey)) = survey else { return self.process().health(self.world.now()) };
        if let Some(row) = local.status.members.iter_mut().find(|row| Some(row.member.id) == self.old_process)
        {
            row.member.build = "0.1.11".into();
        }
        local.health(&survey)
    }

    fn without(&mut self, host: &str) -> Outage {
        let (local, survey) = self.world.survey(self.asked).unwrap();
        local.outage(&survey, host).unwrap()
    }

    fn progress(&self) -> Progress {
        self.process().view().and_then(|view| view.role_mark("job-0")?.progress).unwrap_or_default()
    }

    fn apply(&mut self, faults: impl IntoIterator<Item = Fault>) {
        faults.into_iter().for_each(|fault| self.world.inflict(fault));
    }

    #[track_caller]
    fn wait(&mut self, what: &str, timeouts: u32, is: impl Fn(&mut Self) -> bool) {
        for _ in 0..timeouts * 20 {
            if is(self) {
                return;
            }
            self.world.run_for(self.world.scenario().member_timeout / 20);
            assert_eq!(self.world.violation(), None, "before {what}");
        }
        panic!("waited in vain until {what}: {:#?}", self.health());
    }

    #[track_caller]
    fn follow(&mut self, code: &str, advice: &str, mend: impl FnOnce(&mut Self)) {
        let shows = |site: &mut Self| {
            site.health().problems.iter().any(|it| it.kind == code && it.next.contains(advice))
        };
        self.wait(&format!("{code} advises {advice:?}"), 200, shows);
        mend(self);
        self.wait(&format!("{code} is gone"), MENDS_IN, |site| super::is_clear(&site.health(), code));
    }

    #[track_caller]
    fn expect_runs(&mut self) {
        let before = self.progress().finished;
        self.wait("the job goes on", MENDS_IN, |site| site.progress().finished > before + 2);
    }
}

fn line(host: Host, every: Duration, change: impl FnOnce(&mut JobLine)) -> Fault {
    let mut line = JobLine::default();
    (line.host, line.every) = (host, Some(every));
    change(&mut line);
    Fault::Job(line)
}

const fn worker(host: Host) -> Fault {
    Fault::StartWorker { host, via: Via::OwnMember, fallback: None }
}

fn job(hosts: &[Host], every: Duration) -> Vec<Fault> {
    hosts.iter().flat_map(|&host| [line(host, every, |_| ()), worker(host)]).collect()
}

fn disks(hosts: &[Host]) -> Vec<Fault> {
    let of =
        |&host: &Host| [Fault::StateDir { host, sync: T / 100 }, Fault::DurableSchedules { host, on: true }];
    hosts.iter().flat_map(of).collect()
}

const fn order(command: JobCommand) -> [Fault; 1] {
    [Fault::Roles { host: 0, job: 0, command }]
}

const fn restart(host: Host) -> Fault {
    Fault::Restart { host, elsewhere: false }
}

#[test]
//= docs/protocol.md#sc-9
#[ignore = "slow, so .ci/run runs it"]
fn two_durable_hosts_and_a_witness_fail_over() {
    for lost in 0..3 {
        let mut site = Simulation::new([disks(&[0, 1]), job(&[0, 1], T * 2)].concat());
        site.asked = (lost + 1) % 3;
        assert_eq!((site.health().schedules.as_deref(), site.health().quorum.may_lose), (Some("durable"), 1));
        site.apply([Fault::Crash { host: lost }]);
        site.expect_runs();

        // The one disk that has these runs may be the last to come back from a power cut.
        let (before, last) = (site.progress().finished, usize::from(lost == 0));
        site.apply((0..4).filter(|host| *host != lost).map(|host| Fault::Crash { host }));
        site.apply([1 - last, 2].map(|host| Fault::Start { host }));
        site.world.run_for(T * 10);
        site.apply([Fault::Start { host: last }]);
        site.wait("the schedule is back", MENDS_IN, |site| site.progress().finished > 0);
        assert!(site.progress().finished >= before && site.progress().gap.is_none(), "{:?}", site.progress());
        site.expect_runs();
    }
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_broken_disk_leaves_no_host_to_spare() {
    let mut site = Simulation::new([disks(&[0, 1, 2]), job(&[0, 1], T * 2)].concat());
    let hang = |host, sync| [Fault::StateDir { host, sync }];
    let repair =
        |site: &mut Simulation, host| site.apply([Fault::StateDir { host, sync: T / 100 }, restart(host)]);
    site.apply(hang(2, T * 1000));
    site.follow("seeds_lag", "repair their --state-dir", |site| {
        assert_eq!(site.health().quorum.may_lose, 0);
        let outage = site.without("m1");
        assert_eq!((outage.lost_majority.as_deref(), outage.exit_code), (Some("disks"), 1));
        assert_eq!(site.without("m2").exit_code, 0);
        site.apply([Fault::Crash { host: 1 }]);
        site.follow("schedules_not_stored", "start those voters", |site| {
            site.apply([Fault::Start { host: 1 }])
        });
        site.expect_runs();
        repair(site, 2);
        site.world.run_for(T * 8);
    });
    assert_eq!(site.health().quorum.may_lose, 1);
}

#[test]
fn a_full_disk_is_repaired() {
    let mut site = Simulation::new(job(&[0], T * 2));
    site.apply([disks(&[2]), vec![Fault::FullDisk { host: 2, on: true }, restart(2)]].concat());
    site.follow("seeds_not_stored", "repair --state-dir", |site| {
        site.follow("memo_not_stored", "repair --state-dir", |site| {
            site.apply([Fault::FullDisk { host: 2, on: false }])
        });
    });
}

#[test]
fn a_wrong_clock_leaves_no_host_to_spare() {
    let mut site = Simulation::new(job(&[0, 1], T * 2));
    site.apply([Fault::JumpWallClock { host: 2, seconds: -3600.0 }]);
    site.follow("wrong_clock", "synchronise", |site| {
        assert_eq!(site.health().quorum.may_lose, 0);
        assert_eq!(site.without("m1").lost_majority.as_deref(), Some("clocks"));
        site.apply([Fault::JumpWallClock { host: 2, seconds: 3600.0 }]);
    });
    assert_eq!(site.health().quorum.may_lose, 1);
}

#[test]
fn a_schedule_in_the_future_is_resumed() {
    // The invariants forbid going back in a schedule, which this advice does on purpose.
    let mut site = Simulation::with(T, job(&[0], T * 2), Vec::new());
    for seconds in [7200.0, -7200.0] {
        site.apply((0..4).map(|host| Fault::JumpWallClock { host, seconds }));
        site.world.run_for(T * 6);
    }
    site.follow("schedule_ahead", "resume job-0", |site| {
        site.follow("schedule_in_future", "resume", |site| site.apply(order(JobCommand::Resume)));
    });
    site.expect_runs();
}

#[test]
fn a_member_gets_its_majority_back() {
    let mut site = Simulation::new(Vec::new());
    site.apply([1, 2].map(|host| Fault::Down { host }));
    site.follow("no_majority", "repair the network", |site| {
        assert_eq!(site.without("m3").exit_code, 2);
        site.apply([1, 2].map(|host| Fault::Up { host }));
    });
    site.apply([Fault::DefaultDir { host: 0 }, restart(0)]);
    site.world.run_for(T * 4);
    site.apply([Fault::Crash { host: 1 }, Fault::Crash { host: 2 }, restart(0)]);
    site.follow("not_joined", "start the missing voters", |site| {
        site.apply([Fault::Start { host: 1 }]);
        site.follow("cluster_starting", "wait", |_| ());
    });
    site.follow("seed_missing", "start the member", |site| site.apply([Fault::Start { host: 2 }]));
}

#[test]
fn members_come_and_go() {
    let mut site = Simulation::new(Vec::new());
    site.asked = 3;
    site.apply([Fault::Expel { host: 3, by: 0 }]);
    // A survey that starts before the removal may wait for its answers until the member is back.
    let is_excluded = |world: &World| world.processes().iter().any(|it| it.node().state() == State::Excluded);
    assert!(site.world.run_until(site.world.now() + T, is_excluded));
    site.follow("excluded", "wait", |_| ());
    site.apply([Fault::Leave { host: 3 }]);
    site.follow("leaving", "on another host", |site| site.asked = 0);
    site.world.run_for(T * 3);
    site.asked = site.health().coordinator.unwrap()[1..].parse().unwrap();
    site.asks_others = false;
    site.apply([Fault::Stop { host: (site.asked + 1) % 3 }]);
    site.follow("member_suspected", "wait", |_| ());
}

#[test]
fn a_full_cluster_gets_room() {
    let mut site = Simulation::new(Vec::new());
    site.asked = 4;
    site.world.start_changed(4, |setup| setup.members_max = 5);
    site.follow("cluster_full", "stop members", |site| site.apply([Fault::Leave { host: 3 }]));
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn bad_links_are_repaired() {
    let broken = |fault| {
        let mut site = Simulation::new(job(&[0, 3], T * 2));
        site.apply([fault]);
        site
    };
    let heal = |site: &mut Simulation| site.apply([Fault::Heal]);
    let loss = Fault::HostLoss { host: 3, inward: 0.0, outward: 0.3 };
    broken(loss).follow("packet_loss", "repair the network", heal);
    broken(Fault::Cut { from: 3, to: 0 }).follow("member_silent", "packets get lost", heal);
    broken(Fault::Streams { host: 0, mode: StreamMode::Break }).follow("one_channel", "TCP and UDP", heal);
}

#[test]
fn steady_loss_gives_a_steady_verdict() {
    let mut site = Simulation::with(T * 5, Vec::new(), Vec::new());
    site.apply([Fault::HostLoss { host: 3, inward: 0.0, outward: 0.12 }]);
    site.world.run_for(T * 120);
    site.follow("packet_loss", "repair the network", |site| {
        for _ in 0..30 {
            site.world.run_for(T * 20);
            let problems = site.health().problems;
            assert!(problems.iter().any(|it| it.kind == "packet_loss"), "{problems:?}");
        }
        site.apply([Fault::Heal]);
    });
}

#[test]
fn a_cut_between_two_others_leaves_no_spare() {
    let mut site = Simulation::new(job(&[0, 1, 2], T * 2));
    site.apply([Fault::Cut { from: 1, to: 2 }]);
    site.follow("link_broken", "between m2 and m1", |site| {
        assert_eq!(site.health().quorum.may_lose, 0);
        assert_eq!(["m0", "m1", "m2", "m3"].map(|host| site.without(host).exit_code), [2, 0, 0, 0]);
        site.apply([Fault::Heal]);
    });
}

#[test]
fn an_unsupported_member_is_upgraded() {
    let mut site = Simulation::new(Vec::new());
    site.old_process = Some(site.process().view().unwrap().by_name("m3").unwrap().id);
    let health = site.health();
    let problems: Vec<_> = health.problems.iter().map(|it| it.what.as_str()).collect();
    assert_eq!(problems, ["m3 runs a release before 0.2.0, which this release does not support."]);
    assert_eq!(health.health, Grade::Degraded);
    site.follow("member_unsupported", "upgrade it to 0.2.0 first", |site| site.apply([restart(3)]));
}

#[test]
fn old_settings_are_replaced() {
    let mut site = Simulation::with(T * 8, Vec::new(), invariants::all());
    site.apply([Fault::MemberTimeout { host: 0, timeout: None }, restart(0)]);
    site.follow("timing_not_stored", "--state-dir", |site| {
        site.apply([disks(&[0]), vec![restart(0)]].concat())
    });

    let mut site = Simulation::new(Vec::new());
    site.apply([Fault::AddSeed { host: 4, by: 0 }]);
    site.follow("outdated_seeds", "restart the member", |site| {
        for host in 0..4 {
            site.world.run_for(T * 4);
            site.apply([restart(host)]);
        }
    });
}

#[test]
fn a_member_that_lists_itself_gets_the_voters() {
    // The usual invariants assume that all hosts have one list.
    let mut site = Simulation::with(T, Vec::new(), Vec::new());
    let join = |list: &[usize]| [Fault::Join { host: 3, list: list.to_vec(), names: false }, restart(3)];
    site.apply(join(&[0, 3, 4]));
    site.follow("distant_join", "restart it with the cluster's voters", |site| site.apply(join(&[0, 1, 2])));
}

#[test]
fn two_voters_confirm_their_number() {
    let mut site = Simulation::with(T, Vec::new(), Vec::new());
    site.apply([Fault::RemoveSeed { host: 2, by: 0 }]);
    site.world.run_for(T * 4);
    // The simulated operator gives --voters only with the whole list.
    let join = |host| [Fault::Join { host, list: vec![0, 1], names: false }, restart(host)];
    site.follow("few_voters", "give their number in --voters", |site| site.apply([0, 1].map(join).concat()));
}

#[test]
fn schedules_wait_for_a_seed() {
    let mut site = Simulation::new(job(&[0], RARELY));
    site.apply([Fault::Crash { host: 2 }, restart(1)]);
    site.follow("schedules_wait", "start those voters", |site| {
        site.follow("job_starting", "repair the other problems", |site| {
            site.apply([Fault::Start { host: 2 }]);
            site.wait("the schedule is back", 5, |site| site.progress().from_ms > 0);
        });
    });
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn missed_times_are_accepted() {
    let mut site = Simulation::new(job(&[3], RARELY));
    site.apply([Fault::Crash { host: 3 }]);
    site.follow("run_overdue", "repair what keeps it waiting", |site| {
        site.world.run_for(RARELY);
        site.follow("job_ownerless", "start it again", |site| site.apply([Fault::Start { host: 3 }]));
    });
    site.world.run_for(T * 2);
    site.follow("runs_missed", "ack job-0", |site| site.apply(order(JobCommand::Ack)));
}

#[test]
//= docs/protocol.md#ro-17
fn a_standby_that_cannot_take_over_is_none() {
    let mut site = Simulation::new(job(&[0], RARELY));
    let expect_one_host = |site: &mut Simulation| {
        assert_eq!(site.health().one_host.get("job-0").map(String::as_str), Some("m0"));
        assert_eq!((site.without("m0").exit_code, site.without("m1").exit_code), (1, 0));
    };
    expect_one_host(&mut site);
    site.apply(job(&[1], RARELY * 2));
    site.follow("other_schedule", "schedule", |site| {
        expect_one_host(site);
        site.apply([line(1, RARELY, |line| line.health = true)]);
    });
    site.world.run_for(T * 3);
    site.apply([Fault::FailHealth { host: 1, span: T * 1000 }]);
    site.follow("candidate_unhealthy", "repair what it checks", |site| {
        expect_one_host(site);
        site.apply([Fault::FailHealth { host: 1, span: Duration::ZERO }]);
    });
    assert_eq!((site.without("m0").moves, site.health().one_host.len()), (vec!["job-0".into()], 0));
    site.apply([Fault::Drain { host: 1, on: true }]);
    site.world.run_for(T);
    expect_one_host(&mut site);

    site.apply([Fault::Crash { host: 1 }]);
    site.world.run_for(T * 3);
    // A member that never saw the standby misses it too.
    site.apply([restart(3)]);
    site.asked = 3;
    site.follow("standby_lost", "start it on another host", |site| site.apply([Fault::Start { host: 1 }]));
}

#[test]
fn one_lost_host_is_one_problem() {
    let mut site = Simulation::with(T * 5, Vec::new(), invariants::all());
    site.apply([Fault::Down { host: 3 }]);
    let mut most = 0;
    while let health @ Health { members: 4, .. } = site.health() {
        assert!(!format!("{:?}", health.notes).contains("serve the HTTP API"), "{health:#?}");
        assert!(health.problems.len() <= 1, "{health:#?}");
        most = most.max(health.problems.len());
        site.world.run_for(T / 10);
    }
    assert_eq!(most, 1);
}
