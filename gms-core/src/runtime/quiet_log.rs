//! Logs when an early warning takes a peer out of service, and when that warning ends.
//!
//! A line for each change would flood the log, so three rules combine them:
//!
//! - Peers that fail together turn quiet within one heartbeat interval. News waits that long, and
//!   shares a line.
//! - A peer that keeps turning quiet is *flapping*. It only appears in a periodic summary, so it
//!   delays no news of other peers.
//! - After a burst of reports, further ones are spaced out. That covers loss on hundreds of links.
//!
//! A view that removes a peer has its own line, after which the warning would be old news.
//!
//! Nothing here wakes the event loop, which comes by with each heartbeat anyway.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::clock;
use crate::followers::Gray;
use crate::followers::list::{Departure, MemberList};
use crate::followers::serving::{Ledger, Service};
use crate::member::{Member, MemberId};
use crate::time::Timestamp;

/// How many warnings of one peer get lines, before it counts as flapping.
const FLAPS_LOGGED: u32 = 3;
/// The period of the summary. A peer stops flapping after this long without a new warning.
const FLAP_PERIOD: Duration = Duration::from_mins(5);
/// How many reports may follow each other closely.
const BURST: u32 = 10;
/// The time between further reports.
const SPACING: Duration = Duration::from_secs(30);
/// How many peers a line names.
const NAMED_MAX: usize = 5;

/// The warnings that the log has yet to finish with.
#[derive(Debug, Default)]
pub(super) struct QuietLog {
    /// The quiet members of the last list.
    seen: Vec<MemberId>,
    seen_gray: Vec<Gray>,
    open: BTreeMap<MemberId, Silence>,
    ended: Vec<(Silence, WarningEnd, Duration)>,
    /// The recent warnings by name, which a peer keeps when it rejoins.
    flaps: BTreeMap<String, Flaps>,
    report_at: Option<Timestamp>,
    summary_at: Option<Timestamp>,
    /// When the past reports would end, if each had taken [`SPACING`].
    spent_until: Timestamp,
}

/// One warning.
#[derive(Debug)]
struct Silence {
    peer: Arc<Member>,
    since: Timestamp,
    start: WarningStart,
    /// Whether the peer has been gray in this time.
    is_gray: bool,
}

/// What has become of the line for a warning's start.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum WarningStart {
    Due,
    Logged,
    /// The peer is flapping.
    Withheld,
}

/// Why a warning ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum WarningEnd {
    Heard,
    /// The peer is no longer gray.
    Cleared,
    /// A new incarnation has its name.
    Rejoined,
    Removed,
    /// This member hears nobody, so it distrusts its warnings.
    Distrusted,
}

#[derive(Debug, Default)]
struct Flaps {
    count: u32,
    /// How often the peer was gray. A bad link first makes it flap, and that must not hide the reason.
    gray: u32,
    /// How many of them await the summary.
    withheld: u32,
    last: Timestamp,
}

#[derive(PartialEq, Eq, Debug)]
enum QuietLine {
    Warn(String),
    Info(String),
}

impl QuietLog {
    /// Notes who is quiet in `list`, and logs what is due.
    pub(super) fn follow(&mut self, now: Timestamp, list: &MemberList) {
        self.step(now, list).into_iter().for_each(log);
    }

    fn step(&mut self, now: Timestamp, list: &MemberList) -> Vec<QuietLine> {
        if let Some(ledger) =
            list.ledger.as_ref().filter(|it| it.quiet != self.seen || it.gray != self.seen_gray)
        {
            self.note_ends(now, list, ledger);
            // The others may be stopping too, and a member that leaves gets no more views.
            if !list.is_leaving {
                self.note_starts(now, ledger);
                self.note_gray(ledger);
            }
            self.seen.clone_from(&ledger.quiet);
            self.seen_gray.clone_from(&ledger.gray);
            if !self.ended.is_empty() || self.open.values().any(|it| it.start == WarningStart::Due) {
                let gathered = now + ledger.view.timing().heartbeat_interval;
                let due = gathered.max(self.spent_until - SPACING * BURST);
                self.report_at.get_or_insert(due);
            }
        }
        let mut lines = Vec::new();
        if self.report_at.take_if(|at| now >= *at).is_some() {
            self.spent_until = self.spent_until.max(now) + SPACING;
            lines = self.report(now);
        }
        if self.summary_at.take_if(|at| now >= *at).is_some() {
            lines.extend(self.summary());
        }
        lines
    }

