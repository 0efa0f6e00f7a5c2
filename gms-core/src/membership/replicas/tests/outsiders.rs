//! What a coordinator says of the listed addresses that its cluster lacks.

use crate::membership::replicas::ReplicaSetup;
use crate::membership::replicas::outsiders::{Fates, OutsiderLog};

use super::*;

#[test]
fn a_named_address_stays_named_when_it_answers() {
    // The second address has answered from the start, as a replica does just before it joins.
    let mut discovery = Discovery::new(addr(0));
    discovery.handle_listing(at(0), listing(0, &[0, 5, 6]));
    let (mut log, mut facts) = (OutsiderLog::default(), Facts::of(view_of(3), 0));
    let setup = ReplicaSetup {
        seat: seat(0),
        hosts: Vec::new(),
        voters: 3,
        trust_dns: None,
        reunite: Default::default(),
        members_only: true,
    };
    let mut found_after = |ms: u64, answering: &[u8]| {
        let asked = round(&mut discovery, ms);
        for &n in answering {
            respond(&mut discovery, ms, asked[&addr(n)], free(n, &SeedList::placeholder()));
        }
        facts.now = at(ms);
        log.handle_round(&facts, &setup, &discovery, &Fates::default());
        let found = log.report();
        (found.silent, found.waiting)
    };
    found_after(1, &[6]);
    assert_eq!(found_after(300, &[6]), (vec![addr(5)], vec![]));
    for ms in [600, 900] {
        assert_eq!(found_after(ms, &[5, 6]), (vec![], vec![addr(5)]));
    }
}
