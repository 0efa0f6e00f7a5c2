//! What an operator reads in everyday incidents. The texts are in `tests/incidents`.
//!
//! Each incident happens to simulated members, so the evidence comes from the real protocol, and is
//! the same in every run. Of the four members, m0 to m2 vote.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::UNIX_EPOCH;

use gms_api::PastView;
use gms_api::convert::{self, HEALTH_TAG, LocalState, Names};
use gms_api::testing::sample;
use gms_core::engine::Command;
use gms_core::event::{Event, JoinRefusal, SeedAnswer};
use gms_core::trace::StepKind;
use gms_core::transport::Misfit;
use gms_sim::network::{Host, StreamMode};
use gms_sim::scenario::{JobLine, Via};
use gms_sim::{Fault, Look, Observer, Scenario, Step, World};
use serde_json::json;

use super::*;

const T: Duration = Duration::from_secs(5);
const WORDS_MAX: usize = 70;
const REPLICAS: Fault = Fault::Replicas { voters: 3, trust_dns: None };

#[test]
fn healthy() {
    expect("healthy", &Cluster::after([]).status(0));
}

#[test]
fn a_killed_member() {
    expect("kill", &Cluster::after([Fault::Crash { host: 3 }]).status(0));
}

#[test]
fn a_lost_voter() {
    expect("lost-voter", &Cluster::after([Fault::Down { host: 2 }]).status(0));
}

#[test]
fn a_voter_and_a_worker_get_different_steps() {
    let health = Cluster::after([Fault::Crash { host: 3 }, Fault::Crash { host: 2 }]).status(0);
    let next = health.to_diagnosis().causes.remove(0).next;
    assert!(next.contains("or give m3 up with gms remove m3 --reason retired"), "{next}");
    assert!(next.ends_with("after a permanent loss of m2, see gms seeds set --help"), "{next}");
}

#[test]
fn a_host_that_is_cut_off() {
    expect("cut-off", &Cluster::after([Fault::Down { host: 3 }]).status(3));
}

#[test]
fn a_lost_majority() {
    expect("lost-majority", &Cluster::after([Fault::Crash { host: 1 }, Fault::Down { host: 2 }]).status(0));
}

#[test]
fn a_voter_that_is_cut_off_with_this_member_counts_as_in_contact() {
    let links = [(0, 2), (0, 3), (1, 2), (1, 3)];
    let cuts =
        links.into_iter().flat_map(|(a, b)| [Fault::Cut { from: a, to: b }, Fault::Cut { from: b, to: a }]);
    let mut cluster = Cluster::after(cuts);
    for _ in 0..3 {
        let details = health_details(&cluster.status(3), Paint(false));
        assert!(
            details.contains("2 of 3 voters are down") && details.contains("1 of 3 in contact"),
            "{details}"
        );
        cluster.world.run_for(T);
    }
}

#[test]
fn voters_that_said_goodbye_are_no_suspects() {
    let mut cluster = Cluster::start(3, []);
    for host in [1, 2] {
        cluster.world.inflict(Fault::Leave { host });
        cluster.world.run_for(T / 10);
    }
    cluster.world.run_for(T);
    let health = cluster.status(0);
    assert_causes(&health, &["2 of 3 voters are down, so"]);
    assert!(health_text(&health, Paint(false)).contains("has left as planned"), "{health:#?}");
}

#[test]
fn a_wrong_key() {
    // The simulator has no keys. `tests/processes/status.rs` checks that real seeds answer like this.
    let health = Cluster::after([Fault::Down { host: 3 }, restart(3)]).status_with(3, |local| {
        local.status.seeds.iter_mut().for_each(|seed| seed.answer = SeedAnswer::Misfit(Misfit::Key));
    });
    expect("wrong-key", &health);
}

#[test]
fn a_closed_port() {
    expect("closed-port", &Cluster::after([Fault::Down { host: 3 }, restart(3)]).status(3));
}

#[test]
fn a_first_start() {
    let others = [1, 2, 3].map(|host| Fault::Crash { host });
    let health = Cluster::after(others.into_iter().chain([restart(0)])).status(0);
    expect("first-start", &health);
    assert!(health_details(&health, Paint(false)).contains("1 of 3 in contact"), "a seed counts itself");
}

