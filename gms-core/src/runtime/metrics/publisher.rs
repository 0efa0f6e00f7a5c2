//! Passes metrics on to the recorder that the application has installed for the crate `metrics`.

use std::collections::{BTreeMap, BTreeSet};

use super::{Kind, Metric, Metrics, Value};

/// Publishes a member's metrics through the crate `metrics`. Call [`publish`](Self::publish) every few seconds.
///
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
        for (name, label, value) in before.difference(&self.gauges).cloned() {
            ::metrics::gauge!(name, vec![::metrics::Label::new(label, value)]).set(f64::NAN);
        }
        for metric in &current.0 {
            let Metric { name, help, kind, .. } = *metric;
            match kind {
                Kind::Gauge => ::metrics::describe_gauge!(name, help),
                Kind::Counter => ::metrics::describe_counter!(name, help),
                Kind::Histogram => ::metrics::describe_histogram!(name, ::metrics::Unit::Seconds, help),
            }
            for (labelled, value) in &metric.samples {
                self.publish_one(metric, labelled, value);
            }
        }
    }

    fn publish_one(&mut self, metric: &Metric, labelled: &str, value: &Value) {
        let name = metric.name;
        let labels = if metric.label.is_empty() {
            Vec::new()
        } else {
            vec![::metrics::Label::new(metric.label, labelled.to_owned())]
        };
        let durations = match value {
            Value::Number(value) if metric.kind == Kind::Gauge => {
                return ::metrics::gauge!(name, labels).set(*value);
            }
            #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "it was a count")]
            Value::Number(value) => return ::metrics::counter!(name, labels).absolute(*value as u64),
            Value::Durations(durations) => durations,
        };
        let histogram = ::metrics::histogram!(name, labels);
        let published = self.published.entry((name, labelled.to_owned())).or_default();
        published.resize(durations.buckets.len(), 0);
        let largest = durations.buckets.iter().filter_map(|(bound, _)| *bound).max().unwrap_or_default();
        for ((bound, count), before) in durations.buckets.iter().zip(published) {
            let new = usize::try_from(count.saturating_sub(*before)).unwrap_or(usize::MAX);
            if new > 0 {
                histogram.record_many(bound.unwrap_or(largest), new);
            }
            *before = *count;
        }
    }
}
