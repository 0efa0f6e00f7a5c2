//! Model check of stored seed lists (st-14, st-16): however the set of voters changes, no hosts can
//! bootstrap a second cluster while the first one runs.
//!
//! A state holds the decided lists, and the list that each host would start with. It does not say
//! which hosts run. Each state is checked as if any hosts had just crashed, restarted or been cut
//! off, and had heard of any newer list. Each step may add or remove any seed, as concurrent
//! operators would. The production rule allows or rejects it.
//!
//! A list's "stamp" orders it among the decided lists.
//! `--join` is the list on a host's command line. A process in no cluster is "free", and may
//! "found" (bootstrap) one. A `Flaw` is an injected bug that the checker must find.
//!
//! A "guest" (st-21) has no directory. It never holds up a change, and may have learned any list.

use std::collections::BTreeMap;
use std::sync::Mutex;

use stateright::{Model, Property};

use super::is_full;
use super::report::{breaks, holds};
use crate::membership::seed_table::SeedTable;
use crate::membership::{seed_change, stored_seeds};
use crate::seeds::SeedChange;
use crate::seeds::quorum;
use crate::testing::*;

/// One bit for each host.
type Hosts = u8;

const ONE_CLUSTER: &str = "nobody can found a cluster beside the one that runs";

#[derive(Clone, Copy, PartialEq, Debug)]
enum Flaw {
    None,
    /// A member reports a list before it is on disk.
    ReportsEarly,
    /// A stored list with the same names counts, whatever its stamp.
    ComparesNames,
    /// A process with an empty directory takes over lists from free processes.
    EmptyAdopts,
    /// A host starts with its first `--join`: because that wins, or because the directory is lost.
    StaleJoin,
    /// A guest takes its seat in a learned list while it is free.
    GuestsFound,
}

#[derive(Clone, Hash, PartialEq, Debug)]
struct World {
    /// In the order of their stamps. The first is every host's `--join`, and the last is in force.
    lists: Vec<Hosts>,
    /// For each host, the index of the oldest list that it may start with.
    disks: Vec<usize>,
    /// The hosts that take no seat while they are free.
    seatless: Hosts,
}

#[derive(Clone, Copy, PartialEq, Debug)]
enum Step {
    /// The list in force reaches this host's disk.
    Store(u8),
    /// The cluster adds or removes this seed.
    Change(u8),
    /// The cluster dies, and a new one is founded with the list at this index.
    Found(usize),
    /// The host loses its directory, and its `--join` is the list in force.
    Lose(u8),
}

struct Setting {
    hosts: u8,
    first: Hosts,
    guests: Hosts,
    /// The most changes and foundings.
    decisions: usize,
    flaw: Flaw,
    /// The answers of [`is_allowed`], which is slow.
    allowed: Mutex<BTreeMap<(Hosts, Hosts, u8), bool>>,
}

fn setting(hosts: u8, first: Hosts, decisions: usize, flaw: Flaw) -> Setting {
    Setting { hosts, first, guests: 0, decisions, flaw, allowed: Mutex::default() }
}

fn each(hosts: Hosts) -> impl Iterator<Item = u8> {
    (0..8).filter(move |host| hosts & 1 << host != 0)
}

fn seeds(hosts: Hosts) -> SeedList {
    SeedList::new(each(hosts).map(seed)).unwrap()
}

fn is_majority(hosts: Hosts, list: Hosts) -> bool {
    quorum::is_majority((hosts & list).count_ones() as usize, list.count_ones() as usize)
}

/// Whether some view with `list` may add or remove `host`. The operator vouches for every seed that
/// is down, rightly or not.
fn is_allowed(list: Hosts, stored: Hosts, host: u8) -> bool {
    let change = if list & 1 << host == 0 { SeedChange::Add } else { SeedChange::Remove }(seed(host));
    let concerned = list | 1 << host;
    let subsets = (1..=concerned).filter(|members| members & !concerned == 0);
    subsets.filter(|members| is_majority(*members, list)).any(|members| {
        let founder = each(members & list).next().unwrap();
        let records = each(members).map(|n| {
            let mut record = seated(n);
            // The first view has stamp 1.
            record.set_stored_stamp(Token((stored >> n & 1).into()));
            record
        });
        let terms =
            Founding { epoch: 0, seeds: seeds(list), founder: id(founder), ..terms(CLUSTER, 1, timing()) };
        let facts = Facts::of(View::founding(terms, records.collect()).unwrap(), founder);
        seed_change::next_list(&facts, &change, seeds(list).names()).is_ok()
    })
}

impl World {
    fn in_force(&self) -> (usize, Hosts) {
        let index = self.lists.len() - 1;
        (index, self.lists[index])
    }

    fn hosts(&self, has: impl Fn(usize) -> bool) -> Hosts {
        self.disks.iter().enumerate().map(|(host, disk)| u8::from(has(*disk)) << host).sum()
    }

    /// The seeds of the list at `index` that may use it while they are free.
    fn founders(&self, index: usize) -> Hosts {
        self.lists[index]
            & !self.seatless
            & self.hosts(|disk| disk <= index || self.lists[disk] == self.lists[index])
    }

    fn can_split(&self) -> bool {
        let (newest, running) = self.in_force();
        (0..newest).any(|index| {
            let (list, founders) = (self.lists[index], self.founders(index));
            let splits = |free: Hosts| is_majority(free & founders, list) && is_majority(!free, running);
            is_majority(founders, list) && (1..=founders).any(splits)
        })
    }
}

