//! Judges what the followers of a members-only cluster get, against deadlines.
//!
//! After a day's healing, links flap, and then some hosts are killed or lost. News must reach each
//! survivor's followers in time, even while it holds the lost members. After every event, the lists must
//! still have the members that a follower may not lose. T is the member timeout.

use std::collections::BTreeMap;
use std::time::Duration;

use fastrand::Rng;
use gms_core::event::State;

use crate::coverage::DEADLINES;
use crate::invariants::{PROGRESS, untrue_list};
use crate::network::Host;
use crate::process::Process;
use crate::scenario::Fault;
use crate::world::World;

use super::Run;

/// Within how many T the survivors of any loss have a working cluster, and a true serving list.
const RECOVERS: u32 = 4;
/// For how many T followers keep a silent half.
const HOLDS: u32 = 12;

/// The listed hosts, each with whether it is quiet.
type List = BTreeMap<Host, bool>;

/// The followers on some hosts, and the hosts that must stay in their lists.
struct Followers {
    at: Vec<Host>,
    keep: Vec<Host>,
}

pub(super) fn judge(run: &mut Run<'_>) -> Option<()> {
    let scenario = run.world.scenario();
    if !scenario.is_members_only() || !scenario.is_day() || run.world.violation().is_some() {
        return None;
    }
    let (t, mut rng) = (scenario.member_timeout, Rng::with_seed(scenario.seed));
    let mut hosts: Vec<Host> = run.world.up().map(Process::host).collect();
    for episode in [flap, lose] {
        let all = Followers { at: hosts.clone(), keep: Vec::new() };
        all.expect(run, t * HOLDS, "the true list", |it| is_exactly(it, &hosts))?;
        run.pass(t)?;
        rng.shuffle(&mut hosts);
        episode(run, &hosts, &mut rng)?;
    }
    Some(())
}

/// Cuts a few hosts off repeatedly. Their followers must always keep half of the others.
fn flap(run: &mut Run<'_>, hosts: &[Host], rng: &mut Rng) -> Option<()> {
    let t = run.world.scenario().member_timeout;
    let (side, rest) = hosts.split_at(rng.usize(1..=(hosts.len() / 3).max(1)));
    // The other side may remove a few of its own, which the flaps have kept from rejoining.
    let has_enough = |list: List| rest.iter().filter(|it| list.contains_key(it)).count() * 2 >= rest.len();
    let loss = |world: &World| {
        complaint(world, side, "has lost the other side", |it| it.followed().is_none_or(has_enough))
    };
    for _ in 0..rng.u32(2..=5) {
        let cut = Fault::Partition { groups: vec![Vec::new(), side.to_vec()] };
        let longest = [20, 90][rng.usize(0..2)];
        for (fault, tenths) in [(cut, rng.u32(2..longest)), (Fault::Heal, rng.u32(6..20))] {
            run.world.inflict(fault);
            run.until(run.world.now() + t * tenths / 10, |world| loss(world).is_some())?;
            run.judge(DEADLINES, loss(run.world))?;
        }
    }
    run.demand(PROGRESS, run.world.now(), |world| untrue_list(world.look()))
}

/// Kills or loses any number of hosts. Then a newcomer starts, drains and is killed.
fn lose(run: &mut Run<'_>, hosts: &[Host], rng: &mut Rng) -> Option<()> {
    let (t, began) = (run.world.scenario().member_timeout, run.world.now());
    let (victims, live) = hosts.split_at(rng.usize(1..hosts.len()));
    let is_silent = rng.u8(0..3) > 0;
    for &host in victims {
        if is_silent {
            run.world.inflict(Fault::Down { host });
        }
        run.world.inflict(Fault::Crash { host });
    }
    let keep = if is_silent && victims.len() >= live.len() { hosts } else { live };
    let mut followers = Followers { at: live.to_vec(), keep: keep.to_vec() };
    let has_recovered = |it: &Process| {
        it.engine.state() == State::Member
            && it.view().is_some_and(|view| view.len() == live.len())
            && it.followed() == Some(keep.iter().map(|host| (*host, !live.contains(host))).collect())
    };
    followers.expect(run, t * RECOVERS, "the survivors", has_recovered)?;

    let host = hosts.iter().max()? + 1;
    let drains = |it: &Process| Some(it.list.shown().list.as_ref()?.by_name(&format!("m{host}"))?.drains);
    run.world.start_changed(host, |setup| setup.replica.iter_mut().for_each(|it| it.voters = 0));
    followers.expect(run, t * 2, "an arrival", |it| drains(it) == Some(false))?;
    run.pass(t / 2)?;
    run.world.inflict(Fault::Drain { host, on: true });
    followers.expect(run, t / 2, "a drain", |it| drains(it) == Some(true))?;
    run.world.inflict(Fault::Crash { host });
    followers.expect(run, t / 2, "a kill", |it| {
        it.followed().is_some_and(|list| list.get(&host) != Some(&false))
    })?;

    followers.watch(run, (began + t * HOLDS).since(run.world.now()), |_| false)?;
    followers.keep = live.to_vec();
    followers.expect(run, t * (RECOVERS + 1), "the true list", |it| is_exactly(it, live))
}

impl Followers {
    /// Runs for `span`, or until `is_done`. No list may lose a kept host meanwhile.
    fn watch(&self, run: &mut Run<'_>, span: Duration, is_done: impl Fn(&World) -> bool) -> Option<()> {
        let what = format!("has lost one of the hosts {:?}", self.keep);
        let keeps = |it: &Process| {
            it.followed().is_none_or(|list| self.keep.iter().all(|host| list.contains_key(host)))
        };
        let loss = |world: &World| complaint(world, &self.at, &what, keeps);
        run.until(run.world.now() + span, |world| loss(world).is_some() || is_done(world))?;
        run.judge(DEADLINES, loss(run.world))
    }

    /// Demands that all have the `news` within `limit`.
    fn expect(
        &self,
        run: &mut Run<'_>,
        limit: Duration,
        news: &str,
        has: impl Fn(&Process) -> bool,
    ) -> Option<()> {
        let what = format!("has waited {limit:?} for {news}");
        let lack = |world: &World| complaint(world, &self.at, &what, &has);
        self.watch(run, limit, |world| lack(world).is_none())?;
        run.judge(DEADLINES, lack(run.world))
    }
}

fn is_exactly(process: &Process, hosts: &[Host]) -> bool {
    process.followed() == Some(hosts.iter().map(|host| (*host, false)).collect())
}

/// Describes the first process on these `hosts` whose list is not right.
fn complaint(
    world: &World,
    hosts: &[Host],
    what: &str,
    is_right: impl Fn(&Process) -> bool,
) -> Option<String> {
    let wrong =
        world.look().processes.iter().find(|it| it.exists() && hosts.contains(&it.host) && !is_right(it))?;
    let (name, state, list) =
        (&wrong.member.name, wrong.engine.state(), wrong.followed().unwrap_or_default());
    Some(format!(
        "a follower of {name} ({state:?}) {what}: its hosts, and whether they are quiet, are {list:?}"
    ))
}
