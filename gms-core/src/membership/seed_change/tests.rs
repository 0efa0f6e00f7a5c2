use super::*;
use crate::testing::*;

/// m0 of a cluster with the seeds m0, m1 and m2. All members of `members` were started with the same list.
fn facts(members: &[Member]) -> Facts {
    let seeds = seeds_of(3);
    let started = |m: &Member| Member { started_with: seeds.tag(), ..m.clone() };
    let terms = terms(CLUSTER, 3, timing());
    in_contact(View::founding(terms, members.iter().map(started).collect()).unwrap())
}

/// m0 in this view, which has just heard the others.
fn in_contact(view: View) -> Facts {
    let mut facts = Facts::of(view, 0);
    facts.at(10_000);
    for m in &facts.view.clone().members()[1..] {
        facts.hears(10_000, m.member.id.as_bytes()[0], 1);
    }
    facts
}

fn next(facts: &Facts, change: &SeedChange, confirmed: &[SeedName]) -> Result<usize, SeedChangeRefusal> {
    next_list(facts, change, confirmed).map(|list| list.len())
}

#[test]
//= docs/protocol.md#st-12
fn one_seed_changes_at_a_time() {
    let facts = facts(&[seated(0), seated(1), seated(2), member(3)]);
    assert_eq!(next(&facts, &SeedChange::Add(seed(3)), &[]), Ok(4));
    assert_eq!(next(&facts, &SeedChange::Remove(seed(2)), &[]), Ok(2));
    assert_eq!(next(&facts, &SeedChange::Add(seed(1)), &[]), Err(SeedChangeRefusal::Known(seed(1))));
    assert_eq!(next(&facts, &SeedChange::Remove(seed(3)), &[]), Err(SeedChangeRefusal::Unknown(seed(3))));
}

/// Majorities of lists two steps apart may share no seat.
#[test]
//= docs/protocol.md#st-12
fn the_next_change_waits_for_every_configuration() {
    let add = SeedChange::Add(seed(3));
    let second = SeedChange::Add(seed(4));
    let first = facts(&[seated(0), seated(1), seated(2), seated(3)]);
    let list = next_list(&first, &add, &[]).unwrap();
    let grown = in_contact(changed(&first.view, |change| change.seeds = Some(list.clone())));
    let all = ["m0", "m1", "m2", "m3"].map(String::from).to_vec();
    assert_eq!(next(&grown, &second, &[]), Err(SeedChangeRefusal::Outdated(all)));
    let restarted = |n: u8| Member { id: id(n + 10), started_with: list.tag(), ..seated(n) };
    let corrected = in_contact(changed(&grown.view, |change| {
        change.left = [1, 2, 3].map(id).to_vec();
        change.joined = [1, 2, 3].map(|n| restarted(n).into()).to_vec();
    }));
    assert_eq!(next(&corrected, &second, &[]), Err(SeedChangeRefusal::Outdated(vec!["m0".into()])));
}

#[test]
//= docs/protocol.md#st-12
fn an_operator_confirms_seeds_that_do_not_run() {
    let three = facts(&[seated(0), seated(1), seated(3)]);
    let add = SeedChange::Add(seed(3));
    assert_eq!(next(&three, &add, &[]), Err(SeedChangeRefusal::Unconfirmed(vec![seed(2)])));
    assert_eq!(next(&three, &add, &[seed(2)]), Ok(4));
    assert_eq!(next(&three, &SeedChange::Remove(seed(2)), &[]), Ok(2), "it is going for good");
    let list = next_list(&three, &SeedChange::Remove(seed(2)), &[]).unwrap();
    let two = in_contact(changed(&three.view, |change| change.seeds = Some(list.clone())));
    assert_eq!(two.view.retired_seed(), Some(&seed(2)), "it may still start with the old list");
}

#[test]
//= docs/protocol.md#st-12
fn a_majority_of_the_new_list_is_running() {
    let alone = facts(&[seated(0), seated(1)]);
    let refusal = SeedChangeRefusal::NoMajority { up: 2, seeds: 4 };
    assert_eq!(next(&alone, &SeedChange::Add(seed(3)), &[seed(2)]), Err(refusal));
    let mut silent = facts(&[seated(0), seated(1), seated(2)]);
    silent.now = Timestamp::from_millis(10_401);
    let refusal = SeedChangeRefusal::NoMajority { up: 1, seeds: 2 };
    assert_eq!(next(&silent, &SeedChange::Remove(seed(2)), &[]), Err(refusal), "m1 was not heard lately");
}