    fn note_ends(&mut self, now: Timestamp, list: &MemberList, ledger: &Ledger) {
        for (id, silence) in self.open.extract_if(.., |id, _| !ledger.quiet.contains(id)) {
            let end = if list.shown.distrusted.contains(&id) {
                WarningEnd::Distrusted
            } else if ledger.view.contains(&id) {
                if silence.is_gray { WarningEnd::Cleared } else { WarningEnd::Heard }
            } else if ledger.view.by_name(&silence.peer.name).is_some() {
                WarningEnd::Rejoined
            } else {
                WarningEnd::Removed
            };
            // A peer that followers have held drops off without a view.
            let is_told_by_view = !matches!(list.departure(id), Departure::Unknown | Departure::NotInCluster);
            let is_news = match silence.start {
                _ if is_told_by_view => false,
                WarningStart::Logged | WarningStart::Due => true,
                // The summary alone would make a death look like one more flap.
                WarningStart::Withheld => end == WarningEnd::Removed,
            };
            if is_news {
                let lasted = now.since(silence.since);
                self.ended.push((silence, end, lasted));
            }
        }
    }

    fn note_starts(&mut self, now: Timestamp, ledger: &Ledger) {
        self.flaps.retain(|_, it| it.withheld > 0 || now.since(it.last) < FLAP_PERIOD);
        for id in ledger.quiet.iter().filter(|id| !self.seen.contains(id)) {
            let Some(peer) = ledger.view.record(id) else { continue };
            // A peer that drains or shuts down is out of service on purpose.
            if Service::of(peer, &[*id]) != Service::Quiet {
                continue;
            }
            let flaps = self.flaps.entry(peer.name.clone()).or_default();
            flaps.count = flaps.count.saturating_add(1);
            flaps.last = now;
            let start = if flaps.count > FLAPS_LOGGED { WarningStart::Withheld } else { WarningStart::Due };
            if start == WarningStart::Withheld {
                flaps.withheld += 1;
                self.summary_at.get_or_insert_with(|| now + FLAP_PERIOD);
            }
            self.open.insert(*id, Silence { peer: Arc::clone(peer), since: now, start, is_gray: false });
        }
    }

    /// Plans a line for each quiet peer that has turned gray.
    fn note_gray(&mut self, ledger: &Ledger) {
        for gray in &ledger.gray {
            let Some(silence) = self.open.get_mut(&gray.id).filter(|it| !it.is_gray) else { continue };
            silence.is_gray = true;
            let flaps = self.flaps.entry(silence.peer.name.clone()).or_default();
            flaps.gray = flaps.gray.saturating_add(1);
            if flaps.gray <= FLAPS_LOGGED {
                silence.start = WarningStart::Due;
            }
        }
    }

