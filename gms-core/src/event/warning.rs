//! Problems that a member can detect but only an operator can fix, each with its message and
//! advice.
//!
//! The *seeds* are the addresses of the voters. A *role* is a job or lock with one owner at a time.
//! A *schedule* records when a cron job is due and which runs are done. If schedules are *durable*,
//! a run starts only after a majority of the voters has synced that record to disk.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use crate::config::MEMBERS_MAX;
use crate::model::roles::label::label;
use crate::seeds::{SeedList, SeedName, names};

/// Something that needs an operator. It prints as what is wrong, and [`Warning::advice`] says what
/// to do.
#[derive(Clone, PartialEq, Eq, Debug, strum::IntoStaticStr)]
#[non_exhaustive]
#[strum(serialize_all = "snake_case")]
pub enum Warning {
    /// A process with an incompatible seed list keeps trying to join, or runs a second cluster.
    #[non_exhaustive]
    OtherSeeds {
        /// The other process's address.
        address: SocketAddr,
        /// The other process's seed list.
        seeds: SeedList,
        /// Whether it has answered as a member of a working cluster.
        is_working: bool,
    },
    /// A seed's name now resolves both to this member and to another process.
    SharedSeedName(SharedSeedName),
    /// An owner has kept a role for three member timeouts after it was asked to hand it over. The
    /// wait for a scheduled run or for the holder of a lock does not count.
    #[non_exhaustive]
    StuckHandover {
        /// The role's name.
        role: String,
        /// The owner's name.
        owner: String,
        /// The member that the role moves to, or `None` if the owner is giving up all its roles
        /// (draining) without a named successor.
        to: Option<String>,
        /// How long this member has known of the request.
        waited: Duration,
    },
    /// Only one of the two channels works between this member and another.
    #[non_exhaustive]
    OneChannel {
        /// The other member's name.
        member: String,
        /// Whether streams (TCP) are what works. Otherwise datagrams (UDP) are.
        has_streams: bool,
    },
    /// Two roles differ only in spaces or invisible characters.
    SimilarRoles(String, String),
    /// A member's wall clock is more than a member timeout from those of the seeds.
    #[non_exhaustive]
    WrongClock {
        /// The member's name.
        member: String,
        /// How far its clock is ahead, or behind if negative.
        ahead_ms: i64,
    },
    /// A schedule is ahead of the voters' clocks, so nothing runs until they have caught up.
    #[non_exhaustive]
    ScheduleInFuture {
        /// The role's name.
        role: String,
        /// How far its progress is ahead.
        ahead: Duration,
    },
    /// The cluster has [`MEMBERS_MAX`] members.
    ClusterFull,
    /// The seed list can't be written to the state directory, for this reason.
    SeedsNotStored(String),
    /// This member was started with these seeds, which the cluster does not have.
    UnusedSeeds(Vec<SeedName>),
    /// The snapshot of timing, tokens and schedules can't be written to the state directory, for
    /// this reason.
    #[strum(serialize = "memo_not_stored")]
    SnapshotNotStored(String),
    /// This seed adopted the given member timeout from the cluster, and would restart with a
    /// shorter one.
    TimingNotStored(Duration),
    /// A new cluster waits for these seeds' snapshots to restore its schedules.
    SchedulesWait(Vec<SeedName>),
    /// Durable schedules wait, because these seeds have not synced them.
    SchedulesNotStored(Vec<SeedName>),
    /// The certificate files have changed and can't be used, for this reason.
    ReloadRefused(String),
    /// These seeds don't sync the durable schedules. Runs go on, but need the other seeds.
    SeedsLag(Vec<SeedName>),
    /// A member's certificate expires soon.
    #[non_exhaustive]
    CertificateExpiring {
        /// The member's name.
        member: String,
        /// How long the certificate is still valid.
        left: Duration,
        /// The subject of the intermediate certificate that is the cause, unless the member's own is.
        intermediate: Option<String>,
    },
    /// A member's certificate has expired.
    #[non_exhaustive]
    CertificateExpired {
        /// The member's name.
        member: String,
        /// The subject of the intermediate certificate that is the cause, unless the member's own is.
        intermediate: Option<String>,
    },
    /// The CA of a member's certificate expires soon, or has expired.
    #[non_exhaustive]
    AuthorityExpiring {
        /// The subject of the CA's certificate.
        subject: String,
        /// How long the CA's certificate is still valid.
        left: Option<Duration>,
    },
    /// Other processes claim to be the same seed as this member. Each may run its own cluster.
    #[non_exhaustive]
    SharedSeat {
        /// The seed's name.
        seed: SeedName,
        /// The addresses of the other processes, sorted.
        others: Vec<SocketAddr>,
    },
    /// Since a renewal of certificates, handshakes with a member fail. Only the old connection works.
    #[non_exhaustive]
    RenewalRefused {
        /// The other member's name.
        member: String,
        /// Why the last handshake failed.
        why: String,
    },
    /// This member has no state directory, and is in its own seed list, which differs from the cluster's in
    /// more than one entry. If it restarts while it is cut off, it can found a second cluster.
    #[non_exhaustive]
    DistantJoin {
        /// The seeds that this member was started with.
        join: SeedList,
        /// The cluster's seeds.
        voters: SeedList,
    },
    /// This member is one of one or two voters, but has neither a state directory nor a setting that
    /// confirms their number. If they all restart, they found no cluster.
    #[non_exhaustive]
    FewVoters {
        /// The cluster's seeds.
        voters: SeedList,
    },
    /// The host name that this member advertises no longer leads to its address. The member follows the
    /// name after a cut or a restart, and stays out if that leads to another host.
    #[non_exhaustive]
    NameMoved {
        /// The host name.
        name: String,
        /// The member's address, which the name has left.
        address: SocketAddr,
        /// An address to which the name leads now.
        leads_to: IpAddr,
    },
}

