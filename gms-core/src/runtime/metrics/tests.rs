use std::time::Duration;

use super::*;
use crate::runtime::histogram::Durations;

fn text(label: &'static str, kind: Kind, samples: Vec<(String, Value)>) -> String {
    Metrics(vec![Metric { name: "gms_x", help: "What it is.", kind, label, samples }]).to_string()
}

#[test]
fn numbers_are_lines_with_escaped_labels() {
    let samples = vec![("a\"b\\\n".into(), Value::Number(1.5)), ("c".into(), Value::Number(2.0))];
    let expected = "\
# HELP gms_x What it is.
# TYPE gms_x gauge
gms_x{member=\"a\\\"b\\\\\\n\"} 1.5
gms_x{member=\"c\"} 2
";
    assert_eq!(text("member", Kind::Gauge, samples), expected);
}

#[test]
fn buckets_count_all_below_them() {
    let durations = Durations::default();
    for ms in [1, 3, 400_000] {
        durations.record(Duration::from_millis(ms));
    }
    let value = || Value::Durations(durations.snapshot());
    let plain = text("", Kind::Histogram, vec![(String::new(), value())]);
    for line in [
        "gms_x_bucket{le=\"0.001\"} 1",
        "gms_x_bucket{le=\"0.002\"} 1",
        "gms_x_bucket{le=\"0.005\"} 2",
        "gms_x_bucket{le=\"+Inf\"} 3",
        "gms_x_sum 400.004",
        "gms_x_count 3",
    ] {
        assert!(plain.lines().any(|it| it == line), "{line} is not in\n{plain}");
    }
    let labelled = text("verdict", Kind::Histogram, vec![("gone".into(), value())]);
    assert!(labelled.contains("gms_x_bucket{verdict=\"gone\",le=\"0.001\"} 1\n"), "{labelled}");
    assert!(labelled.contains("gms_x_count{verdict=\"gone\"} 3\n"), "{labelled}");
}

#[test]
fn a_message_sent_both_ways_is_one_sample() {
    let stats = Stats {
        datagrams_sent: vec![("Heartbeat", 3), ("SuspectMembers", 1)],
        frames_sent: vec![("SuspectMembers", 2)],
        ..Stats::default()
    };
    let mut list = List(Vec::new());
    list.traffic(&stats);
    let sample = |name: &str, count| (name.to_owned(), Value::Number(count));
    assert_eq!(list.0[0].samples, [sample("Heartbeat", 3.0), sample("SuspectMembers", 3.0)]);
}

#[cfg(feature = "metrics")]
#[test]
fn a_recorder_gets_nothing_twice_or_outdated() {
    use ::metrics::{
        Counter, Gauge, Histogram, HistogramFn, Key, KeyName, Metadata, Recorder, SharedString, Unit,
    };
    use std::sync::atomic::{AtomicU64, Ordering};
    use std::sync::{Arc, Mutex};

    #[derive(Default)]
    struct Seen(Mutex<Vec<f64>>, Arc<AtomicU64>);
    impl HistogramFn for Seen {
        fn record(&self, value: f64) {
            self.0.lock().unwrap().push(value);
        }
    }
    struct One(Arc<Seen>);
    impl Recorder for One {
        fn describe_counter(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
        fn describe_gauge(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
        fn describe_histogram(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
        fn register_counter(&self, _: &Key, _: &Metadata<'_>) -> Counter {
            Counter::noop()
        }
        fn register_gauge(&self, _: &Key, _: &Metadata<'_>) -> Gauge {
            Gauge::from_arc(Arc::clone(&self.0.1))
        }
        fn register_histogram(&self, _: &Key, _: &Metadata<'_>) -> Histogram {
            Histogram::from_arc(Arc::clone(&self.0))
        }
    }

    let (durations, seen) = (Durations::default(), Arc::new(Seen::default()));
    let mut publisher = Publisher::default();
    let mut publish = || {
        let samples = vec![(String::new(), Value::Durations(durations.snapshot()))];
        let metric = Metric { name: "gms_x", help: "", kind: Kind::Histogram, label: "", samples };
        ::metrics::with_local_recorder(&One(Arc::clone(&seen)), || publisher.publish(&Metrics(vec![metric])));
    };
    durations.record(Duration::from_millis(3));
    publish();
    publish();
    durations.record(Duration::from_secs(1000));
    publish();
    assert_eq!(*seen.0.lock().unwrap(), [0.005, 300.0]);

    for (samples, expected) in [(vec![("job".into(), Value::Number(1.0))], 1.0), (Vec::new(), f64::NAN)] {
        let metric = Metric { name: "gms_y", help: "", kind: Kind::Gauge, label: "role", samples };
        ::metrics::with_local_recorder(&One(Arc::clone(&seen)), || publisher.publish(&Metrics(vec![metric])));
        assert_eq!(seen.1.load(Ordering::Relaxed), expected.to_bits());
    }
}
