//! Tests networks that lose, duplicate, delay and reorder packets, and links that flap.
//!
//! A poor network must not change the *view* (member list), and a member with a flapping link must
//! rejoin after each outage. `scenario` takes the number of members and the length of the run in
//! seconds. The member timeout T is 5 s, or one second with `quick`.

use gms_sim::Start;

use crate::*;

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn an_hour_in_which_a_fifth_of_everything_is_lost_removes_nobody() {
    let outcome =
        run(Scenario { network: Link { loss: 0.2, ..Link::default() }, ..scenario(5, 3_600, Vec::new()) });
    assert_untouched(&outcome);
}

#[test]
fn duplicates_and_overtaking_datagrams_change_nothing() {
    let network = Link { duplicate: 0.5, reorder: 0.5, delay_mean: millis(20), ..Link::default() };
    let faults = vec![at(60, Fault::Crash { host: 3 }), at(90, Fault::Start { host: 6 })];
    let outcome = run(Scenario { network, ..scenario(6, 120, faults) });
    assert_ends_with(&outcome, 6);
    assert_eq!(Report::new(&outcome).views, 2);
}

#[test]
fn a_flapping_member_costs_two_views_an_outage() {
    let outages = sample_or_all(4, 30);
    let fault = Fault::FlipFlop { host: 3, period: seconds(20), span: seconds(outages * 40), outward: false };
    let mut outcome = run(scenario(6, outages * 40 + 10, vec![at(10, fault)]));
    outcome.world.run_for(T);
    let report = Report::new(&outcome);
    assert_eq!([report.exclusions as u64, report.views as u64], [outages, outages * 2], "{report}");
    assert!(outcome.world.is_in_one_view(6), "{report}");
}

#[test]
fn a_network_in_which_every_packet_may_be_late_by_half_a_timeout_removes_nobody() {
    let network = Link { tail_chance: 0.2, tail: seconds(2), ..Link::default() };
    assert_untouched(&run(Scenario { network, ..scenario(5, 120, Vec::new()) }));
}

#[test]
fn a_cluster_forms_where_streams_of_one_host_hang() {
    let faults = vec![
        at(0, Fault::Streams { host: 4, mode: StreamMode::Hang }),
        at(60, Fault::Streams { host: 4, mode: StreamMode::Work }),
    ];
    let outcome = run(Scenario { start: Start::Together, ..scenario(5, 120, faults) });
    let report = Report::new(&outcome);
    let in_view = outcome.world.up().filter(|process| process.view().is_some_and(|view| view.len() >= 4));
    assert!(in_view.count() >= 4, "{report}");
}

#[test]
fn members_that_are_a_twelfth_of_the_timeout_apart_form_a_view_and_stay() {
    assert_untouched(&run(Scenario { network: delayed(millis(40)), ..quick(5, 60, vec![]) }));
}
