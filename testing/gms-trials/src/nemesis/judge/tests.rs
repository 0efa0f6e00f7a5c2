//! Tests the nemesis's liveness checker with made-up rounds, just inside and just outside each
//! limit.
//!
//! Five hosts compete for a job, and hosts 0 to 2 vote. Times are seconds, and the member timeout
//! is 100 s.
//!
//! - `record` takes `(time, faults)` pairs: the faults that are active from that time on.
//! - `cut(0, &[1, 2])` cuts host 0 off from hosts 1 and 2.
//! - `found` takes the work as `(host, first write, last write)`, and returns the violations, if
//!   any.

use gms_lab::{Firewall, Packets};

use super::*;
use crate::nemesis::{Links, Route, Worker};

const S: u64 = 1_000_000_000;
const END: u64 = 2000;
const LATE: &str = "no owner in time";
const DISTURBED: &str = "a healthy owner was disturbed";

#[test]
fn an_intact_majority_has_three_timeouts() {
    let record = record(&[(100, &[cut(0, &[1, 2])])]);
    assert_eq!(found(&record, &[(0, 0, 180), (1, 400, END)]), "");
    assert_eq!(found(&record, &[(0, 0, 180), (1, 401, END)]), LATE);
    assert_eq!(found(&record, &[(0, 0, 180)]), LATE);
}

#[test]
fn the_job_must_keep_its_owner() {
    let work = [(0, 0, 1000), (1, 1001, END)];
    assert_eq!(found(&record(&[(100, &[cut(0, &[1, 2])])]), &work), "the job did not keep its owner");
    let lossy = record(&[(100, &[Fault::Loss(Links::around(&[0]), 50)])]);
    assert_eq!(found(&lossy, &work), "");
    assert_eq!(found(&lossy, &[(0, 0, 1000), (1, 1801, END)]), LATE);
}

#[test]
fn a_restarted_majority_has_eight_timeouts() {
    let record = record(&[(100, &[Fault::Restart(vec![1, 2])]), (1000, &[])]);
    assert_eq!(found(&record, &[(0, 0, 180), (1, 1801, END)]), LATE);
    let report = judge(&record, &stints(&[(0, 0, 180), (1, 1800, END)]), &[]);
    assert_eq!((report.held(Check::RecoveryAfterHealing), report.exempt(Check::RecoveryUnderFault)), (1, 1));
    assert!(report.to_string().contains("no majority of the seeds could talk"), "{report}");
}

#[test]
fn a_short_phase_is_no_pass() {
    for healed in [170, 300] {
        let record = record(&[(100, &[cut(0, &[1, 2])]), (healed, &[])]);
        let report = judge(&record, &stints(&[(0, 0, 180), (1, 350, END)]), &[]);
        assert_eq!((report.held(Check::OwnerUnderFault), report.exempt(Check::OwnerUnderFault)), (0, 1));
    }
}

#[test]
fn only_its_own_trouble_excuses_an_owner() {
    let one_way = Links { both_ways: false, ..Links::between(&[1, 2], &[0]) };
    for (faults, finding) in [
        (vec![cut(0, &[1, 3, 4])], DISTURBED),
        (vec![Fault::Restart(vec![1, 3, 4]), Fault::RotateKeys], DISTURBED),
        (vec![Fault::Drain(1), Fault::KillProxy(2)], DISTURBED),
        (vec![Fault::Loss(Links::around(&[0]), 2), Fault::ChangeSeeds], DISTURBED),
        // A signal that reached none of the owner's four processes.
        (vec![Fault::Signal(0, [Hit::Nothing; 4])], DISTURBED),
        (vec![Fault::Restart(vec![1, 3]), Fault::ChangeSeeds], ""),
        (vec![cut(0, &[1]), Fault::Leave(2)], ""),
        (vec![Fault::Cut(one_way, Packets::Udp)], ""),
        (vec![Fault::Firewall(0, Firewall::ResetNew)], ""),
        (vec![Fault::Drain(0)], ""),
    ] {
        assert_eq!(found(&record(&[(100, &faults)]), &[(0, 0, 150), (1, 160, END)]), finding, "{faults:?}");
    }
}