    /// Returns one line for each kind of start, and one for each kind of end.
    fn report(&mut self, now: Timestamp) -> Vec<QuietLine> {
        let mut ended = std::mem::take(&mut self.ended);
        let mut lines = Vec::new();
        // These were over before their start was due, so one line tells both.
        let short = Vec::from_iter(
            ended.extract_if(.., |(it, end, _)| it.start == WarningStart::Due && *end == WarningEnd::Heard),
        );
        // Such a silence follows one whose start is logged, but must precede a newer one.
        let has_short = |it: &Silence| short.iter().any(|(other, ..)| other.peer.id == it.peer.id);
        let others = self.open.values().chain(ended.iter().map(|(silence, ..)| silence));
        let starts = Vec::from_iter(others.filter(|it| has_short(it)).map(|it| it.start));
        let comes_last = starts.contains(&WarningStart::Logged) && !starts.contains(&WarningStart::Due);
        let mut short_line = self.short_line(&short);
        if !comes_last {
            lines.extend(short_line.take());
        }
        let all = self.open.values().chain(ended.iter().map(|(silence, ..)| silence));
        let (gray, started): (Vec<_>, Vec<_>) =
            all.filter(|it| it.start == WarningStart::Due).partition(|it| it.is_gray);
        if let Some(first) = started.iter().map(|it| it.since).min() {
            let peers = with_addresses(&started);
            let note = self.flap_note(&started);
            let ago = span(now.since(first));
            lines.push(QuietLine::Warn(format!("{peers} went quiet and out of service {ago} ago{note}")));
        }
        if !gray.is_empty() {
            let peers = with_addresses(&gray);
            lines.push(QuietLine::Warn(format!(
                "{peers} went out of service after too many missed tests: packet loss or overload"
            )));
        }
        // The last line about a peer that is quiet again must not say that it is back.
        ended.retain(|(it, ..)| {
            self.open.get(&it.peer.id).is_none_or(|again| again.start != WarningStart::Due)
        });
        for (end, verb, note) in [
            (WarningEnd::Heard, "answered again", ""),
            (WarningEnd::Cleared, "came back", ": the link is good again, or no worse than most"),
            (WarningEnd::Rejoined, "joined again", ""),
            (WarningEnd::Removed, "dropped off the list", ""),
            (WarningEnd::Distrusted, "came back", ": this member hears nobody, so it may be cut off"),
        ] {
            let alike: Vec<_> = ended.iter().filter(|(_, how, _)| *how == end).collect();
            let Some(longest) = alike.iter().map(|(.., lasted)| *lasted).max() else { continue };
            let peers = some(alike.iter().map(|(it, ..)| it.peer.name.clone()));
            let bound = if alike.len() > 1 { "up to " } else { "" };
            let lasted = span(longest);
            lines.push(QuietLine::Info(format!("{peers} {verb} after {bound}{lasted} out of service{note}")));
        }
        lines.extend(short_line);
        self.open
            .values_mut()
            .filter(|it| it.start == WarningStart::Due)
            .for_each(|it| it.start = WarningStart::Logged);
        lines
    }

    fn short_line(&self, short: &[(Silence, WarningEnd, Duration)]) -> Option<QuietLine> {
        let longest = short.iter().map(|(.., lasted)| *lasted).max()?;
        let silences = Vec::from_iter(short.iter().map(|(silence, ..)| silence));
        let peers = with_addresses(&silences);
        let bound = if short.len() > 1 { "up to " } else { "" };
        let note = self.flap_note(&silences);
        Some(QuietLine::Warn(format!(
            "{peers} went quiet and out of service for {bound}{}{note}",
            span(longest)
        )))
    }

    /// Announces the summary, if one of these peers gets no further line of its own.
    fn flap_note(&self, silences: &[&Silence]) -> String {
        let mut flaps = silences.iter().filter_map(|it| self.flaps.get(&it.peer.name));
        if flaps.any(|it| it.count >= FLAPS_LOGGED) {
            format!("; any repeats get one line every {}", span(FLAP_PERIOD))
        } else {
            String::new()
        }
    }

    /// Returns one line for the warnings of all flapping peers.
    fn summary(&mut self) -> Option<QuietLine> {
        let peers = some(self.flaps.iter().filter(|(_, it)| it.withheld > 0).map(|(name, _)| name.clone()));
        let count: u32 = self.flaps.values_mut().map(|it| std::mem::take(&mut it.withheld)).sum();
        let still = some(self.open.values_mut().filter(|it| it.start == WarningStart::Withheld).map(|it| {
            // So its end gets a line.
            it.start = WarningStart::Logged;
            it.peer.name.clone()
        }));
        let still = if still.is_empty() { still } else { format!("; still quiet: {still}") };
        let (plural, period) = (if count == 1 { "" } else { "s" }, span(FLAP_PERIOD));
        (count > 0).then(|| {
            QuietLine::Warn(format!("{peers} went quiet {count} more time{plural} within {period}{still}"))
        })
    }
}

