//! What a replica tells its operator: why it is in no working cluster, and how a bootstrap went.
//!
//! A *replica* is a member whose cluster chooses its own voters.

use std::fmt;
use std::net::SocketAddr;

use crate::config::TimingConflict;
use crate::diagnosis::addresses::named;
use crate::event::{Reunion, SeedAnswer};
use crate::model::token::Token;
pub(crate) use crate::seeds::BootstrapError;
use crate::seeds::{AnyOf, SeedName};
use crate::time::Timestamp;

pub use super::outsiders::Outsiders;
pub use super::reunion::Meeting;

/// The state of a replica, beyond what its view shows.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ReplicaReport {
    /// Whether it can't rejoin, because another member has its name or address.
    pub has_clashed: bool,
    /// A setting that its members-only cluster does not use yet, and a member that lacks it.
    pub other_timing: Option<(TimingConflict, Option<String>)>,
    /// What it waits for, unless it is in contact with a majority of the voters.
    pub waits_for: Option<Wait>,
    /// The addresses that it has asked, if it may need a bootstrap.
    pub census: Option<Census>,
    /// Whether its cluster works, but `--join` has long led to none of the members.
    pub is_dead_end: bool,
    /// Whether it trusts DNS, and DNS has left it out for longer than it may lag.
    pub is_unlisted: bool,
    /// A listed replica that works in another cluster of this name. Only the coordinator looks.
    pub second_cluster: Option<SocketAddr>,
    /// How the reunion with that cluster goes.
    pub meeting: Option<Meeting>,
    /// The epoch to which this member last saw its cluster lift its tokens.
    pub lifted_to: Option<Token>,
    /// Until when programs may use the rest of their time, because a reunion has ended their turns.
    pub winds_down_until: Timestamp,
    /// The last reunion, for a day.
    pub reunion: Option<Reunion>,
    /// Whether it has changed clusters, and withholds the new member list.
    pub awaits_former_members: bool,
    /// The listed processes with other settings. In a working cluster, only the coordinator looks.
    pub misfits: Vec<(SocketAddr, SeedAnswer)>,
    /// The addresses that refuse connections, while it has no working cluster.
    pub refused: Vec<SocketAddr>,
    /// The names of `--join` that don't resolve.
    pub unresolved: Vec<SeedName>,
    /// The replicas that answer, while it has no working cluster. `true` marks those with neither a cluster nor a vote.
    pub answers: Vec<(SocketAddr, bool)>,
    /// The listed addresses at which its working cluster has no member. Only the coordinator looks.
    pub outsiders: Outsiders,
    /// Set if it has found no other replica, and `--join` can't lead to another host.
    pub loopback: Option<LoopbackName>,
}

/// A host name of `--join any:` that leads only to loopback, as Debian's `/etc/hosts` makes a host's own.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LoopbackName {
    name: SeedName,
    at: SocketAddr,
}

impl LoopbackName {
    /// Judges the `hosts` of `--join any:`, which have resolved to `listed`.
    pub fn find(hosts: &[SeedName], listed: &[SocketAddr]) -> Option<Self> {
        // Several hosts or addresses, or `localhost`, ask for a cluster on one machine.
        let ([name], &[at]) = (hosts, listed) else { return None };
        (at.ip().is_loopback() && !name.is_loopback()).then(|| Self { name: name.clone(), at })
    }

    /// Says how to let the name lead to the other replicas.
    pub fn advice(&self) -> String {
        format!("take {} out of /etc/hosts, or give it the replicas' addresses", self.name.host_and_port().0)
    }
}

impl fmt::Display for LoopbackName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (name, ip) = (self.name.host_and_port().0, self.at.ip());
        write!(f, "{name} in --join resolves only to {ip}, so this replica can't find other hosts")
    }
}

/// The addresses that a replica has asked, and their answers. It prints as a few sentences.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Census {
    pub(crate) hosts: AnyOf,
    pub(crate) answering: Vec<SocketAddr>,
    pub(crate) doubts: ClusterDoubts,
}

impl fmt::Display for Census {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { hosts, answering, doubts } = self;
        write!(
            f,
            "It asked {hosts}{}",
            if doubts.is_unlisted { ", which does not lead back here" } else { "" }
        )?;
        match &answering[..] {
            [] => f.write_str(", and found no other replica.")?,
            at => write!(f, ", and got answers from {}.", named(at))?,
        }
        if doubts.silent.is_empty() {
            Ok(())
        } else {
            write!(f, " No replica answers at {}.", named(&doubts.silent))
        }
    }
}

