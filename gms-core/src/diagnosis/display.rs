//! Formats an [`Event`] as one line for a log. Long member lists are shortened to a count.
//!
//! In these lines, the *voters* are the members that decide each [view](crate::view). A
//! *role* is a job or lock with one owner at a time, and a *token* is a fencing token.

use std::fmt::{self, Write as _};

use super::explain::advice;
use crate::event::{Event, ExclusionCause, QuorumReport, Subject, ViewChange};
use crate::evidence::{Verdict, rounded};
use crate::model::roles::label::{is_mark, label};

use super::{OwnSettings, lines};

/// The longest list of members that is printed by name.
const NAMED_MAX: usize = 10;

/// The wording may change in any release.
impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Names and reasons come from other hosts. Escape them, so that they can't inject log lines
        // or terminal control codes.
        sentence(self).chars().try_for_each(|letter| match letter {
            '"' | '\'' | '\\' => f.write_char(letter),
            _ if is_mark(letter) => f.write_char(letter),
            _ => write!(f, "{}", letter.escape_debug()),
        })
    }
}

fn sentence(event: &Event) -> String {
    use Event as E;
    match event {
        E::Joined { view } => format!("joined in view {}", view.id()),
        E::Rejoined { view } => format!("joined again in view {}", view.id()),
        E::ViewInstalled(change) => installed(change),
        E::MemberSuspected { member, by, reason, .. } => {
            format!("{} suspects {}: {reason}", by.name, member.name)
        }
        E::FinalCheckStarted { member, reason } => format!("checking {}: {reason}", member.name),
        E::FinalCheckPassed { member, .. } => format!("checked {}: it is alive", member.name),
        E::FinalCheckFailed { member, verdict, .. } => format!("checked {}: it is {verdict}", member.name),
        E::MemberCleared { member, by } => format!("{} is alive, says {}", member.name, by.name),
        E::Quiet { member } => format!("{} is quiet", member.name),
        E::HeardAgain { member } => format!("{} is heard again", member.name),
        E::QuorumLost(report) => quorum("lost", report),
        E::QuorumRegained(report) => quorum("regained", report),
        E::Isolated(_) => "isolated: no contact with a majority of the voters".into(),
        E::Connected(_) => "connected: in contact with a majority of the voters again".into(),
        E::Excluded { cause, .. } => excluded(cause),
        E::Paused { lasted } => format!("this process stood still for {} ms", lasted.as_millis()),
        E::LinkDegraded(link) => format!("link degraded with {}", link.member.name),
        E::LinkRecovered(link) => format!("link recovered with {}", link.member.name),
        E::LeaseStarted { .. } => "ready".into(),
        E::LeaseEnded { .. } => "no longer ready".into(),
        E::RoleAcquired { role, token } => format!("owns the role {}, with token {token}", label(role)),
        E::RoleLost { role, .. } => format!("does not own the role {} any more", label(role)),
        E::HandoverAsked { role, .. } => format!("is to hand the role {} over", label(role)),
        E::Waiting { search, refusal: Some(rejection) } => lines::waiting_for(search, &rejection.to_string()),
        E::Waiting { search, .. } => lines::waiting_for(search, &advice(search)),
        E::ClockDiffers { seed, by } => format!("the clock of voter {seed} differs by {} ms", by.as_millis()),
        E::SeedMisfit { seed, answer } => lines::misfit(seed, answer, &OwnSettings::default()),
        E::JoinerRefused { joiner, address, reason } => {
            format!("refused {} at {address}: {reason}", joiner.name)
        }
        E::CoordinatorChanged { from, to } => {
            format!("{} takes over from {} as coordinator", to.name, from.name)
        }
        E::Stopped { reason } => format!("stopped: {reason:#}"),
        E::Lagged(missed) => format!("{missed} events are missing here: the reader was too slow"),
        E::TakeoverWaits { member, why, .. } => format!("the roles of {} wait: {why}", member.name),
        E::Reunited(it) => {
            format!("reunited with the younger cluster {}, after up to {:.0?}", it.former, it.overlap)
        }
        E::AddressChanged { from, to } => format!("its address changed from {from} to {to}"),
    }
}

fn installed(change: &ViewChange) -> String {
    let ViewChange { view, joined, left, crashed, expelled, gone } = change;
    let is_large = view.len() > NAMED_MAX;
    // A member's first view lists everybody as joined, although the others have not moved.
    let is_first = joined.len() == view.len();
    // A member that has restarted or rejoined is in two lists, under two ids.
    let has_departed = |new: &&Subject| change.departed().any(|old| old.name == new.name);
    let is_back = |old: &&Subject| joined.iter().any(|new| new.name == old.name);
    let removed =
        |verdict| crashed.iter().filter(move |it| it.evidence.verdict == verdict).map(|it| &it.member);
    [
        if is_large { format!("view {}: {} members", view.id(), view.len()) } else { view.to_string() },
        if is_first {
            String::new()
        } else {
            listed("joined", joined.iter().filter(|new| !has_departed(new)))
        },
        listed("left", left.iter()),
        listed("crashed", removed(Verdict::Gone)),
        listed("stopped answering", removed(Verdict::Silent)),
        listed("removed by an operator", expelled.iter().map(|it| &it.member)),
        listed("no longer listed", gone.iter().filter(|old| !is_back(old))),
        listed("joined again", joined.iter().filter(has_departed)),
    ]
    .concat()
}

fn listed<'a>(how: &str, members: impl Iterator<Item = &'a Subject>) -> String {
    let names: Vec<&str> = members.map(|member| member.name.as_str()).collect();
    match names.len() {
        0 => String::new(),
        1..=NAMED_MAX => format!("; {how}: {}", names.join(", ")),
        many => format!("; {how}: {many} members"),
    }
}

fn quorum(
    how: &str,
    QuorumReport { seeds_reachable, seeds_needed, seeds_total, .. }: &QuorumReport,
) -> String {
    format!("quorum {how}: {seeds_reachable} of {seeds_total} voters reachable, {seeds_needed} needed")
}

fn excluded(cause: &ExclusionCause) -> String {
    let why = match cause {
        ExclusionCause::Crashed(evidence) if evidence.verdict == Verdict::Gone => {
            return "the others removed this member, because its process seemed to have ended".into();
        }
        ExclusionCause::Crashed(evidence) => {
            return format!(
                "the others removed this member after {} of silence",
                rounded(evidence.silent_for)
            );
        }
        ExclusionCause::Expelled { reason, by } => {
            return format!("an operator at {by} removed this member ({reason})");
        }
        ExclusionCause::MajorityRestarted => "most voters have restarted, so this cluster can't go on",
        ExclusionCause::MajorityElsewhere => "this cluster lacks voters that it needs, so it starts over",
        ExclusionCause::OtherCluster => return "this member gives its cluster up for another".into(),
        ExclusionCause::SeatTaken => "another process answers in this voter's place",
        ExclusionCause::Recovered => "a new cluster starts without the lost voters",
        _ => "the others removed it while it was out of contact, or its address changed",
    };
    format!("this member is out of its cluster: {why}")
}
