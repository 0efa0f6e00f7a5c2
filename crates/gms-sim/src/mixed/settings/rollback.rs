//! Moves the voters, and later gives the old ones their first `--join` back, as configuration management does.
//!
//! Their old default directories then say that this list has worked, while the new voters still run.

use std::time::Duration;

use crate::network::Host;
use crate::scenario::Fault;

use super::{Site, restart};

/// Begins at `at`, and returns when the last host is back.
pub(super) fn move_and_return(site: &mut Site<'_>, at: Duration) -> Duration {
    let t = site.scenario.member_timeout;
    let old = Vec::from_iter(0..site.scenario.seeds);
    let running = Vec::from_iter(0..site.scenario.members - 1);
    let new = vec![site.rng.usize(..old.len()), old.len(), old.len() + 1];
    let moved_at = give_join(site, at, running.clone(), &new);
    let hosts = if site.rng.u32(..4) == 0 { running } else { old.clone() };
    let returns_at = moved_at + t * 3 + site.up_to(2);
    give_join(site, returns_at, hosts, &old)
}

/// Restarts `hosts` with `list`, together or one after another. Returns when the last one is back.
fn give_join(site: &mut Site<'_>, mut at: Duration, mut hosts: Vec<Host>, list: &[Host]) -> Duration {
    site.rng.shuffle(&mut hosts);
    let is_rolling = site.rng.u32(..3) == 0;
    let mut end = at;
    for host in hosts {
        site.push(at, Fault::Join { host, list: list.to_vec(), names: false });
        end = end.max(restart(site, host, at));
        if is_rolling {
            at = end + site.up_to(2);
        }
    }
    end
}
