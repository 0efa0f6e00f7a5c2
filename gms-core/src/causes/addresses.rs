//! The words for a failed start that the library's log, `gms run` and `gms status` share.
//!
//! A process that stays outside its cluster has only the answers from the addresses in `--join`.
//! Silence there may mean a stopped host, a closed port or a mistake in this member's own address.

use std::fmt::Display;
use std::net::SocketAddr;

use crate::config::plain_name;
use crate::seeds::join::{Join, parse_join};
use crate::seeds::{SeedList, SeedName};

use super::lists::ONE_LIST;
use crate::event::{JoinRefusal, Misfit, SeedAnswer};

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

/// Says that the member `me` has a loopback address.
pub fn on_loopback(me: &str, own: SocketAddr) -> String {
    format!("{me} uses the address {}, which other hosts can't reach.", own.ip())
}

/// Returns the step against a firewall.
pub fn open_port(port: impl Display) -> String {
    format!("open port {port} for UDP and TCP")
}

/// Says that a member waits to join, what each seed has answered, and `why` that is not enough.
pub fn waiting(seeds: &[(impl Display, impl Display)], why: &str) -> String {
    // A replica's first row stands for its `any:` as a whole.
    let first = seeds.first().map(|(seed, _)| seed.to_string()).unwrap_or_default();
    if matches!(parse_join(first.split(',').next().as_slice()), Ok(Join::Any(_))) {
        return format!("waiting for a cluster: {why}");
    }
    let parts: Vec<String> = seeds.iter().map(|(seed, answer)| format!("{seed} {answer}")).collect();
    // A non-voter may list any members, so a majority of its list means nothing.
    let is_listed = seeds.iter().any(|(_, answer)| answer.to_string() == SeedAnswer::ThisProcess.to_string());
    let awaited = if is_listed { "a majority of the voters" } else { "a cluster" };
    format!("waiting for {awaited}: {} ({why})", parts.join("; "))
}

/// Whether a joiner was refused for want of a majority that the cluster has by now. Its next request gets in.
pub fn is_outdated(refusal: Option<&JoinRefusal>, seeds: &[(SeedName, SeedAnswer)]) -> bool {
    let cluster_works = seeds.iter().any(|(_, answer)| matches!(answer, SeedAnswer::Coordinator(_)));
    refusal == Some(&JoinRefusal::Isolated) && cluster_works
}

/// Says that a process with other settings answers at a listed address, and what to do.
pub fn misfit(at: impl Display, answer: impl Display) -> String {
    let next = align(&answer.to_string());
    format!("the process at {at} {answer}: it is no part of this cluster; {next}")
}

/// Returns the step that names the setting in which a process differs. It takes the text of that process's
/// `answer`, because events and members of older releases have nothing else.
pub fn align(answer: &str) -> &'static str {
    let is = |misfit: &Misfit| answer == misfit.to_string();
    let starts_like = |empty: SeedAnswer| answer.starts_with(empty.to_string().trim_end_matches('"'));
    if let Some(next) = [Misfit::Family, Misfit::Mtu].into_iter().find(is).and_then(Misfit::network_advice) {
        next
    } else if is(&Misfit::Transport) {
        "give both the same --transport"
    } else if is(&Misfit::Key) {
        "give both the same --key file"
    } else if is(&Misfit::Certificate) {
        "give both valid certificates of one CA, for the same --cluster"
    } else if answer == SeedAnswer::OtherSeeds(SeedList::placeholder().as_join()).to_string() {
        "only one of the two has --join any:, so restart the newcomer with the --join of the cluster's members"
    } else if starts_like(SeedAnswer::OtherSeeds(String::new())) {
        ONE_LIST
    } else if plain_name(answer.trim_end_matches('"')).is_some() {
        "give both the same --cluster, and --members-only to both or to neither"
    } else if is(&Misfit::Cluster) || starts_like(SeedAnswer::OtherCluster(String::new())) {
        "give both the same --cluster"
    } else {
        "run gms doctor, which finds the setting that differs"
    }
}

