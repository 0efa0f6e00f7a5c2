//! Gathers this member's own input to `gms status`, and turns the resulting health verdict into metrics.

use std::collections::BTreeMap;
use std::time::UNIX_EPOCH;

use gms_api::convert::{LocalState, damped, mark_shown};
use gms_api::{Grade, Health, PROBLEM_CODES, ServiceCount, Voters};
use gms_core::event::Status;
use gms_core::metrics::{CONTACTS_VIEW_MAX, Kind, Metric, Metrics, Value};
use gms_core::{Stats, clock};

use crate::app::App;
use crate::problem::Problem;

impl App {
    /// All that this member knows without asking another.
    pub(crate) async fn local_state(&self) -> Result<LocalState, Problem> {
        let mut local = self.present_state().await?;
        local.lost = self.archive.lost();
        local.vacancies = self.archive.with_services(|catalog, _| catalog.vacancies().clone());
        local.last_voters = self.archive.last_voters();
        local.left_voters = self.archive.left_voters();
        let is_missing = |name: &&String| local.view.members.iter().all(|it| it.name != **name);
        let missing_voters: Vec<_> = local.last_voters.values().filter(is_missing).collect();
        local.history = self.archive.turnover(&local.history_matters_since(), &missing_voters);
        Ok(local)
    }

    /// The same without the past, which only a verdict needs.
    pub(crate) async fn present_state(&self) -> Result<LocalState, Problem> {
        // Read first, because a reload may end between the status and a later look.
        let is_reloading = self.extras.remarks.as_ref().is_some_and(|it| it.borrow().is_reloading);
        let (warnings, status) = (self.warnings().await?, self.status().await?);
        let mut local = self.state_of(status, warnings);
        local.view.pending |= is_reloading;
        Ok(local)
    }

    /// The same from a `status` and `warnings` that the caller has read.
    pub(crate) fn state_of(&self, status: Status, warnings: Vec<gms_core::event::Warning>) -> LocalState {
        let mut local = LocalState::new(&self.cluster, status, warnings, clock::unix_us() / 1000);
        self.archive.add_refusals(&mut local);
        local.keys = self.extras.keys.iter().flat_map(|keys| keys.own()).collect();
        local.delays = self.control.delays();
        local.peers = self.control.peer_report();
        local.view.members_only = self.control.is_members_only();
        local.view.transport = self.control.transport_name().map(String::from);
        if let Some(report) = self.control.replica_report() {
            local.add_replica(report);
        }
        let view = &mut local.view;
        view.rejoin_in_ms = self.control.rejoin_wait().and_then(|wait| wait.as_millis().try_into().ok());
        mark_shown(&mut view.members, self.control.member_list().shown());
        if let Some(https) = self.https.get() {
            // In front, because a report keeps only its first problems, and no peer can see these.
            view.warnings.get_or_insert_default().splice(..0, https.problems(&view.me));
        }
        if let Some(remarks) = self.extras.remarks.as_ref().map(|it| it.borrow().clone()) {
            view.warnings.get_or_insert_default().extend(remarks.warnings);
            view.notes.extend(remarks.notes);
        }
        if let Some(seen) = self.control.certificate_status() {
            view.certificate_expires =
                seen.own.expires_at.duration_since(UNIX_EPOCH).ok().map(|end| end.as_secs());
            local.add_authorities(&seen);
        }
        local.failing_here = self.failing_here();
        local
    }

    /// What fails its check on this host now. An embedded member does not know.
    pub(crate) fn failing_here(&self) -> Vec<String> {
        self.extras
            .remarks
            .as_ref()
            .map_or_default(|it| it.borrow().failing.iter().map(|(name, _)| name.clone()).collect())
    }
}

/// All that `/metrics` shows.
pub fn metrics(stats: &Stats, status: &Status, health: &Health, certificate_expires: Option<u64>) -> Metrics {
    let mut all = Metrics::of(stats, status);
    let mut gauge = |name, label, help, samples: &[(&str, u64)]| {
        let samples =
            samples.iter().map(|(key, value)| ((*key).to_owned(), Value::Number(*value as f64))).collect();
        all.0.push(Metric { name, help, kind: Kind::Gauge, label, samples });
    };
    let mut problems: BTreeMap<&str, u64> = PROBLEM_CODES.iter().map(|code| (*code, 0)).collect();
    for problem in &health.problems {
        *problems.entry(&problem.kind).or_default() += 1;
    }
    let is_healthy = health.health == Grade::Healthy;
    gauge("gms_healthy", "", "1 if the status is healthy.", &[("", is_healthy.into())]);
    gauge("gms_problems", "code", "Problems in the status, by their code.", &Vec::from_iter(problems));
    gauge(
        "gms_hosts_spare",
        "",
        "Hosts that may fail, counting the voters' links, disks, clocks and certificates.",
        &[("", health.quorum.may_lose as u64)],
    );
    let of_voters = |count: fn(&Voters) -> usize| health.voters.as_ref().map(|it| ("", count(it) as u64));
    gauge("gms_voters", "", "Replicas that vote.", of_voters(|it| it.members.len()).as_slice());
    gauge("gms_voters_wanted", "", "Replicas that should vote.", of_voters(|it| it.wanted).as_slice());
    gauge("gms_replicas_spare", "", "Replicas that could get a vote.", of_voters(|it| it.spares).as_slice());
    gauge(
        "gms_members_only",
        "",
        "1 if the cluster keeps only a member list.",
        &[("", health.members_only.into())],
    );
    gauge(
        "gms_damped",
        "peer",
        "1 for each member that takes no work from a steady owner, after repeated removals.",
        &Vec::from_iter(damped(status).map(|member| (member.name.as_str(), 1))),
    );
    let on_one_host = health.one_host.len() as u64;
    gauge("gms_jobs_on_one_host", "", "Jobs that would stop with one host.", &[("", on_one_host)]);
    gauge(
        "gms_certificate_expiry_timestamp_seconds",
        "",
        "When the member's QUIC certificate expires.",
        certificate_expires.map(|end| ("", end)).as_slice(),
    );
    all.0.extend(service_metrics(status, health));
    all
}

/// An alert needs all three to tell a service that is down from one that is drained everywhere.
fn service_metrics(status: &Status, health: &Health) -> [Metric; 3] {
    // To limit the time series of a large cluster, only its voters name every service.
    let is_voter = status.view.as_ref().is_some_and(|view| view.is_voter(&status.me.id));
    let services = (status.members.len() <= CONTACTS_VIEW_MAX || is_voter).then_some(&health.services);
    let gauge = |name, help, count: fn(&ServiceCount) -> usize| {
        let all = services.into_iter().flatten();
        let samples = all.map(|(name, it)| (name.clone(), Value::Number(count(it) as f64))).collect();
        Metric { name, help, kind: Kind::Gauge, label: "service", samples }
    };
    [
        gauge("gms_service_serving", "Members on which the service serves.", |it| it.serving),
        gauge("gms_service_failing", "Members on which its check fails outside a drain.", |it| it.failing),
        gauge("gms_service_missing", "1 if its last instance went without a drain, and stays away.", |it| {
            it.missing.into()
        }),
    ]
}
