//! Says which `--join` to use when a joiner and the processes that answer it have different seed lists.
//!
//! People paste a list from a message, on one host or on all. If each side were offered the other's, they
//! would swap lists, or start two clusters. So a message prints a list only on evidence: it is a working
//! cluster's, or all hosts agree on it except that they omit themselves.
//!
//! Two lists are *near* if one change of a voter leads from one to the other, and otherwise *distant*.
//!
//! The hard case is a working cluster with one voter, which may have been started alone by mistake. Only
//! the operator knows, so the advice has a step for each intent.

use std::net::SocketAddr;

use crate::message::ClusterInfo;
use crate::seeds::founders::ENTRIES_MIN;
use crate::seeds::{SeedList, SeedName};

use super::Advice;

/// The step without such evidence. It is safe on every host.
pub(super) const ONE_LIST: &str = "if a cluster works already, use the --join that `gms seeds` shows there, and add voters \
     with `gms seeds set` or `gms seeds add`; in a new cluster, each voter lists all voters, itself too";

/// The step for an operator who has edited `--join` to get other voters.
pub const CHANGE_VOTERS: &str = "to change the voters, follow docs/guide/runbooks.md#change-the-voters";

/// What a joiner knows of its own seed list, and of others.
#[derive(Clone, Debug)]
pub struct SeedLists<'a> {
    /// The list in use.
    pub own: &'a SeedList,
    /// Whether an entry of that list leads to this process.
    pub is_listed: bool,
    /// Whether that list is in a state directory, and so wins over `--join`.
    pub is_stored: bool,
    /// One answer from each other process with this cluster's name.
    pub answers: Vec<(SocketAddr, &'a ClusterInfo)>,
}

impl SeedLists<'_> {
    /// Explains the wait, if different lists are its cause. Pass `true` if [`Self::with_all_hosts`] has a
    /// list that names this process.
    pub fn hint(&self, is_among_all_hosts: bool) -> Option<Advice> {
        let has_replicas = self.answers.iter().any(|(_, info)| info.seeds.has_personal_seat());
        if has_replicas || self.own.has_personal_seat() {
            return None;
        }
        let working = self.answers.iter().filter(|(_, info)| info.is_working());
        if working.clone().any(|(_, info)| self.may_join(info)) {
            return None;
        }
        if let Some((at, info)) = working.max_by_key(|(_, info)| info.seeds.len()) {
            return Some(self.about_cluster(*at, &info.seeds));
        }
        if let Some(all) = self.with_all_hosts().filter(|_| is_among_all_hosts) {
            let few = if all.len() < ENTRIES_MIN { " and a third voter" } else { "" };
            return Some(Advice {
                what: "hosts list only the others in --join, but a voter lists itself too".into(),
                next: format!(
                    "for a new cluster, restart all of them with `--join {all}`{few}; if one runs elsewhere, list a member of it"
                ),
            });
        }
        let (at, info) = self.answers.iter().find(|(_, info)| !info.seeds.has_names_of(self.own))?;
        let name = name_of(*at, info);
        Some(if self.is_listed {
            Advice {
                what: format!("{name} lists other voters, and is in no working cluster"),
                next: ONE_LIST.into(),
            }
        } else {
            Advice {
                what: format!("{name} is in no working cluster that this member could join"),
                next: "see gms status there; if this member should vote, its --join must list all voters, itself too"
                    .into(),
            }
        })
    }

    /// Returns the list that the hosts mean, if some of them list only the others.
    pub fn with_all_hosts(&self) -> Option<SeedList> {
        let theirs = self.answers.iter().map(|(_, info)| (&info.seeds, info.seat.is_some()));
        let mut lists = theirs.chain([(self.own, self.is_listed)]);
        let all = SeedList::new(lists.clone().flat_map(|(list, _)| list.names()).cloned()).ok()?;
        // A silent host may be a voter of a cluster that the others only meant to join.
        let has_heard_all = self.answers.len() + 1 == all.len();
        let has_omission = lists.clone().any(|(_, is_listed)| !is_listed);
        let lacks_only_itself = |(list, is_listed): (&SeedList, bool)| {
            !list.is_decided() && list.len() + usize::from(!is_listed) == all.len()
        };
        (has_heard_all && has_omission && lists.all(lacks_only_itself)).then_some(all)
    }

    /// Whether the lists let this process into the responder's cluster.
    fn may_join(&self, info: &ClusterInfo) -> bool {
        let is_sole_voter = info.seeds.len() == 1 && info.seat.is_some();
        info.seeds.is_near(self.own) || is_sole_voter && self.own.len() == 1
    }

    /// The process `at` is in a working cluster with the distant list `theirs`.
    fn about_cluster(&self, at: SocketAddr, theirs: &SeedList) -> Advice {
        let has_loopback = |list: &SeedList| list.names().iter().any(SeedName::is_loopback);
        // Such a list would name this host, and start a second cluster here.
        let is_local = has_loopback(theirs) && !has_loopback(self.own);
        let join = if is_local { at.to_string() } else { theirs.to_string() };
        let restart = if self.is_stored {
            format!(
                "delete the file `seeds` in this member's --state-dir, and restart it with `--join {join}`"
            )
        } else {
            format!("restart this member with `--join {join}`")
        };
        // Only its memory of that cluster keeps it from founding its own.
        let could_found = self.is_listed && self.own.len() >= ENTRIES_MIN;
        let danger = if could_found { ", so a restart with this list could run jobs twice" } else { "" };
        if theirs.len() > 1 {
            return Advice {
                what: format!("{at} is in a working cluster with other voters{danger}"),
                next: format!("{restart}; {CHANGE_VOTERS}"),
            };
        }
        let right = if could_found {
            format!("`--join {}`", self.own)
        } else {
            String::from("a --join that lists all voters")
        };
        Advice {
            what: format!("{at} is in a cluster whose only voter is {join}{danger}"),
            next: format!(
                "if that voter was started alone by mistake, restart it with {right}, and without --voters; if its cluster should stay, \
                 {restart}, and add voters with `gms seeds set` or `gms seeds add`"
            ),
        }
    }
}

