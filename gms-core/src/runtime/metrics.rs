//! A member's metrics: one list for Prometheus, for other monitoring, and for the documentation.
//!
//! `Metrics::of(&gms.stats(), &gms.status().await?).to_string()` is what Prometheus reads.

use std::fmt;

use crate::event::{MemberStatus, State, Status};
use crate::followers::serving::{Service, services_of};
use crate::member::{Member, MemberId};
use crate::model::small_map::SmallMap;
use crate::runtime::observe::measures::Histogram;
use crate::runtime::observe::stats::{Counters, Stats};
use crate::view::View;

#[cfg(feature = "metrics")]
mod publisher;
mod roles;
#[cfg(feature = "metrics")]
pub use publisher::Publisher;

/// Largest view in which each member has a time series for every other member, job and service.
pub const CONTACTS_VIEW_MAX: usize = 128;

/// What a metric is, as Prometheus calls it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// A number that goes up and down.
    Gauge,
    /// A number that only grows while the member runs.
    Counter,
    /// Durations, counted in buckets.
    Histogram,
}

/// A metric with its description and samples.
#[derive(Clone, PartialEq, Debug)]
pub struct Metric {
    /// The metric's name.
    pub name: &'static str,
    /// The help text, as one sentence.
    pub help: &'static str,
    /// The Prometheus metric type.
    pub kind: Kind,
    /// Name of the label that tells its samples apart; empty if there is only one.
    pub label: &'static str,
    /// The samples, as pairs of label value and metric value.
    pub samples: Vec<(String, Value)>,
}

/// The value of one sample.
#[derive(Clone, PartialEq, Debug)]
pub enum Value {
    /// The value of a gauge or a counter.
    Number(f64),
    /// The value of a histogram.
    Durations(Histogram),
}

/// All metrics of a member. They print as text that Prometheus reads.
#[derive(Clone, PartialEq, Debug)]
pub struct Metrics(pub Vec<Metric>);

impl Metrics {
    /// Builds the metrics from a member's counters and status.
    pub fn of(stats: &Stats, status: &Status) -> Self {
        let mut list = List(Vec::new());
        list.quorum_state(status);
        list.traffic(stats);
        list.health(stats);
        list.jobs(status);
        Self(list.0)
    }

    /// Builds the metrics of early warnings. [`Stats`] and [`Status`] can't gain fields for them.
    pub(super) fn of_quiet(
        view: Option<&View>,
        me: &MemberId,
        quiet: &[MemberId],
        leaving: &[MemberId],
        counters: &Counters,
    ) -> Self {
        let mut list = List(Vec::new());
        list.one("gms_quiet_members", "Members that are quiet.", count(quiet.len()));
        let states: Vec<_> = view
            .into_iter()
            .flat_map(View::records)
            .map(|it| Service::as_heard(it, quiet, leaving))
            .collect();
        let sample = |state: Service| {
            (
                <&str>::from(state).to_owned(),
                Value::Number(count(states.iter().filter(|it| **it == state).count())),
            )
        };
        let help = "Members, by whether they serve or why they do not.";
        list.many(("gms_services", Kind::Gauge, "state"), help, Service::ALL.map(sample).into());
        // To limit the time series of a large cluster, only its voters name every member.
        let named = view.filter(|view| view.len() <= CONTACTS_VIEW_MAX || view.is_voter(me));
        let members = named.into_iter().flat_map(View::records);
        let is_advised_against = |it: &Member| Service::as_heard(it, quiet, leaving).is_advice();
        let is_out = |it: &Member| {
            is_advised_against(it) || services_of(it).iter().any(|(_, entry)| is_advised_against(entry))
        };
        list.many(
            ("gms_out_of_service", Kind::Gauge, "peer"),
            "1 if that member or one of its services is failing, unchecked or quiet. A drain or a shutdown does not count.",
            members.map(|it| (it.name.clone(), Value::Number(flag(is_out(it))))).collect(),
        );
        list.total(
            "gms_quiet_warnings_total",
            "Times that a member became quiet.",
            counters.quiet_warnings.get(),
        );
        list.total(
            "gms_heard_again_total",
            "Times that a quiet member was heard again.",
            counters.heard_again.get(),
        );
        Self(list.0)
    }

    pub(super) fn of_reunions(counters: &Counters, overlap: std::time::Duration) -> Self {
        let mut list = List(Vec::new());
        list.total("gms_reunions_total", "Times that two clusters became one.", counters.reunions.get());
        list.one(
            "gms_reunion_overlap_seconds",
            "How long both clusters worked at most, for a day after their reunion.",
            overlap.as_secs_f64(),
        );
        Self(list.0)
    }
}

