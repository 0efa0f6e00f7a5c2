//! The certificates of a transport, by member.

use gms_core::Member;
use gms_core::event::Status;
use gms_core::transport::{self, CertificateStatus};

use crate::certificates::{Certificate, Certificates, MemberCertificate};
use crate::values::Unknown;

/// The answer to `GET /v1/certificates`.
pub fn certificates(status: &Status, seen: &CertificateStatus) -> Certificates {
    let row = |member: &Member| {
        let addr = member.endpoint.addr;
        let shown = if member.id == status.me.id { Some(&seen.own) } else { seen.peers.get(&addr) };
        MemberCertificate {
            name: member.name.clone(),
            addr: addr.to_string(),
            certificate: shown.map(certificate),
        }
    };
    let members = match &status.view {
        Some(view) => view.records().map(row).collect(),
        // Its own certificate may be what keeps it out.
        None => vec![row(&status.me)],
    };
    let authorities = seen.authorities.iter().map(certificate).collect();
    Certificates {
        me: status.me.name.clone(),
        authorities,
        members,
        refusal: seen.refusal.clone(),
        unknown: Unknown::default(),
    }
}

fn certificate(it: &transport::Certificate) -> Certificate {
    // A certificate that never expires names the last day of 9999, which jiff does not reach.
    let end = jiff::Timestamp::try_from(it.expires_at).unwrap_or(jiff::Timestamp::MAX);
    Certificate {
        fingerprint: it.fingerprint.clone(),
        subject: it.subject.clone(),
        expires_at: format!("{end:.0}"),
        authority: it.authority.clone(),
    }
}
