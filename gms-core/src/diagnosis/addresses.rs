//! Finds mistakes in a process's own address, and words what the log and status say about addresses.
//!
//! A process that stays outside its cluster has only the answers from the addresses in `--join`.
//! Silence there may mean a stopped host, a closed port or a mistake in this member's own address.

use std::fmt::Display;
use std::net::SocketAddr;

use crate::event::SeedAnswer::{self, Coordinator, Isolated, NotInCluster, Refused, ThisProcess, Unresolved};
use crate::seeds::{DEFAULT_PORT, SeedName};

use super::Advice;

/// The default port of the HTTP API, which is easily taken for the members' own.
const HTTP_PORT: u16 = 7780;
/// The lowest port that Linux picks by default for a socket that asks for port 0.
const FIRST_EPHEMERAL_PORT: u16 = 32768;

/// The step after [`on_loopback`].
pub const LEAVE_LOOPBACK: &str =
    "restart it without that address in --bind or --advertise; if neither has it, bring its network up";

/// A sign that a member advertises another address than the one at which it is reached.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AdvertiseHint {
    /// The address in `--join` that the member should advertise.
    pub listed: SocketAddr,
    /// The evidence, as a sentence.
    pub what: String,
    /// The `--advertise` to use, and where.
    pub next: String,
    /// Whether an answer has come from `listed`. If not, the usual advice still applies too.
    pub is_proven: bool,
}

impl AdvertiseHint {
    /// Returns the step, before the `usual` one if that still applies.
    pub fn next_or(&self, usual: &str) -> String {
        if self.is_proven { self.next.clone() } else { format!("{}; otherwise {usual}", self.next) }
    }

    /// Returns the evidence as part of a sentence.
    pub fn clause(&self) -> String {
        let mut what = self.what.trim_end_matches('.').to_owned();
        if let Some(first) = what.get_mut(..1) {
            first.make_ascii_lowercase();
        }
        what
    }

    /// Returns the evidence and the step in one line.
    pub fn advice_or(&self, usual: &str) -> String {
        format!("{}: {}", self.clause(), self.next_or(usual))
    }
}

/// Says that the member `me` has a loopback address, without a full stop.
pub fn on_loopback(me: &str, own: SocketAddr) -> String {
    format!("{me} uses the address {}, which other hosts can't reach", own.ip())
}

/// Returns the step against a firewall.
pub fn open_port(port: impl Display) -> String {
    format!("open port {port} for UDP and TCP")
}

/// Joins the first few addresses with commas, and counts the others.
pub(crate) fn named(addresses: &[impl Display]) -> String {
    const NAMED_MAX: usize = 8;
    let first: Vec<String> = addresses.iter().take(NAMED_MAX).map(ToString::to_string).collect();
    match addresses.len() - first.len() {
        0 => first.join(", "),
        more => format!("{} and {more} more", first.join(", ")),
    }
}

/// Says that the replica `me` gets no answer at the `silent` addresses, and what to do. `named` spells
/// them out, and `port` is that of the first.
pub fn silence(me: &str, own: SocketAddr, silent: &[SocketAddr], named: &str, port: u16) -> (String, String) {
    let what = format!("--join leads to {named}, where no replica answers.");
    if own.ip().is_loopback() && silent.iter().any(|it| !it.ip().is_loopback()) {
        (format!("{what} {}.", on_loopback(me, own)), LEAVE_LOOPBACK.into())
    } else {
        (what, format!("if replicas run there, {}; if not, let DNS or --join drop them", open_port(port)))
    }
}

/// Whether a joiner has a loopback address, although `--join` leads to other hosts.
pub(super) fn is_stuck_on_loopback(own: SocketAddr, seeds: &[(SeedName, SeedAnswer)]) -> bool {
    // A member on loopback still gets answers over TCP.
    let is_away = |(seed, answer): &(SeedName, SeedAnswer)| match (answer, seed.address()) {
        (ThisProcess | Unresolved, _) => false,
        (&Coordinator(at), _) | (_, Some(at)) => !at.ip().is_loopback(),
        // A host name may well stand for loopback.
        (answer, None) => !has_found_any(seeds) && !seed.is_loopback() && !answer.is_misfit(),
    };
    own.ip().is_loopback() && seeds.iter().any(is_away)
}

fn has_found_any(seeds: &[(SeedName, SeedAnswer)]) -> bool {
    seeds.iter().any(|(_, answer)| matches!(answer, ThisProcess | NotInCluster | Isolated | Coordinator(_)))
}

/// A joiner listens on another port than all of `--join` have, and finds no member there.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct WrongPort {
    own: u16,
    listed: u16,
}

impl WrongPort {
    /// Reports it only if the listed port is the HTTP API's, or if other hosts all refuse it.
    pub(super) fn find(own: u16, seeds: &[(SeedName, SeedAnswer)]) -> Option<Self> {
        let listed = seeds.first()?.0.host_and_port().1;
        let has_one_port = seeds.iter().all(|(seed, _)| seed.host_and_port().1 == listed);
        if has_found_any(seeds) || listed == own || !has_one_port {
            return None;
        }
        let all_refuse = seeds.iter().all(|(seed, answer)| *answer == Refused && !seed.is_loopback());
        // A port that the kernel has picked can't be the one that `--join` should name.
        let is_chosen = own < FIRST_EPHEMERAL_PORT;
        (listed == HTTP_PORT || (is_chosen && all_refuse)).then_some(Self { own, listed })
    }

    pub(super) fn advice(self) -> Advice {
        let Self { own, listed } = self;
        let next = if listed == HTTP_PORT {
            // On a voter's host, the joiner's own port would make it the voter of a second cluster.
            let right = format!("the voters' own port ({DEFAULT_PORT} by default)");
            format!("write {right} in --join, because {HTTP_PORT} is the port of the HTTP API")
        } else {
            format!("write port {own} in --join, or start the voters with port {listed} in --bind")
        };
        Advice::new(
            format!("this member listens on port {own}, and finds no member on port {listed} of --join"),
            next,
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_chosen_port_is_advised_for_join() {
        let seeds = [(SeedName::parse("10.0.0.1").unwrap(), Refused)];
        let find = |port| WrongPort::find(port, &seeds);
        assert!(find(7791).unwrap().advice().next.starts_with("write port 7791 in --join"));
        assert_eq!([find(7790), find(41_234)], [None, None]);
    }

    #[test]
    fn a_member_is_not_told_to_join_itself() {
        for listed in ["localhost:7780", "10.0.0.1:7780"] {
            let seeds = [(SeedName::parse(listed).unwrap(), SeedAnswer::NoAnswer)];
            let step = WrongPort::find(7795, &seeds).unwrap().advice().next;
            assert!(step.starts_with("write the voters' own port (7790 by default) in --join"), "{step}");
        }
    }
}
