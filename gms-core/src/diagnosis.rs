//! Decides why a process can't join its cluster, and says what its operator should do.
//!
//! The log, `gms status` and `gms doctor` all answer that question, and must agree. So each takes a
//! [`JoinCause`] from [`JoinCause::of`], and prints its [`Advice`]. Nothing here affects the protocol.
//!
//! A process outside its cluster has little [`JoinEvidence`]: its own settings, what each address in `--join`
//! last answered, the cluster's last refusal, and a few clues from its messages. Several causes may fit that, so
//! `of` tries them from the most certain to the least.
//!
//! The transports report a wrong key, certificate, transport or network as a `Misfit`, and the seed table
//! turns the replies into [`SeedAnswer`]s and [`Clues`]. This module only reads those.
//!
//! To add a cause, add a variant. The compiler then asks for its words, and warns until `of` returns it.
//!
//! | part | recognises |
//! | --- | --- |
//! | `addresses` | a member on loopback, and a wrong port in `--join` |
//! | `founding` | nothing: it words what founders wait for |
//! | `mismatch` | the setting in which another process differs |
//! | `lists` | which of two `--join` lists is right |
//! | `outsider` | an advertised address behind NAT. That looks like a firewall, so its hint goes before a cause's step |
//! | `refusals` | nothing: it words what the cluster has said |
//!
//! A *replica* has `--join any:`. If it finds no working cluster, the rules for starting one say what it waits
//! for. That is protocol, so `membership/replicas/founding.rs` decides it, and `advice.rs` beside it has the words.

pub(crate) mod addresses;
mod display;
mod explain;
pub(crate) mod founding;
pub(crate) mod lines;
pub(crate) mod lists;
pub(crate) mod mismatch;
#[cfg(feature = "runtime")]
pub(crate) mod outsider;
mod peer_report;
mod refusals;
#[cfg(test)]
mod tests;

use std::fmt;
use std::net::SocketAddr;

use crate::event::{JoinRefusal, Search, SeedAnswer};
use crate::seeds::founders::Founders;
use crate::seeds::{AnyOf, SeedName, quorum};

use addresses::named;

pub use addresses::{AdvertiseHint, LEAVE_LOOPBACK, WrongPort, on_loopback, open_port, silence};
pub use explain::advice;
pub use founding::first_start_step;
pub use lines::{is_outdated, misfit, waiting};
pub use lists::{CHANGE_VOTERS, SeedLists};
pub use mismatch::Mismatch;
#[cfg(feature = "runtime")]
pub use outsider::{JoinReply, Outsider};
pub use peer_report::{DefaultDirReport, PeerReport};

/// What to do if `--join` does not resolve. DNS keeps "no such name" for a while, so that is usual at a start.
pub const UNRESOLVED_ADVICE: &str = "wait, because DNS can take a minute; if this lasts, check the name, and that DNS lists replicas before they are ready";

/// What is wrong, and what to do. Both are clauses without a full stop.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Advice {
    /// What is wrong.
    pub what: String,
    /// The step.
    pub next: String,
}

impl Advice {
    fn new(what: impl Into<String>, next: impl Into<String>) -> Self {
        Self { what: what.into(), next: next.into() }
    }
}

impl fmt::Display for Advice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.what, self.next)
    }
}

/// The process that can't join, or that meets one which can't. The default knows nothing about it.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct OwnSettings {
    /// The address that it advertises.
    pub address: Option<SocketAddr>,
    /// Its cluster's name as users write it, and whether it has `--members-only`.
    pub cluster: Option<(String, bool)>,
    /// The name of its transport.
    pub transport: Option<String>,
    /// Whether it has `--join any:`.
    pub is_replica: bool,
    /// Whether it is known to share a cluster with nobody. Only then is it told to change its own settings.
    pub is_alone: bool,
}

/// What a process outside its cluster has learned from its messages, beyond each seed's answer.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Clues {
    /// Whether all answers have come over TCP, although each question also goes out by UDP.
    pub is_udp_blocked: bool,
    /// What follows from the other voters' lists and answers, or from refusing one of them.
    pub lists: Option<Advice>,
    /// Who must take part in founding a cluster with its list, if that is known.
    pub founders: Option<Founders>,
}

