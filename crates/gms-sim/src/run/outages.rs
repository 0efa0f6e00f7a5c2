//! Cuts a zone off several times, and judges the list of a follower in each zone.
//!
//! The other deadlines end when a member may act again. A load balancer needs more:
//!
//! - Every host serves again soon after its network, however often it was away.
//! - Neither the cut nor the healing drops a host that the follower could always reach.
//! - From then on, the follower notices a lost host as soon as ever.
//!
//! Delays differ between the zones and between hosts, so the members learn of the healing in any
//! order. T is the member timeout.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use fastrand::Rng;

use crate::coverage::DEADLINES;
use crate::invariants::{PROGRESS, apart, untrue_list};
use crate::network::{Host, Link};
use crate::scenario::Fault;
use crate::world::World;

use super::Run;

const ZONES: usize = 3;
/// Within how many T of the healing all hosts serve: 12 s by default.
pub(super) const SERVES_AGAIN: f64 = 2.4;
/// Within how many T a follower then drops a lost host: 4 s by default.
const DROPS: f64 = 0.8;

struct Site {
    /// The host at index `i` is in zone `i % ZONES`. Each zone's first host has its follower.
    hosts: Vec<Host>,
    /// The hosts of the zone that fails.
    away: Vec<Host>,
    links: Vec<Fault>,
    /// The first breach of each promise. One often causes another, and the report shows them all.
    breaches: BTreeMap<&'static str, String>,
}

pub(super) fn judge(run: &mut Run<'_>, mut rng: Rng) -> Option<()> {
    let (began, t) = (run.world.now(), run.world.scenario().member_timeout);
    let mut site = Site::draw(run.world.heal_all(), t, &mut rng);
    settle(run, &site.hosts)?;
    site.followers().for_each(|host| run.world.follow_list_on(host));
    site.connect(run.world);
    run.pass(t.mul_f64(2.5 + rng.f64()))?;
    run.demand(PROGRESS, began, |world| site.lack(world))?;

    for left in (0..rng.u32(2..=4)).rev() {
        run.world.inflict(Fault::Partition { groups: vec![Vec::new(), site.away.clone()] });
        // The hardest cuts end just as the other side removes the zone, after about 1.25 T.
        let (least, span) = [(0.2, 1.0), (1.0, 0.4), (1.4, 1.2), (1.4, 1.2), (2.6, 6.0)][rng.usize(0..5)];
        site.pass(run, t.mul_f64(least + span * rng.f64()))?;
        site.connect(run.world);
        if left > 0 && rng.u32(0..4) == 0 {
            // The next outage interrupts the recovery.
            site.pass(run, t.mul_f64(rng.f64()))?;
        } else {
            site.pass(run, t.mul_f64(SERVES_AGAIN))?;
            site.note("a host serves late", run.world, site.lack(run.world));
        }
    }
    site.lose_host(run, t.mul_f64(DROPS))?;
    let Site { breaches, away, .. } = site;
    let text = breaches.into_values().reduce(|all, next| format!("{all}; {next}"));
    run.judge(DEADLINES, text.map(|text| format!("{text} (row zone-outages, zone {away:?})")))
}

/// Waits until the healed `hosts` are one cluster.
pub(super) fn settle(run: &mut Run<'_>, hosts: &[Host]) -> Option<()> {
    run.demand(PROGRESS, run.world.now(), |world| {
        if world.scenario().is_members_only() {
            untrue_list(world.look())
        } else {
            apart(world.look(), hosts)
        }
    })
}

impl Site {
    fn draw(mut hosts: Vec<Host>, t: Duration, rng: &mut Rng) -> Self {
        rng.shuffle(&mut hosts);
        // Round trips stay below T/20, as the guarantees ask.
        let uplinks = [(); ZONES].map(|()| (t / 125).mul_f64(rng.f64().powi(2)));
        let own = Vec::from_iter(hosts.iter().map(|_| (t / 500).mul_f64(rng.f64().powi(2))));
        let mut links = Vec::new();
        for (i, &from) in hosts.iter().enumerate() {
            for (j, &to) in hosts.iter().enumerate().filter(|(j, _)| i % ZONES != j % ZONES) {
                let (delay, lan) =
                    (uplinks[i % ZONES] + uplinks[j % ZONES] + own[i] + own[j], Link::default());
                let link =
                    Link { delay_min: lan.delay_min + delay, delay_mean: lan.delay_mean + delay, ..lan };
                links.push(Fault::Link { from, to, link });
            }
        }
        let away = hosts.iter().copied().step_by(ZONES).collect();
        Self { hosts, away, links, breaches: BTreeMap::new() }
    }

    fn followers(&self) -> impl Iterator<Item = Host> {
        self.hosts.iter().copied().take(ZONES)
    }

    /// Ends the cut. That also resets the links, so they get their delays again.
    fn connect(&self, world: &mut World) {
        world.inflict(Fault::Heal);
        world.inflict(Fault::Links { link: Link::default() });
        self.links.iter().for_each(|link| world.inflict(link.clone()));
    }

    /// Lets `span` pass, and looks after every event for a host that its own side has dropped.
    fn pass(&mut self, run: &mut Run<'_>, span: Duration) -> Option<()> {
        let end = run.world.now() + span;
        run.until(end, |world| self.dropped(world).is_some())?;
        self.note("a host in reach is dropped", run.world, self.dropped(run.world));
        run.pass(end.since(run.world.now()))
    }

    fn dropped(&self, world: &World) -> Option<String> {
        self.followers().find_map(|at| {
            let list = serving(world, at)?;
            let mut side = self.hosts.iter().filter(|it| self.away.contains(it) == self.away.contains(&at));
            side.find(|it| !list.contains(it)).map(|host| format!("the follower of m{at} lacks m{host}"))
        })
    }

    /// Describes a follower whose member does not list all hosts as serving.
    fn lack(&self, world: &World) -> Option<String> {
        self.followers().find_map(|at| match serving(world, at) {
            Some(list) if self.hosts.iter().all(|it| list.contains(it)) => None,
            Some(list) => Some(format!("the follower of m{at} has only {list:?}")),
            None => Some(format!("m{at} has no list")),
        })
    }

    fn lose_host(&mut self, run: &mut Run<'_>, limit: Duration) -> Option<()> {
        let host = *self.hosts.last().expect("a healed cluster has more hosts than zones");
        let blind = |world: &World| {
            self.followers().find(|at| serving(world, *at).is_none_or(|it| it.contains(&host)))
        };
        run.world.inflict(Fault::Down { host });
        run.until(run.world.now() + limit, |world| blind(world).is_none())?;
        let breach = blind(run.world).map(|at| format!("the follower of m{at} still has m{host}"));
        self.note("a lost host stays in", run.world, breach);
        Some(())
    }

    fn note(&mut self, promise: &'static str, world: &World, breach: Option<String>) {
        if let Some(text) = breach {
            self.breaches
                .entry(promise)
                .or_insert_with(|| format!("{promise} at {:?}: {text}", world.elapsed()));
        }
    }
}

/// Returns the hosts that serve by the member on `host`, or `None` if its follower keeps an earlier list.
fn serving(world: &World, host: Host) -> Option<&BTreeSet<Host>> {
    let follower = world.follower(host);
    follower.is_answered.then_some(&follower.hosts)
}
