//! Explains how the survivors in `gms demo` noticed that the *victims* had failed, from the members' traces.
//!
//! Members form a ring, and each watches the next. A watcher that loses contact sends an *accusation*. Before
//! the suspect is removed, a *final check* tries to reach it once more. An *early warning* only announces that a
//! member is quiet, and removes nobody.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::render::words::{names, time};
use crate::trace::Line;

/// The first sign that a survivor had.
#[derive(Clone, PartialEq, Eq, Debug)]
enum Sign {
    /// The connection to the victim broke.
    Broken,
    /// Nothing listens at the victim's port.
    Refused,
    /// The victim did not answer.
    Silent,
    /// The victim said that it is leaving.
    Goodbye,
    /// Another member said so.
    Told(String),
}

/// Who noticed what, and when.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Notice {
    /// The time since the fault.
    at: Duration,
    /// The survivors.
    who: Vec<String>,
    /// The victim that each of them noticed.
    of: Vec<String>,
    sign: Sign,
}

/// Traces of all members, with the victims and the moment of the fault.
pub(super) struct Scene<'a> {
    /// By member.
    pub(super) traces: &'a BTreeMap<String, Vec<Line>>,
    /// The members before the fault. Each watches the next.
    pub(super) ring: &'a [String],
    /// Who failed.
    pub(super) victims: &'a [String],
    /// When, by the boot clock.
    pub(super) fault_ns: u64,
    /// Silence after which members become suspicious.
    pub(super) member_timeout: Duration,
}

