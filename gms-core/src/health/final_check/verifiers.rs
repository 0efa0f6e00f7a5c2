//! Chooses the verifiers of a final check, and collects their findings.
//!
//! The final check is the coordinator's last test of a suspect. The coordinator's own link may be
//! at fault, so it asks two other members, the verifiers, to test the suspect too. This is like
//! SWIM's indirect probe. A verifier may have died together with the suspect, so one that becomes
//! a suspect before it responds is replaced.

use std::collections::BTreeSet;

use fastrand::Rng;

use crate::evidence::{Finding, VerifierReport};
use crate::facts::Facts;
use crate::health::received_accusations::ActiveAccusation;
use crate::io::outbox::Outbox;
use crate::member::MemberId;
use crate::message::{CheckId, DatagramBody};
use crate::view::reach;

/// Number of verifiers per check. One of them may be unreachable or dead too.
pub(super) const WANTED: usize = 2;
/// Maximum number of reports that a check keeps, with those of verifiers that were replaced.
const REPORTS_MAX: usize = 32;

/// The verifiers of one final check.
#[derive(Debug)]
pub(super) struct Verifiers {
    check: CheckId,
    suspect: MemberId,
    reports: Vec<VerifierReport>,
}

impl Verifiers {
    pub(super) fn new(check: CheckId, suspect: MemberId, chosen: Vec<MemberId>) -> Self {
        let reports = chosen.into_iter().map(|by| VerifierReport { by, finding: None }).collect();
        Self { check, suspect, reports }
    }

    /// Sends the request to each verifier that has not responded.
    pub(super) fn send_requests(&self, out: &mut Outbox) {
        for report in self.reports.iter().filter(|r| r.finding.is_none()) {
            self.send_request(report.by, out);
        }
    }

    /// Adds a substitute for `verifier` if it has not responded. Its late response still counts.
    //= docs/protocol.md#fd-19
    pub(super) fn replace(
        &mut self,
        facts: &Facts,
        verifier: &MemberId,
        accusations: &[ActiveAccusation],
        barred: &BTreeSet<MemberId>,
        rng: &mut Rng,
        out: &mut Outbox,
    ) {
        let is_missed = self.reports.iter().any(|r| r.by == *verifier && r.finding.is_none());
        if !is_missed || self.reports.len() >= REPORTS_MAX {
            return;
        }
        let is_barred = |id: &MemberId| barred.contains(id) || self.reports.iter().any(|r| r.by == *id);
        for by in choose(facts, &self.suspect, accusations, &is_barred, 1, rng) {
            self.reports.push(VerifierReport { by, finding: None });
            self.send_request(by, out);
        }
    }

    /// Records a finding. Returns whether it is new, or `None` if `by` is not a verifier.
    pub(super) fn take(&mut self, by: MemberId, finding: Finding) -> Option<bool> {
        let report = self.reports.iter_mut().find(|r| r.by == by)?;
        let is_new = report.finding != Some(finding);
        // Datagrams can be reordered, so `Silent` must not overwrite another finding.
        if finding != Finding::Silent || report.finding.is_none() {
            report.finding = Some(finding);
        }
        Some(is_new)
    }

    /// Records a finding from any member, verifier or not.
    pub(super) fn note(&mut self, by: MemberId, finding: Finding) {
        note_report(&mut self.reports, VerifierReport { by, finding: Some(finding) });
    }

    /// Whether any verifier's connection was refused, or reached another process.
    pub(super) fn is_any_refused(&self) -> bool {
        self.reports.iter().any(|report| is_refused(&self.suspect, report))
    }

    pub(super) fn reports(&self) -> &[VerifierReport] {
        &self.reports
    }

    fn send_request(&self, verifier: MemberId, out: &mut Outbox) {
        out.datagram(verifier, DatagramBody::VerifyRequest { check: self.check, suspect: self.suspect });
    }
}

/// Returns the eligible members that receive the suspect's heartbeats, in view order.
///
/// Returns `None` if all members receive them, or if fewer than `wanted` are eligible.
//= docs/protocol.md#lv-4
fn listeners(
    facts: &Facts,
    suspect: &MemberId,
    wanted: usize,
    is_able: &dyn Fn(&MemberId) -> bool,
) -> Option<Vec<MemberId>> {
    let indices = reach::recipients(&facts.view, facts.view.place(suspect)?)?;
    let ids = indices.iter().map(|index| facts.view.at(*index).member.id);
    let able: Vec<MemberId> = ids.filter(|id| !facts.is_me(id) && is_able(id)).collect();
    (able.len() >= wanted).then_some(able)
}

/// Chooses up to `count` verifiers that were heard recently and are not barred.
//= docs/protocol.md#fd-19
pub(super) fn choose(
    facts: &Facts,
    suspect: &MemberId,
    accusations: &[ActiveAccusation],
    is_barred: &dyn Fn(&MemberId) -> bool,
    count: usize,
    rng: &mut Rng,
) -> Vec<MemberId> {
    let is_able = |id: &MemberId| id != suspect && !is_barred(id) && facts.is_heard_lately(id);
    let is_accuser = |id: &MemberId| accusations.iter().any(|a| a.by == *id);
    let able: Vec<MemberId> = listeners(facts, suspect, count, &is_able)
        .unwrap_or_else(|| facts.others().map(|m| m.id).filter(is_able).collect());
    let (accusers, mut others): (Vec<_>, Vec<_>) = able.into_iter().partition(is_accuser);
    if others.len() > count {
        // A random start spreads concurrent checks over many verifiers.
        let first = rng.usize(..others.len());
        others.rotate_left(first);
        others.truncate(count);
    }
    // Use the accusers only as a fallback, as in a cluster of three.
    let missing = count - others.len();
    others.extend(accusers.into_iter().take(missing));
    others
}

/// Whether the verifier's connection was refused, or reached another process.
fn is_refused(suspect: &MemberId, report: &VerifierReport) -> bool {
    match report.finding {
        Some(Finding::Refused) => true,
        Some(Finding::Other(other)) => other != *suspect && other != report.by,
        Some(Finding::Alive | Finding::Silent) | None => false,
    }
}

/// Adds `report`, replacing an earlier one from the same member.
pub(in crate::health) fn note_report(reports: &mut Vec<VerifierReport>, report: VerifierReport) {
    match reports.iter_mut().find(|r| r.by == report.by) {
        Some(known) => *known = report,
        None => reports.push(report),
    }
}
