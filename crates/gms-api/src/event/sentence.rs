//! One sentence for each event.

use gms_core::roles::label;
use gms_core::seeds::Join;

use super::kind::EventKind;
use super::parts::{
    Changes, CheckResult, Contact, ExclusionCause, Link, NAMED_MAX, QuorumChange, SeedReply, Turn,
    ViewSummary, Vitals,
};
use crate::evidence::{Connection, Evidence, Finding, Reason, Verdict};

impl EventKind {
    /// Says what happened. The result is safe to print on a terminal.
    pub fn sentence(&self) -> String {
        printable(&match self {
            Self::Started { name, id, addr, http, pid, socket } => {
                let http = http.as_ref().map(|http| format!(", http {http}")).unwrap_or_default();
                let socket = socket.as_ref().map(|path| format!(", socket {path}")).unwrap_or_default();
                format!("started {name} on {addr}{http}{socket}, id {id}, pid {pid}")
            }
            Self::Waiting { seeds, refusal, advice, .. } => {
                waiting(seeds, refusal.as_ref().unwrap_or(advice))
            }
            Self::Joined(view) => format!("joined in {}", summary(view)),
            Self::Rejoined(view) => format!("joined again in {}", summary(view)),
            Self::LeaseStarted { .. } => "ready".into(),
            Self::LeaseEnded { .. } => "no longer ready".into(),
            Self::RoleAcquired(turn) => acquired(turn),
            Self::RoleLost(turn) => format!("does not own the role {} any more", label(&turn.role)),
            Self::HandoverAsked(turn) => {
                format!("is to hand the role {} over when its work allows", label(&turn.role))
            }
            Self::ViewInstalled { view, changes } => installed(view, changes),
            Self::Isolated { contact, vitals } => isolated(contact) + &load(vitals.as_ref()),
            Self::Connected(_) => "connected: in contact with a majority of the voters again".into(),
            Self::QuorumLost(seeds) => quorum("lost", seeds),
            Self::QuorumRegained(seeds) => quorum("regained", seeds),
            Self::Excluded { evidence: Some(evidence), .. } => removed(evidence),
            Self::Excluded { by: Some(by), reason: Some(reason), .. } => {
                format!("an operator at {by} removed this member ({reason})")
            }
            Self::Excluded { cause: ExclusionCause::OtherCluster, .. } => {
                "this member gives its cluster up for another".into()
            }
            Self::Excluded { cause, .. } => format!("this member is out of its cluster: {}", excluded(cause)),
            Self::JoinerRefused { member, addr, reason, .. } => {
                format!("refused {member} at {addr}: {reason}")
            }
            Self::AddressChanged { from, to } => format!("its address changed from {from} to {to}"),
            Self::ClockDiffers { seed, by_ms } => clock_differs(seed, *by_ms),
            Self::SeedMisfit(reply) => reply.advice.clone().unwrap_or_else(|| stored_misfit(reply)),
            Self::MemberSuspected { member, by, reason, silent_for_ms, note } => {
                format!("{by} suspects {member}: {}", suspicion(reason, *silent_for_ms, note.as_deref()))
            }
            Self::MemberQuiet { member } => format!("{member} is quiet: it misses heartbeats"),
            Self::MemberHeard { member } => format!("{member} is heard again"),
            Self::MemberCleared { member, by } if member == by => {
                format!("{member} has shown that it is alive")
            }
            Self::MemberCleared { member, by } => format!("{member} is alive, says {by}"),
            Self::TakeoverWaits { member, cause, reason, .. } => {
                format!("the jobs of {member} wait, in case they are still running{}", doubt(cause, reason))
            }
            Self::FinalCheckStarted { member, reason } => checking(member, reason),
            Self::FinalCheckPassed(result) => format!("checked {}: it is alive", result.member),
            Self::FinalCheckFailed(result) => failed_check(result),
            Self::LinkDegraded(quality) => link("degraded", quality),
            Self::LinkRecovered(quality) => link("recovered", quality),
            Self::Paused { for_ms, vitals } => {
                format!("this process stood still for {for_ms} ms{}", load(vitals.as_ref()))
            }
            Self::CoordinatorChanged { from, to } => format!("{to} takes over from {from} as coordinator"),
            Self::Lagged { missed, restarted } => lagged(*missed, *restarted),
            Self::Stopped { reason, .. } => stopped(reason),
            Self::Reunited { cluster_id, former_cluster_id, overlap_ms, .. } => {
                reunited(cluster_id, former_cluster_id, *overlap_ms)
            }
            Self::Unknown => "unknown event".into(),
        })
    }
}

/// Whether the member has turned a joiner away only because it lacks a majority itself. People need
/// not read that: each new cluster does it for a moment, and a lasting isolation has its own event.
pub const fn is_passing_refusal(event: &EventKind) -> bool {
    matches!(event, EventKind::JoinerRefused { routine: Some(true), .. })
}

/// Escapes control characters, because names and reasons come from other hosts.
pub(super) fn printable(text: &str) -> String {
    gms_text::escape(text).into_owned()
}