impl Warning {
    /// The maximum number of warnings of one kind.
    pub(crate) const KIND_MAX: usize = 16;

    /// Advice to the operator on how to resolve this warning.
    pub const fn advice(&self) -> &'static str {
        match self {
            Self::OtherSeeds { is_working: true, .. } => {
                "stop the wrong cluster's members, delete `seeds` in any --state-dir of theirs, and start them with the \
                 other's voters in --join; to keep both, give one its own --cluster, or take its hosts out of the other's \
                 --join"
            }
            Self::OtherSeeds { .. } => {
                "gms status there says which side to restart with which --join; to add voters, use `gms seeds set` or `gms seeds add`"
            }
            Self::DistantJoin { .. } => {
                "restart it with the cluster's voters in --join; to change the voters, follow \
                 docs/guide/runbooks.md#change-the-voters"
            }
            Self::FewVoters { .. } => {
                "add voters until there are three; or, if these are all, list them in --join and give their number in --voters"
            }
            Self::NameMoved { .. } => {
                "point that name back at this member; or, if it is to use the new address, restart it"
            }
            Self::SharedSeedName(_) => SharedSeedName::ADVICE,
            Self::SharedSeat { .. } => {
                "stop all but one of them; then list each voter in --join by a name of its own, and give no two the same --seat"
            }
            Self::StuckHandover { .. } => {
                "look at the owner's program: it must end on SIGTERM, or drop its turn when `handover_asked` returns"
            }
            Self::OneChannel { .. } => "let both TCP and UDP pass between the members, in both directions",
            Self::SimilarRoles(..) => "if they are one job, give all members the same role name",
            Self::WrongClock { .. } => {
                "synchronise the clocks, with chrony for example; runs may wait unless most voters agree"
            }
            Self::ScheduleInFuture { .. } => {
                "if the voters' clocks are right now, go on from the present with `gms jobs resume NAME`"
            }
            Self::ReloadRefused(_) => {
                "fix the file before the next restart; the member reads it again by itself"
            }
            Self::SeedsLag(_) => "repair their --state-dir, or give them one",
            Self::RenewalRefused { .. } => {
                "correct that host's clock, certificate or CA file before you restart a member or remove a CA"
            }
            Self::CertificateExpiring { intermediate: Some(_), .. }
            | Self::CertificateExpired { intermediate: Some(_), .. } => {
                "renew the intermediate, and put the new chain into --tls-cert; the member reads it by itself"
            }
            Self::CertificateExpiring { .. } | Self::CertificateExpired { .. } => {
                "renew its files, with `gms certs member` for example; the member reads them by itself"
            }
            Self::AuthorityExpiring { .. } => {
                "add a new CA to --tls-ca everywhere, renew the members' certificates with it, then remove the old CA"
            }
            Self::ClusterFull => "stop members that you don't need, or start a second cluster",
            Self::SeedsNotStored(_) => "repair --state-dir; until then the voters can't be changed",
            Self::SnapshotNotStored(_) => {
                "repair --state-dir; until then this member may forget its cluster when it restarts"
            }
            Self::TimingNotStored(_) => "give this voter --state-dir, or the cluster's --member-timeout",
            Self::SchedulesWait(_) => {
                "start those voters; without them, the schedules soon start over and report a gap"
            }
            Self::SchedulesNotStored(_) => {
                "start those voters or repair their --state-dir; restarting a majority without it lets runs go on, but a time may then repeat"
            }
            Self::UnusedSeeds(_) => {
                "change the voters with `gms seeds set`, or correct --join and restart this member"
            }
        }
    }
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OtherSeeds { address, seeds, is_working } => {
                write_other_seeds(f, *address, seeds, *is_working)
            }
            Self::DistantJoin { join, voters } => write_distant_join(f, join, voters),
            Self::FewVoters { voters } => write_few_voters(f, voters),
            Self::NameMoved { name, address, leads_to } => write_name_moved(f, name, *address, *leads_to),
            Self::SharedSeedName(shared) => shared.fmt(f),
            Self::SharedSeat { seed, others } => write_shared_seat(f, seed, others),
            Self::StuckHandover { role, owner, to, waited } => {
                let (role, waited) = (label(role), waited.as_secs());
                let what = to.as_ref().map_or_else(|| "its drain".into(), |to| format!("the move to {to}"));
                write!(f, "{owner} has not handed {role} over for {waited} s, so {what} is stuck")
            }
            Self::WrongClock { member, ahead_ms } => {
                let by = rounded(Duration::from_millis(ahead_ms.unsigned_abs()));
                let side = if *ahead_ms < 0 { "behind" } else { "ahead of" };
                write!(f, "the clock of {member} is {by} {side} the cluster's other clocks")
            }
            Self::ScheduleInFuture { role, ahead } => {
                let (role, by) = (label(role), rounded(*ahead));
                write!(f, "the schedule of {role} is {by} ahead of the voters' clocks, so it does not run")
            }
            Self::OneChannel { member, has_streams } => {
                let (works, fails) = if *has_streams { ("TCP", "UDP") } else { ("UDP", "TCP") };
                write!(f, "{fails} does not work between this member and {member}, so they use only {works}")
            }
            Self::ClusterFull => {
                write!(f, "the cluster has reached its limit of {MEMBERS_MAX} members, so joiners wait")
            }
            Self::ReloadRefused(why) => {
                write!(f, "the last reload was refused: {why}; the certificates in use stay")
            }
            Self::SeedsLag(seeds) => {
                let seeds = names(seeds);
                write!(f, "the schedules are not stored at {seeds}, so runs depend on the other voters")
            }
            Self::CertificateExpiring { member, left, intermediate } => {
                write_expiry(f, member, intermediate.as_deref(), Some(*left))
            }
            Self::CertificateExpired { member, intermediate } => {
                write_expiry(f, member, intermediate.as_deref(), None)
            }
            Self::RenewalRefused { member, why } => write!(f, "new connections to {member} fail: {why}"),
            Self::AuthorityExpiring { subject, left } => write_ca_expiry(f, subject, *left),
            Self::SeedsNotStored(why) => write!(f, "the voter list can't be stored ({why})"),
            Self::SnapshotNotStored(why) => {
                write!(f, "the cluster's timing, tokens and schedules can't be stored ({why})")
            }
            Self::TimingNotStored(timeout) => write!(
                f,
                "this voter has only adopted the member timeout of {timeout:?}, and would forget it in a restart"
            ),
            Self::SchedulesWait(seeds) => {
                write!(f, "scheduled runs wait to learn from {} which times have run", names(seeds))
            }
            Self::SchedulesNotStored(seeds) => write!(
                f,
                "scheduled runs wait, because a majority of the voters must store them, and {} did not",
                names(seeds)
            ),
            Self::UnusedSeeds(seeds) => {
                write!(f, "--join names voters that the cluster does not have ({})", names(seeds))
            }
            Self::SimilarRoles(one, other) => {
                write!(f, "{one:?} and {other:?} look alike but are two roles, so one job may run twice")
            }
        }
    }
}