impl Drop for QuietLog {
    fn drop(&mut self) {
        self.report(clock::now()).into_iter().chain(self.summary()).for_each(log);
    }
}

fn log(line: QuietLine) {
    match line {
        QuietLine::Warn(text) => tracing::warn!(target: "gms::quiet", "{}", gms_text::escape(&text)),
        QuietLine::Info(text) => tracing::info!(target: "gms::quiet", "{}", gms_text::escape(&text)),
    }
}

fn with_addresses(silences: &[&Silence]) -> String {
    some(silences.iter().map(|it| format!("{} ({})", it.peer.name, it.peer.endpoint.addr)))
}

/// Lists the first few distinct peers, and counts the rest.
fn some(peers: impl Iterator<Item = String>) -> String {
    let mut peers: Vec<_> = peers.collect();
    peers.sort_unstable();
    peers.dedup();
    match peers.len().saturating_sub(NAMED_MAX) {
        0 => peers.join(", "),
        more => format!("{} and {more} more", peers[..NAMED_MAX].join(", ")),
    }
}

fn span(time: Duration) -> String {
    gms_text::millis(time.as_millis().try_into().unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::event::{Removed, State, ViewChange};
    use crate::evidence::Verdict;
    use crate::followers::Shown;
    use crate::testing::{addr, at, evidence, id, leave, timing, view_with};
    use crate::view::View;

    struct Test {
        log: QuietLog,
        list: MemberList,
        view: Arc<View>,
        state: State,
        distrusted: Vec<MemberId>,
        gray: Vec<Gray>,
    }

    impl Test {
        fn new(peers: u8) -> Self {
            let (log, list, distrusted) = Default::default();
            Self {
                log,
                list,
                view: Arc::new(view_with(peers + 1, 1, timing())),
                state: State::Member,
                distrusted,
                gray: Vec::new(),
            }
        }

        fn step(&mut self, ms: u64, quiet: &[u8]) -> Vec<String> {
            let quiet = quiet.iter().copied().map(id).collect();
            let shown = Shown {
                quiet,
                gray: self.gray.clone(),
                distrusted: self.distrusted.clone(),
                ..Shown::default()
            };
            self.list.take(at(ms), Some(&self.view), self.state, &Arc::new(shown));
            let lines = self.log.step(at(ms), &self.list);
            lines.into_iter().map(|(QuietLine::Warn(text) | QuietLine::Info(text))| text).collect()
        }
    }

    #[test]
    fn peers_that_fail_together_share_their_lines() {
        let (mut test, all) = (Test::new(9), [2, 3, 4, 5, 6, 7, 8]);
        assert!(test.step(0, &[2]).is_empty() && test.step(50, &all).is_empty());
        let named = [2, 3, 4, 5, 6].map(|n| format!("m{n} ({})", addr(n))).join(", ");
        assert_eq!(
            test.step(1000, &all),
            [format!("{named} and 2 more went quiet and out of service 1.0 s ago")]
        );
        (test.view, test.distrusted) = (leave(&test.view, &[8]).0, vec![id(7)]);
        assert!(test.step(2000, &[]).is_empty());
        let lines = test.step(3000, &[]);
        assert_eq!(lines[0], "m2, m3, m4, m5, m6 answered again after up to 2.0 s out of service");
        assert!(lines[1].starts_with("m8 dropped off") && lines[2].starts_with("m7 came back"), "{lines:?}");
    }

    #[test]
    fn a_flapping_peer_delays_no_other_news() {
        let mut test = Test::new(3);
        let lines: Vec<_> =
            (0..400).flat_map(|n| test.step(n * 1000, if n % 4 < 2 { &[2] } else { &[] })).collect();
        assert_eq!(lines.len(), 8, "{lines:#?}");
        assert!(lines[4].ends_with("; any repeats get one line every 5 min"), "{lines:#?}");
        assert_eq!(lines[6], "m2 went quiet 76 more times within 5 min; still quiet: m2");
        test.step(400_000, &[3]);
        assert!(test.step(401_000, &[3])[0].starts_with("m3 ("));
        // After a calm period, it gets its own lines again.
        test.step(900_000, &[3]);
        test.step(901_000, &[2, 3]);
        assert!(test.step(902_000, &[2, 3])[0].starts_with("m2 ("));
    }

    #[test]
    fn a_bad_link_is_named_although_its_peer_flaps() {
        let mut test = Test::new(3);
        for n in 0..18 {
            test.step(n * 1000, if n % 4 < 2 { &[2] } else { &[] });
        }
        test.gray = vec![Gray { id: id(2), is_silent: false }];
        test.step(18_000, &[2]);
        let line = format!(
            "m2 ({}) went out of service after too many missed tests: packet loss or overload",
            addr(2)
        );
        assert_eq!(test.step(19_000, &[2]), [line]);
        test.gray[0].is_silent = true;
        assert!(test.step(20_000, &[2]).is_empty() && test.step(25_000, &[2]).is_empty());
        test.gray.clear();
        test.step(30_000, &[]);
        assert!(test.step(31_000, &[])[0].starts_with("m2 came back after 14"));
    }

    #[test]
    fn a_flapping_peers_removal_is_logged() {
        let mut test = Test::new(3);
        for n in 0..18 {
            test.step(n * 1000, if n % 4 < 2 { &[2] } else { &[] });
        }
        test.view = leave(&test.view, &[2]).0;
        test.step(18_000, &[]);
        assert_eq!(test.step(19_000, &[]), ["m2 dropped off the list after 2.0 s out of service"]);
    }

    #[test]
    fn nothing_follows_the_view_that_removes_a_peer() {
        for removed_at in [100, 3000] {
            let mut test = Test::new(3);
            test.step(0, &[2]);
            assert_eq!(test.step(removed_at, &[2]).len(), usize::from(removed_at == 3000));
            let (before, after) = (Arc::clone(&test.view), leave(&test.view, &[2]).0);
            let mut change = ViewChange::between(&before, &after, None);
            let member = change.gone.remove(0);
            change.crashed.push(Removed { member, evidence: evidence(Verdict::Gone, &[]) });
            test.list.record_departures(&change);
            test.view = after;
            assert!(test.step(removed_at, &[]).is_empty() && test.step(9000, &[]).is_empty());
        }
    }

    #[test]
    fn loss_on_many_links_is_spaced_out() {
        let mut test = Test::new(32);
        let reports =
            (0..90_u8).filter(|n| !test.step(u64::from(*n) * 1000, &[2 + n % 30]).is_empty()).count();
        assert!((10..=14).contains(&reports), "{reports}");
    }

    #[test]
    fn a_leaving_member_warns_of_nobody() {
        let mut test = Test::new(3);
        test.state = State::Leaving;
        assert!(test.step(0, &[2]).is_empty() && test.step(5000, &[2]).is_empty());
    }

    #[test]
    fn a_short_silence_has_one_length() {
        let mut test = Test::new(3);
        test.step(0, &[2]);
        test.step(13, &[]);
        let line = format!("m2 ({}) went quiet and out of service for 13 ms", addr(2));
        assert_eq!(test.step(1100, &[]), [line]);
    }

    #[test]
    fn a_short_silence_keeps_its_place_among_others() {
        let lines = |quiet_at_last: &[u8]| {
            let mut test = Test::new(3);
            test.step(0, &[2]);
            test.step(1100, &[2]);
            test.step(1400, &[]);
            test.step(1500, &[2]);
            test.step(1513, &[]);
            test.step(1550, quiet_at_last);
            test.step(1650, quiet_at_last)
        };
        let short = format!("m2 ({}) went quiet and out of service for 13 ms", addr(2));
        assert_eq!(lines(&[]), ["m2 answered again after 1.4 s out of service", &short]);
        let quiet_again = lines(&[2]);
        assert!(quiet_again[1].contains("out of service 100 ms ago"), "{quiet_again:?}");
    }
}