/// Ends the sentence about a takeover that waits. With clients that is usual, and needs no explanation.
pub fn doubt(cause: &str, reason: &str) -> String {
    if cause == "client" { String::new() } else { format!(": {reason}") }
}

fn waiting(seeds: &[SeedReply], why: &str) -> String {
    // In the JSON of a replica, the first entry has its `--join`, shortened after a comma.
    let first = seeds.first().and_then(|it| it.seed.split(',').next());
    let is_replica = matches!(gms_core::seeds::parse_join(first.as_slice()), Ok(Join::Any(_)));
    let has_mismatch = seeds.iter().any(|it| it.advice.is_some());
    let shown = if is_replica || has_mismatch { &[] } else { seeds };
    let rows: Vec<_> = shown.iter().map(|it| (&it.seed, &it.answer)).collect();
    gms_core::diagnosis::waiting(&rows, why)
}

/// Words an event that a release before 0.1.11 has stored, which has no advice.
fn stored_misfit(SeedReply { seed, answer, .. }: &SeedReply) -> String {
    format!("the process at {seed} {answer}: run gms doctor, which finds the setting that differs")
}

fn summary(view: &ViewSummary) -> String {
    let members =
        if view.size() > NAMED_MAX { format!("{} members", view.size()) } else { view.members.join(", ") };
    format!("view {}: {members} (coordinator {})", view.view, view.coordinator)
}

fn acquired(Turn { role, token }: &Turn) -> String {
    format!("owns the role {} from now on, with token {token}", label(role))
}

fn installed(view: &ViewSummary, changes: &Changes) -> String {
    let news = changes.member_sentences().chain(changes.job_sentences()).collect::<Vec<_>>().join("; ");
    match (news.is_empty(), changes.has_same_members()) {
        (true, _) => summary(view) + &changed(view, changes),
        (false, true) => format!("view {}: {news}", view.view),
        (false, false) => format!("{}{}; {news}", summary(view), changed(view, changes)),
    }
}

fn changed(view: &ViewSummary, changes: &Changes) -> String {
    let Changes { joined, left, crashed, expelled, gone, .. } = changes;
    // A member's first view lists everybody as joined, although the others have not moved.
    let is_first = joined.len() == view.size();
    // A member that has restarted or rejoined is in two lists, under two ids.
    let has_departed = |name: &String| changes.departed().any(|it| it == name);
    let (back, mut new): (Vec<_>, Vec<_>) = joined.iter().cloned().partition(has_departed);
    if is_first {
        new.clear();
    }
    let gone: Vec<_> = gone.iter().filter(|name| !back.contains(name)).cloned().collect();
    // A silent member may still run, behind a broken network.
    let (silent, crashed): (Vec<_>, _) = crashed.iter().cloned().partition(|name| {
        changes.silent.contains(name)
            || changes.evidence(name).is_some_and(|it| it.verdict == Verdict::Silent)
    });
    let kinds = [
        ("joined", &new),
        ("left", left),
        ("crashed", &crashed),
        ("stopped answering", &silent),
        ("removed by an operator", expelled),
        ("no longer listed", &gone),
        ("joined again", &back),
    ];
    let first = if is_first && back.is_empty() { "; its first view" } else { "" };
    String::from(first) + &kinds.map(|(kind, names)| listed(kind, names)).concat()
}

fn listed(kind: &str, names: &[String]) -> String {
    if names.is_empty() { String::new() } else { format!("; {kind}: {}", names.join(", ")) }
}

/// The direction in which contact is missing decides where to look.
fn isolated(contact: &Contact) -> String {
    let contact = match (contact.heard_from.join(", ").as_str(), contact.heard_by.join(", ").as_str()) {
        ("", _) => String::from("it hears no other member"),
        (from, "") => format!("it hears {from}, but nobody hears it"),
        (from, by) => format!("it hears only {from}, and is heard only by {by}"),
    };
    format!("isolated: no contact with a majority of the voters; {contact}")
}

fn load(vitals: Option<&Vitals>) -> String {
    let mut out = String::new();
    let Some(Vitals { cpu_pressure, datagrams_lost }) = vitals else { return out };
    // CPU pressure below 10 % is not worth a mention.
    if let Some(share) = cpu_pressure.filter(|share| *share >= 0.1) {
        out.push_str(&format!("; processes waited for a CPU {} of the time", percent(share)));
    }
    if *datagrams_lost > 0 {
        out.push_str(&format!("; {datagrams_lost} datagrams did not fit the receive buffer"));
    }
    out
}

fn quorum(how: &str, seeds: &QuorumChange) -> String {
    let QuorumChange { seeds_reachable, seeds_needed, seeds_total, unreachable } = seeds;
    format!("quorum {how}: {seeds_reachable} of {seeds_total} voters reachable, {seeds_needed} needed")
        + &listed("unreachable", unreachable)
}

