//! Draws the rounds of outages. Two of the three directories stay intact in each, so no scheduled time may be lost.

use fastrand::Rng;

/// What takes hosts away. Hosts are given by their places.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Outage {
    /// All processes of all hosts get SIGTERM.
    Restart,
    /// All processes of these hosts get SIGKILL. What they wrote reaches the disk.
    Kill(Vec<usize>),
    /// The same, but their disks lose what was not synced.
    PowerCut(Vec<usize>),
    /// One host is cut off, and returns as another is cut off.
    Cuts(usize, usize),
}

/// What the operator does on a host.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Order {
    Run {
        job: usize,
        host: usize,
    },
    /// The pause lasts until the site is whole again.
    Pause {
        job: usize,
        host: usize,
    },
    /// Puts a wrong line into the crontab. An edit follows.
    Spoil(usize),
    /// Brings the crontab to this round's edition. All hosts get it.
    Edit(usize),
}

/// One outage, and the hardships around it. Times are in T.
#[derive(Clone, PartialEq, Debug)]
pub(super) struct Round {
    pub(super) full_disks: Vec<usize>,
    /// A host, and by how many hours its clock is wrong.
    pub(super) wrong_clock: Option<(usize, i32)>,
    /// How long those two last before the outage. They end with the round.
    pub(super) pause: f64,
    /// At least one. They are spread over that time.
    pub(super) orders: Vec<Order>,
    pub(super) outage: Outage,
    pub(super) length: f64,
    /// This host comes back with an empty disk.
    pub(super) lost_directory: Option<usize>,
    /// The `--member-timeout` with which each host comes back.
    pub(super) timing: [Option<f64>; 3],
    /// The other two have to catch up without this host.
    pub(super) stays_down: Option<usize>,
}

impl Round {
    /// One of the two hosts that come back, if they have different timeouts.
    pub(super) fn insists_in_vain(&self) -> Option<usize> {
        let down = self.stays_down?;
        let [one, other] = [1, 2].map(|step| (down + step) % 3);
        (self.timing[one]? != self.timing[other]?).then_some(one)
    }

    /// The names of its faults, for the report.
    pub(super) fn kinds(&self) -> Vec<String> {
        let outage = match &self.outage {
            Outage::Restart => "restart of all hosts".into(),
            Outage::Kill(places) => format!("kill of {} of 3 hosts", places.len()),
            Outage::PowerCut(places) => format!("power cut of {} of 3 hosts", places.len()),
            Outage::Cuts(..) => "two cuts in a row".into(),
        };
        let others = [
            ("round", true),
            ("full disks", !self.full_disks.is_empty()),
            ("wrong clock", self.wrong_clock.is_some()),
            ("lost directory", self.lost_directory.is_some()),
            ("different timing flags", self.timing.iter().any(Option::is_some)),
            ("host that stays down", self.stays_down.is_some()),
        ];
        let orders = self.orders.iter().map(|order| match order {
            Order::Run { .. } => "manual run",
            Order::Pause { .. } => "pause",
            Order::Spoil(_) => "spoiled crontab",
            Order::Edit(_) => "reload",
        });
        let others = others.iter().filter(|(_, is_drawn)| *is_drawn).map(|(kind, _)| *kind);
        others.chain(orders).map(Into::into).chain([outage]).collect()
    }
}

/// The round with this number. It depends on no other round.
pub(super) fn draw(seed: u64, number: u64) -> Round {
    let mut rng = Rng::with_seed(seed.rotate_left(32) ^ number);
    let mut places = [0, 1, 2];
    rng.shuffle(&mut places);
    let (outage, down) = match rng.u8(..10) {
        0..2 => (Outage::Restart, 3),
        2..5 => (Outage::PowerCut(places.into()), 3),
        5..7 => {
            let down = rng.usize(1..=2);
            (Outage::PowerCut(places[..down].into()), down)
        }
        7..9 => {
            let down = rng.usize(1..=3);
            (Outage::Kill(places[..down].into()), down)
        }
        _ => (Outage::Cuts(places[0], places[1]), 0),
    };
    let hours = [-9, -1, 2, 9][rng.usize(..4)];
    let wrong_clock = (rng.u8(..3) == 0).then(|| (rng.usize(..3), hours));
    let lost_directory = (down > 0 && rng.u8(..3) == 0).then(|| places[rng.usize(..down)]);
    let mut timing = [None; 3];
    if down == 3 && rng.bool() {
        let (one, other) = if rng.bool() { (Some(1.0), Some(1.5)) } else { (Some(1.5), Some(1.0)) };
        timing = [[one, None, None], [one, one, None], [one, one, other], [one, other, None]][rng.usize(..4)];
        rng.shuffle(&mut timing);
    }
    // The two that come back need both directories and both clocks.
    let unsound = [lost_directory, wrong_clock.map(|(place, _)| place)];
    let can_stay = down > 0 && unsound.iter().flatten().all(|place| *place == places[0]);
    let stays_down = (can_stay && rng.u8(..3) == 0).then_some(places[0]);
    let full_disks = if rng.u8(..3) == 0 { (0..3).filter(|_| rng.u8(..4) > 0).collect() } else { Vec::new() };
    let (pause, length) = (rng.f64() * 4.0, rng.f64() * 4.0);
    let [pause, length] = [pause, length].map(|time| (time * 10.0).round() / 10.0);
    let orders = draw_orders(&mut rng);
    Round { full_disks, wrong_clock, pause, orders, outage, length, lost_directory, timing, stays_down }
}

fn draw_orders(rng: &mut Rng) -> Vec<Order> {
    // The first jobs are due most often, and few jobs make orders meet.
    let jobs = [(); 3].map(|()| rng.usize(..16));
    let mut orders = Vec::new();
    for _ in 0..rng.usize(1..=6) {
        let (job, host) = (jobs[rng.usize(..jobs.len())], rng.usize(..3));
        orders.push(if rng.bool() { Order::Run { job, host } } else { Order::Pause { job, host } });
    }
    let has_edit = rng.bool();
    orders.extend((0..3).map(Order::Edit).filter(|_| has_edit));
    rng.shuffle(&mut orders);
    if has_edit && rng.bool() {
        orders.insert(0, Order::Spoil(rng.usize(..3)));
    }
    orders
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn sixty_rounds_have_every_kind_of_fault() {
        let kinds: BTreeSet<String> = (1..=60).flat_map(|number| draw(1, number).kinds()).collect();
        let faults =
            ["restart", "power cut of 3", "kill", "two cuts", "full", "wrong", "lost", "different", "host"];
        for kind in faults.into_iter().chain(["manual run", "pause", "spoiled", "reload"]) {
            assert!(kinds.iter().any(|drawn| drawn.starts_with(kind)), "{kind} in {kinds:?}");
        }
    }

    #[test]
    fn two_sound_hosts_always_come_back() {
        for round in (1..1000).map(|number| draw(2, number)) {
            let Some(down) = round.stays_down else { continue };
            assert!(round.lost_directory.is_none_or(|place| place == down), "{round:?}");
            assert!(round.wrong_clock.is_none_or(|(place, _)| place == down), "{round:?}");
        }
    }
}