#[test]
fn a_later_fault_excuses_nothing() {
    assert_eq!(found(&record(&[(100, &[Fault::Leave(0)])]), &[(0, 0, 99), (1, 160, END)]), DISTURBED);
}

#[test]
fn a_move_excuses_one_turn() {
    let record = Record { moved: vec![0], ..record(&[(100, &[Fault::Move(1)])]) };
    assert_eq!(found(&record, &[(0, 0, 110), (1, 120, END)]), "");
    assert_eq!(found(&record, &[(0, 0, 110), (1, 120, 130), (2, 140, END)]), DISTURBED);
}

#[test]
fn sigterm_in_a_brief_cut_is_found() {
    let work = [Stint { told_at: Some(150 * S), ..stints(&[(0, 0, END)])[0] }];
    for (healed, findings) in [(155, 1), (156, 0)] {
        let record = record(&[(100, &[cut(0, &[1, 2])]), (healed, &[])]);
        assert_eq!(judge(&record, &work, &[]).findings().len(), findings);
    }
}

#[test]
fn brief_cuts_must_be_a_timeout_apart() {
    let cut = [cut(0, &[1, 2])];
    for (again, finding) in [(250, DISTURBED), (249, "")] {
        let record = record(&[(100, &cut), (150, &[]), (again, &cut), (300, &[])]);
        assert_eq!(found(&record, &[(0, 0, 290), (1, 310, END)]), finding);
    }
}

#[test]
fn a_stall_excuses_only_its_own_length() {
    let (record, stalls) = (record(&[(100, &[Fault::Leave(0)])]), [200 * S..210 * S, 900 * S..999 * S]);
    let report = judge(&record, &stints(&[(0, 0, 100), (1, 410, END)]), &stalls);
    assert_eq!((report.findings().len(), report.exempt(Check::OwnerUnderFault)), (0, 1));
    assert_eq!(judge(&record, &stints(&[(0, 0, 100), (1, 411, END)]), &stalls).findings().len(), 1);
}

#[test]
fn a_slow_start_excuses_only_its_own_length() {
    let (record, mut work) = (record(&[(100, &[Fault::Leave(0)])]), stints(&[(0, 0, 100), (1, 410, END)]));
    for (held_up, verdicts) in [(10, (0, 1)), (9, (1, 0))] {
        work[1].held_up = held_up * S;
        let report = judge(&record, &work, &[]);
        assert_eq!((report.findings().len(), report.exempt(Check::OwnerUnderFault)), verdicts);
    }
}

#[test]
fn a_frozen_host_must_be_replaced() {
    let frozen = |hits| found(&record(&[(100, &[Fault::Signal(0, hits)])]), &[(0, 0, 100)]);
    assert_eq!(frozen([Hit::Stop; 4]), LATE);
    assert_eq!(frozen([Hit::Nothing, Hit::Nothing, Hit::Nothing, Hit::Stop]), "");
}

#[test]
fn only_clients_with_several_members_must_fail_over() {
    let faults: Vec<_> =
        (1..HOSTS).map(|at| Fault::Client(at, [Hit::Kill; 4])).chain([Fault::Leave(0)]).collect();
    for (route, resumed, finding) in
        [(Route::Tcp, 600, ""), (Route::Tcp, 601, LATE), (Route::Socket, 1900, "")]
    {
        let record = with_clients(Claim::Role, route, &faults);
        assert_eq!(found(&record, &[(0, 0, 100), (0, resumed, END)]), finding);
    }
}

#[test]
fn only_its_own_trouble_excuses_a_client() {
    for (route, fault, finding) in [
        (Route::Socket, Fault::Client(3, [Hit::Stop; 4]), ""),
        (Route::Socket, Fault::Client(3, [Hit::Nothing; 4]), DISTURBED),
        (Route::Socket, Fault::Leave(3), ""),
        (Route::Socket, Fault::Leave(0), DISTURBED),
        (Route::Tcp, Fault::Leave(3), DISTURBED),
        (Route::Tcp, cut(3, &[0]), ""),
        (Route::Tcp, Fault::Path(3, PathFault::Closed), ""),
        (Route::Tcp, Fault::Path(4, PathFault::Closed), DISTURBED),
    ] {
        let record = with_clients(Claim::Role, route, &[fault]);
        assert_eq!(found(&record, &[(3, 0, 150), (1, 160, END)]), finding, "{record:?}");
    }
}

