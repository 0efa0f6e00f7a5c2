//! Plays each row of the stopwatch, which times one fault against `docs/guarantees.md` or
//! `docs/job-guarantees.md`.

use gms_sim::scenario::Row;
use strum::VariantArray as _;

use crate::*;

/// A day without chaos that plays these rows.
pub(crate) fn timed(seed: u64, rows: &[Row]) -> Scenario {
    let faults = rows.iter().map(|row| at(0, Fault::Stopwatch { row: Some(*row) })).collect();
    Scenario { seed, heal_for: seconds(200), ..quick(3, 0, faults) }
}

fn assert_played(day: Scenario) {
    assert_eq!(run(day).world.refused_commands(), [""; 0]);
}

#[test]
//= docs/protocol.md#vw-26
fn each_row_takes_its_promised_time() {
    let mut rows = Row::VARIANTS.to_vec();
    rows.retain(|row| ![Row::VotersStall, Row::LoneSurvivor, Row::SchedulesWait].contains(row));
    let rows = Vec::from_iter(sample(rows));
    for seed in 0..short_or_full(1, 20) {
        assert_played(timed(seed, &rows));
        assert_played(Scenario { seeds: 1, ..timed(seed, &[Row::LoneSurvivor]) });
        let mut day = timed(seed, &[Row::SchedulesWait]);
        day.faults.push(at(0, Fault::Client { host: 2, takes: Takes::Job, hold: None }));
        assert_played(day);
    }
}

#[test]
#[ignore = "takes long: it simulates 130 members"]
fn a_large_cluster_keeps_its_times() {
    assert_played(Scenario { members: 130, ..timed(0, &[Row::VotersStall, Row::LostHost, Row::Crash]) });
}

#[test]
//= docs/protocol.md#fd-12
#[ignore = "slow, so .ci/run runs it"]
fn earlier_trouble_does_not_delay_a_removal() {
    for name in ["coordinator-flaps", "voter-flaps", "staggered-losses"] {
        let (scenario, _) = files::load(format!("regressions/{name}.toml"));
        let (limit, outcome) = (scenario.member_timeout * 13 / 10, run(scenario));
        let lost = outcome.world.look().truth.losses().last().unwrap().process;
        assert!(outcome.metrics.detections.iter().any(|it| it.lost == lost && it.after <= limit), "{name}");
    }
}