/// The signs that a cluster may work out of this replica's reach.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ClusterDoubts {
    /// The known addresses at which no replica answers, sorted.
    pub(crate) silent: Vec<SocketAddr>,
    /// Whether `--join` omits this replica, and so perhaps others.
    pub(crate) is_unlisted: bool,
}

/// What a replica without a working cluster waits for. It prints as a sentence.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum Wait {
    /// It has only just started to look.
    #[default]
    Looking,
    /// The names of `--join` don't resolve.
    Unresolved,
    /// It has found a working cluster at this address.
    Joining(SocketAddr),
    /// The same, but that address is of another IP family than this replica's.
    OtherFamily(SocketAddr),
    /// The only working cluster, at this address, seems to belong to another site.
    OtherSite(SocketAddr),
    /// Its state directory has not stored the list of voters.
    Disk,
    /// Enough voters answer, so they can go on without help.
    Voters,
    /// It knows no voters that could return, so only an operator can start a cluster.
    NoCluster,
    /// Only an operator can start a cluster, unless more of the last one's voters return.
    LostMajority {
        /// The voters that answer.
        up: usize,
        /// The last cluster's votes.
        seats: usize,
    },
    /// The processes at these addresses have another key, transport or cluster name, or fixed seeds.
    Mismatch(Vec<SocketAddr>),
    /// DNS lists these addresses, but no replica answers there.
    Silent(Vec<SocketAddr>),
    /// DNS does not list this replica.
    Unlisted,
    /// DNS lists too few replicas to start a cluster unattended.
    TooFew {
        /// The listed replicas.
        found: usize,
        /// More than half of the wanted voters.
        needed: usize,
    },
    /// An operator's bootstrap gives DNS time to list this replica.
    DnsLag,
    /// An operator's bootstrap goes ahead despite these doubts, unless it is interrupted now.
    LastChance(ClusterDoubts),
    /// A cluster is about to start. The replicas at these addresses have not agreed yet.
    RollCall(Vec<SocketAddr>),
    /// A members-only cluster starts by itself, once no working one has answered for long enough.
    Founding,
}

impl fmt::Display for Wait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Looking => f.write_str("this replica is looking for the others"),
            Self::Founding => {
                f.write_str("no working cluster answers, so a replica that may vote will start one")
            }
            Self::Unresolved => f.write_str("a name of --join does not resolve"),
            Self::Joining(at) => write!(f, "a cluster works at {at}, but this replica is not part of it yet"),
            Self::OtherFamily(at) => {
                let own = if at.is_ipv4() { "IPv6" } else { "IPv4" };
                write!(f, "a cluster works at {at}, but this replica advertises {own}")
            }
            Self::OtherSite(at) => write!(
                f,
                "the cluster at {at} may be another site's: it has none of this replica's voters, and --join mostly leads elsewhere"
            ),
            Self::DnsLag => f.write_str("the bootstrap waits for DNS to list this replica"),
            Self::LastChance(ClusterDoubts { silent, is_unlisted }) => {
                let silent = (!silent.is_empty()).then(|| format!("no replica answers at {}", named(silent)));
                let unlisted =
                    is_unlisted.then(|| "--join does not lead to this replica, so it may omit others".into());
                let doubts: Vec<String> = silent.into_iter().chain(unlisted).collect();
                write!(f, "a new cluster is about to start, although {}", doubts.join(", and "))
            }
            Self::Disk => f.write_str("the state directory has not stored the list of voters"),
            Self::Voters => f.write_str("most voters answer, but they have not formed a majority yet"),
            Self::NoCluster => f.write_str("no replica that answers is in a cluster"),
            Self::LostMajority { up, seats } => write!(f, "this replica reaches {up} of {seats} voters"),
            Self::Mismatch(at) => write!(f, "other settings are in use at {} (see gms status)", named(at)),
            Self::Silent(at) => write!(f, "--join leads to {}, where no replica answers", named(at)),
            Self::Unlisted => f.write_str("--join does not lead to the address that this replica advertises"),
            Self::TooFew { found, needed } => {
                write!(
                    f,
                    "--trust-dns needs {needed} replicas to start a cluster, and --join leads to {found}"
                )
            }
            Self::RollCall(at) if at.is_empty() => f.write_str("the replicas are about to start a cluster"),
            Self::RollCall(at) => write!(f, "a new cluster waits for {} to agree", named(at)),
        }
    }
}

/// How far an operator's bootstrap has come.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum BootstrapProgress {
    /// It is under way. Ask again, or it lapses.
    Waiting(Wait),
    /// A cluster works, and nothing was changed.
    Works,
    /// This replica has started a cluster.
    Founded {
        /// The known addresses at which no replica answered.
        silent: Vec<SocketAddr>,
    },
}
