//! Names the setting in which another process differs from this one.
//!
//! A [`SeedAnswer`] tells only half. A members-only cluster has a mark in its name, so "belongs to cluster
//! shop" may mean another name or another mode. Our own settings decide which.

use std::fmt::{self, Display};

use crate::config::plain_name;
use crate::event::{Misfit, SeedAnswer};

use super::lists::ONE_LIST;
use super::{Advice, OwnSettings};

/// How another process differs. It prints as the words that follow that process's address.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Mismatch {
    /// They have no cluster key in common.
    Key,
    /// One rejects the other's certificate.
    Certificate,
    /// They have no credentials, and run as different users.
    User,
    /// It has the transport of this name. `None` if ours is not known.
    Transport(Option<&'static str>),
    /// It has only IPv4 and this process only IPv6, or the reverse.
    IpVersion,
    /// The path drops QUIC's large datagrams.
    Mtu,
    /// The cluster's name is the same, but only one has `--members-only`.
    Mode {
        /// Whether the other process is that one.
        is_members_only: bool,
    },
    /// Its cluster has another name.
    Cluster {
        /// That name. A certificate's refusal hides it.
        name: Option<String>,
        /// Whether the modes differ too, or may.
        has_other_mode: bool,
    },
    /// Only one has `--join any:`.
    JoinKind {
        /// Whether the other process is that one.
        is_replica: bool,
    },
    /// It has this other list of voters.
    List(String),
}

impl Mismatch {
    /// Returns the difference that an answer shows, if any.
    pub fn of(own: &OwnSettings, answer: &SeedAnswer) -> Option<Self> {
        Some(match answer {
            SeedAnswer::Misfit(Misfit::Key) => Self::Key,
            SeedAnswer::Misfit(Misfit::Certificate) => Self::Certificate,
            SeedAnswer::Misfit(Misfit::User) => Self::User,
            // Only these two transports recognise each other.
            SeedAnswer::Misfit(Misfit::Transport) => Self::Transport(match own.transport.as_deref() {
                Some("udp") => Some("quic"),
                Some("quic") => Some("udp"),
                _ => None,
            }),
            SeedAnswer::Misfit(Misfit::Family) => Self::IpVersion,
            SeedAnswer::Misfit(Misfit::Mtu) => Self::Mtu,
            SeedAnswer::Misfit(Misfit::Cluster) => Self::Cluster { name: None, has_other_mode: false },
            SeedAnswer::OtherCluster(marked) => Self::of_cluster(own, marked),
            SeedAnswer::Replica => Self::JoinKind { is_replica: true },
            SeedAnswer::OtherSeeds(list) => Self::List(list.clone()),
            SeedAnswer::NoAnswer
            | SeedAnswer::Refused
            | SeedAnswer::Unresolved
            | SeedAnswer::ThisProcess
            | SeedAnswer::TwoProcesses
            | SeedAnswer::NotInCluster
            | SeedAnswer::Isolated
            | SeedAnswer::Coordinator(_) => return None,
        })
    }

    fn of_cluster(own: &OwnSettings, marked: &str) -> Self {
        let is_members_only = plain_name(marked).is_some();
        let name = plain_name(marked).unwrap_or(marked);
        let has_other_mode = match &own.cluster {
            Some((own_name, _)) if own_name == name => return Self::Mode { is_members_only },
            Some((_, own_mode)) => *own_mode != is_members_only,
            None => is_members_only,
        };
        Self::Cluster { name: Some(name.into()), has_other_mode }
    }

    /// Returns the step that ends the difference.
    pub fn step(&self, own: &OwnSettings) -> String {
        let step = match self {
            Self::Key => {
                "give all hosts the same --key file, and reload it with SIGHUP; gms key status compares the keys"
            }
            Self::Certificate => {
                "give both valid certificates of one CA, for the same --cluster, and renew what has expired; gms certs status compares them"
            }
            Self::User => {
                "run both as one user, or give all members the same --key file, or certificates over QUIC"
            }
            Self::Transport(Some(theirs)) if own.is_alone => {
                return format!("if the others do too, restart this member with --transport {theirs}");
            }
            Self::Transport(_) => "give both the same --transport",
            Self::IpVersion => IP_VERSION_STEP,
            Self::Mtu => MTU_STEP,
            Self::Mode { .. } => "give --members-only to all members, or to none",
            Self::Cluster { has_other_mode: false, .. } => "give both the same --cluster, or correct --join",
            Self::Cluster { has_other_mode: true, .. } => {
                "give both the same --cluster, and --members-only to both or to neither; or correct --join"
            }
            Self::JoinKind { is_replica: true } if own.is_alone => {
                "start this member with the same `--join any:HOST`"
            }
            Self::JoinKind { .. } => "restart the newcomer with the --join of the cluster's members",
            // This answer does not show whose list is right.
            Self::List(_) if !own.is_alone => ONE_LIST,
            // A process remembers another cluster of its name until that answers otherwise (st-5).
            Self::List(_) => {
                return format!("{ONE_LIST}; if that host is permanently off, restart this member");
            }
        };
        step.into()
    }

    /// Says how the process `at` differs, and what to do.
    pub fn advice_on(&self, at: impl Display, own: &OwnSettings) -> Advice {
        Advice::new(format!("the process at {at} {self}"), self.step(own))
    }
}

const IP_VERSION_STEP: &str = "give this host an address and a route of that version, or start all members \
     with --bind [::]:PORT and an --advertise address of a version that all hosts have";
const MTU_STEP: &str = "raise the path's MTU to 1280 or more, or use --transport udp on all members";

impl Display for Mismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Key => Misfit::Key.fmt(f),
            Self::Certificate => Misfit::Certificate.fmt(f),
            Self::User => Misfit::User.fmt(f),
            Self::Transport(Some(theirs)) => write!(f, "uses {}", theirs.to_uppercase()),
            Self::Transport(None) => Misfit::Transport.fmt(f),
            Self::IpVersion => Misfit::Family.fmt(f),
            Self::Mtu => Misfit::Mtu.fmt(f),
            Self::Mode { is_members_only: true } => {
                f.write_str("runs with --members-only, unlike this member")
            }
            Self::Mode { is_members_only: false } => {
                f.write_str("runs without --members-only, unlike this member")
            }
            Self::Cluster { name: Some(name), .. } => write!(f, "belongs to cluster {name:?}"),
            Self::Cluster { name: None, .. } => Misfit::Cluster.fmt(f),
            Self::JoinKind { is_replica: true } => {
                f.write_str("is a replica, and this member lists fixed voters")
            }
            Self::JoinKind { is_replica: false } => {
                f.write_str("lists fixed voters, and this member is a replica")
            }
            Self::List(list) => write!(f, "lists other voters: {list}"),
        }
    }
}

impl Misfit {
    /// What an operator can do if the network is the cause. `None` if a setting is.
    pub const fn network_advice(self) -> Option<&'static str> {
        match self {
            Self::Family => Some(IP_VERSION_STEP),
            Self::Mtu => Some(MTU_STEP),
            Self::Transport | Self::Cluster | Self::Certificate | Self::Key | Self::User => None,
        }
    }
}