/// All that a process outside its cluster knows.
#[derive(Clone, Copy, Debug)]
pub struct JoinEvidence<'a> {
    /// Its settings.
    pub own: &'a OwnSettings,
    /// What the addresses of `--join` last answered.
    pub search: &'a Search,
    /// The cluster's last refusal.
    pub refusal: Option<&'a JoinRefusal>,
    /// What its messages show.
    pub clues: &'a Clues,
    /// How far it has come, if it is a replica that waits.
    pub stage: Option<ReplicaStage>,
}

/// What a replica waits for, as far as a [`JoinCause`] depends on it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ReplicaStage {
    /// It wants to join the working cluster at this address.
    Joining(SocketAddr),
    /// Most voters answer, so their cluster should go on.
    VotersAnswer,
    /// It has found no cluster, or has a reason of its own to stay out of one.
    Other,
}

/// Why a process is in no cluster. The first that fits the evidence counts.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum JoinCause {
    /// It has this loopback address, and `--join` leads to other hosts.
    OnLoopback(SocketAddr),
    /// No member answers at the port of `--join`, which differs from its own.
    WrongPort(WrongPort),
    /// Answers come only over TCP. This is its own port.
    BlockedUdp(u16),
    /// The cluster has refused it.
    Refused(JoinRefusal),
    /// The voters' lists differ, or one of them takes no part. The step depends on all answers, so it is kept as words.
    Lists(Advice),
    /// The process at this address has other settings, or a network that does not fit.
    Mismatch(SeedName, Mismatch),
    /// This name of `--join` leads to it and to another process in turn.
    SharedName(SeedName),
    /// These names of `--join` all lead to it.
    ListedTwice(Vec<SeedName>),
    /// A working cluster has this coordinator, which neither admits nor refuses it.
    NotAdmitted(SocketAddr),
    /// It is a replica, and these names of `--join any:` don't resolve.
    NoReplicaResolves(AnyOf),
    /// It is a replica, and has found no working cluster at these hosts, if they are known. Its report says more.
    ReplicaWaits(Option<AnyOf>),
    /// Its list is new, and has only this many entries.
    ShortList(usize),
    /// Too few entries of `--join` answer.
    TooFewVoters {
        /// How many answer. A voter counts itself.
        up: usize,
        /// How many there are.
        of: usize,
        /// Whether the list is new, and so needs all.
        is_first_start: bool,
        /// Why some of the others are missing.
        absence: Absence,
        /// The voters that are missing for that reason.
        absent: Vec<SeedName>,
    },
    /// A majority answers, but has no cluster, and this process has no vote.
    NoVote,
    /// A majority answers, but starts no cluster. This is the process's own port.
    NoStart(u16),
}

/// Why no process answers at an address. The first is the likeliest to end soon.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Absence {
    /// The host refuses connections, so it is up, and runs no member.
    NoProcess,
    /// Nothing comes back: the host is down, or behind a firewall.
    Silence,
    /// Its name does not resolve.
    NoAddress,
}

impl JoinCause {
    /// Returns the cause that best explains the evidence.
    pub fn of(evidence: &JoinEvidence<'_>) -> Self {
        if let Some(cause) = Self::of_own_network(evidence).or_else(|| Self::of_settings(evidence)) {
            cause
        } else if evidence.search.is_for_replicas() || evidence.own.is_replica {
            Self::of_replica(evidence)
        } else {
            Self::of_voters(evidence)
        }
    }

    /// These come first, because they also make the others seem absent, and make the cluster refuse.
    fn of_own_network(JoinEvidence { own, search, clues, .. }: &JoinEvidence<'_>) -> Option<Self> {
        let seeds = search.answers();
        let address = own.address?;
        if addresses::is_stuck_on_loopback(address, seeds) {
            return Some(Self::OnLoopback(address));
        }
        if let Some(wrong) = WrongPort::find(address.port(), seeds) {
            return Some(Self::WrongPort(wrong));
        }
        // A replica that finds nobody also asks on streams alone, to get past a load balancer.
        let has_found_any =
            seeds.iter().any(|(_, it)| it.is_from_process() && *it != SeedAnswer::ThisProcess);
        let shows_udp = has_found_any || !own.is_replica;
        (clues.is_udp_blocked && shows_udp).then_some(Self::BlockedUdp(address.port()))
    }