#[test]
fn failing_services() {
    let mut cluster = Cluster::start(4, []);
    for host in [2, 3] {
        cluster.world.command_on(host, Command::SetTags(vec![(HEALTH_TAG.into(), "failing".into())]));
        cluster.world.run_for(T);
    }
    expect("failing-services", &cluster.status(0));
    for host in [0, 1] {
        cluster.world.command_on(host, Command::SetTags(vec![(HEALTH_TAG.into(), "failing".into())]));
        cluster.world.run_for(T);
    }
    assert_eq!(cluster.status(0).to_diagnosis().headline, "GMS works, but all 4 health checks fail");
}

#[test]
fn a_full_disk() {
    expect("full-disk", &Cluster::after(full_disk(2)).status(0));
}

#[test]
fn a_drain() {
    expect("drain", &Cluster::after([Fault::Drain { host: 3, on: true }]).status(0));
}

#[test]
fn a_failed_job() {
    let mut line = JobLine::default();
    (line.host, line.every, line.fails) = (3, Some(T * 12), 1.0);
    let disk = |host| [Fault::StateDir { host, sync: T / 1000 }, Fault::DurableSchedules { host, on: true }];
    let worker = Fault::StartWorker { host: 3, via: Via::OwnMember, fallback: None };
    let mut cluster = Cluster::start(4, (0..3).flat_map(disk).chain([Fault::Job(line), worker]));
    cluster.world.run_for(T * 16);
    expect("failed-job", &cluster.status(0));
}

#[test]
fn separate_causes_stay_separate() {
    let mut cluster = Cluster::after(full_disk(1));
    cluster.suffer([Fault::Down { host: 2 }]);
    assert_causes(&cluster.status(0), &["stopped answering", "m1 can't write"]);
    cluster.suffer([Fault::Down { host: 1 }]);
    assert_causes(&cluster.status(1), &["m1 has heard no other", "stopped answering", "m1 can't write"]);
    assert!(!health_text(&cluster.status(1), Paint(false)).contains("gms seeds set"), "it needs a majority");
}

#[test]
fn one_wrong_key_elsewhere_does_not_blame_this_member() {
    let health = Cluster::after([Fault::Crash { host: 1 }, Fault::Crash { host: 2 }])
        .status_with(0, |local| local.status.seeds[2].answer = SeedAnswer::Misfit(Misfit::Key));
    let text = health_text(&health, Paint(false));
    assert!(text.contains("key") && !text.contains("shut out"), "{text}");
}

#[test]
fn a_restart_with_another_key_blames_the_key() {
    let health = Cluster::after([Fault::Crash { host: 2 }])
        .status_with(0, |local| local.status.seeds[2].answer = SeedAnswer::Misfit(Misfit::Key));
    assert_causes(&health, &["m2 can't rejoin, because the cluster keys differ."]);
    let text = health_text(&health, Paint(false));
    assert!(text.contains("gms key status") && !text.contains("has not come back"), "{text}");
}

#[test]
fn bad_links_point_to_their_common_host() {
    let mut cluster = Cluster::after([Fault::Streams { host: 0, mode: StreamMode::Break }]);
    // Members notice broken streams only when they use them, as for a change of tags.
    cluster.world.command_on(0, Command::SetTags(vec![("zone".into(), "a".into())]));
    cluster.world.run_for(T * 12);
    assert_causes(&cluster.status(0), &["TCP does not work between m0 and m1, m2"]);
}

#[test]
fn a_dead_link_degrades_only_its_ends() {
    let mut cluster = Cluster::start(5, []);
    cluster.suffer([Fault::Cut { from: 3, to: 4 }, Fault::Cut { from: 4, to: 3 }]);
    assert_causes(&cluster.status(3), &["The link is down between m3 and m4."]);
    assert_causes(&cluster.status(4), &["The link is down between m4 and m3."]);
    let text = health_text(&cluster.status(0), Paint(false));
    assert!(text.starts_with("healthy") && text.matches("between m3 and m4").count() == 1, "{text}");
    let members = cluster.world.survey(3).unwrap().0.view.members;
    assert!(members.iter().all(|it| (it.loss_in > 0.99) == (it.name == "m4")), "{members:?}");
}

