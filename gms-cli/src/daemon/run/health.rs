//! `gms run --health-cmd`: publishes whether this host's service works.
//!
//! The result is a *tag*, a key-value pair that a member shows to the cluster. So every member passes it on,
//! and it survives a rejoin.

use std::time::Duration;

use gms_api::convert::HEALTH_TAG;
use gms_core::member::TAGS_MAX;
use gms_core::{Builder, Gms};
use tokio::sync::watch;

use crate::args::RunArgs;
use crate::daemon::jobs::{Checker, Subject};
use crate::exit::{Failure, no_thread};
use crate::shell::bash;

/// The pause after the member has refused the tag.
const RETRY: Duration = Duration::from_millis(100);

/// Makes a member with a check join as unchecked, so that an untested service gets no traffic. That
/// also keeps a place among the tags.
pub(super) fn add_tag(builder: Builder, args: &RunArgs) -> Result<Builder, Failure> {
    let tags = &args.member.tag;
    if args.service.check().is_none() {
        Ok(builder)
    } else if tags.iter().any(|(key, _)| key == HEALTH_TAG) {
        Err(Failure::usage(format!("--tag sets {HEALTH_TAG}, which the health check sets: remove that tag")))
    } else if tags.len() >= TAGS_MAX {
        Err(Failure::usage(format!(
            "--tag leaves no room for the health check's tag: give at most {} tags",
            TAGS_MAX - 1
        )))
    } else if tags.len() + 1 == TAGS_MAX {
        // No room is left to tell a missing result from a failure.
        Ok(builder.tag(HEALTH_TAG, "failing"))
    } else {
        Ok(builder.reports_health())
    }
}

/// Refuses a check that needs a bash which this host lacks.
pub(crate) fn check_shell(args: &RunArgs) -> Result<(), Failure> {
    let text = args.service.check().map(|(text, _)| text);
    bash::require("the member's health check", text.as_deref()).map_err(Failure::usage)
}

pub(super) fn start(gms: &Gms, args: &RunArgs) -> Result<Option<Checker>, Failure> {
    let Some((command, settings)) = args.service.check() else { return Ok(None) };
    let (passes, verdicts) = watch::channel(false);
    tokio::spawn(publish(gms.clone(), verdicts));
    let member = gms.clone();
    let subject = Subject {
        name: gms.me().name.clone(),
        is_job: false,
        may_be_down: Box::new(move || drains(&member)),
        passing: "the health check passes",
        failing: "this member is marked as failing",
        still_failing: "this member is still marked as failing",
    };
    let tell = move |result: Result<(), String>| {
        passes.send_replace(result.is_ok());
    };
    Checker::spawn(subject, command, settings, tell).map(Some).map_err(no_thread)
}

fn drains(gms: &Gms) -> bool {
    gms.view().is_some_and(|view| view.member(&gms.me().id).is_some_and(|me| me.drains))
}

async fn publish(gms: Gms, mut verdicts: watch::Receiver<bool>) {
    while verdicts.changed().await.is_ok() {
        let passes = *verdicts.borrow_and_update();
        // A member that is joining or cut off accepts the tag for later. A busy one may refuse it.
        if gms.set_health(passes).await.is_err() {
            tokio::time::sleep(RETRY).await;
            verdicts.mark_changed();
        }
    }
}
