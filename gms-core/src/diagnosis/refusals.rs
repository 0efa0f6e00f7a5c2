//! Words the reasons for which a cluster refuses a joiner. The coordinator's log has the same words.

use std::fmt;
use std::net::SocketAddr;

use crate::config::MEMBERS_MAX;
use crate::message::JoinRefusal;
use crate::seeds::SeedName;

use super::Advice;
use super::addresses::open_port;

/// Says why the cluster has refused this process, and what to do.
pub(super) fn advice(refusal: &JoinRefusal) -> Advice {
    let (what, next) = words(refusal);
    let usual = match refusal {
        JoinRefusal::Busy => "gms wait; if the cluster is full, stop members that you don't need",
        _ if refusal.is_retriable() => "gms wait; if this lasts, see gms status at a voter",
        _ => "correct that; gms doctor compares the settings",
    };
    Advice::new(what, next.unwrap_or_else(|| usual.into()))
}

impl fmt::Display for JoinRefusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match words(self) {
            (what, Some(next)) => Advice { what, next }.fmt(f),
            (what, None) => f.write_str(&what),
        }
    }
}

/// Returns the reason, and the step if it is the same for the joiner's and the cluster's operator.
fn words(refusal: &JoinRefusal) -> (String, Option<String>) {
    let with_step = |what: String, next: &str| (what, Some(next.to_owned()));
    match refusal {
        JoinRefusal::ClusterName(name) => with_step(
            format!("this is cluster {name:?}"),
            "ask a member of your own cluster, or change the cluster name",
        ),
        JoinRefusal::Timing(conflict) => (conflict.to_string(), None),
        JoinRefusal::NameInUse(name) => with_step(
            format!("the name {name:?} is in use by a live member"),
            "choose another --name, or stop that member first",
        ),
        JoinRefusal::NameHeldBySilent(name) => {
            (format!("the name {name:?} is held by a member that does not answer at the moment"), None)
        }
        JoinRefusal::AddressInUse(at) => {
            with_step(format!("the address {at} is in use by a live member"), "choose another port")
        }
        JoinRefusal::Record(fault) => (format!("the joiner's record is refused: {fault}"), None),
        JoinRefusal::Seeds { joiner, cluster } => with_step(
            format!("this process was started with the voters {joiner}, and the cluster has {cluster}"),
            "restart the process with the cluster's list in --join",
        ),
        JoinRefusal::SeatTaken(seat) if SeedName::parse(seat).is_ok_and(|it| it.is_personal()) => with_step(
            "a running replica has the same vote, so its state directory was copied".into(),
            "give the copy an empty one",
        ),
        JoinRefusal::SeatTaken(seat) => with_step(
            format!("the voter {seat} is another process that is running"),
            "start one process at each voter's name",
        ),
        JoinRefusal::IdInUse => ("another member has the same short id".into(), None),
        JoinRefusal::Isolated => {
            ("the member asked has no contact with a majority of the voters".into(), None)
        }
        // The joiner can't learn its address outside a NAT, so it can't tell that from a firewall.
        JoinRefusal::Unreachable(at) => {
            let open = at
                .parse()
                .map_or_else(|_| open_port("of that address"), |at: SocketAddr| open_port(at.port()));
            with_step(
                format!("the cluster gets no answer from the advertised address {at}"),
                &format!(
                    "if that is behind NAT, --advertise the outer address, which the coordinator's log names; if not, {open}"
                ),
            )
        }
        JoinRefusal::WireVersion { joiner, cluster } => with_step(
            format!("a joining build speaks wire version {joiner}, and the cluster uses {cluster}"),
            if *cluster < joiner.oldest {
                "for each member whose range in `gms versions` ends too low, run `gms versions limit newest` \
                 there, or upgrade it to 0.2.0; then start the joiner again"
            } else {
                "upgrade the joiner, or see `gms versions --help`"
            },
        ),
        JoinRefusal::Busy => (
            format!(
                "too many members are joining at this moment, or the cluster has reached its limit of {MEMBERS_MAX} members"
            ),
            None,
        ),
    }
}
