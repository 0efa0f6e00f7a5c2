//! The faults that the nemesis (the fault injector) can cause, and their timing within a round.
//!
//! Five hosts compete for one job. A *place* is a host's index, from 0, and the *seeds* are the
//! voting members. Either the members run the job, or separate *clients* take it through them. T is
//! the member timeout: how long a member may be silent.

use std::fmt;

use gms_lab::{Firewall, Packets};

use super::{HOSTS, Workload};
use crate::harness::{Hit, name};

/// One test case: a set of possibly overlapping faults, which are all healed at the end.
#[derive(Clone, PartialEq, Debug)]
pub struct Round {
    /// Its number in reports.
    pub number: u64,
    /// The place that owns the job when the faults begin.
    pub owner: usize,
    /// The round's clients. `None` if the members run the job themselves.
    pub workload: Option<Workload>,
    /// The faults.
    pub steps: Vec<Step>,
}

/// One fault of a round. Times count in member timeouts from the start of the round.
#[derive(Clone, PartialEq, Debug)]
pub struct Step {
    /// What happens.
    pub fault: Fault,
    /// When it begins.
    pub from: f64,
    /// When it ends. If `None`, it lasts until the cluster has had enough time to choose an owner.
    pub until: Option<f64>,
}

/// A fault, or an operator's action. Numbers are places.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Fault {
    /// Kills or freezes any of a host's member, its two watchdog processes and the job's program. A
    /// killed member restarts when the fault ends.
    /// The array has one entry for each of the four, in that order.
    Signal(usize, [Hit; 4]),
    /// Kills everything on these hosts. They start again when the fault ends.
    Restart(Vec<usize>),
    /// Sends SIGTERM to a member. It starts again when the fault ends.
    Leave(usize),
    /// Expels a member with `gms remove`.
    Remove(usize),
    /// Makes a member give up its jobs with `gms drain`, until the fault ends.
    Drain(usize),
    /// Moves the job to this place with `gms roles move`.
    Move(usize),
    /// Drops these packets.
    Cut(Links, Packets),
    /// Drops this percentage of the packets on these links.
    Loss(Links, u8),
    /// Adds a rule to a host's firewall.
    Firewall(usize, Firewall),
    /// Kills the proxy of one of [`super::PROXIED`]. The host then refuses TCP and UDP while its
    /// member lives.
    KillProxy(usize),
    /// Takes the next of the three steps that replace the cluster's key, or its CA.
    RotateKeys,
    /// Adds the fourth seed, or removes it.
    ChangeSeeds,
    /// Kills or freezes the processes of a host's client. A killed client starts again when the
    /// fault ends.
    Client(usize, [Hit; 4]),
    /// Delays or cuts the connections between a host's client and its members.
    Path(usize, PathFault),
}

/// What happens between a client and its members.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PathFault {
    /// Nothing arrives until the fault ends.
    Silent,
    /// All connections close, and new ones are refused.
    Closed,
    /// Everything arrives late.
    Slow {
        /// The delay towards the members, in percent of T.
        requests: u8,
        /// The delay towards the client, in percent of T.
        answers: u8,
    },
}

/// The links from some places to others.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Links {
    /// The senders.
    pub from: Vec<usize>,
    /// The recipients.
    pub to: Vec<usize>,
    /// Whether the reverse direction is included.
    pub both_ways: bool,
}

impl Links {
    /// Both ways between two groups.
    pub fn between(from: &[usize], to: &[usize]) -> Self {
        Self { from: from.to_vec(), to: to.to_vec(), both_ways: true }
    }

    /// Both ways between a group and all other hosts.
    pub fn around(group: &[usize]) -> Self {
        Self::between(group, &(0..HOSTS).filter(|place| !group.contains(place)).collect::<Vec<_>>())
    }

    pub(super) fn contains(&self, from: usize, to: usize) -> bool {
        let leads = |from, to| self.from.contains(&from) && self.to.contains(&to);
        from != to && (leads(from, to) || (self.both_ways && leads(to, from)))
    }
}

