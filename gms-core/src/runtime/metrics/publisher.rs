//! Passes metrics on to the recorder that the application has installed for the crate `metrics`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{Kind, Metric, Metrics, Value};

/// Publishes a member's metrics through the crate `metrics`. Call [`publish`](Self::publish) every few seconds.
///
/// Your recorder must be one for version 0.25 of that crate. One for another version gets nothing.
/// Durations are published with the upper bound of their bucket, those without a bound with the largest bound.
/// A recorder can't drop a gauge, so that of a job or member that is gone becomes NaN.
/// If members keep getting new names, as replicas do, set the recorder to expire idle metrics.
#[derive(Debug, Default)]
pub struct Publisher {
    /// What each bucket held the last time, by metric and label.
    published: BTreeMap<(&'static str, String), Vec<u64>>,
    /// The gauges with a label that it published the last time: metric, label and its value.
    gauges: BTreeSet<(&'static str, &'static str, String)>,
}

impl Publisher {
    /// Publishes what is new since the last call.
    pub fn publish(&mut self, current: &Metrics) {
        let gauges = current.0.iter().filter(|it| it.kind == Kind::Gauge && !it.label.is_empty());
        let gauges =
            gauges.flat_map(|it| it.samples.iter().map(|(value, _)| (it.name, it.label, value.clone())));
        let before = std::mem::replace(&mut self.gauges, gauges.collect());
        for (name, label, value) in before.difference(&self.gauges) {
            record(name, Some((label, value)), &MetricUpdate::Gauge(f64::NAN));
        }
        for metric in &current.0 {
            record(metric.name, None, &MetricUpdate::Help(metric.kind, metric.help));
            for (labelled, value) in &metric.samples {
                let label = (!metric.label.is_empty()).then_some((metric.label, labelled.as_str()));
                let update = self.update(metric, labelled, value);
                record(metric.name, label, &update);
            }
        }
    }

    fn update(&mut self, metric: &Metric, labelled: &str, value: &Value) -> MetricUpdate {
        let durations = match value {
            Value::Number(value) if metric.kind == Kind::Gauge => return MetricUpdate::Gauge(*value),
            #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "it was a count")]
            Value::Number(value) => return MetricUpdate::Counter(*value as u64),
            Value::Durations(durations) => durations,
        };
        let published = self.published.entry((metric.name, labelled.to_owned())).or_default();
        published.resize(durations.buckets.len(), 0);
        let largest = durations.buckets.iter().filter_map(|(bound, _)| *bound).max().unwrap_or_default();
        let mut added = Vec::new();
        for ((bound, count), before) in durations.buckets.iter().zip(published) {
            let new = usize::try_from(count.saturating_sub(*before)).unwrap_or(usize::MAX);
            if new > 0 {
                added.push((bound.unwrap_or(largest), new));
            }
            *before = *count;
        }
        MetricUpdate::Histogram(added)
    }
}

/// What a recorder learns about one metric.
enum MetricUpdate {
    Help(Kind, &'static str),
    Gauge(f64),
    Counter(u64),
    /// The new durations, and how often each occurred.
    Histogram(Vec<(Duration, usize)>),
}

fn record(name: &'static str, label: Option<(&'static str, &str)>, update: &MetricUpdate) {
    let label = label.map(|(key, value)| ::metrics::Label::new(key, value.to_owned()));
    let labels = Vec::from_iter(label);
    match *update {
        MetricUpdate::Help(Kind::Gauge, help) => ::metrics::describe_gauge!(name, help),
        MetricUpdate::Help(Kind::Counter, help) => ::metrics::describe_counter!(name, help),
        MetricUpdate::Help(Kind::Histogram, help) => {
            ::metrics::describe_histogram!(name, ::metrics::Unit::Seconds, help);
        }
        MetricUpdate::Gauge(value) => ::metrics::gauge!(name, labels).set(value),
        MetricUpdate::Counter(value) => ::metrics::counter!(name, labels).absolute(value),
        MetricUpdate::Histogram(ref added) => {
            let histogram = ::metrics::histogram!(name, labels);
            for &(duration, count) in added {
                histogram.record_many(duration, count);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};
    use std::sync::{Arc, Mutex};

    use super::*;
    use crate::runtime::observe::measures::Durations;

    #[test]
    fn a_recorder_gets_nothing_twice_or_outdated() {
        use ::metrics::{
            Counter, Gauge, Histogram, HistogramFn, Key, KeyName, Metadata, Recorder, SharedString, Unit,
        };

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
                Gauge::from_arc(self.0.1.clone())
            }
            fn register_histogram(&self, _: &Key, _: &Metadata<'_>) -> Histogram {
                Histogram::from_arc(self.0.clone())
            }
        }

        let (durations, recorder) = (Durations::default(), One(Arc::default()));
        let mut publisher = Publisher::default();
        let mut publish = |metric| {
            ::metrics::with_local_recorder(&recorder, || publisher.publish(&Metrics(vec![metric])));
        };
        let histogram = || {
            let samples = vec![(String::new(), Value::Durations(durations.snapshot()))];
            Metric { name: "gms_x", help: "", kind: Kind::Histogram, label: "", samples }
        };
        durations.record(Duration::from_millis(3));
        publish(histogram());
        publish(histogram());
        durations.record(Duration::from_secs(1000));
        publish(histogram());
        let seen = &recorder.0;
        assert_eq!(*seen.0.lock().unwrap(), [0.005, 300.0]);

        let job = vec![("job".into(), Value::Number(1.0))];
        for (samples, expected) in [(job, 1.0), (Vec::new(), f64::NAN)] {
            publish(Metric { name: "gms_y", help: "", kind: Kind::Gauge, label: "role", samples });
            assert_eq!(seen.1.load(Ordering::Relaxed), expected.to_bits());
        }
    }
}
