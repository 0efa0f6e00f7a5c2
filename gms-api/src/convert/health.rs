//! The verdict on a member's own status, and what the loss of a host would stop.

use gms_core::event::{Status, Warning};
use gms_core::roles::{Failover, Majority};

use super::jobs::owners;
use super::status::{seeds, view};
use super::variant_name;
use crate::{CRONTAB_PREFIX, Health, History, Outage};

/// The verdict of a member that keeps no history, at this Unix time.
pub fn health(status: &Status, warnings: &[Warning], now_ms: u64) -> Health {
    let cluster = status.view.as_deref().map_or("", |view| view.cluster_name());
    Health::of(
        &view(cluster, status, warnings),
        &seeds(status),
        &owners(status, now_ms),
        &History::default(),
        now_ms,
    )
}

/// What would stop without `host`, if the cluster knows it.
pub fn outage(status: &Status, warnings: &[Warning], host: &str) -> Option<Outage> {
    let found = Failover::of(status, warnings).without(host)?;
    let jobs = |names: &[String]| {
        let jobs = names.iter().filter(|name| !name.starts_with(CRONTAB_PREFIX));
        let view = status.view.as_deref();
        let mut jobs: Vec<String> =
            jobs.map(|name| view.and_then(|it| it.group_of(name)).unwrap_or(name).into()).collect();
        jobs.dedup();
        jobs
    };
    let stops = jobs(&found.stops);
    Some(Outage {
        host: host.into(),
        exit_code: match found.lost {
            Some(Majority::Contact | Majority::Certificates) => 2,
            _ => u8::from(!stops.is_empty()),
        },
        has_member: found.has_member,
        lost_majority: found.lost.map(|majority| variant_name(majority).into()),
        stops,
        moves: jobs(&found.moves),
        stale: status.is_stale(),
    })
}