impl Setting {
    fn may_change(&self, world: &World, host: u8) -> bool {
        let (newest, list) = world.in_force();
        let stored = world.hosts(|disk| match self.flaw {
            Flaw::ReportsEarly => true,
            Flaw::ComparesNames => world.lists[disk] == list,
            _ => disk == newest,
        });
        let stored = stored | self.guests;
        let mut allowed = self.allowed.lock().unwrap();
        *allowed.entry((list, stored, host)).or_insert_with(|| is_allowed(list, stored, host))
    }

    /// Whether the production rule seats a free guest that has learned a list with its own address.
    fn guest_has_seat(&self, host: u8) -> bool {
        let (join, list) = (seeds(0b1), seeds((1 << self.hosts) - 1));
        let mut table = SeedTable::new(&member(host), "test", &join, None);
        match self.flaw {
            Flaw::GuestsFound => table.adopt(Timestamp::ZERO, &list),
            _ => table.learn(Timestamp::ZERO, &list),
        }
        table.own_seat().is_some()
    }

    /// The oldest list that a host can come to use after it has lost its directory.
    fn after_loss(&self, world: &World, host: u8) -> usize {
        let (newest, list) = world.in_force();
        let adopts = |index: &usize| {
            let mut me = seated(host);
            if self.flaw != Flaw::EmptyAdopts {
                me.set_stored_stamp(Token::NONE);
            }
            let (own, other) = (seeds(list), seeds(world.lists[*index]).decided_by(Token(1)));
            other.supersedes(&own) && stored_seeds::may_adopt(&me, &own, &other)
        };
        let others = each(list & !(1 << host)).map(|other| world.disks[usize::from(other)]);
        others.filter(|index| *index < newest).filter(adopts).min().unwrap_or(newest)
    }
}

impl Model for Setting {
    type State = World;
    type Action = Step;

    fn init_states(&self) -> Vec<World> {
        let seatless =
            each(self.guests).filter(|host| !self.guest_has_seat(*host)).map(|host| 1 << host).sum();
        vec![World { seatless, lists: vec![self.first], disks: vec![0; self.hosts.into()] }]
    }

    fn actions(&self, world: &World, steps: &mut Vec<Step>) {
        let (newest, _) = world.in_force();
        let has_stored = |host: u8| world.disks[usize::from(host)] == newest;
        steps.extend(
            each(((1 << self.hosts) - 1) & !self.guests)
                .map(|host| if has_stored(host) { Step::Lose(host) } else { Step::Store(host) }),
        );
        if newest < self.decisions {
            steps.extend((0..self.hosts).filter(|host| self.may_change(world, *host)).map(Step::Change));
            let can_found = |index: &usize| is_majority(world.founders(*index), world.lists[*index]);
            steps.extend((0..=newest).filter(can_found).map(Step::Found));
        }
    }

    fn next_state(&self, world: &World, step: Step) -> Option<World> {
        let (newest, list) = world.in_force();
        let mut next = world.clone();
        match step {
            Step::Store(host) => next.disks[usize::from(host)] = newest,
            Step::Change(host) => next.lists.push(list ^ 1 << host),
            Step::Found(index) => next.lists.push(world.lists[index]),
            Step::Lose(host) if self.flaw == Flaw::StaleJoin => next.disks[usize::from(host)] = 0,
            Step::Lose(host) => next.disks[usize::from(host)] = self.after_loss(world, host),
        }
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(ONE_CLUSTER, |_, world: &World| !world.can_split()),
            Property::sometimes("the list gets three steps away", |_, world: &World| {
                (world.lists[0] ^ world.in_force().1).count_ones() == 3
            }),
        ]
    }
}

#[test]
//= docs/protocol.md#st-14
//= docs/protocol.md#st-16
fn stored_lists_never_found_a_second_cluster() {
    holds("seed lists, 1 of 3 hosts", setting(3, 0b1, 4, Flaw::None));
    holds("seed lists, 3 of 4 hosts", setting(4, 0b111, 3, Flaw::None));
    if is_full() {
        holds("seed lists, 3 of 4 hosts, 4 decisions", setting(4, 0b111, 4, Flaw::None));
        holds("seed lists, 5 of 5 hosts", setting(5, 0b1_1111, 3, Flaw::None));
    }
}

#[test]
fn weaker_rules_for_stored_lists_are_found() {
    for flaw in [Flaw::ReportsEarly, Flaw::ComparesNames, Flaw::EmptyAdopts] {
        breaks(&format!("seed lists, {flaw:?}"), setting(3, 0b1, 4, flaw), ONE_CLUSTER);
    }
}

#[test]
fn a_lost_directory_needs_the_current_join() {
    breaks("seed lists, stale --join", setting(3, 0b1, 2, Flaw::StaleJoin), ONE_CLUSTER);
}

#[test]
//= docs/protocol.md#st-21
fn guests_never_found_a_second_cluster() {
    let with_guests = |flaw| Setting { guests: 0b110, ..setting(3, 0b1, 4, flaw) };
    holds("seed lists, 2 guests", with_guests(Flaw::None));
    breaks("seed lists, guests found", with_guests(Flaw::GuestsFound), ONE_CLUSTER);
    if is_full() {
        holds("seed lists, 2 guests of 5", Setting { guests: 0b1_1000, ..setting(5, 0b111, 4, Flaw::None) });
    }
}
