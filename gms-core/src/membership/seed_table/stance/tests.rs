use super::Condition::{Broken, Unknown, Working};
use super::QuestionSource::{Caller, Listed, RetiredSeed};
use super::Stance::{Follow, Ignore, Wait};
use super::*;
use crate::model::token::Token;
use crate::seeds::SeedList;
use crate::testing::*;

/// A host that lists itself and one member of a working cluster.
const LISTED: Case = Case {
    source: Listed,
    cluster: Working,
    may_found: true,
    has_long_join: false,
    has_new_list: true,
    has_directory: false,
    is_newer: true,
    wants_its_vote: false,
};

#[test]
//= docs/protocol.md#st-24
fn each_row_decides_its_case() {
    let long = Case { has_long_join: true, ..LISTED };
    let called = Case { source: Caller, ..LISTED };
    for (case, expected) in [
        (LISTED, Follow),
        (Case { source: RetiredSeed, ..LISTED }, Ignore),
        (Case { source: RetiredSeed, may_found: false, ..LISTED }, Follow),
        (Case { cluster: Broken, ..called }, Wait),
        (Case { cluster: Broken, has_new_list: false, ..called }, Ignore),
        (Case { cluster: Broken, ..LISTED }, Ignore),
        (Case { cluster: Unknown, ..called }, Ignore),
        (Case { has_directory: true, ..called }, Wait),
        (Case { is_newer: false, has_directory: true, ..LISTED }, Wait),
        (Case { has_directory: true, wants_its_vote: true, ..long }, Follow),
        (Case { wants_its_vote: true, ..long }, Wait),
        (Case { wants_its_vote: true, ..LISTED }, Follow),
    ] {
        assert_eq!(decide(case), expected, "{case:?}");
    }
}

/// Returns the table of m0, whose `--join` has the addresses of these members.
fn listing(hosts: [u8; 3]) -> SeedTable {
    let join = SeedList::new(hosts.map(seed)).unwrap();
    let mut table = SeedTable::new(&member(0), "test", &join, None);
    table.keep_polling(&join);
    table
}

/// Whether m0 follows the cluster of `a`, `b` and `c`, for which the last entry of its list answers at `now`.
fn follows_names(table: &mut SeedTable, now: u64) -> bool {
    let seeds = SeedList::new(["a", "b", "c"].map(name)).unwrap().decided_by(Token(9));
    let info = answer(ClusterInfo { seeds, ..in_cluster(2, CLUSTER, 2, 1) }, 2, now);
    table.hear(at(now), &info);
    table.follows(at(now), &info)
}

#[test]
//= docs/protocol.md#st-24
fn lists_are_compared_by_address() {
    // The names lead to m0, m1 and m2.
    for (join, follows) in [([0, 1, 2], true), ([0, 2, 3], false), ([1, 2, 3], false)] {
        let mut table = listing(join);
        assert!(!follows_names(&mut table, 1_000), "it waits for the names");
        assert!(table.resolve(&[(name("a"), addr(0)), (name("b"), addr(1)), (name("c"), addr(2))]));
        assert_eq!(follows_names(&mut table, 1_500), follows, "{join:?}");
        assert_eq!(follows_names(&mut table, 9_000), follows, "{join:?}");
    }
}

#[test]
//= docs/protocol.md#st-24
fn a_late_name_brings_no_vote() {
    let mut table = listing([1, 2, 3]);
    assert!(!follows_names(&mut table, 1_000));
    assert!(follows_names(&mut table, 2_000), "names that don't resolve keep no worker out");
    table.learn(at(2_000), &SeedList::new(["a", "b", "c"].map(name)).unwrap());
    assert!(table.resolve(&[(name("a"), addr(0)), (name("b"), addr(1)), (name("c"), addr(2))]));
    assert!(table.expects_other_voters());
}

#[test]
//= docs/protocol.md#st-24
fn nine_voters_may_switch_to_names() {
    let names = Vec::from_iter((0..9).map(|host| (name(&format!("h{host}")), addr(host))));
    let join = SeedList::new(names.iter().map(|(name, _)| name.clone())).unwrap();
    let mut table = SeedTable::new(&member(8), "test", &join, None);
    table.keep_polling(&join);
    assert!(table.resolve(&names));
    table.learn(at(1_000), &seeds_of(9));
    assert!(table.outsiders().count() < 9, "a request can't name that many");
    assert!(!table.expects_other_voters());
    assert!(table.is_in_own_join() && table.join_warning().is_none());
}
