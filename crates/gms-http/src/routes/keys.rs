//! The requests about keys and certificates.

use gms_api::{Certificates, Keys, MemberKey, convert};
use gms_core::transport::DropReason;

use super::call::Call;
use crate::problem::Problem;

/// What protects the messages of each member, as far as this one has heard it.
pub(super) async fn list(Call { app, .. }: Call) -> Result<Keys, Problem> {
    let Some(source) = &app.extras.keys else {
        let detail = match app.extras.config {
            Some(_) => {
                "this member runs over QUIC, which has certificates instead of keys: see gms certs status"
            }
            None => "this member is embedded in a program, and does not show keys: ask one that gms runs",
        };
        return Err(Problem::not_found(detail));
    };
    let (status, own, heard) = (app.status().await?, source.own(), source.heard());
    let mut answer = Keys::default();
    for member in status.members.into_iter().map(|row| row.member) {
        let addr = member.endpoint.addr;
        // Without any key there is nothing to tell apart.
        let key = if member.id == status.me.id || own == ["insecure"] {
            own.first()
        } else {
            heard.iter().find(|(from, _)| *from == addr).map(|(_, key)| key)
        };
        let mut row = MemberKey::default();
        (row.name, row.addr, row.key) = (member.name, addr.to_string(), key.cloned());
        answer.members.push(row);
    }
    let dropped = app.control.stats().transport.dropped;
    answer.dropped.other_key = dropped[DropReason::OtherKey];
    answer.dropped.replayed = dropped[DropReason::Replayed];
    answer.dropped.forged = dropped[DropReason::Forged];
    (answer.me, answer.keys) = (status.me.name, own);
    Ok(answer)
}

/// The certificate of each member to which this one has a connection.
pub(super) async fn certificates(Call { app, .. }: Call) -> Result<Certificates, Problem> {
    let Some(seen) = app.control.certificate_status() else {
        let detail = "this member checks no certificates: that needs --transport quic and --tls-cert; for keys, see gms key status";
        return Err(Problem::not_found(detail));
    };
    Ok(convert::certificates(&app.status().await?, &seen))
}
