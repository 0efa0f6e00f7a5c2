//! Remembers when each member was out of service, and why.
//!
//! An *absence* begins when a member stops serving, and ends when one of its name serves again. It
//! may have several causes in a row, such as a drain, a restart and the wait for a first check.
//!
//! Every member with a check is out of service when it starts. That is only kept if it takes long.
//!
//! A flapping link makes thousands of absences. So they have their own memory and their own file,
//! where they can't push out a removal, and each member forgets its short ones first.

mod tracker;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::PoisonError;

use gms_core::followers::Service;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

pub(crate) use tracker::Tracker;

use super::Archive;
use super::isolations::Isolation;
use super::line::spoken;
use crate::sink::{LineSink, Lines as _};

/// How many members have absences at once: a full cluster, and as many former members.
const MEMBERS_MAX: usize = 2048;
/// How many absences each member keeps.
const ABSENCES_MAX: usize = 32;
/// How many absences `gms history` gets.
const LATEST_MAX: usize = 64;
/// How long a service may take to pass its first check, before that is news.
const GOOD_START_MS: u64 = 60_000;

/// Why a member is out of service.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Cause {
    Quiet,
    BadLink,
    Failing,
    Unchecked,
    Draining,
    Leaving,
    Left,
    Removed,
    /// It is out of the cluster, and this member has missed the reason.
    Gone,
}

impl Cause {
    /// Returns its name in the API, and its phrase.
    const fn words(self) -> (&'static str, &'static str) {
        match self {
            Self::Quiet => ("quiet", "it went quiet"),
            Self::BadLink => ("bad_link", "it missed too many tests (packet loss or overload)"),
            Self::Failing => ("failing", "its health check failed"),
            Self::Unchecked => ("unchecked", "it awaited its first health check"),
            Self::Draining => ("draining", "it was drained"),
            Self::Leaving => ("leaving", "it began to shut down"),
            Self::Left => ("left", "it left the cluster"),
            Self::Removed => ("removed", "it was removed"),
            Self::Gone => ("gone", "it was missing from the member list"),
        }
    }

    const fn is_departure(self) -> bool {
        matches!(self, Self::Left | Self::Removed | Self::Gone)
    }
}

/// Where a member stands. All but `Out` end an absence.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum State {
    Out(Cause),
    Serving,
    /// It serves although it is unheard, because this member hears nobody.
    Unheard,
    /// It is back, and followers have kept it in service while the views lacked it.
    Held,
    /// This member's process has restarted, and missed what happened meanwhile.
    Unknown,
}

/// A member's new state: one line of the file.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Change {
    pub(super) at_us: i64,
    member: String,
    addr: SocketAddr,
    state: State,
    /// Whether it may have happened earlier, while this member was out of the cluster.
    pub(super) is_late: bool,
}

/// The absences of all members.
#[derive(Debug, Default)]
pub(super) struct Absences {
    members: BTreeMap<String, Past>,
    /// The members by the start of their last silence. Each status looks for recent ones, and most are long gone.
    by_silence: BTreeSet<(i64, String)>,
    pub(super) file: Option<LineSink>,
}

/// The absences of one member.
#[derive(Debug)]
struct Past {
    last: Change,
    /// The oldest comes first, and only the last can be open.
    kept: Vec<Absence>,
    forgotten: usize,
}

#[derive(Debug)]
struct Absence {
    since_us: i64,
    /// Each cause once, in the order in which they first applied.
    causes: Vec<Cause>,
    /// The state that ended it.
    end: Option<State>,
    lasted_ms: Option<u64>,
    /// [`Change::is_late`] of its start and of its end.
    is_late: (bool, bool),
}

impl Absences {
    /// Starts to write to `file`, and closes the absences that an earlier process has left open.
    pub(super) fn resume(&mut self, file: LineSink) {
        self.file = Some(file);
        let close =
            |Past { last, .. }: &Past| Change { member: last.member.clone(), state: State::Unknown, ..*last };
        for change in Vec::from_iter(self.members.values().map(close)) {
            self.take(change);
        }
    }

