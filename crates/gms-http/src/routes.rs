//! Which handler answers which route.

mod auth;
mod call;
mod claims;
mod commands;
mod dashboard;
mod events;
mod jobs;
mod keys;
mod lists;
mod members;
mod monitoring;
mod own;
mod past;
mod queries;
mod rights;
mod roles;
mod runs;
mod seeds;
mod service_story;
mod stop;
mod table;
mod tags;

use std::sync::Arc;

use axum::Router;
use axum::http::{StatusCode, Uri};
use gms_api::routes;
use gms_core::roles::Order;

use crate::app::{Access, App, Limits};
use crate::problem::Problem;
use table::Table;

/// The routes alone. Other paths are left to the application.
pub(crate) fn mountable(app: Arc<App>, access: Access, limits: &Limits) -> Router {
    let places = Arc::new(events::Places::new(limits));
    with_claims(Table::new(app, access, limits))
        .json(routes::READY, monitoring::ready)
        .json(routes::HEALTHY, monitoring::healthy)
        .raw(routes::METRICS.spec, monitoring::metrics)
        .json(routes::TARGETS, monitoring::targets)
        .raw(routes::DASHBOARD.spec, |_| dashboard::page())
        .raw(routes::OPENAPI.spec, dashboard::openapi)
        .json(routes::STATUS, monitoring::status)
        .json(routes::OUTAGE, monitoring::outage)
        .json(routes::INBOUND, monitoring::inbound)
        .json(routes::VIEW, members::view)
        .json(routes::MEMBERS, lists::members)
        .json(routes::SERVING, lists::serving)
        .json(routes::MEMBER, members::one)
        .json(routes::EXPLAIN, past::why)
        .json(routes::HISTORY, past::history)
        .raw(routes::EVENTS.spec, move |call| events::follow(call, Arc::clone(&places)))
        .json(routes::SEEDS, seeds::list)
        .json(routes::ROLES, roles::list)
        .json(routes::ROLE, roles::one)
        .json(routes::SHOW_ROLE, roles::show)
        .json(routes::EXPLAIN_ROLE, jobs::why)
        .json(routes::RUNS, runs::list)
        .json(routes::RUN_OUTPUT, runs::output)
        .json(routes::KEEP_RUN, runs::keep)
        .json(routes::TIMELINE, jobs::timeline)
        .json(routes::ACTIVE, roles::active)
        .json(routes::KEYS, keys::list)
        .json(routes::CERTIFICATES, keys::certificates)
        .json(routes::CONFIG, own::config)
        .json(routes::LEAVE, own::leave)
        .json(routes::DRAIN, |call| own::drain(call, true))
        .json(routes::UNDRAIN, |call| own::drain(call, false))
        .json(routes::DRAIN_SERVICE, |call| own::drain_service(call, true))
        .json(routes::UNDRAIN_SERVICE, |call| own::drain_service(call, false))
        .json(routes::MOVE_ROLE, roles::move_role)
        .json(routes::FORGET_STANDBYS, roles::forget_standbys)
        .json(routes::FORGET_ROLE, roles::forget)
        .json(routes::RUN_ROLE, |call| roles::order(call, Order::Run))
        .json(routes::STOP_RUN, stop::stop)
        .json(routes::PAUSE_ROLE, |call| roles::order(call, Order::Pause))
        .json(routes::RESUME_ROLE, |call| roles::order(call, Order::Resume))
        .json(routes::ACKNOWLEDGE_ROLE, |call| roles::order(call, Order::Acknowledge))
        .json(routes::CHANGE_TAGS, tags::change)
        .json(routes::LIMIT_WIRE_VERSION, own::limit_wire_version)
        .json(routes::CHANGE_SEEDS, seeds::change)
        .json(routes::STEP_SEEDS, seeds::step)
        .json(routes::RECOVER, seeds::recover)
        .json(routes::BOOTSTRAP, seeds::bootstrap)
        .json(routes::STEP_BOOTSTRAP, seeds::step_bootstrap)
        .json(routes::SUSPECT, members::suspect)
        .json(routes::CHECK, members::check)
        .json(routes::REMOVE, members::remove)
        .finish()
        .method_not_allowed_fallback(wrong_method)
}

/// Adds the routes by which clients take roles and locks.
fn with_claims(table: Table) -> Table {
    table
        .json(routes::OPEN_CLAIM, claims::open)
        .json(routes::CLAIM, claims::read)
        .json(routes::RENEW, claims::renew)
        .json(routes::RENEW_ALL, claims::renew_all)
        .json(routes::WAKE, claims::wake)
        .json(routes::REPORT, claims::report)
        .json(routes::PROPOSE, claims::propose)
        .json(routes::PUBLISH, claims::publish)
        .json(routes::DEFINE, claims::define)
        .json(routes::RELEASE, claims::release)
        .json(routes::RELEASE_BY_SECRET, claims::release_by_secret)
        .json(routes::CLOSE_CLAIM, claims::close)
        .raw(routes::OPEN_PROOF.spec, claims::open_proof)
}

/// The routes for a listener of their own.
pub(crate) fn standalone(app: Arc<App>, access: Access, limits: &Limits) -> Router {
    mountable(app, access, limits).fallback(nothing_here)
}

async fn nothing_here(uri: Uri) -> Problem {
    let detail = format!("there is nothing at {}: open / in a browser, or see /v1/openapi.json", uri.path());
    Problem::not_found(detail)
}

async fn wrong_method(uri: Uri) -> Problem {
    let detail = format!("{} takes another method: GET to read, POST to change something", uri.path());
    Problem::new(StatusCode::METHOD_NOT_ALLOWED, detail)
}