fn write_other_seeds(
    f: &mut fmt::Formatter<'_>,
    at: SocketAddr,
    seeds: &SeedList,
    is_working: bool,
) -> fmt::Result {
    if is_working {
        write!(
            f,
            "{at} is in a second cluster with this name and other seeds ({seeds}), so jobs may run twice"
        )
    } else {
        write!(f, "{at} lists other voters ({seeds}), so it can't join, and a restart could run jobs twice")
    }
}

fn write_few_voters(f: &mut fmt::Formatter<'_>, voters: &SeedList) -> fmt::Result {
    write!(f, "the cluster has only the voters {voters}, and would not start again after a restart of all")
}

fn write_distant_join(f: &mut fmt::Formatter<'_>, join: &SeedList, voters: &SeedList) -> fmt::Result {
    write!(
        f,
        "--join makes this member a voter of {join}, but the cluster has {voters}, so a restart could run jobs twice"
    )
}

fn write_name_moved(
    f: &mut fmt::Formatter<'_>,
    name: &str,
    address: SocketAddr,
    leads_to: IpAddr,
) -> fmt::Result {
    write!(f, "--advertise {name} leads to {leads_to}, and no longer to this member at {address}")
}

fn write_expiry(
    f: &mut fmt::Formatter<'_>,
    member: &str,
    intermediate: Option<&str>,
    left: Option<Duration>,
) -> fmt::Result {
    match intermediate {
        Some(subject) => write!(f, "the intermediate certificate {subject:?} of {member}")?,
        None => write!(f, "the certificate of {member}")?,
    }
    match left {
        Some(left) => write!(f, " expires in {}", rounded(left)),
        None => f.write_str(" has expired, so it gets no new connections"),
    }
}