/// Says why a member is out of its cluster, where no evidence or operator does.
pub const fn excluded(cause: &ExclusionCause) -> &'static str {
    match cause {
        ExclusionCause::MajorityRestarted => "most voters have restarted, so this cluster can't go on",
        ExclusionCause::MajorityElsewhere => "this cluster lacks voters that it needs, so it starts over",
        ExclusionCause::OtherCluster => "it gave this cluster up for another",
        ExclusionCause::SeatTaken => "another process answers in this voter's place",
        ExclusionCause::Recovered => "a new cluster starts without the lost voters",
        _ => "the others removed it while it was out of contact, or its address changed",
    }
}

fn reunited(cluster: &str, former: &str, overlap_ms: u64) -> String {
    format!(
        "reunited: cluster {former} has joined cluster {cluster}; both worked for at most {}",
        gms_text::millis(overlap_ms)
    )
}

fn stopped(reason: &str) -> String {
    match reason {
        "left" => "stopped: left the cluster".into(),
        "excluded" | "let_go" => "stopped: out of its cluster, and told not to join again".into(),
        other => format!("stopped: {}", words(other)),
    }
}

fn lagged(missed: u64, restarted: bool) -> String {
    if restarted {
        "events are missing here: the member restarted, or another one answers".into()
    } else {
        format!("{missed} events are missing here: the reader was too slow")
    }
}

fn clock_differs(seed: &str, ms: u64) -> String {
    format!(
        "the clock of voter {seed} differs from this one by {ms} ms: synchronise them, or tokens may go back"
    )
}

fn suspicion(reason: &Reason, silence: u64, note: Option<&str>) -> String {
    let silence = gms_text::millis(silence);
    match (reason, note) {
        (Reason::Silent, _) => format!("silent for {silence}"),
        (Reason::SilentBesideAnother, _) => {
            format!("silent for {silence} while another member was checked")
        }
        (Reason::InOffice, _) => format!("silent for {silence} while coordinator or next in line"),
        (Reason::Refused, _) => format!("its address refused a connection (last heard {silence} before)"),
        (Reason::Disconnected, _) => String::from("its connection broke, and its address refused the next"),
        (Reason::Replaced, _) => String::from("another process answers at its address"),
        (Reason::Requested, Some(note)) if !note.is_empty() => format!("requested ({note})"),
        (other, _) => words(other.as_str()),
    }
}

fn checking(member: &str, reason: &Reason) -> String {
    match reason {
        Reason::Silent | Reason::SilentBesideAnother | Reason::InOffice => {
            format!("checking {member}, which is silent")
        }
        Reason::Refused | Reason::Disconnected => format!("checking {member}, which refuses connections"),
        Reason::Replaced => format!("checking {member}, because another process answers at its address"),
        Reason::Requested => format!("checking {member} on request"),
        other => format!("checking {member}: {}", words(other.as_str())),
    }
}

/// Gives the result and who else saw it. `gms why` and the event's JSON have the rest of the evidence.
fn failed_check(CheckResult { member, evidence, .. }: &CheckResult) -> String {
    let found = if evidence.verdict == Verdict::Gone {
        proof(evidence).into()
    } else if evidence.connection == Some(Connection::Sick) {
        String::from("its application hangs")
    } else {
        format!("no answer for {}", gms_text::millis(evidence.silent_for_ms))
    };
    let agrees = |finding: &Finding| match finding {
        Finding::Silent => evidence.verdict == Verdict::Silent,
        Finding::Refused | Finding::Replaced => evidence.verdict == Verdict::Gone,
        _ => false,
    };
    let witnesses = evidence.verifiers.iter().filter(|it| it.finding.as_ref().is_some_and(agrees));
    let witnesses: Vec<_> = witnesses.map(|it| it.by.as_str()).collect();
    if witnesses.is_empty() {
        return format!("checked {member}: {found}");
    }
    format!("checked {member}: {found} (confirmed by {})", witnesses.join(", "))
}

/// Tells a member why the others have removed it.
fn removed(evidence: &Evidence) -> String {
    if evidence.verdict == Verdict::Gone {
        return format!("the others removed this member, because {}", proof(evidence));
    }
    if evidence.connection == Some(Connection::Sick) {
        return "the others removed this member, because its application hung".into();
    }
    format!("the others removed this member after {} of silence", gms_text::millis(evidence.silent_for_ms))
}

/// Says what showed that a process is gone. It names no cause, since a firewall can refuse connections too.
fn proof(evidence: &Evidence) -> &'static str {
    match evidence.connection {
        Some(Connection::Elsewhere) => "it answered from another cluster",
        Some(Connection::Replaced) => "another process answered at its address",
        Some(Connection::Refused) => "its address refused connections",
        _ if evidence.reason == Reason::Replaced => "another process answered at its address",
        _ => "its process seemed to have ended",
    }
}

fn link(how: &str, Link { member, loss_in, loss_out, rtt_us }: &Link) -> String {
    let rtt = rtt_us.map(|rtt| format!(", round trip {}", gms_text::micros(rtt))).unwrap_or_default();
    format!("link {how} with {member}: loss in {}, loss out {}{rtt}", percent(*loss_in), percent(*loss_out))
}

fn percent(share: f64) -> String {
    format!("{:.0} %", share * 100.0)
}

fn words(name: &str) -> String {
    name.replace('_', " ")
}