/// Says that the replica `me` gets no answer at the `silent` addresses, and what to do. `named` spells
/// them out, and `port` is that of the first.
pub fn silence(me: &str, own: SocketAddr, silent: &[SocketAddr], named: &str, port: u16) -> (String, String) {
    let what = format!("--join leads to {named}, where no replica answers.");
    if own.ip().is_loopback() && silent.iter().any(|it| !it.ip().is_loopback()) {
        (format!("{what} {}", on_loopback(me, own)), LEAVE_LOOPBACK.into())
    } else {
        (what, format!("if replicas run there, {}; if not, let DNS or --join drop them", open_port(port)))
    }
}

/// Finds a joiner that listens elsewhere than `--join` says. Returns what is wrong, and what to do.
pub fn wrong_address(
    me: &str,
    own: SocketAddr,
    seeds: &[(SeedName, SeedAnswer)],
) -> Option<(String, String)> {
    use SeedAnswer::{Coordinator, Isolated, NotInCluster, Refused, ThisProcess, Unresolved};
    let has_found_any = seeds
        .iter()
        .any(|(_, answer)| matches!(answer, ThisProcess | NotInCluster | Isolated | Coordinator(_)));
    // A member on loopback still gets answers over TCP.
    let is_away = |(seed, answer): &(SeedName, SeedAnswer)| match (answer, seed.address()) {
        (ThisProcess | Unresolved, _) => false,
        (&Coordinator(at), _) | (_, Some(at)) => !at.ip().is_loopback(),
        // A host name may well stand for loopback.
        (answer, None) => !has_found_any && !seed.is_loopback() && !answer.is_misfit(),
    };
    if own.ip().is_loopback() && seeds.iter().any(is_away) {
        return Some((on_loopback(me, own), LEAVE_LOOPBACK.into()));
    }
    let (listed, own) = (seeds.first()?.0.host_and_port().1, own.port());
    // A port that the kernel has picked can't be the one that `--join` should name.
    let is_picked = own >= FIRST_EPHEMERAL_PORT;
    if has_found_any || listed == own || seeds.iter().any(|(seed, _)| seed.host_and_port().1 != listed) {
        return None;
    }
    let next = if listed == HTTP_PORT {
        let right = if is_picked { "the voters' own port".into() } else { format!("port {own}") };
        format!("write {right} in --join, because {HTTP_PORT} is the port of the HTTP API")
    } else if !is_picked && seeds.iter().all(|(seed, answer)| *answer == Refused && !seed.is_loopback()) {
        format!("write port {own} in --join, or start the voters with port {listed} in --bind")
    } else {
        return None;
    };
    Some((format!("{me} listens on port {own}, and finds no member on port {listed} of --join."), next))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_misfit_names_only_the_setting_that_differs() {
        let members_only = format!("shop{}", crate::config::MEMBERS_ONLY_SUFFIX);
        for (answer, flags) in [
            (SeedAnswer::Misfit(Misfit::Transport), &["--transport"][..]),
            (SeedAnswer::Misfit(Misfit::Key), &["--key"]),
            (SeedAnswer::Misfit(Misfit::Cluster), &["--cluster"]),
            (SeedAnswer::OtherCluster("shop".into()), &["--cluster"]),
            (SeedAnswer::OtherCluster(members_only), &["--cluster", "--members-only"]),
            (SeedAnswer::OtherSeeds("10.0.0.9:7790".into()), &["--join"]),
            (SeedAnswer::OtherSeeds(SeedList::placeholder().as_join()), &["--join", "--join"]),
        ] {
            let said = misfit("10.0.0.2:7790", &answer);
            let named: Vec<_> = said.split([' ', ',']).filter(|word| word.starts_with("--")).collect();
            assert_eq!(named, flags, "{said}");
        }
    }

    #[test]
    fn only_a_chosen_port_is_advised_for_join() {
        let seeds = [(SeedName::parse("10.0.0.1").unwrap(), SeedAnswer::Refused)];
        let hint = |port| wrong_address("m", SocketAddr::from(([10, 0, 0, 2], port)), &seeds);
        assert!(hint(7791).unwrap().1.starts_with("write port 7791 in --join"));
        assert_eq!([hint(7790), hint(41_234)], [None, None]);
    }
}