    /// Applies a change, unless it is no news.
    pub(super) fn take(&mut self, change: Change) {
        let is_news = match self.members.get(&change.member).map(|past| past.last.state) {
            Some(before @ State::Out(_)) => before != change.state,
            _ => matches!(change.state, State::Out(_)),
        };
        if !is_news {
            return;
        }
        if let Some(file) = &self.file {
            file.push(serde_json::to_vec(&change).expect("all keys are text"));
        }
        let (kept, forgotten) =
            self.remove(&change.member).map(|it| (it.kept, it.forgotten)).unwrap_or_default();
        if self.members.len() >= MEMBERS_MAX {
            // Replicas never return under their names, so forget the departed first.
            let is_gone = |past: &Past| {
                past.last.state == State::Unknown
                    || matches!(past.last.state, State::Out(cause) if cause.is_departure())
            };
            let oldest = self.members.values().min_by_key(|past| (!is_gone(past), past.last.at_us));
            if let Some(name) = oldest.map(|past| past.last.member.clone()) {
                self.remove(&name);
            }
        }
        let mut past = Past { last: change, kept, forgotten };
        past.apply_last();
        self.by_silence.extend(past.last_silence());
        self.members.insert(past.last.member.clone(), past);
    }

    fn remove(&mut self, name: &str) -> Option<Past> {
        let past = self.members.remove(name)?;
        if let Some(key) = past.last_silence() {
            self.by_silence.remove(&key);
        }
        Some(past)
    }