#[test]
fn a_busy_lock_must_keep_moving() {
    let record = with_clients(Claim::BusyLock, Route::Socket, &[Fault::Leave(4)]);
    assert_eq!(found(&record, &[(0, 0, 1000), (1, 1500, END)]), "");
    assert_eq!(found(&record, &[(0, 0, 1000), (1, 1501, END)]), LATE);
}

#[test]
fn the_voters_of_the_moment_count() {
    let deaths = [Fault::Leave(1), Fault::Leave(2)];
    for (replaced_at, finding) in [(200, DISTURBED), (600, "")] {
        let voters = vec![(0, [0, 1, 2].map(Some).into()), (replaced_at * S, [0, 2, 3].map(Some).into())];
        let record = Record { voters, ..record(&[(100, &deaths[..1]), (500, &deaths)]) };
        assert_eq!(found(&record, &[(0, 0, 580), (3, 700, END)]), finding);
    }
}

#[test]
fn only_trusted_dns_replaces_a_lost_majority() {
    assert_eq!(found(&lost_majority(false), &[(0, 0, 180)]), "");
    assert_eq!(found(&lost_majority(true), &[(0, 0, 180), (1, 1702, END)]), "");
    assert_eq!(found(&lost_majority(true), &[(0, 0, 180), (1, 1703, END)]), LATE);
}

#[test]
fn an_owner_is_due_after_a_replacement() {
    let voters = vec![(0, [0, 1, 2].map(Some).into()), (300 * S, [0, 2, 3].map(Some).into())];
    let record = Record { voters, ..record(&[(100, &[Fault::Leave(1), cut(0, &[2])])]) };
    assert_eq!(found(&record, &[(0, 0, 180), (3, 1100, END)]), "");
    assert_eq!(found(&record, &[(0, 0, 180), (3, 1101, END)]), LATE);
}

#[test]
fn most_deaths_must_be_judged() {
    let (record, stints, mut report) = (&lost_majority(false), &stints(&[(0, 0, 180)]), Report::default());
    for _ in 0..20 {
        Judge { record, end: END * S, stints, stalls: &[] }.judge(&mut report);
        report.require_judged_deaths();
    }
    assert_eq!(report.findings(), ["round 0: only 0 of 20 deaths were judged"]);
}

fn lost_majority(trusts_dns: bool) -> Record {
    let voters = vec![(0, [0, 1, 2].map(Some).into()), (101 * S, vec![Some(0), None, None])];
    Record { voters, trusts_dns, ..record(&[(100, &[Fault::Restart(vec![1, 2])]), (500, &[])]) }
}

fn with_clients(claim: Claim, route: Route, faults: &[Fault]) -> Record {
    let workload = Some(Workload { claim, clients: [(Worker::Blocking, route); HOSTS] });
    Record { workload, ..record(&[(100, faults)]) }
}

fn cut(place: usize, from: &[usize]) -> Fault {
    Fault::Cut(Links::between(&[place], from), Packets::All)
}

fn record(phases: &[(u64, &[Fault])]) -> Record {
    let mut record = Record::new(100 * S, SEEDS, 0);
    record
        .phases
        .extend(phases.iter().map(|(at, faults)| Phase { change: at * S..at * S, faults: faults.to_vec() }));
    record
}

/// Builds periods of work from `(host, first write, last write)`. Tokens count from 0.
fn stints(work: &[(usize, u64, u64)]) -> Vec<Stint> {
    let stint =
        |token, place, first, last| Stint { token, place, pid: 1, first, last, told_at: None, held_up: 0 };
    (0..).zip(work).map(|(token, &(place, first, last))| stint(token, place, first * S, last * S)).collect()
}

fn judge(record: &Record, stints: &[Stint], stalls: &[Range<u64>]) -> Report {
    let mut report = Report::default();
    Judge { record, end: END * S, stints, stalls }.judge(&mut report);
    report
}

/// The kinds of all findings.
fn found(record: &Record, work: &[(usize, u64, u64)]) -> String {
    let report = judge(record, &stints(work), &[]);
    report.findings().iter().map(|finding| finding.split(": ").nth(1).unwrap()).collect()
}
