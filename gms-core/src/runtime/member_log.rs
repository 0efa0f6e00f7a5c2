//! Logs who comes and goes, why a member is outside its cluster or alone in it, and why it has stopped.
//!
//! Many programs never read their events, and would wait in silence. So the few events that an operator
//! needs also go to the target `gms::event`. A program that prints events itself turns that target off,
//! as `gms run` does. What no event says goes to other targets.
//!
//! The hard case is a *replica*, a member whose cluster chooses its own voters. Behind a closed port, it
//! may start a cluster of one, which works. A deploy looks the same for a while. So silent addresses are
//! first only a note, and become a warning when `gms status` takes them for a problem.

use std::sync::Arc;

use gms_text::escape;

use crate::diagnosis::{UNRESOLVED_ADVICE, addresses, lines};
use crate::event::{Event, JoinRefusal, StopReason, ViewChange};
use crate::followers::news::{check_result, drain_change, new_check_result, new_drain, service_news};
use crate::member::Member;
use crate::member::services::SERVICE_TAG;
use crate::membership::replicas::report::ReplicaReport;
use crate::runtime::shared::Shared;
use crate::view::View;

/// What the log has said, so that a lasting fault gets one line.
#[derive(Debug, Default)]
pub(super) struct MemberLog {
    findings: Vec<SplitFinding>,
    /// The last view, which the next one is compared with.
    view: Option<Arc<View>>,
    /// Whether the member leaves only because the program has dropped its last handle.
    pub(super) is_dropped: bool,
}

/// A sign that a replica's working cluster lacks others. It has no addresses, which DNS may keep changing.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum SplitFinding {
    Silence,
    LastingSilence,
    OtherSettings,
    LoopbackName,
    Unresolved,
}

impl MemberLog {
    /// Logs an event, if it is about a member's place in the cluster.
    pub(super) fn handle_event(&mut self, event: &Event, me: &Member, shared: &Shared) {
        let member = me.name.as_str();
        match event {
            // The subscriber may be what panicked.
            _ if std::thread::panicking() => {}
            Event::Waiting { search, refusal } if lines::is_outdated(refusal.as_ref(), search) => {}
            Event::Waiting { search, refusal } => {
                if let Some((_, why)) = shared.why_outside(search, refusal.as_ref()) {
                    tracing::warn!(target: "gms::event", member, "{}", escape(&lines::waiting_for(search, &why)));
                }
            }
            Event::SeedMisfit { seed, answer } => {
                let line = lines::misfit(seed, answer, &shared.own_settings());
                tracing::warn!(target: "gms::event", member, "{}", escape(&line));
            }
            Event::Joined { .. }
            | Event::Rejoined { .. }
            | Event::Connected(_)
            | Event::Stopped { reason: StopReason::Left } => {
                tracing::info!(target: "gms::event", member, "{event}");
            }
            Event::Excluded { .. } => {
                tracing::warn!(target: "gms::event", member, "{event}");
            }
            Event::ViewInstalled(change) => self.log_view(event, change, member),
            // Each new cluster does that until its first heartbeats arrive. A lasting isolation has its own line.
            Event::JoinerRefused { reason: JoinRefusal::Isolated, .. } => {}
            Event::Isolated(_)
            | Event::JoinerRefused { .. }
            | Event::ClockDiffers { .. }
            | Event::AddressChanged { .. }
            | Event::Stopped { .. } => tracing::warn!(target: "gms::event", member, "{event}"),
            _ => {}
        }
    }

    /// Logs who has come or gone, each new drain or result of a health check, and each change of a service.
    fn log_view(&mut self, event: &Event, change: &ViewChange, member: &str) {
        // The event `Joined` has told the first view.
        let Some(before) = self.view.replace(Arc::clone(&change.view)) else { return };
        // So has `Rejoined`, whose view lists everybody as joined, and our former self as gone.
        let has_joiners = !change.joined.is_empty() && change.joined.len() < change.view.len();
        let has_departures = change.departed().any(|it| it.name != member);
        if !change.crashed.is_empty() {
            tracing::warn!(target: "gms::event", member, "{event}");
        } else if has_departures || has_joiners {
            tracing::info!(target: "gms::event", member, "{event}");
        }
        for new in change.view.records_apart_from(&before) {
            let Some(old) = before.member(&new.id) else { continue };
            let name = escape(&new.name);
            if let Some(passes) = new_check_result(old, new) {
                let cause = crate::member::failure_cause(new);
                let line = check_result(&name, new.tag(SERVICE_TAG), passes, new.drains, cause.as_deref());
                tracing::info!(target: "gms::event", member, "{}", escape(&line));
            }
            if let Some(drains) = new_drain(old, new) {
                tracing::info!(target: "gms::drain", "{}", drain_change(&name, drains));
            }
            for (service, news, cause) in service_news(old, new) {
                let line = news.sentence(&name, &service, cause.as_deref());
                if news.is_drain() {
                    tracing::info!(target: "gms::drain", "{line}");
                } else {
                    tracing::info!(target: "gms::event", member, "{line}");
                }
            }
        }
    }

    /// Logs the new signs that a replica's working cluster of `size` members lacks others.
    pub(super) fn handle_report(
        &mut self,
        report: &ReplicaReport,
        size: usize,
        me: &Member,
        shared: &Shared,
    ) {
        if report.waits_for.is_some() {
            return;
        }
        let known = std::mem::take(&mut self.findings);
        let mut is_new = |finding| {
            self.findings.push(finding);
            !known.contains(&finding)
        };
        let silent = &report.outsiders.silent;
        if let Some(first) = silent.first() {
            let (what, next) = addresses::silence(
                &me.name,
                me.endpoint.addr,
                silent,
                &addresses::named(silent),
                first.port(),
            );
            let alone = if size == 1 { "This replica is alone in its cluster. " } else { "" };
            if shared.members_only && report.outsiders.is_overdue {
                if is_new(SplitFinding::LastingSilence) {
                    tracing::warn!(target: "gms::replica", "{alone}{what} Next: {next}");
                }
            } else if size == 1 && is_new(SplitFinding::Silence) {
                tracing::info!(target: "gms::replica", "{alone}{what} Next: {next}");
            }
        }
        // With jobs, a replica has logged these while it waited for its cluster.
        if size > 1 || !shared.members_only {
            return;
        }
        if let Some((at, answer)) = report.misfits.first()
            && is_new(SplitFinding::OtherSettings)
        {
            let line = lines::misfit(at, answer, &shared.own_settings());
            tracing::warn!(target: "gms::replica", "{}", escape(&line));
        }
        if let Some(name) = report.unresolved.first()
            && is_new(SplitFinding::Unresolved)
        {
            tracing::info!(target: "gms::replica", "{name} in --join does not resolve: {UNRESOLVED_ADVICE}");
        }
        if let Some(name) = &report.loopback
            && is_new(SplitFinding::LoopbackName)
        {
            tracing::info!(target: "gms::replica", "{name}: {}", name.advice());
        }
    }

    /// Explains a leave that the program may not have meant. Call it when the member stops: by then, a
    /// program that drops everything has also dropped its readers.
    pub(super) fn explain_drop(&self, me: &Member, has_readers: bool) {
        const WHY: &str = "this member leaves, because the program has dropped its last `Gms`";
        let member = me.name.as_str();
        if self.is_dropped && has_readers {
            tracing::warn!(target: "gms::warning", member, "{WHY}: keep one for as long as you use its streams or roles, which get no more news");
        } else if self.is_dropped {
            tracing::info!(target: "gms::event", member, "{WHY}");
        }
    }
}