struct List(Vec<Metric>);

impl List {
    /// Adds the gauges for the lease, the view and the voters.
    fn quorum_state(&mut self, status: &Status) {
        let view = status.view.as_deref();
        let quorum = &status.quorum;
        let is_suspect = |row: &&crate::event::MemberRow| row.status != MemberStatus::Alive;
        let coordinates =
            !status.is_stale() && view.is_some_and(|view| view.coordinator().id == status.me.id);
        let owned = if status.lease.is_some() {
            view.map_or_default(|view| view.roles_of(status.me.id).count())
        } else {
            0
        };
        let is_ready = status.lease.is_some() || status.state == State::Member && !status.is_stale();
        self.one("gms_ready", "1 if the member may act for the cluster.", flag(is_ready));
        self.one(
            "gms_isolated",
            "1 if the member has no contact with a majority of the voters.",
            flag(status.state == State::Isolated),
        );
        self.one(
            "gms_view",
            "Number of the view that is installed.",
            view.map_or_default(|v| number(v.number())),
        );
        self.one("gms_members", "Members in the view.", count(status.members.len()));
        self.one(
            "gms_suspects",
            "Members that are suspected or checked.",
            count(status.members.iter().filter(is_suspect).count()),
        );
        self.one("gms_is_coordinator", "1 if the member is the coordinator.", flag(coordinates));
        self.one(
            "gms_seeds_in_contact",
            "Voters in contact with this member.",
            count(quorum.seeds_reachable),
        );
        self.one("gms_seeds_needed", "Voters that the cluster needs to work.", count(quorum.seeds_needed));
        self.one(
            "gms_seeds_spare",
            "Voters that may still fail.",
            count(quorum.seeds_reachable.saturating_sub(quorum.seeds_needed)),
        );
        self.one(
            "gms_rest_left_seconds",
            "Time until members of a new cluster may act.",
            status.startup_grace_left.as_secs_f64(),
        );
        self.one("gms_roles_owned", "Roles that the member has.", count(owned));
        if status.members.len() <= CONTACTS_VIEW_MAX {
            let others = status.members.iter().filter(|row| row.member.id != status.me.id);
            let silences =
                others.map(|row| (row.member.name.clone(), Value::Number(row.silent_for.as_secs_f64())));
            self.many(
                ("gms_last_contact_seconds", Kind::Gauge, "peer"),
                "Time since the last contact with a member. Left out in views of more than 128 members.",
                silences.collect(),
            );
        }
    }

    /// Adds the counters of messages and bytes.
    fn traffic(&mut self, stats: &Stats) {
        let Stats {
            datagrams_sent,
            datagrams_received,
            frames_sent,
            frames_received,
            dropped,
            transport,
            ..
        } = stats;
        self.by_name("gms_messages_sent_total", "message", "Messages sent.", &[datagrams_sent, frames_sent]);
        self.by_name(
            "gms_messages_received_total",
            "message",
            "Messages received and understood.",
            &[datagrams_received, frames_received],
        );
        self.by_name("gms_messages_dropped_total", "cause", "Messages dropped.", &[dropped]);
        let dropped = transport.dropped.iter();
        self.many(
            ("gms_transport_dropped_total", Kind::Counter, "cause"),
            "Datagrams dropped and connections closed by the transport.",
            dropped.map(|(reason, count)| (reason.name().to_owned(), Value::Number(number(count)))).collect(),
        );
        self.total("gms_streams_failed_total", "Messages that no connection took.", stats.frames_failed);
        self.total(
            "gms_datagram_sent_bytes_total",
            "Bytes of datagrams sent.",
            transport.datagram_bytes_sent,
        );
        self.total(
            "gms_datagram_received_bytes_total",
            "Bytes of datagrams received.",
            transport.datagram_bytes_received,
        );
        self.total(
            "gms_datagrams_unsent_total",
            "Datagrams that the system refused.",
            transport.datagrams_unsent,
        );
        self.total(
            "gms_receive_overflows_total",
            "Datagrams lost because the receive buffer was full.",
            transport.receive_overflows,
        );
    }

