//! Finds the hosts that lag in a change of the CA, before its next step shuts them out.
//!
//! Every member must trust the new CA before any gets a certificate from it, and have such a certificate
//! before any drops the old CA. The findings are only notes, because a cluster may always use several CAs.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, UNIX_EPOCH};

use gms_core::event::Status;
use gms_core::member::Member;
use gms_core::transport::CertificateStatus;
use serde::{Deserialize, Serialize};

use super::certificates::certificates;
use crate::Warning;
use crate::values::some;
use crate::warning::Code;

/// What one member knows of the CAs.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Authorities {
    /// The fingerprints of the valid CAs that it trusts.
    trusted: BTreeSet<String>,
    /// Whose certificates each CA has signed, if its connections show more than one CA.
    issuers: Option<String>,
}

impl Authorities {
    pub(super) fn of(status: &Status, seen: &CertificateStatus, now_ms: u64) -> Self {
        // Removing a CA closes connections, so their certificates count, and not the peers' files.
        // That also covers members that give no report.
        let is_mixed = seen.peers.values().any(|it| it.authority != seen.own.authority);
        let members = if is_mixed { certificates(status, seen).members } else { Vec::new() };
        // Members with the same file differ in whether they still trust an expired CA.
        let now = UNIX_EPOCH + Duration::from_millis(now_ms);
        let valid = seen.authorities.iter().filter(|it| it.expires_at > now);
        Self {
            trusted: valid.map(|it| it.fingerprint.clone()).collect(),
            issuers: differences(
                members.into_iter().filter_map(|it| Some((it.certificate?.authority?, it.name))),
            ),
        }
    }
}

/// Returns a note for each step that some members have taken, and others have not.
pub(super) fn notes<'a>(known: impl Iterator<Item = (&'a Member, &'a Authorities)> + Clone) -> Vec<Warning> {
    let mut notes = Vec::new();
    let trusted = known.clone().map(|(member, it)| {
        let fingerprints: Vec<_> = it.trusted.iter().map(String::as_str).collect();
        let cas = if fingerprints.is_empty() { "no valid one".into() } else { fingerprints.join(" and ") };
        (cas, member.name.clone())
    });
    if let Some(groups) = differences(trusted) {
        let what = format!("The members trust different CAs: {groups}.");
        let next = "before the next step of a CA change, give all hosts the same --tls-ca file";
        notes.push(Warning::new(Code::AuthoritiesDiffer, what, next));
    }
    // In a large cluster, only the voters have a connection to every member.
    let mixed = known.filter_map(|(member, it)| Some((member, it.issuers.as_ref()?)));
    if let Some((_, groups)) = mixed.min_by_key(|(member, _)| member.seat.is_none()) {
        let what = format!("The members' certificates come from different CAs: {groups}.");
        let next = "before you remove a CA from --tls-ca, give its members certificates from another";
        notes.push(Warning::new(Code::IssuersDiffer, what, next));
    }
    notes
}

/// Lists each value with its hosts, the rarest first. Returns `None` if all hosts agree.
fn differences(values: impl Iterator<Item = (String, String)>) -> Option<String> {
    let mut hosts = BTreeMap::<String, BTreeSet<String>>::new();
    for (value, host) in values {
        hosts.entry(value).or_default().insert(host);
    }
    let mut groups: Vec<_> = hosts.into_iter().collect();
    groups.sort_by_key(|(_, hosts)| hosts.len());
    let groups: Vec<_> =
        groups.into_iter().map(|(value, hosts)| format!("{value} on {}", some(hosts.into_iter()))).collect();
    (groups.len() > 1).then(|| groups.join("; "))
}