/// Names a responder as the lists do, if it is a seed.
fn name_of(at: SocketAddr, info: &ClusterInfo) -> String {
    info.seat_name().map_or_else(|| at.to_string(), ToString::to_string)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::member::{ClusterId, Endpoint};
    use crate::message::{Asked, Membership};
    use crate::model::token::Token;
    use crate::testing::{addr, id, name, seed};
    use crate::view::ViewId;

    fn list(hosts: &[u8]) -> SeedList {
        SeedList::new(hosts.iter().map(|host| seed(host - 1))).unwrap()
    }

    /// The answer of 10.0.0.`host`, which is in no cluster.
    fn free(host: u8, join: &[u8]) -> (SocketAddr, ClusterInfo) {
        let seeds = list(join);
        let info = ClusterInfo {
            cluster_name: "test".into(),
            sender: id(1),
            asked: Asked(1),
            seat: seeds.seat(&seed(host - 1)).map(|seat| u8::try_from(seat).unwrap()),
            seeds,
            token: Token::NONE,
            unix_us: 0,
            lease_left: Duration::ZERO,
            membership: None,
        };
        (addr(host - 1), info)
    }

    fn working(host: u8, join: &[u8]) -> (SocketAddr, ClusterInfo) {
        let (at, info) = free(host, join);
        let membership = Some(Membership {
            cluster: ClusterId::from_bytes([1; 16]),
            coordinator: info.sender,
            endpoint: Endpoint::single(at),
            view: ViewId(1),
            isolated: false,
        });
        (at, ClusterInfo { membership, ..info })
    }

    /// The lists that host 1 is offered, without ports and prefixes.
    fn offers(join: &[u8], answers: &[(SocketAddr, ClusterInfo)]) -> Vec<String> {
        let answers = answers.iter().map(|(at, info)| (*at, info)).collect();
        let lists = SeedLists { own: &list(join), is_listed: join.contains(&1), is_stored: false, answers };
        let is_named = lists.with_all_hosts().is_some_and(|all| all.seat(&seed(0)).is_some());
        let next = lists.hint(is_named).unwrap().next.replace("10.0.0.", "").replace(":7790", "");
        next.split('`').filter_map(|it| it.strip_prefix("--join ")).map(String::from).collect()
    }

    #[test]
    fn hosts_that_list_only_the_others_get_the_whole_list() {
        assert_eq!(offers(&[2, 3], &[free(2, &[1, 3]), free(3, &[1, 2])]), ["1,2,3"]);
        assert_eq!(offers(&[2], &[free(2, &[1])]), ["1,2"]);
        assert_eq!(offers(&[2, 3], &[free(2, &[1, 2, 3]), free(3, &[1, 2])]), ["1,2,3"], "one is corrected");
        assert_eq!(offers(&[1, 2, 3], &[free(2, &[1, 3]), free(3, &[1, 2])]), ["1,2,3"], "this one is");
    }

    #[test]
    fn no_list_is_offered_on_a_guess() {
        for (join, answers, case) in [
            (&[2, 3][..], vec![free(2, &[1, 3])], "3 may be a voter that is down"),
            (&[2], vec![free(2, &[3])], "a guest of a guest"),
            (&[2], vec![free(2, &[2, 3, 4])], "a guest of a cluster that is starting"),
            (&[1, 2, 3], vec![free(2, &[1, 2, 9])], "either may have the typo"),
            (&[1, 2, 3], vec![free(2, &[1, 2])], "near lists start no cluster"),
        ] {
            assert_eq!(offers(join, &answers), [""; 0], "{case}");
        }
    }

    #[test]
    fn the_list_of_several_working_voters_beats_any_other() {
        let answers = [free(2, &[1, 2]), working(3, &[3]), working(4, &[4, 5, 6])];
        assert_eq!(offers(&[1, 2, 3, 4], &answers), ["4,5,6"]);
    }

    #[test]
    fn a_sole_voter_may_be_the_mistake() {
        assert_eq!(offers(&[1, 2, 3], &[working(2, &[2])]), ["1,2,3", "2"]);
        assert_eq!(offers(&[2, 3, 4], &[working(2, &[2])]), ["2"]);
    }

    #[test]
    fn a_list_on_loopback_is_not_offered_to_another_host() {
        let (at, info) = working(2, &[2]);
        let seeds = SeedList::new([name("127.0.0.1")]).unwrap();
        assert_eq!(offers(&[2, 3, 4], &[(at, ClusterInfo { seeds, ..info })]), ["2"]);
    }

    #[test]
    fn a_stored_list_must_go_first() {
        let (at, info) = working(2, &[2, 4, 5]);
        let lists = SeedLists {
            own: &list(&[1, 2, 3]),
            is_listed: true,
            is_stored: true,
            answers: vec![(at, &info)],
        };
        assert!(lists.hint(false).unwrap().next.starts_with("delete the file `seeds`"));
    }
}