    /// A refusal or another process's settings explain more than any count of the voters.
    fn of_settings(JoinEvidence { own, search, refusal, clues, .. }: &JoinEvidence<'_>) -> Option<Self> {
        let seeds = search.answers();
        // A cluster without a majority refuses everybody, which says nothing about this process.
        if let Some(refusal) = refusal.filter(|it| **it != JoinRefusal::Isolated) {
            return Some(Self::Refused(refusal.clone()));
        }
        if let Some(advice) = &clues.lists {
            return Some(Self::Lists(advice.clone()));
        }
        let mismatch =
            |(at, answer): &(SeedName, _)| Some(Self::Mismatch(at.clone(), Mismatch::of(own, answer)?));
        if let Some(cause) = seeds.iter().find_map(mismatch) {
            return Some(cause);
        }
        // Replicas have no names of their own, and `--join any:` may lead to one in several ways.
        if own.is_replica {
            return None;
        }
        if let Some(name) = answering(seeds, &SeedAnswer::TwoProcesses).pop() {
            return Some(Self::SharedName(name));
        }
        let own_names = answering(seeds, &SeedAnswer::ThisProcess);
        (own_names.len() > 1).then_some(Self::ListedTwice(own_names))
    }

    fn of_replica(JoinEvidence { own, search, stage, .. }: &JoinEvidence<'_>) -> Self {
        let seeds = search.answers();
        let cause = match stage {
            Some(ReplicaStage::Joining(at)) => Some(Self::NotAdmitted(coordinator(seeds).unwrap_or(*at))),
            Some(ReplicaStage::VotersAnswer) => own.address.map(|it| Self::NoStart(it.port())),
            Some(ReplicaStage::Other) => None,
            // An event or a failed join has only the answers.
            None => match search {
                Search::Replicas { hosts, gist: SeedAnswer::Unresolved, .. } => {
                    Some(Self::NoReplicaResolves(hosts.clone()))
                }
                _ => coordinator(seeds).map(Self::NotAdmitted),
            },
        };
        cause.unwrap_or_else(|| match search {
            Search::Replicas { hosts, .. } => Self::ReplicaWaits(Some(hosts.clone())),
            Search::Seeds(_) => Self::ReplicaWaits(None),
        })
    }

    fn of_voters(JoinEvidence { search, refusal, clues, .. }: &JoinEvidence<'_>) -> Self {
        let seeds = search.answers();
        if let Some(at) = coordinator(seeds) {
            return Self::NotAdmitted(at);
        }
        let up = seeds.iter().filter(|(_, answer)| answer.is_from_process()).count();
        let absence = seeds.iter().filter_map(|(_, answer)| Absence::of(answer)).min();
        let own_name = answering(seeds, &SeedAnswer::ThisProcess).pop();
        let founders = Self::founders(seeds, clues, up);
        // Without a seat, a short list just names contacts.
        if founders == Founders::None && (own_name.is_some() || seeds.is_empty()) {
            return Self::ShortList(seeds.len());
        }
        let is_first_start = founders == Founders::All && own_name.is_some();
        let is_enough = if is_first_start { up == seeds.len() } else { quorum::is_majority(up, seeds.len()) };
        if let Some(absence) = absence.filter(|_| !is_enough) {
            let absent = seeds.iter().filter(|(_, answer)| Absence::of(answer) == Some(absence));
            let absent = absent.map(|(name, _)| name.clone()).collect();
            return Self::TooFewVoters { up, of: seeds.len(), is_first_start, absence, absent };
        }
        match (refusal, own_name) {
            (Some(refusal), _) => Self::Refused(JoinRefusal::clone(refusal)),
            (None, Some(own_name)) => Self::NoStart(own_name.host_and_port().1),
            (None, None) => Self::NoVote,
        }
    }

    /// An event or a failed join has only the answers. If a majority is `up` there, the list must be new.
    fn founders(seeds: &[(SeedName, SeedAnswer)], clues: &Clues, up: usize) -> Founders {
        let by_answers = || match quorum::is_majority(up, seeds.len()) {
            true => Founders::of_new_list(seeds.len(), false),
            false => Founders::Majority,
        };
        clues.founders.unwrap_or_else(by_answers)
    }