    /// Returns the absences of `name`, oldest first.
    pub(super) fn of(&self, name: &str, isolations: &[Isolation<'_>]) -> Vec<gms_api::Absence> {
        let kept = self.members.get(name).into_iter().flat_map(|past| &past.kept);
        kept.map(|it| it.told(name, isolations)).collect()
    }

    /// Returns the time of day since which `name` is unheard, if nothing but that keeps it out of service.
    pub(super) fn unheard_since(&self, name: &str) -> Option<String> {
        self.members.get(name)?.kept.last()?.unheard_since()
    }

    /// Returns the change that has put `name` into its present state, if that is `service`.
    pub(super) fn start_of(&self, name: &str, service: Service) -> Option<&Change> {
        let last = &self.members.get(name)?.last;
        let recorded = match last.state {
            State::Out(Cause::Failing) => Service::Failing,
            State::Out(Cause::Unchecked) => Service::Unchecked,
            State::Out(Cause::Draining) => Service::Draining,
            State::Out(Cause::Leaving) => Service::Leaving,
            // Followers hold a gone member as quiet.
            State::Out(Cause::Quiet | Cause::BadLink | Cause::Gone) => Service::Quiet,
            _ => return None,
        };
        (recorded == service).then_some(last)
    }

    /// Returns the absences since that time in which a member was quiet, without their texts.
    pub(super) fn silences(&self, since: &str) -> Vec<gms_api::Absence> {
        let since_us = since.parse::<Timestamp>().map_or(i64::MIN, |since| since.as_microsecond());
        let is_wanted = |it: &&Absence| {
            // Without its length, an absence that has ended would seem to go on.
            let is_timed = it.end.is_none() || it.lasted_ms.is_some();
            it.since_us >= since_us && is_timed && it.was_quiet()
        };
        let recent = self.by_silence.range((since_us, String::new())..);
        let mut all = Vec::new();
        for name in BTreeSet::from_iter(recent.map(|(_, name)| name)) {
            all.extend(self.members[name].kept.iter().filter(is_wanted).map(|it| it.brief(name)));
        }
        all
    }

    /// Returns the sentences that `gms why` adds to its summary, each after a space.
    pub(super) fn summary(&self, name: &str) -> String {
        let Some(Past { kept, forgotten, .. }) = self.members.get(name) else { return String::new() };
        // The summary tells the present state anyway.
        let ended = Vec::from_iter(kept.iter().filter(|it| it.end.is_some()));
        let Some(last) = ended.last() else { return String::new() };
        // It tells the last departure too, and deploys alone are no news.
        let is_last_told = last.causes.iter().any(|it| it.is_departure());
        let untold = &ended[..ended.len() - usize::from(is_last_told)];
        if untold.iter().all(|it| it.is_planned_restart()) {
            return String::new();
        }
        let times = match ended.len() + forgotten {
            count if is_last_told => format!("{count} times"),
            1 => format!("once, for {}: {}", last.length(), last.reasons()),
            count => format!("{count} times, last for {}: {}", last.length(), last.reasons()),
        };
        let rest = if *forgotten > 0 { " Only the latest and the longest are listed." } else { "" };
        let counts_all = ended.len() == kept.len();
        let when = if is_last_told && counts_all { "In all" } else { "Earlier" };
        format!(" {when}, it was out of service {times}.{rest}")
    }

    /// Returns a sentence on the present absence, after a space, if trouble came before a departure.
    /// `is_silence_told` leaves out the early warning of a member that was then removed for that silence.
    pub(super) fn before_departure(&self, name: &str, is_silence_told: bool, now_us: i64) -> String {
        let last = self.members.get(name).and_then(|past| past.kept.last());
        let Some(open) = last.filter(|it| it.end.is_none()) else { return String::new() };
        let is_news = |cause: &Cause| match cause {
            Cause::Quiet => !is_silence_told,
            Cause::BadLink | Cause::Failing | Cause::Unchecked | Cause::Draining => true,
            Cause::Leaving | Cause::Left | Cause::Removed | Cause::Gone => false,
        };
        let Some(last_news) = open.causes.iter().rposition(is_news) else { return String::new() };
        // The earlier causes stay, because they may account for most of the time.
        let reasons = reasons(&open.causes[..=last_news]);
        let bound = if open.is_late.0 { "at least " } else { "" };
        let lasted_ms = u64::try_from(now_us.saturating_sub(open.since_us) / 1000).unwrap_or(0);
        format!(" It has been out of service for {bound}{}: {reasons}.", spoken(lasted_ms))
    }
}

fn reasons(causes: &[Cause]) -> String {
    Vec::from_iter(causes.iter().map(|it| it.words().1)).join(", then ")
}

impl Past {
    /// Returns its key in [`Absences::by_silence`], if it was ever quiet.
    fn last_silence(&self) -> Option<(i64, String)> {
        let starts = self.kept.iter().filter(|it| it.was_quiet()).map(|it| it.since_us);
        Some((starts.max()?, self.last.member.clone()))
    }

    fn apply_last(&mut self) {
        let Change { at_us, state, is_late, .. } = self.last;
        match (self.kept.last_mut().filter(|it| it.end.is_none()), state) {
            (Some(open), State::Out(cause)) if open.causes.contains(&cause) => {}
            (Some(open), State::Out(cause)) => open.causes.push(cause),
            (Some(open), State::Held) if open.causes.iter().all(|it| it.is_departure()) => {
                self.kept.pop();
            }
            (Some(open), end) => {
                // The time is also unknown if the clock was set back.
                let lasted_ms = u64::try_from(at_us.saturating_sub(open.since_us) / 1000).ok();
                open.lasted_ms = lasted_ms.filter(|_| end != State::Unknown);
                open.end = Some(end);
                open.is_late.1 = is_late;
                self.kept.pop_if(|it| it.is_good_start());
            }
            (None, State::Out(cause)) => {
                let (causes, is_late) = (vec![cause], (is_late, false));
                self.kept.push(Absence { since_us: at_us, causes, end: None, lasted_ms: None, is_late });
            }
            (None, _) => {}
        }
        if self.kept.len() > ABSENCES_MAX {
            let shortest =
                (0..ABSENCES_MAX / 2).min_by_key(|place| self.kept[*place].lasted_ms.unwrap_or(u64::MAX));
            self.kept.remove(shortest.unwrap_or(0));
            self.forgotten += 1;
        }
    }
}

impl Absence {
    /// Whether a new member has soon passed its check. The service may have needed a moment to come up.
    fn is_good_start(&self) -> bool {
        let is_start = matches!(self.causes[..], [Cause::Unchecked] | [Cause::Unchecked, Cause::Failing]);
        is_start && self.lasted_ms.is_some_and(|ms| ms <= GOOD_START_MS)
    }

