//! Warns after a drain that has taken the last host of a service out.
//!
//! The hard case is a drain of all hosts at once. Views are ordered, so the one that shows the last drain also
//! shows all others. Therefore this waits for the view with its own drain.

use std::time::Duration;

use gms_api::client::Blocking;
use gms_api::internal::{peek_view, some};
use gms_api::{Service, View};
use gms_core::clock;

use crate::output;

/// A drain without `--wait` must not hang on a slow cluster.
const CONFIRMED_WITHIN: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Call it when `member` has accepted the drain of `service`, or of all its services.
pub(super) fn warn(member: &Blocking, service: Option<&str>) {
    let end = clock::now() + CONFIRMED_WITHIN;
    // The order is given, so a failure here only loses the warning.
    while let Ok(view) = member.ask(peek_view) {
        let own = view.members.iter().filter(|it| it.id == view.id).flat_map(|it| &it.services);
        let drained = Vec::from_iter(own.filter(|it| service.is_none_or(|name| name == it.name)));
        if drained.iter().all(|it| it.state == Service::Draining) || clock::now() > end {
            let unserved = drained.iter().map(|it| it.name.clone()).filter(|it| !serves_elsewhere(&view, it));
            let names = some(unserved);
            if !names.is_empty() && view.stale != Some(true) {
                output::complain(&format!("{} was the last: no other host serves {names}", view.me));
            }
            return;
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

fn serves_elsewhere(view: &View, service: &str) -> bool {
    let mut others = view.members.iter().filter(|it| it.id != view.id).flat_map(|it| &it.services);
    others.any(|it| it.name == service && it.state == Service::Serving)
}