impl Scene<'_> {
    /// The lines that tell how the survivors noticed, and one for the final check, in order of time.
    /// `dropped_after` has each survivor's time from the fault to its list without the victims.
    pub(super) fn sentences(&self, dropped_after: &[(String, Duration)]) -> Vec<String> {
        let mut all = self.silence(dropped_after).unwrap_or_else(|| self.notices(dropped_after));
        all.extend(dropped_after.iter().filter_map(|(who, until)| self.last_check(who, *until)).max());
        all.sort_by_key(|(at, _)| *at);
        all.iter().map(|(at, text)| said(*at, text)).collect()
    }

    /// The steps from the early warning to the start of the final check, each with its time since the fault.
    /// Returns `None` unless the first victim was detected by its silence.
    fn silence(&self, dropped_after: &[(String, Duration)]) -> Option<Vec<(Duration, String)>> {
        let victim = self.victims.first()?;
        // The time and the author of the earliest matching line about the victim.
        let first = |is: &dyn Fn(&Line) -> bool| {
            let lines = dropped_after.iter().flat_map(|(who, until)| self.lines(who, *until));
            let about_it = lines.filter(|(_, line)| line.member == *victim || line.members.contains(victim));
            about_it.filter(|(_, line)| is(line)).map(|(at, line)| (at, line.me.clone())).min()
        };
        let is_sent = |line: &Line, message: &str| line.step == "sent" && line.message == message;
        let (_, checker) = first(&|line| line.event == "final_check_failed" && line.verdict == "silent")?;
        let (began, _) = first(&|line| line.event == "final_check_started" && line.me == checker)?;
        // The victim's watcher is the nearest survivor before it in the ring.
        let (before, after) = self.ring.split_at(self.ring.iter().position(|name| name == victim)?);
        let watcher = after.iter().chain(before).rfind(|name| !self.victims.contains(name))?;
        let mut steps = Vec::new();
        if let Some((at, by)) = first(&|line| line.event == "member_quiet") {
            steps.push((at, format!("{by} gave the first early warning: {victim} is quiet")));
        }
        // The requests for an early warning or a lease are no part of the check.
        let is_check = |line: &Line| is_sent(line, "HeartbeatRequest") && line.reason != "requested";
        if let Some((at, _)) = first(&|line| is_check(line) && line.me == *watcher) {
            steps.push((
                at,
                format!("{watcher} watches {victim}, heard nothing, and sent it a heartbeat request"),
            ));
        }
        let report = first(&|line| is_sent(line, "SuspectMembers"));
        let is_reported = report.as_ref().is_some_and(|(at, _)| *at <= began);
        let why = if is_reported { "had the report" } else { "noticed the silence itself" };
        steps.push((began, format!("{checker} {why}, and began the final check")));
        steps.push(match report {
            Some((at, by)) => (at, format!("{by} got no answer, and sent a suspect report")),
            None => {
                let (_, at) = dropped_after.iter().find(|(who, _)| who == watcher)?;
                (*at, format!("{watcher} had the new list before it could send a suspect report"))
            }
        });
        Some(steps)
    }

    /// The first sign of each survivor. Those with the same sign share a line.
    fn notices(&self, dropped_after: &[(String, Duration)]) -> Vec<(Duration, String)> {
        let mut notices: Vec<Notice> = Vec::new();
        let mut found: Vec<Notice> =
            dropped_after.iter().filter_map(|(who, until)| self.first(who, *until)).collect();
        found.sort_by_key(|notice| notice.at);
        for notice in found {
            match notices.iter_mut().find(|other| other.is_like(&notice)) {
                Some(other) => other.join(notice),
                None => notices.push(notice),
            }
        }
        notices.iter().map(|notice| (notice.at, notice.sentence(self.member_timeout))).collect()
    }

    /// The lines of `who` from the fault until it dropped the victims, with the time since the fault.
    fn lines(&self, who: &str, until: Duration) -> impl Iterator<Item = (Duration, &Line)> {
        let lines = self.traces.get(who).map_or_default(Vec::as_slice).iter();
        lines
            .filter(|line| line.at_ns >= self.fault_ns)
            .map(|line| (Duration::from_nanos(line.at_ns - self.fault_ns), line))
            .take_while(move |(at, _)| *at <= until)
    }

    fn first(&self, who: &str, until: Duration) -> Option<Notice> {
        self.lines(who, until).find_map(|(at, line)| {
            let (victim, sign) = self.sign(line)?;
            Some(Notice { at, who: vec![who.to_owned()], of: vec![victim], sign })
        })
    }

    /// What a line says about a victim, if anything.
    fn sign(&self, line: &Line) -> Option<(String, Sign)> {
        let victim = |name: &str| self.victims.iter().find(|victim| *victim == name).cloned();
        let peer = || line.peer.as_deref().and_then(victim);
        match (line.step.as_str(), line.message.as_str()) {
            ("watch_ended", _) => Some((self.at_address(line)?, Sign::Broken)),
            ("unreachable", _) => Some((self.at_address(line)?, Sign::Refused)),
            ("probe_done", _) if matches!(line.outcome.as_str(), "refused" | "reset") => {
                Some((peer()?, Sign::Refused))
            }
            ("received", "Leave") => Some((peer()?, Sign::Goodbye)),
            ("received", "SuspectMembers") => {
                let named = line.members.iter().map(String::as_str).find_map(victim)?;
                Some((named, Sign::Told(line.peer.clone()?)))
            }
            ("received", "VerifyRequest") => {
                Some((victim(line.member.as_str())?, Sign::Told(line.peer.clone()?)))
            }
            ("event", _) if matches!(line.event.as_str(), "member_suspected" | "final_check_started") => {
                (line.reason == "silent").then_some((victim(line.member.as_str())?, Sign::Silent))
            }
            _ => None,
        }
    }

    /// The victim at the line's address.
    fn at_address(&self, line: &Line) -> Option<String> {
        let addr = line.peer_addr.as_deref()?;
        let is_at = |own: &Line| {
            own.step == "incarnation" && [own.addr.as_str(), own.check_addr.as_str()].contains(&addr)
        };
        self.victims
            .iter()
            .find(|victim| self.traces.get(*victim).is_some_and(|t| t.iter().any(is_at)))
            .cloned()
    }

    /// The time and description of the last failed final check that `who` ran.
    fn last_check(&self, who: &str, until: Duration) -> Option<(Duration, String)> {
        let failed = |line: &Line| line.event == "final_check_failed";
        let (at, line) = self.lines(who, until).filter(|(_, line)| failed(line)).last()?;
        let verifiers = line.evidence.iter().flat_map(|evidence| &evidence.verifiers);
        let is_gone = line.verdict == "gone";
        // Verifiers are members that help with the check. Only those with a finding confirm a refused
        // connection, but all count for silence, which they don't report.
        let others = verifiers.filter(|verifier| !is_gone || verifier.finding.is_some());
        let mut checkers = vec![who.to_owned()];
        checkers.extend(others.map(|verifier| verifier.by.clone()));
        let outcome = if is_gone { "connection refused" } else { "no answer" };
        Some((at, format!("final check by {}: {outcome}", names(&checkers))))
    }
}

impl Notice {
    fn is_like(&self, other: &Self) -> bool {
        match (&self.sign, &other.sign) {
            (Sign::Told(_), Sign::Told(_)) => true,
            (sign, other) => sign == other,
        }
    }

    fn join(&mut self, other: Self) {
        self.who.extend(other.who);
        self.of.extend(other.of);
        // Alike signs differ only if different members sent the reports.
        if self.sign != other.sign {
            self.sign = Sign::Told(String::from("others"));
        }
    }

    fn sentence(&self, member_timeout: Duration) -> String {
        let who = names(&self.who);
        let first = &self.of[0];
        let victim = if self.of.iter().all(|of| of == first) { first } else { "a victim" };
        match &self.sign {
            Sign::Broken => format!("{who} lost the connection to {victim}"),
            Sign::Refused => format!("{who} could not reach {victim}: connection refused"),
            Sign::Silent => {
                let timeout = humantime::format_duration(member_timeout);
                format!("{who} had heard nothing from {victim} for more than {timeout}")
            }
            Sign::Goodbye => format!("{victim} told {who} that it is leaving"),
            Sign::Told(by) => format!("{who} heard about it from {by}"),
        }
    }
}

/// A line of the story: when, since the fault, and what.
pub(super) fn said(at: Duration, what: &str) -> String {
    format!("{:>10}  {what}", format!("+{}", time(at)))
}

#[cfg(test)]
mod tests;
