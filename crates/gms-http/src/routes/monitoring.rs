//! The routes for monitoring: liveness, readiness, status, metrics and Prometheus's service discovery.
//!
//! Status and metrics combine this member's state with a *survey*, the health reports of other members.

use std::net::SocketAddr;

use axum::http::uri::Authority;
use axum::http::{HeaderName, header};
use gms_api::convert::{self, variant_name};
use gms_api::internal::selected_by;
use gms_api::{Health, Healthy, Inbound, Member, Outage, Ready, Target, TargetsQuery, routes};
use gms_core::event::State;
use gms_core::member::{named_service, service_in};
use gms_core::view::ViewId;

use super::call::Call;
use super::lists::{unknown, unmeasured};
use super::queries;
use crate::app::Age;
use crate::problem::Problem;

/// The text format that all versions of Prometheus read.
const TEXT_FORMAT: &str = "text/plain; version=0.0.4; charset=utf-8";
/// The tag with the port of a member's HTTP interface.
const HTTP_TAG: &str = "http";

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

/// `GET /v1/sd`: each member that the filter selects, as a target.
pub(super) async fn targets(call: Call) -> Result<Vec<Target>, Problem> {
    let path = call.prefix().map(|prefix| format!("{prefix}{}", routes::METRICS.spec.path));
    let call = call.taking::<TargetsQuery>();
    let filter = queries::filter(call.query("send tag=KEY=VALUE,KEY=VALUE once")?.tag.as_deref())?;
    let Call { app, port, head, .. } = call;
    let asked_port = || Authority::try_from(head.headers.get(header::HOST)?.as_bytes()).ok()?.port_u16();
    let own_port = port.or_else(|| head.uri.port_u16()).or_else(asked_port).unwrap_or(80);
    let status = app.status().await?;
    let target = |record: &gms_core::Member| {
        let member = selected_by(&unmeasured(None, record, ViewId::default()), &filter)?;
        let mut target = Target::default();
        let labels = &mut target.labels;
        labels.insert("cluster".into(), app.cluster.as_str().into());
        labels.insert("member".into(), member.name.clone());
        if let Some(addr) = service_target(record, &member, &filter) {
            target.targets.push(addr);
        } else if is_named(record, &filter) {
            // It has no port. The member's own metrics would pass for the service's.
            return None;
        } else {
            // The others are expected to serve HTTP on the same port as this one, unless a tag names another.
            let port = record.tag(HTTP_TAG).and_then(|port| port.parse().ok()).unwrap_or(own_port);
            target.targets.push(SocketAddr::new(record.endpoint.addr.ip(), port).to_string());
            labels.extend(path.clone().map(|path| ("__metrics_path__".into(), path)));
        }
        let tags = member.tags.into_iter();
        labels.extend(tags.map(|(key, value)| (format!("__meta_gms_tag_{}", label(&key)), value)));
        Some(target)
    };
    let list = app.control.member_list();
    let shown = list.shown();
    if shown.partial.is_some() {
        return Err(unknown(gms_core::followers::PARTIAL));
    }
    // The status may be a step ahead of the list.
    let is_current = status.state == State::Member && shown.list.is_none();
    let last = if is_current { status.view.as_ref() } else { list.last_current() };
    if last.is_none() && status.state != State::Isolated {
        // Prometheus keeps its targets after an error, but would drop those that a partial list lacks.
        return Err(unknown("this member has no current list"));
    }
    // Prometheus would stop watching just when it matters. So a member without a cluster lists itself,
    // and keeps its last targets until the list is current again.
    let alone = status.members.is_empty().then_some(&status.me);
    let known = status.members.iter().map(|row| &row.member).chain(alone);
    let mut names = std::collections::BTreeSet::new();
    let all = known.chain(last.iter().flat_map(|view| view.records()));
    Ok(all.filter(|member| names.insert(member.name.clone())).filter_map(target).collect())
}

/// Returns the address of the service that the `filter` names. `entry` is what it has selected of the `record`.
fn service_target(record: &gms_core::Member, entry: &Member, filter: &[(String, String)]) -> Option<String> {
    service_in(filter)?;
    // With one service, the tag may well say where its metrics are.
    entry.service_addr.clone().filter(|_| is_named(record, filter) || record.tag(HTTP_TAG).is_none())
}

/// Whether the `filter` asks for one of the member's named services.
fn is_named(record: &gms_core::Member, filter: &[(String, String)]) -> bool {
    service_in(filter).is_some_and(|name| named_service(&record.tags, name).is_some())
}

/// `key` with the characters that labels allow.
fn label(key: &str) -> String {
    key.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '_' }).collect()
}
