//! The routes for monitoring: liveness, readiness, status, metrics and Prometheus's service discovery.
//!
//! Status and metrics combine this member's state with a *survey*, the health reports of other members.

use std::net::SocketAddr;

use axum::http::uri::Authority;
use axum::http::{HeaderName, header};
use gms_api::convert::{self, variant_name};
use gms_api::{Health, Healthy, Inbound, Outage, Ready, Target, routes};
use gms_core::event::State;

use super::call::Call;
use super::lists::unknown;
use crate::app::Age;
use crate::problem::Problem;

/// The text format that all versions of Prometheus read.
const TEXT_FORMAT: &str = "text/plain; version=0.0.4; charset=utf-8";
/// Marks each request of the service discovery: <https://prometheus.io/docs/prometheus/latest/http_sd/>.
const DISCOVERY_HEADER: &str = "x-prometheus-refresh-interval-seconds";

pub(super) async fn healthy(call: Call) -> Result<Healthy, Problem> {
    call.app.status().await.map(|_| convert::healthy())
}

pub(super) async fn ready(call: Call) -> Result<Ready, Problem> {
    let state = call.app.status().await?.state;
    let why = match state {
        State::Member => return Ok(convert::ready()),
        State::Resting if call.app.withholds_list() => {
            "it has changed clusters, and waits for its former members to follow"
        }
        State::Joining | State::Isolated if call.app.control.is_members_only() => {
            "it is in no working cluster: wait, or see gms status"
        }
        State::Joining | State::Isolated if call.app.control.replica_report().is_some() => {
            "it is in no working cluster: gms status says whether it needs `gms bootstrap --lost`"
        }
        State::Joining => "it is not in a view yet: see its log for what it waits for",
        State::Isolated => {
            "it has no contact with a majority of the voters: start them, or look at the network"
        }
        State::Resting => "the cluster is new, and no member is ready yet: wait a few seconds",
        State::Excluded => "it is out of the view: it joins again by itself unless it runs with --no-rejoin",
        State::Leaving => "it is leaving: ask another member",
    };
    Err(Problem::unavailable(format!("not ready ({}): {why}", variant_name(state))))
}

pub(super) async fn status(Call { app, .. }: Call) -> Result<Health, Problem> {
    // The survey comes first. It may wait for a member that leaves the view meanwhile.
    let survey = app.survey(Age::Seconds).await?;
    Ok(app.local_state().await?.health(&survey))
}

pub(super) async fn inbound(Call { app, .. }: Call) -> Result<Inbound, Problem> {
    // In a task, so that a reader who hangs up can't skip the pause between two tests.
    tokio::spawn(app.runs.clone().test_inbound()).await.map_err(|_| Problem::stuck())
}

pub(super) async fn outage(Call { app, name, .. }: Call) -> Result<Outage, Problem> {
    let survey = app.survey(Age::New).await?;
    app.local_state().await?.outage(&survey, &name).ok_or_else(|| {
        let detail =
            format!("no member, seed or client is called {name:?}: gms members lists those that run");
        Problem::not_found(detail).with_code("unknown_host")
    })
}

pub(super) async fn metrics(
    Call { app, .. }: Call,
) -> Result<([(HeaderName, &'static str); 1], String), Problem> {
    let (survey, local) = (app.survey(Age::Minutes).await?, app.local_state().await?);
    let (health, expires) = (local.health(&survey), local.view.certificate_expires);
    let mut all = crate::health::metrics(&app.control.stats(), &local.status, &health, expires);
    all.0.extend(app.control.more_metrics().0);
    Ok(([(header::CONTENT_TYPE, TEXT_FORMAT)], all.to_string()))
}

/// `GET /v1/sd`: each member as a target. The others are expected to serve HTTP on the same port as this one, unless their
/// tag `http` names another.
pub(super) async fn targets(call: Call) -> Result<Vec<Target>, Problem> {
    let path = call.prefix().map(|prefix| format!("{prefix}{}", routes::METRICS.spec.path));
    let Call { app, port, head, .. } = call;
    let asked_port = || Authority::try_from(head.headers.get(header::HOST)?.as_bytes()).ok()?.port_u16();
    let own_port = port.or_else(|| head.uri.port_u16()).or_else(asked_port).unwrap_or(80);
    let status = app.status().await?;
    let target = |member: &gms_core::member::Member| {
        let port = member.tags.iter().find(|(key, _)| key == "http").and_then(|(_, port)| port.parse().ok());
        let addr = SocketAddr::new(member.endpoint.addr.ip(), port.unwrap_or(own_port));
        let mut target = Target::default();
        target.targets.push(addr.to_string());
        let labels = &mut target.labels;
        labels.insert("cluster".into(), app.cluster.as_str().into());
        labels.insert("member".into(), member.name.as_str().into());
        labels.extend(path.clone().map(|path| ("__metrics_path__".into(), path)));
        labels.extend(
            member
                .tags
                .iter()
                .map(|(key, value)| (format!("__meta_gms_tag_{}", label(key)), value.as_str().into())),
        );
        target
    };
    let list = app.control.member_list();
    let shown = list.shown();
    if shown.partial.is_some() && head.headers.contains_key(DISCOVERY_HEADER) {
        return Err(unknown(gms_core::internal::PARTIAL));
    }
    // The status may be a step ahead of the list.
    let is_current = status.state == State::Member && shown.list.is_none();
    let last = if is_current { status.view.as_ref() } else { list.last_current() };
    // Programs read the targets as soon as their member has joined. Only Prometheus waits for a new cluster to fill.
    let takes_partial = status.state == State::Resting && !head.headers.contains_key(DISCOVERY_HEADER);
    if last.is_none() && status.state != State::Isolated && !takes_partial {
        // Prometheus keeps its targets after an error, but would drop those that a partial list lacks.
        return Err(unknown("this member has no current list"));
    }
    // Prometheus would stop watching just when it matters. So a member without a cluster lists itself,
    // and keeps its last targets until the list is current again.
    let alone = status.members.is_empty().then_some(&status.me);
    let known = status.members.iter().map(|row| &row.member).chain(alone);
    let mut names = std::collections::BTreeSet::new();
    let all = known.chain(last.iter().flat_map(|view| view.records()));
    Ok(all.filter(|member| names.insert(member.name.clone())).map(target).collect())
}

/// `key` with the characters that labels allow.
fn label(key: &str) -> String {
    key.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '_' }).collect()
}
