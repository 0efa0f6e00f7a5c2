use super::*;
use crate::testing::*;

/// Member `n` by its address, or member `n - 100` by a host name.
fn name(n: u8) -> SeedName {
    if n < 100 { seed(n) } else { SeedName::parse(&format!("host{n}")).unwrap() }
}

fn amended(view: &View, amend: impl Fn(&mut Member)) -> View {
    let updated = view.records().map(|old| {
        let mut record = Member { version: old.version + 1, ..old.clone() };
        amend(&mut record);
        record.into()
    });
    view.apply(&Change { updated: updated.collect(), ..Change::empty(view, id(0)) }).unwrap()
}

fn step(view: &View, wanted: &[u8]) -> Result<SeedProgress, SeedChangeRefusal> {
    let target = Target {
        seeds: SeedList::new(wanted.iter().copied().map(name)).unwrap(),
        addresses: wanted.iter().map(|n| (name(*n), addr(n % 100))).collect(),
        confirmed: Vec::new(),
    };
    next_step(&Facts::of(view.clone(), 0), &target)
}

/// All changes on the way to `wanted`.
fn way(mut view: View, wanted: &[u8]) -> Result<Vec<SeedChange>, SeedChangeRefusal> {
    let mut changes = Vec::new();
    for _ in 0..20 {
        view = amended(&view, |m| m.set_stored_stamp(view.seeds().stamp()));
        match step(&view, wanted)? {
            SeedProgress::Offering(to, seat) => {
                view = amended(&view, |m| {
                    if m.id == to {
                        m.seat = Some(seat.clone());
                    }
                });
            }
            SeedProgress::Changing(change) => {
                let seeds = view.seeds().changed(&change);
                view = view.apply(&Change { seeds, ..Change::empty(&view, id(0)) }).unwrap();
                let early = step(&view, wanted);
                assert!(
                    matches!(early, Ok(SeedProgress::Waiting(_) | SeedProgress::Offering(..))),
                    "{early:?}"
                );
                changes.push(change);
            }
            SeedProgress::Waiting(refusal) => return Err(refusal),
            SeedProgress::Done => return Ok(changes),
            SeedProgress::Settling => {}
        }
    }
    panic!("no end after {changes:?}");
}

#[test]
//= docs/protocol.md#st-15
fn steps_keep_as_many_living_seeds_as_possible() {
    let (add, remove) = (|n| SeedChange::Add(name(n)), |n| SeedChange::Remove(name(n)));
    let seats = |n| view_with(10, n, timing());
    assert_eq!(way(seats(1), &[0, 1, 2]), Ok(vec![add(1), add(2)]));
    assert_eq!(way(seats(3), &[0, 1, 3]), Ok(vec![add(3), remove(2)]));
    assert_eq!(way(View::clone(&leave(&seats(3), &[2]).0), &[0, 1, 3]), Ok(vec![remove(2), add(3)]));
    assert_eq!(way(seats(9), &[1, 2, 3, 4, 5, 6, 7, 8, 9]), Ok(vec![remove(0), add(9)]));
    assert_eq!(way(seats(1), &[100, 101]), Ok(vec![add(101), remove(0), add(100)]));
}

#[test]
//= docs/protocol.md#st-15
fn no_step_leads_towards_a_list_without_majority() {
    let (view, _) = leave(&view_with(5, 5, timing()), &[4]);
    let view = amended(&view, |m| m.set_stored_stamp(view.seeds().stamp()));
    let refusal = SeedChangeRefusal::NoMajority { up: 1, seeds: 2 };
    assert_eq!(step(&view, &[3, 4]), Ok(SeedProgress::Waiting(refusal)));
}

#[test]
fn lists_out_of_reach_are_refused() {
    use SeedChangeRefusal as Refusal;
    let one = || view_with(2, 1, timing());
    assert_eq!(step(&one(), &[0, 1]), Err(Refusal::NoStateDir(vec!["m0".into(), "m1".into()])));
    assert_eq!(way(one(), &[]), Err(Refusal::Length));
    assert_eq!(way(one(), &[0, 1, 7]), Err(Refusal::Absent(vec![name(7)])));
    assert_eq!(way(one(), &[0, 1, 101]), Err(Refusal::SameMember(name(1), name(101))));
    assert_eq!(way(one(), &[100]), Err(Refusal::SameMember(name(0), name(100))));
}