fn write_ca_expiry(f: &mut fmt::Formatter<'_>, subject: &str, left: Option<Duration>) -> fmt::Result {
    match left {
        Some(left) => write!(f, "the CA {subject:?} expires in {}", rounded(left)),
        None => write!(f, "the CA {subject:?} has expired, so no member can start with it"),
    }
}

fn write_shared_seat(f: &mut fmt::Formatter<'_>, seed: &SeedName, others: &[SocketAddr]) -> fmt::Result {
    let others = others.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
    write!(f, "this member shares the seat {seed} with a process at {others}, so jobs may run twice")
}

/// Formats a duration in the largest unit that gives a value of at least 2.
fn rounded(span: Duration) -> String {
    let units = [(86_400_000, "days"), (3_600_000, "h"), (60_000, "min"), (1_000, "s")];
    let (size, unit) = units.into_iter().find(|(size, _)| span.as_millis() >= 2 * size).unwrap_or((1, "ms"));
    format!("{} {unit}", (span.as_millis() + size / 2) / size)
}

/// A seed's name that resolves to this member and to another host or process. Both could cast its
/// vote.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct SharedSeedName {
    /// The seed's name.
    pub seed: SeedName,
    /// The addresses that the name leads to, sorted.
    pub addresses: Vec<SocketAddr>,
}

impl SharedSeedName {
    pub(crate) const ADVICE: &str = "list each voter in --join by a name or address of its own; add --seat only if all these \
                                     addresses lead to this one process; for identical replicas, use --join any:HOST";
}

impl fmt::Display for SharedSeedName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let addresses: Vec<String> = self.addresses.iter().map(ToString::to_string).collect();
        write!(f, "{} resolves to {}, but a voter must be one process", self.seed, addresses.join(", "))
    }
}