#[test]
fn replicas_get_the_same_diagnoses() {
    for (faults, cause) in [
        (vec![Fault::Down { host: 0 }], "m0 has heard no other member"),
        (vec![Fault::Down { host: 2 }], "m2 stopped answering"),
        (vec![Fault::Crash { host: 1 }, Fault::Crash { host: 2 }], "2 of 3 voters are down, so"),
    ] {
        let mut cluster = Cluster::start(3, [REPLICAS]);
        cluster.suffer(faults);
        assert_causes(&cluster.status(0), &[cause]);
    }
}

#[test]
fn replicas_that_have_lost_their_disks() {
    let mut cluster = Cluster::start(3, [REPLICAS]);
    cluster.suffer([Fault::Crash { host: 1 }, Fault::Crash { host: 2 }]);
    cluster.suffer([Fault::Start { host: 1 }, Fault::Start { host: 2 }]);
    let health = cluster.status(0);
    assert_causes(&health, &["2 of 3 voters restarted without their state"]);
    assert!(health_text(&health, Paint(false)).contains("→ run gms bootstrap --lost none"));
}

#[test]
fn voters_that_answer_are_not_called_missing() {
    let mut cluster = Cluster::start(3, []);
    let firewall = |host| [Fault::Streams { host, mode: StreamMode::Break }, restart(host)];
    cluster.suffer((0..3).flat_map(firewall));
    assert_causes(&cluster.status(0), &["enough voters are up"]);
    let health = cluster.status_with(0, |local| local.refusal = Some(JoinRefusal::NameInUse("m0".into())));
    assert_causes(&health, &["the name \"m0\" is in use by a live member"]);
}

#[test]
fn a_voter_without_state_gets_a_note() {
    let mut cluster = Cluster::start(3, []);
    let health = cluster.status_with(0, |local| local.peers.default_dir.fault = Some("/x: read-only".into()));
    let text = health_text(&health, Paint(false));
    assert!(health.exit_code == 0 && text.contains("Note: Voter m0 keeps no state"), "{text}");
}

#[test]
fn a_dead_voter_keeps_its_name_in_a_new_cluster() {
    let mut cluster = Cluster::after([Fault::Crash { host: 1 }, Fault::Crash { host: 2 }]);
    cluster.suffer([Fault::Start { host: 1 }]);
    // The server keeps this through a rejoin, but the recorded events begin with the incarnation.
    let health =
        cluster.status_with(0, |local| local.last_voters.extend([("10.0.0.2:7790".into(), "m2".into())]));
    assert_causes(&health, &["m2 has not come back"]);
}

#[test]
fn a_silent_listed_address_is_a_note_while_dns_may_lag() {
    let mut cluster = Cluster::start(3, [REPLICAS, Fault::MembersOnly]);
    cluster.suffer([Fault::Partition { groups: vec![vec![0], vec![1, 2]] }, restart(0)]);
    let text = health_text(&cluster.status(0), Paint(false));
    assert!(text.starts_with("healthy") && text.contains("where no replica answers"), "{text}");
    cluster.world.run_for(T * 12);
    assert_causes(&cluster.status(0), &["where no replica answers"]);
}

#[test]
fn hosts_that_left_as_planned_are_a_note() {
    let mut cluster = Cluster::start(3, [REPLICAS, Fault::MembersOnly]);
    cluster.suffer([Fault::Dns { lag: T * 100, fails: 0.0, lacks: 0.0, omits: Vec::new() }]);
    cluster.world.run_for(T * 100);
    for host in [2, 1] {
        cluster.suffer([Fault::Leave { host }]);
        cluster.suffer([Fault::Down { host }]);
        cluster.world.run_for(T * 20);
        assert_causes(&cluster.status(0), &[]);
    }
    let text = health_text(&cluster.status(0), Paint(false));
    assert!(text.contains("where no replica answers"), "{text}");
}