    fn is_planned_restart(&self) -> bool {
        let is_planned = matches!(self.causes[..], [Cause::Draining | Cause::Leaving | Cause::Left, ..]);
        let has = |cause| self.causes.contains(&cause);
        let kept_failing = has(Cause::Failing) && self.lasted_ms.is_none_or(|ms| ms > GOOD_START_MS);
        let went_wrong = kept_failing || has(Cause::Removed) || has(Cause::Quiet) || has(Cause::BadLink);
        is_planned && has(Cause::Left) && !went_wrong
    }

    fn was_quiet(&self) -> bool {
        self.causes.contains(&Cause::Quiet) || self.causes.contains(&Cause::BadLink)
    }

    /// Returns the time of day of its start, if it goes on and this member has seen nothing but silence.
    fn unheard_since(&self) -> Option<String> {
        let is_only_silence = self.causes.iter().all(|it| matches!(it, Cause::Quiet | Cause::Gone));
        let since = Timestamp::from_microsecond(self.since_us).ok()?;
        let bound = if self.is_late.0 { " or earlier" } else { "" };
        (is_only_silence && self.end.is_none()).then(|| format!("{} UTC{bound}", since.strftime("%H:%M:%S")))
    }

    /// Returns when it ended: never if it goes on, and at once if its length is unknown.
    fn until_us(&self) -> i64 {
        if self.end.is_none() {
            return i64::MAX;
        }
        self.since_us.saturating_add_unsigned(self.lasted_ms.unwrap_or(0).saturating_mul(1000))
    }

    fn reasons(&self) -> String {
        reasons(&self.causes)
    }

    fn length(&self) -> String {
        let bound = match self.is_late {
            (false, false) => "",
            (true, false) => "at least ",
            (false, true) => "at most ",
            (true, true) => "about ",
        };
        self.lasted_ms.map_or_else(|| "an unknown time".into(), |ms| format!("{bound}{}", spoken(ms)))
    }

    fn told(&self, name: &str, isolations: &[Isolation<'_>]) -> gms_api::Absence {
        let (length, reasons) = (self.length(), self.reasons());
        let ended = format!("{name} was out of service for {length}: {reasons}.");
        let mut told = self.brief(name);
        told.text = match self.end {
            None if self.is_late.0 => format!("{name} was already out of service, and still is: {reasons}."),
            None => format!("{name} went out of service, and is still out: {reasons}."),
            Some(State::Unheard) => {
                format!("{ended} Then the member that you asked heard nobody, and was probably cut off.")
            }
            Some(State::Unknown) => {
                format!("{ended} The member that you asked stopped before it saw the end.")
            }
            Some(_) => ended,
        };
        // The text for `Unheard` has the same doubt already.
        let may_be_own_fault = self.was_quiet() && self.end != Some(State::Unheard);
        let isolation = isolations.iter().find(|it| it.overlaps(self.since_us, self.until_us()));
        let isolation = isolation.filter(|_| may_be_own_fault);
        // A member that went on without the others has dropped them from its list by itself.
        let split = isolations.last().filter(|it| it.ended_in_split() && self.causes.contains(&Cause::Gone));
        // The other member may serve well, beyond the cut.
        if let Some(cut) = isolation.or(split)
            && let Some(since) = self.unheard_since()
        {
            told.text = format!("{} has not heard {name} since {since}.", cut.start.me);
        }
        if let Some(isolation) = isolation {
            told.text += &format!(" Meanwhile, {} itself lacked a majority.", isolation.start.me);
        }
        told
    }

    /// The same without the text.
    fn brief(&self, name: &str) -> gms_api::Absence {
        let mut told = gms_api::Absence::default();
        told.at =
            format!("{:.6}", Timestamp::from_microsecond(self.since_us).unwrap_or(Timestamp::UNIX_EPOCH));
        told.causes = self.causes.iter().map(|it| it.words().0.to_owned()).collect();
        (told.member, told.lasted_ms) = (name.into(), self.lasted_ms);
        told
    }
}

impl Archive {
    /// Whether anything is remembered of a member with this name.
    pub(crate) fn knows(&self, name: &str) -> bool {
        let memory = self.memory.lock().unwrap_or_else(PoisonError::into_inner);
        memory.members.contains_key(name)
            || memory.absences.members.contains_key(name)
            || memory.roster.lost.contains_key(name)
    }