    /// Adds the metrics for the member's own health and the speed of failure detection.
    fn health(&mut self, stats: &Stats) {
        let measured = &stats.measured;
        self.total("gms_pauses_total", "Times that this process stood still.", stats.pauses);
        self.total(
            "gms_rejoins_total",
            "Times that the member began to join again.",
            stats.incarnations.saturating_sub(1),
        );
        self.total(
            "gms_false_suspicions_total",
            "Suspicions that ended without a removal.",
            measured.false_suspicions,
        );
        self.durations(
            "gms_heartbeat_interval_seconds",
            "Between two heartbeats of the same member. The member timeout should be much longer.",
            &measured.heartbeat_interval,
        );
        self.durations("gms_loop_delay_seconds", "How late the protocol's loop woke.", &measured.loop_delay);
        let checks = measured.final_checks.iter();
        self.many(
            ("gms_final_check_seconds", Kind::Histogram, "verdict"),
            "How long this member's final checks took.",
            checks.map(|(verdict, took)| (verdict.to_string(), Value::Durations(took.clone()))).collect(),
        );
        self.durations(
            "gms_detection_seconds",
            "From the last contact with a failed member to the view without it, at the member that checked it.",
            &measured.detection,
        );
        self.durations(
            "gms_view_agreement_seconds",
            "From a failed final check to the view without that member, at the member that checked it.",
            &measured.view_agreement,
        );
    }

    fn one(&mut self, name: &'static str, help: &'static str, value: f64) {
        self.many((name, Kind::Gauge, ""), help, vec![(String::new(), Value::Number(value))]);
    }

    fn total(&mut self, name: &'static str, help: &'static str, value: u64) {
        self.many((name, Kind::Counter, ""), help, vec![(String::new(), Value::Number(number(value)))]);
    }

    fn durations(&mut self, name: &'static str, help: &'static str, value: &Histogram) {
        self.many((name, Kind::Histogram, ""), help, vec![(String::new(), Value::Durations(value.clone()))]);
    }

    fn by_name(
        &mut self,
        name: &'static str,
        label: &'static str,
        help: &'static str,
        tables: &[&Vec<(&'static str, u64)>],
    ) {
        // Some messages travel both as datagrams and on connections.
        let mut totals = SmallMap::new();
        for (name, count) in tables.iter().flat_map(|rows| rows.iter()) {
            *totals.entry(*name).or_insert(0) += count;
        }
        let samples = totals.into_iter().map(|(name, total)| (name.to_owned(), Value::Number(number(total))));
        self.many((name, Kind::Counter, label), help, samples.collect());
    }

    fn many(
        &mut self,
        (name, kind, label): (&'static str, Kind, &'static str),
        help: &'static str,
        samples: Vec<(String, Value)>,
    ) {
        self.0.push(Metric { name, help, kind, label, samples });
    }
}

const fn flag(is: bool) -> f64 {
    if is { 1.0 } else { 0.0 }
}

#[expect(clippy::cast_precision_loss, reason = "Prometheus has no other numbers")]
const fn number(value: u64) -> f64 {
    value as f64
}

fn count(value: usize) -> f64 {
    number(u64::try_from(value).unwrap_or(u64::MAX))
}

/// The text format 0.0.4 of Prometheus.
impl fmt::Display for Metrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|metric| metric.fmt(f))
    }
}

impl fmt::Display for Metric {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, help, kind, label, samples } = self;
        let kind = match kind {
            Kind::Gauge => "gauge",
            Kind::Counter => "counter",
            Kind::Histogram => "histogram",
        };
        writeln!(f, "# HELP {name} {help}\n# TYPE {name} {kind}")?;
        for (labelled, value) in samples {
            let own =
                if label.is_empty() { String::new() } else { format!("{label}=\"{}\"", escaped(labelled)) };
            let labels = if own.is_empty() { String::new() } else { format!("{{{own}}}") };
            let durations = match value {
                Value::Number(value) => {
                    writeln!(f, "{name}{labels} {value}")?;
                    continue;
                }
                Value::Durations(durations) => durations,
            };
            let comma = if own.is_empty() { "" } else { "," };
            let mut so_far = 0;
            for (bound, count) in &durations.buckets {
                so_far += count;
                let bound = bound.map_or_else(|| "+Inf".into(), |bound| bound.as_secs_f64().to_string());
                writeln!(f, "{name}_bucket{{{own}{comma}le=\"{bound}\"}} {so_far}")?;
            }
            writeln!(f, "{name}_sum{labels} {}\n{name}_count{labels} {so_far}", durations.sum.as_secs_f64())?;
        }
        Ok(())
    }
}

fn escaped(value: &str) -> String {
    value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::runtime::observe::measures::Durations;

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
}