impl Fault {
    /// The kinds of fault that any run can generate.
    pub(super) const KINDS: [&str; 13] = [
        "freeze",
        "kill",
        "restart",
        "leave",
        "remove",
        "drain",
        "move",
        "cut",
        "loss",
        "firewall",
        "proxy kill",
        "key rotation step",
        "seed change",
    ];
    /// The kinds that only runs with clients can generate.
    pub(super) const CLIENT_KINDS: [&str; 4] = ["client freeze", "client kill", "path delay", "path cut"];

    /// What the report counts it as.
    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::Signal(_, hits) if hits.contains(&Hit::Stop) => "freeze",
            Self::Signal(_, hits) if hits.contains(&Hit::Kill) => "kill",
            Self::Client(_, [Hit::Stop, ..]) => "client freeze",
            Self::Client(_, [Hit::Kill, ..]) => "client kill",
            Self::Path(_, PathFault::Slow { .. }) => "path delay",
            Self::Path(..) => "path cut",
            Self::Signal(..) | Self::Client(..) => "signal without a target",
            Self::Restart(_) => "restart",
            Self::Leave(_) => "leave",
            Self::Remove(_) => "remove",
            Self::Drain(_) => "drain",
            Self::Move(_) => "move",
            Self::Cut(..) => "cut",
            Self::Loss(..) => "loss",
            Self::Firewall(..) => "firewall",
            Self::KillProxy(_) => "proxy kill",
            Self::RotateKeys => "key rotation step",
            Self::ChangeSeeds => "seed change",
        }
    }

    /// Whether it ends the member's process at this place.
    pub(super) fn ends(&self, place: usize) -> bool {
        match self {
            Self::Signal(at, [Hit::Kill, ..]) | Self::Leave(at) => *at == place,
            Self::Restart(places) => places.contains(&place),
            _ => false,
        }
    }

    /// The one place whose processes it signals or commands.
    pub(super) const fn target(&self) -> Option<usize> {
        match self {
            Self::Signal(at, _) | Self::Leave(at) | Self::Remove(at) | Self::Drain(at) => Some(*at),
            _ => None,
        }
    }

    /// Whether it is a one-off action that needs no healing.
    pub(super) const fn is_instant(&self) -> bool {
        matches!(self, Self::Move(_) | Self::RotateKeys | Self::ChangeSeeds)
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.kind())?;
        match self {
            Self::Signal(at, hits) | Self::Client(at, hits) => {
                let main = if matches!(self, Self::Client(..)) { "client" } else { "member" };
                let hit = [main, "outer guardian", "inner guardian", "program"].into_iter().zip(hits);
                let hit =
                    hit.filter(|(_, hit)| **hit != Hit::Nothing).map(|(who, hit)| format!("{hit:?} {who}"));
                write!(f, " {} ({})", name(*at), hit.collect::<Vec<_>>().join(", ").to_lowercase())
            }
            Self::Restart(places) => write!(f, " {}", names(places)),
            Self::Leave(at) | Self::Remove(at) | Self::Drain(at) | Self::KillProxy(at) => {
                write!(f, " {}", name(*at))
            }
            Self::Path(at, fault) => write!(f, " {} ({fault:?})", name(*at)),
            Self::Move(to) => write!(f, " to {}", name(*to)),
            Self::Cut(links, packets) => write!(f, " {links} ({packets:?})"),
            Self::Loss(links, percent) => write!(f, " {links} ({percent} %)"),
            Self::Firewall(at, rule) => write!(f, " {} ({rule:?})", name(*at)),
            Self::RotateKeys | Self::ChangeSeeds => Ok(()),
        }
    }
}

impl fmt::Display for Links {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}", names(&self.from), if self.both_ways { "<->" } else { "->" }, names(&self.to))
    }
}

fn names(places: &[usize]) -> String {
    places.iter().copied().map(name).collect::<Vec<_>>().join(",")
}
