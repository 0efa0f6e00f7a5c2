//! Tests what happens when a host changes under its member: it lacks a program, gets a broken
//! crontab, shuts down, or takes over a voter's address.

use gms_core::roles::Outcome::Exited;
use gms_core::seeds::{SeedList, SeedName};
use gms_sim::network::address;

use crate::cluster::seed_name;
use crate::jobs::{after, progress};
use crate::*;

/// Two hosts share 100 cron jobs, which is too many to publish an error message for each. Host 0 is
/// preferred, but lacks their program. A *worker* is a host's cron daemon, and `seeds` counts
/// voters.
pub(crate) fn programs_are_missing(seed: u64) -> Scenario {
    let mut text =
        format!("members = 2\nseeds = 1\nseed = {seed}\nmember_timeout = '1s'\nfor = '7s'\nfault = [");
    for (job, place) in pairs(0..100, ["host = 0, priority = 1, lacks_program = true", "host = 1"]) {
        // The lines come gradually, because an invariant limits the events of one step.
        let at = job * 20;
        text += &format!("{{ at = '{at}ms', do = 'job', job = {job}, every = '60s', {place} }},");
    }
    text += "{ at = '0s', do = 'start-worker', hosts = '0-1', via = 'own-member' }]";
    Scenario::from_toml(&text).expect("a valid scenario")
}

/// Whether host 1 of that scenario still lacks a job after six member timeouts.
pub(crate) fn a_job_stays_without_its_program(world: &World) -> bool {
    let has_moved =
        |job| world.view(1).job(&format!("job-{job}")).owner.is_some_and(|it| it.id == world.id(1));
    world.elapsed() >= seconds(6) && !(0..100).all(has_moved)
}

#[test]
fn a_broken_line_keeps_its_jobs_state() {
    let changes = [("do = 'job', every = '2s', is_wrong = true", true), ("do = 'remove-job'", false)];
    for (change, is_kept) in sample(changes) {
        let text = format!(
            "members = 3\nmember_timeout = '1s'\nfor = '20s'\nfault = [
                {{ at = '0s', do = 'name-host', hosts = '0-2' }},
                {{ at = '0s', do = 'job', hosts = '0-2', every = '2s' }},
                {{ at = '0s', do = 'start-worker', hosts = '0-2' }},
                {{ at = '8s', hosts = '0-2', {change} }}]"
        );
        let world = run(Scenario::from_toml(&text).expect("a valid scenario")).world;
        // The job's record is part of the replicated state (the view).
        assert_eq!(world.view(0).role_mark("job-0").is_some(), is_kept, "{change}");
    }
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn voters_that_shut_down_wait_for_a_run() {
    // The run starts at about 18 s, and takes 20 s. The signals come 100 ms apart, the owner's last.
    let faults = "{ at = '1s', do = 'stop-worker', hosts = '0-1' },
        { at = '20s', do = 'shut-down', hosts = '0-1' }, { at = '20100ms', do = 'shut-down', host = 2 }";
    for mut world in after(30, "every = '20s', hangs = 1", faults) {
        assert!(progress(&world).running.is_some());
        world.wait(seconds(10), |world| progress(world).last.is_some_and(|it| it.1 == Exited(0)));
        world.wait(seconds(5), |world| world.up().count() == 0);
    }
}

#[test]
//= docs/protocol.md#wr-11
fn a_moved_member_takes_no_other_voters_seat() {
    // The third voter is absent. Its address is the one that host 2 gets next.
    // A vote (seat) belongs to an address, but a member must not gain one by moving there.
    let third = SeedName::of_address(address(2, 1)).expect("a usable address");
    let voters = SeedList::new([seed_name(0), seed_name(1), third]).expect("few seeds");
    // The invariants know only voters at their hosts' first addresses.
    let mut world = World::new(quick(4, 60, Vec::new()), Vec::new()).expect("a valid scenario");
    world.each(0..4, |host| Fault::Crash { host });
    // That list has worked before, or it would need the third.
    let voters = voters.decided_by(gms_core::Token(1));
    for host in 0..4 {
        world.start_changed(host, |setup| setup.config.seeds = voters.clone());
    }
    world.wait(seconds(20), |world| world.is_in_one_view(4));
    world.each(2..4, |host| Fault::ChangeAddress { host });
    world.pass(seconds(20));
    let members: Vec<_> = world.view(0).members().iter().map(|it| it.member.endpoint.addr).collect();
    assert!(members.contains(&address(3, 1)) && members.len() == 3, "{members:?}");
}