    /// Says what is wrong, and what to do.
    pub fn advice(&self, own: &OwnSettings) -> Advice {
        match self {
            Self::OnLoopback(address) => Advice::new(on_loopback("this member", *address), LEAVE_LOOPBACK),
            Self::WrongPort(wrong) => wrong.advice(),
            Self::BlockedUdp(port) => Advice::new(
                "the hosts in --join answer over TCP, but not over UDP",
                format!("open port {port} for UDP, both ways"),
            ),
            Self::Refused(refusal) => refusals::advice(refusal),
            Self::Lists(advice) => advice.clone(),
            Self::Mismatch(at, mismatch) => mismatch.advice_on(at, own),
            Self::SharedName(name) => Advice::new(
                format!("{name} {}", SeedAnswer::TwoProcesses),
                "give each process a name of its own, so that neither takes the other's vote",
            ),
            Self::ListedTwice(names) => Advice::new(
                format!("these addresses are all this member: {}", named(names)),
                "name each process once in --join",
            ),
            Self::NotAdmitted(at) => Advice::new(
                format!("the coordinator at {at} has not let this member in yet"),
                format!(
                    "gms wait; if this lasts, {} on both sides; gms doctor tests both",
                    open_port(at.port())
                ),
            ),
            Self::NoReplicaResolves(hosts) => {
                Advice::new(format!("{hosts} does not resolve"), UNRESOLVED_ADVICE)
            }
            Self::ReplicaWaits(hosts) => {
                let at = hosts.as_ref().map_or_default(|hosts| format!(" at {hosts}"));
                Advice::new(
                    format!("this replica has found no working cluster{at}"),
                    "its log says what it waits for",
                )
            }
            Self::ShortList(entries) => founding::few_voters(*entries),
            Self::TooFewVoters { up, of, is_first_start: true, absence, absent } => {
                let Advice { what, next } = absence.advice(absent);
                let what = format!("{up} of {of} voters are up, and a first start needs all; {what}");
                Advice::new(what, first_start_step(&next))
            }
            Self::TooFewVoters { up, of, absence, absent, .. } => {
                let Advice { what, next } = absence.advice(absent);
                // Only a voter knows that its list is the voters'. Any other process may list any members.
                if *up == 0 {
                    return Advice::new(what, format!("{next}; or put a running member into --join here"));
                }
                Advice::new(
                    format!("{up} of {of} voters are up, and {} are needed; {what}", quorum::needed(*of)),
                    next,
                )
            }
            Self::NoVote => Advice::new(
                "this member is not in its own --join, so it waits until the voters have started a cluster",
                "gms wait; if it should be a voter, correct --join, or add --seat",
            ),
            Self::NoStart(port) => Advice::new(
                "enough voters are up, but they have not formed a majority yet",
                format!(
                    "gms wait; if this lasts, check that each has its own --name and the same --voters, and {} on all hosts; gms doctor \
                     tests that, and also --join and --advertise",
                    open_port(port)
                ),
            ),
        }
    }
}

impl Absence {
    const fn of(answer: &SeedAnswer) -> Option<Self> {
        match answer {
            SeedAnswer::Refused => Some(Self::NoProcess),
            SeedAnswer::NoAnswer => Some(Self::Silence),
            SeedAnswer::Unresolved => Some(Self::NoAddress),
            _ => None,
        }
    }

    fn advice(self, absent: &[SeedName]) -> Advice {
        let at = named(absent);
        match self {
            // Those hosts may belong to a running cluster, and would start another with this member's `--join`.
            Self::NoProcess => Advice::new(
                format!("no member runs at {at}"),
                "start gms on those hosts; if it runs, see gms status there",
            ),
            Self::Silence => {
                let dns =
                    if absent.iter().any(|it| it.address().is_none()) { " and DNS is right" } else { "" };
                let open = open_port(absent.first().map_or_default(|it| it.host_and_port().1));
                Advice::new(
                    format!("no answer comes from {at}"),
                    format!("start those hosts; if they are up{dns}, {open}; gms doctor tests both"),
                )
            }
            // A name server that does not answer looks the same as one that lacks the name.
            Self::NoAddress => Advice::new(
                format!("this host can't resolve {at}"),
                "correct those names in --join or in DNS, unless gms doctor finds that DNS does not answer",
            ),
        }
    }
}

/// Returns the seeds that gave this answer.
fn answering(seeds: &[(SeedName, SeedAnswer)], wanted: &SeedAnswer) -> Vec<SeedName> {
    seeds.iter().filter(|(_, answer)| answer == wanted).map(|(name, _)| name.clone()).collect()
}

/// Returns the coordinator of a working cluster, if a seed has named one.
fn coordinator(seeds: &[(SeedName, SeedAnswer)]) -> Option<SocketAddr> {
    seeds
        .iter()
        .find_map(|(_, answer)| if let SeedAnswer::Coordinator(at) = answer { Some(*at) } else { None })
}
