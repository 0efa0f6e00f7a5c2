//! One readable line per event.

use gms_api::internal::is_passing_refusal;
use gms_api::{CRONTAB_PREFIX, Event, EventKind as Kind};

use super::{Paint, Tone};

/// The event with its time in front, as log lines have it.
pub(crate) fn event_line(event: &Event, paint: Paint) -> String {
    format!("{} {}", paint.dim(&event.at), paint.tone(event_tone(event), &event.sentence()))
}

/// Removes from an event what people need not read, and returns whether anything is left.
///
/// The cluster records each job run and each lock in two or more views.
/// Their events would crowd out all others.
pub(crate) fn keep_news(kind: &mut Kind) -> bool {
    let Kind::ViewInstalled { changes, .. } = kind else { return !is_passing_refusal(kind) };
    changes.jobs.retain(|job| !job.is_routine() && !job.role.starts_with(CRONTAB_PREFIX));
    !changes.is_routine() || changes.has_drains()
}

/// Removes from the first view of the member `me` what its event `joined` or `rejoined` has just said.
pub(crate) fn drop_own_join(kind: &mut Kind, me: &str) {
    if let Kind::ViewInstalled { changes, .. } = kind
        && changes.joined.iter().any(|name| name == me)
    {
        let gone = &mut changes.gone;
        gone.retain(|name| name != me);
        // This view lists everybody as joined. That is news only of a peer that has restarted meanwhile.
        changes.joined.retain(|name| gone.contains(name));
    }
}

/// The event's colour: good, bad, a warning or plain.
pub(crate) fn event_tone(event: &Event) -> Tone {
    match &event.kind {
        kind if is_passing_refusal(kind) => Tone::Plain,
        Kind::Waiting { routine: Some(true), .. } => Tone::Plain,
        // Most members learn of a death only from this event.
        Kind::ViewInstalled { changes, .. } if !changes.crashed.is_empty() => Tone::Warn,
        Kind::Waiting { .. }
        | Kind::AddressChanged { .. }
        | Kind::ClockDiffers { .. }
        | Kind::SeedMisfit { .. }
        | Kind::JoinerRefused { .. }
        | Kind::MemberQuiet { .. }
        | Kind::MemberSuspected { .. }
        | Kind::FinalCheckStarted { .. }
        | Kind::TakeoverWaits { .. }
        | Kind::Reunited { .. }
        | Kind::Paused { .. }
        | Kind::LinkDegraded { .. }
        | Kind::Lagged { .. } => Tone::Warn,
        Kind::FinalCheckFailed { .. }
        | Kind::QuorumLost { .. }
        | Kind::Isolated { .. }
        | Kind::Excluded { .. }
        | Kind::LeaseEnded { .. }
        | Kind::RoleLost { .. } => Tone::Bad,
        Kind::Joined { .. }
        | Kind::Rejoined { .. }
        | Kind::LeaseStarted { .. }
        | Kind::RoleAcquired { .. }
        | Kind::Connected { .. }
        | Kind::QuorumRegained { .. }
        | Kind::MemberHeard { .. }
        | Kind::MemberCleared { .. }
        | Kind::FinalCheckPassed { .. }
        | Kind::LinkRecovered { .. } => Tone::Good,
        _ => Tone::Plain,
    }
}

#[cfg(test)]
mod tests {
    use gms_api::testing::sample;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_new_clusters_refusal_is_no_warning() {
        let mut refused: Event = sample(json!({ "event": "joiner_refused", "routine": true }));
        assert!(!keep_news(&mut refused.kind));
        for (routine, tone) in [(Some(true), Tone::Plain), (None, Tone::Warn)] {
            let waiting = sample(json!({ "event": "waiting", "routine": routine }));
            assert_eq!(event_tone(&waiting), tone);
        }
    }
}