#[test]
fn a_cut_off_replica_never_turns_healthy() {
    let mut cluster = Cluster::start(3, [REPLICAS, Fault::MembersOnly]);
    cluster.suffer([Fault::Partition { groups: vec![vec![0], vec![1, 2]] }]);
    cluster.world.run_for(T);
    assert_causes(&cluster.status(0), &["m0 has lost contact with m"]);
    for _ in 0..40 {
        cluster.world.run_for(T / 2);
        assert_eq!(cluster.status(0).exit_code, 1);
    }
    cluster.suffer([Fault::Heal]);
    cluster.world.run_for(T * 3);
    assert_causes(&cluster.status(0), &[]);
}

#[test]
fn jobs_that_share_a_fate_share_a_cause() {
    let line = |job| {
        let mut line = JobLine::default();
        (line.host, line.job, line.every) = (3, job, Some(T));
        Fault::Job(line)
    };
    let worker = Fault::StartWorker { host: 3, via: Via::OwnMember, fallback: None };
    let mut cluster = Cluster::start(4, (0..6).map(line).chain([worker]));
    cluster.world.run_for(T * 3);
    cluster.suffer([Fault::Drain { host: 3, on: true }]);
    cluster.world.run_for(T * 3);
    assert_causes(&cluster.status(0), &["6 jobs don't run, because their hosts are drained"]);
}

#[test]
fn a_name_that_does_not_resolve_is_named() {
    let mut cluster = Cluster::start(3, [REPLICAS]);
    cluster.suffer([
        Fault::Dns { lag: Duration::ZERO, fails: 1.0, lacks: 0.0, omits: Vec::new() },
        Fault::Start { host: 3 },
    ]);
    let name =
        cluster.world.with_engine(3, |engine, now| engine.replica_report(now)).unwrap().unresolved.remove(0);
    assert_causes(&cluster.status(3), &[&format!("{name} in --join does not resolve")]);
}

#[test]
fn a_members_only_cluster_outlives_its_voters() {
    for (members, code) in [(2, 0), (1, 2)] {
        let mut cluster = Cluster::start(members, [REPLICAS, Fault::MembersOnly]);
        let (local, survey) = cluster.world.survey(0).unwrap();
        assert_eq!(local.outage(&survey, "m0").unwrap().exit_code, code);
    }
}

#[test]
fn like_problems_share_a_line() {
    let names: Vec<_> = (0..147).map(|n| format!("w{n}")).collect();
    let full = |name| json!({ "kind": "memo_lost", "what": name });
    let view = sample(json!({ "state": "member", "warnings": Vec::from_iter(names.iter().map(full)) }));
    let history = sample(json!({ "views": [{ "at": "1970-01-01T00:00:00Z", "crashed": names }] }));
    let health = gms_api::testing::verdict(
        &view,
        &sample(json!({ "outdated": names })),
        &sample(json!({})),
        &history,
        0,
    );
    let text = health_text(&health, Paint(false));
    assert!(
        text.contains("147 members failed and have not come back: w0, w1, w2, w3, w4 and 142 more."),
        "{text}"
    );
    assert!(text.contains("And 142 more of this kind (memo_lost)."), "{text}");
    assert!(text.contains("--join on w0, w1, w10, w100, w101 and 142 more is not the cluster's"), "{text}");
    assert_eq!(text.matches('→').count(), 8, "{text}");
}

/// Compares the text with its file, and checks that it is short and covers every problem.
#[track_caller]
fn expect(incident: &str, health: &Health) {
    let text = health_text(health, Paint(false)) + "\n";
    let file = format!("{}/tests/incidents/{incident}.txt", env!("CARGO_MANIFEST_DIR"));
    if std::env::var_os("GMS_UPDATE_SNAPSHOTS").is_some() {
        std::fs::write(&file, &text).unwrap();
    }
    assert_eq!(text, std::fs::read_to_string(&file).unwrap(), "GMS_UPDATE_SNAPSHOTS=1 renews {file}");
    assert!(text.split_whitespace().count() <= WORDS_MAX && text.matches('→').count() <= 1, "{text}");
    let explained = health.to_diagnosis().causes.into_iter().flat_map(|it| it.problems);
    assert!(explained.eq(0..health.problems.len()), "{health:#?}");
    let details = health_details(health, Paint(false));
    assert!(
        health.problems.iter().all(|it| details.contains(&it.what) && details.contains(&it.next)),
        "{details}"
    );
}

