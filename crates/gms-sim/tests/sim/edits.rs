//! Tests edits of an unnamed line that change its times, or repair it during a pause.
//!
//! The jobs from 248 on are versions of that line, and have one program. The others have names.

use gms_core::roles::Progress;

use crate::jobs::crontab;
use crate::*;

const PAUSE: &str = "{ at = '10s', do = 'roles', host = 0, job = 248, command = 'pause' },";

/// The worlds after `time` seconds, for each way in which workers connect. All hosts begin with the line 248.
fn after(time: u64, every: &str, faults: &[&str]) -> impl Iterator<Item = World> {
    let faults = format!("{{ at = '0s', do = 'name-host', hosts = '0-2' }}, {}", faults.concat());
    let line = format!("job = 248, every = '{every}'");
    sample(0..3).map(move |seed| {
        let mut day = crontab(seed, &line, &faults);
        // A worker takes its host's name when it starts.
        day.faults.sort_by_key(|step| (step.at, !matches!(step.fault, Fault::NameHost { .. })));
        run(Scenario { run_for: seconds(time), ..day }).world
    })
}

fn remove(at: u32, hosts: &str, job: u8) -> String {
    format!("{{ at = '{at}s', do = 'remove-job', hosts = {hosts}, job = {job} }},")
}

fn add(at: u32, hosts: &str, job: u8, every: &str) -> String {
    format!("{{ at = '{at}s', do = 'job', hosts = {hosts}, job = {job}, every = '{every}' }},")
}

fn swap(at: u32, hosts: &str, (old, new): (u8, u8), every: &str) -> String {
    remove(at, hosts, old) + &add(at, hosts, new, every)
}

fn resume(at: u32, job: u8) -> String {
    format!("{{ at = '{at}s', do = 'roles', host = 1, job = {job}, command = 'resume' }},")
}

fn progress(world: &World, job: u8) -> Progress {
    let role = if job < 248 { format!("job-{job}") } else { format!("job-sync-{job:06x}") };
    world.view(0).job_record(&role).and_then(|it| it.progress).expect("the job has had an owner")
}

#[track_caller]
fn assert_never_ran(world: &World, job: u8) {
    let it = progress(world, job);
    assert!(it.paused_ms.is_some() && it.finished == 0, "{it:?}");
}

#[track_caller]
fn assert_runs(world: &World, job: u8) {
    let it = progress(world, job);
    assert!(it.paused_ms.is_none() && it.finished >= 3 && it.missed == 0, "{it:?}");
}

#[test]
//= docs/protocol.md#sc-19
fn versions_with_other_times_share_only_those_that_both_have() {
    // An invariant finds a time that runs twice.
    for world in after(40, "2s", &[&swap(15, "[0]", (248, 249), "3s")]) {
        let [old, new] = [248, 249].map(|job| progress(&world, job));
        assert!(old.finished >= 17 && (3..=4).contains(&new.finished), "{old:?} {new:?}");
        assert_eq!((old.missed, new.missed), (0, 0));
    }
}

#[test]
fn a_frequent_version_does_not_wait_for_a_rare_one() {
    after(25, "1h", &[&swap(15, "[0]", (248, 249), "1s")]).for_each(|world| assert_runs(&world, 249));
}

#[test]
//= docs/protocol.md#sc-19
fn a_repair_keeps_the_pause() {
    let drain = |at, on| format!("{{ at = '{at}s', do = 'drain', host = 0, on = {on} }},");
    let edits = [
        swap(15, "'0-2'", (248, 249), "1s"),
        swap(15, "[0]", (248, 249), "2s") + &swap(20, "[1, 2]", (248, 249), "2s"),
        drain(12, true) + &swap(15, "[0]", (248, 249), "1s") + &drain(20, false),
        swap(15, "'0-2'", (248, 250), "1s") + &swap(20, "'0-2'", (250, 249), "1s"),
    ];
    for edit in edits {
        after(28, "1s", &[PAUSE, &edit]).for_each(|world| assert_never_ran(&world, 249));
    }
}

#[test]
fn each_version_is_resumed_by_itself() {
    let [first, rest] = [(15, "[0]"), (22, "[1, 2]")].map(|(at, hosts)| swap(at, hosts, (248, 249), "1h"));
    for world in after(28, "1h", &[PAUSE, &first, &resume(20, 249), &rest]) {
        assert_eq!([248, 249].map(|job| progress(&world, job).paused_ms.is_some()), [true, false]);
    }
    after(28, "1h", &[PAUSE, &first, &resume(20, 248), &rest])
        .for_each(|world| assert_never_ran(&world, 249));
}

#[test]
fn a_new_line_inherits_no_pause() {
    let other_program = (swap(15, "'0-2'", (248, 1), "1s"), 1);
    let later = (remove(15, "'0-2'", 248) + &add(18, "'0-2'", 249, "1s"), 249);
    let beside = (add(15, "[0]", 249, "1s"), 249);
    for (edit, job) in [other_program, later, beside] {
        after(28, "1s", &[PAUSE, &edit]).for_each(|world| assert_runs(&world, job));
    }
}

#[test]
fn a_line_that_comes_back_inherits_no_hold() {
    let (forth, back) = (swap(11, "'0-2'", (248, 249), "3s"), swap(21, "'0-2'", (249, 248), "2s"));
    for world in after(30, "2s", &[&forth, &back]) {
        assert_runs(&world, 248);
        let (last, _) = progress(&world, 248).last.unwrap();
        assert!(last.slot_ms > progress(&world, 249).from_ms && last.slot_ms % 2_000 == 0, "{last:?}");
    }
}

#[test]
//= docs/protocol.md#sc-19
fn a_request_that_waited_for_a_failed_attempt_is_planned_again() {
    // The old line's attempt hangs for 20 s. An invariant finds a start that is too late.
    let old = "{ at = '0s', do = 'job', hosts = '0-2', job = 248, every = '2s', hangs = 1, fails = 1, retries = 1 },";
    let new = "{ at = '12s', do = 'job', hosts = '0-2', job = 249, every = '2s', start_within = '3s' },";
    for world in after(30, "2s", &[old, &remove(12, "'0-2'", 248), new]) {
        assert!(progress(&world, 249).finished > 0);
    }
}