    /// Returns the latest absences that neither began with a departure nor prepared one, oldest first.
    /// The views show the others.
    pub(crate) fn latest_absences(&self) -> Vec<gms_api::Absence> {
        let memory = self.memory.lock().unwrap_or_else(PoisonError::into_inner);
        let all = memory
            .absences
            .members
            .iter()
            .flat_map(|(name, past)| past.kept.iter().map(move |it| (name, it)));
        let is_wanted =
            |it: &Absence| it.causes.first().is_some_and(|it| !it.is_departure() && *it != Cause::Leaving);
        let mut all: Vec<_> = all.filter(|(_, it)| is_wanted(it) && !it.is_planned_restart()).collect();
        all.sort_by_key(|(_, it)| it.since_us);
        let isolations = memory.isolations();
        all[all.len().saturating_sub(LATEST_MAX)..]
            .iter()
            .map(|(name, it)| it.told(name, &isolations))
            .collect()
    }

    /// Returns the last address of each member that was ever out of service, the latest first.
    pub(crate) fn past_addresses(&self) -> Vec<(String, SocketAddr)> {
        let memory = self.memory.lock().unwrap_or_else(PoisonError::into_inner);
        let mut all: Vec<_> = memory.absences.members.values().map(|past| &past.last).collect();
        all.sort_by_key(|it| std::cmp::Reverse(it.at_us));
        all.into_iter().map(|it| (it.member.clone(), it.addr)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(member: &str, second: i64, state: State) -> Change {
        let addr = SocketAddr::from(([127, 0, 0, 1], 1));
        Change { at_us: second * 1_000_000, member: member.into(), addr, state, is_late: false }
    }

    #[test]
    fn flaps_push_out_no_long_absence() {
        let mut all = Absences::default();
        for (second, cause) in [(0, Cause::Draining), (5, Cause::Left), (50, Cause::Unchecked)] {
            all.take(change("c", second, State::Out(cause)));
        }
        all.take(Change { is_late: true, ..change("c", 60, State::Serving) });
        for second in (100..2100).step_by(2) {
            all.take(change("c", second, State::Out(Cause::Quiet)));
            all.take(change("c", second + 1, State::Serving));
        }
        let told = all.of("c", &[]);
        assert_eq!(told.len(), ABSENCES_MAX);
        assert_eq!(told[0].causes, ["draining", "left", "unchecked"]);
        assert!(told[0].text.starts_with("c was out of service for at most 60.0 s: it was drained, then"));
        assert!(
            all.summary("c")
                .starts_with(" Earlier, it was out of service 1001 times, last for 1.0 s: it went quiet.")
        );
    }

    #[test]
    fn a_deploy_that_fails_for_long_is_no_planned_restart() {
        let is_planned = |seconds| {
            let mut all = Absences::default();
            for (second, cause) in [(0, Cause::Left), (1, Cause::Unchecked), (2, Cause::Failing)] {
                all.take(change("c", second, State::Out(cause)));
            }
            all.take(change("c", seconds, State::Serving));
            all.members["c"].kept[0].is_planned_restart()
        };
        assert!(is_planned(5));
        assert!(!is_planned(3_600));
    }

    #[test]
    fn a_held_member_was_never_absent() {
        let mut all = Absences::default();
        all.take(change("c", 0, State::Out(Cause::Gone)));
        all.take(change("c", 2, State::Held));
        assert!(all.of("c", &[]).is_empty() && all.summary("c").is_empty());
    }

    #[test]
    fn only_a_slow_start_is_an_absence() {
        for (passes_at, absences) in [(1, 0), (60, 0), (61, 1)] {
            for causes in [&[Cause::Unchecked][..], &[Cause::Unchecked, Cause::Failing]] {
                let mut all = Absences::default();
                causes.iter().for_each(|cause| all.take(change("c", 0, State::Out(*cause))));
                all.take(change("c", passes_at, State::Serving));
                assert_eq!(all.of("c", &[]).len(), absences, "{passes_at}: {causes:?}");
            }
        }
    }

    #[test]
    fn departed_members_are_forgotten_first() {
        let mut all = Absences::default();
        all.take(change("c", 0, State::Out(Cause::Failing)));
        (0..MEMBERS_MAX).for_each(|n| all.take(change(&n.to_string(), 1, State::Out(Cause::Left))));
        assert_eq!((all.members.len(), all.of("c", &[]).len()), (MEMBERS_MAX, 1));
    }

    #[test]
    fn the_count_covers_all_that_are_listed() {
        let mut all = Absences::default();
        let mut summary_after = |second, cause| {
            all.take(change("c", second, State::Out(cause)));
            all.take(change("c", second + 1, State::Serving));
            all.summary("c")
        };
        assert_eq!(summary_after(0, Cause::Left), "");
        assert_eq!(
            summary_after(10, Cause::Quiet),
            " Earlier, it was out of service 2 times, last for 1.0 s: it went quiet."
        );
        assert_eq!(summary_after(20, Cause::Removed), " In all, it was out of service 3 times.");
        all.take(change("c", 30, State::Out(Cause::Failing)));
        assert_eq!(all.summary("c"), " Earlier, it was out of service 3 times.");
    }

    #[test]
    fn a_crash_hides_no_failed_check() {
        let told = |causes: &[Cause]| {
            let mut all = Absences::default();
            for cause in causes {
                all.take(change("c", 0, State::Out(*cause)));
            }
            all.before_departure("c", true, change("c", 5, State::Serving).at_us)
        };
        let bad_deploy = [Cause::Left, Cause::Unchecked, Cause::Failing, Cause::Quiet, Cause::Removed];
        let failed = "it awaited its first health check, then its health check failed.";
        let start = " It has been out of service for 5.0 s:";
        assert_eq!(told(&bad_deploy), format!("{start} it left the cluster, then {failed}"));
        assert_eq!(told(&bad_deploy[1..]), format!("{start} {failed}"));
        assert_eq!(told(&bad_deploy[3..]), "");
    }

    #[test]
    fn recent_silences_are_found_among_those_that_are_remembered() {
        let mut all = Absences::default();
        let names =
            |all: &Absences, since| Vec::from_iter(all.silences(since).into_iter().map(|it| it.member));
        // The clock is set back before the last silence of c.
        for (member, second) in [("c", 30), ("c", 2), ("b", 5), ("a", 6), ("a", 40)] {
            all.take(change(member, second, State::Out(Cause::Quiet)));
            all.take(change(member, second + 1, State::Serving));
        }
        assert_eq!(names(&all, "1970-01-01T00:00:30Z"), ["a", "c"]);
        assert_eq!(names(&all, "1970-01-01T00:00:05Z"), ["a", "a", "b", "c"]);
        (0..MEMBERS_MAX).for_each(|n| all.take(change(&n.to_string(), 50, State::Out(Cause::Failing))));
        assert!(names(&all, "1970-01-01T00:00:00Z").is_empty());
    }
}