#[track_caller]
fn assert_causes(health: &Health, summaries: &[&str]) {
    let causes = health.to_diagnosis().causes;
    let all_match = causes.iter().zip(summaries).all(|(cause, text)| cause.summary.contains(text));
    assert!(all_match && causes.len() == summaries.len(), "{}", health_text(health, Paint(false)));
}

const fn restart(host: Host) -> Fault {
    Fault::Restart { host, elsewhere: false }
}

fn full_disk(host: Host) -> [Fault; 3] {
    [Fault::StateDir { host, sync: T / 1000 }, Fault::FullDisk { host, on: true }, restart(host)]
}

struct Cluster {
    world: World,
    events: Events,
}

impl Cluster {
    fn start(members: usize, settings: impl IntoIterator<Item = Fault>) -> Self {
        let faults = settings.into_iter().map(|fault| Step { at: Duration::ZERO, fault }).collect();
        let scenario =
            Scenario { members, seeds: members.min(3), member_timeout: T, faults, ..Scenario::default() };
        let events = Events::default();
        Self { world: World::new(scenario, vec![Box::new(events.clone())]).unwrap(), events }
    }

    fn after(faults: impl IntoIterator<Item = Fault>) -> Self {
        let mut cluster = Self::start(4, []);
        cluster.suffer(faults);
        cluster
    }

    fn suffer(&mut self, faults: impl IntoIterator<Item = Fault>) {
        faults.into_iter().for_each(|fault| self.world.inflict(fault));
        self.world.run_for(T * 3);
    }

    fn status(&mut self, host: Host) -> Health {
        self.status_with(host, |_| ())
    }

    /// Adds what `gms-http` keeps of the member's events, and returns the verdict.
    fn status_with(&mut self, host: Host, change: impl FnOnce(&mut LocalState)) -> Health {
        let (mut local, survey) = self.world.survey(host).unwrap();
        let process = self.world.processes().iter().rposition(|it| it.host() == host).unwrap();
        let mut quiet = Vec::new();
        for (_, at, event) in self.events.0.borrow().iter().filter(|(by, ..)| *by == process) {
            match event {
                Event::Quiet { member } => quiet.push(member.id),
                Event::ViewInstalled(change) => {
                    let kind = convert::event_kind(event, &Names::default());
                    local.history.views.extend(PastView::of(&convert::event(UNIX_EPOCH + *at, "", kind)));
                    if local.view.voters.is_none() {
                        let voters = change.view.voters_by_seat().flatten();
                        local
                            .last_voters
                            .extend(voters.map(|it| (it.endpoint.addr.to_string(), it.name.clone())));
                    }
                }
                _ => {}
            }
        }
        convert::mark_quiet(&mut local.view.members, &quiet);
        if let Some(report) = self.world.with_engine(host, |engine, now| engine.replica_report(now)) {
            local.add_replica(report);
        }
        // A fixed version keeps the files the same from one release to the next.
        (local.view.transport, local.view.version) = (Some("udp".into()), "0.1.7".into());
        change(&mut local);
        local.health(&survey)
    }
}

/// All events, each with its process and its Unix time.
#[derive(Clone, Debug, Default)]
struct Events(Rc<RefCell<Vec<(usize, Duration, Event)>>>);

impl Observer for Events {
    fn name(&self) -> &'static str {
        "events are recorded"
    }

    fn step(&mut self, look: Look<'_>, by: usize, kind: &StepKind<'_>) -> Result<(), String> {
        if let StepKind::Event(event) = kind {
            self.0.borrow_mut().push((by, Duration::from_nanos(look.now.as_nanos()), Event::clone(event)));
        }
        Ok(())
    }
}
