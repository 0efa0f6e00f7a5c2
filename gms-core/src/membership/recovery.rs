//! Validates an operator's request to continue after a majority of the voters is permanently lost.
//!
//! The seeds are the voters, so the survivors can't vote to shrink the list. Recovery replaces it
//! without a vote, which splits the cluster if the lost seeds still run. It is therefore rejected
//! if a working cluster is visible or a "lost" seed responds. A majority of the rest must be up.

use crate::config::Timing;
use crate::model::token::Token;
use crate::seeds::quorum;
use crate::seeds::{RecoveryRefusal, SeedList, SeedName};
use crate::time::Timestamp;

use super::seed_table::SeedTable;

/// Returns the seed list without `lost`. `newest` is the largest fencing token known here; the new
/// list is stamped above it, so that it supersedes older lists.
//= docs/protocol.md#st-13
pub(crate) fn list_without(
    lost: &[SeedName],
    table: &SeedTable,
    (now, timing): (Timestamp, &Timing),
    newest: Token,
) -> Result<SeedList, RecoveryRefusal> {
    let list = table.list();
    if list.has_personal_seat() {
        return Err(RecoveryRefusal::Automatic);
    }
    let pick = |names: &[SeedName], keep: &dyn Fn(&SeedName) -> bool| -> Vec<SeedName> {
        names.iter().filter(|name| keep(name)).cloned().collect()
    };
    let unknown = pick(lost, &|name| list.seat(name).is_none());
    if !unknown.is_empty() {
        return Err(RecoveryRefusal::Unknown(unknown));
    }
    if table.best_cluster(now, timing).is_some() {
        return Err(RecoveryRefusal::NotNeeded);
    }
    let is_up = |name: &SeedName| table.is_up(now, name);
    let responding = pick(lost, &is_up);
    if !responding.is_empty() {
        return Err(RecoveryRefusal::Answering(responding));
    }
    let left = pick(list.names(), &|name| !lost.contains(name));
    if left.is_empty() {
        return Err(RecoveryRefusal::NobodyLeft);
    }
    let silent = pick(&left, &|name| !is_up(name));
    if !quorum::is_majority(left.len() - silent.len(), left.len()) {
        return Err(RecoveryRefusal::NoMajority(silent));
    }
    Ok(list.recovered(lost, newest))
}

#[cfg(test)]
mod tests {
    use crate::io::SendFailure;
    use crate::testing::{CLUSTER, answer, in_cluster, isolated, member, seed, seeds_of, stranger, timing};

    use super::*;

    const NOW: Timestamp = Timestamp::from_millis(10_000);

    /// What m0 knows of five seeds if these answered just now.
    fn table(answers: &[(usize, crate::message::ClusterInfo)]) -> SeedTable {
        let mut table = SeedTable::new(&member(0), "test", &seeds_of(5), None);
        for (seat, info) in answers {
            let info = crate::message::ClusterInfo { seeds: seeds_of(5), ..info.clone() };
            table.hear(NOW, &answer(info, *seat, 10_000));
        }
        table
    }

    fn without(table: &SeedTable, lost: &[u8]) -> Result<SeedList, RecoveryRefusal> {
        let lost: Vec<SeedName> = lost.iter().map(|n| seed(*n)).collect();
        list_without(&lost, table, (NOW, &timing()), Token(70))
    }

    #[test]
    //= docs/protocol.md#st-13
    fn survivors_go_on_with_a_newer_list() {
        let table = table(&[(1, isolated(in_cluster(1, CLUSTER, 1, 7)))]);
        let list = without(&table, &[2, 3, 4]).unwrap();
        assert_eq!((list.names(), list.stamp()), (seeds_of(2).names(), Token(71)));
        assert!(list.supersedes(&seeds_of(5).decided_by(Token(70))), "however different");
    }

    #[test]
    //= docs/protocol.md#st-13
    fn harmful_recoveries_are_refused() {
        let table = table(&[(1, stranger(1))]);
        assert_eq!(without(&table, &[3, 7]), Err(RecoveryRefusal::Unknown(vec![seed(7)])));
        assert_eq!(without(&table, &[1, 2, 3]), Err(RecoveryRefusal::Answering(vec![seed(1)])));
        let with_this_process = without(&table, &[0, 2, 3, 4]);
        assert_eq!(with_this_process, Err(RecoveryRefusal::Answering(vec![seed(0)])));
        assert_eq!(without(&table, &[4]), Err(RecoveryRefusal::NoMajority(vec![seed(2), seed(3)])));
        let works = self::table(&[(1, in_cluster(1, CLUSTER, 1, 7))]);
        assert_eq!(without(&works, &[2, 3, 4]), Err(RecoveryRefusal::NotNeeded));
    }

    #[test]
    //= docs/protocol.md#st-13
    fn a_rejection_does_not_override_a_response() {
        // The last case has a member timeout of a minute, so a stream is tried only every 12 s.
        for (on_stream, interval, age) in [(false, 250, 1_000), (true, 250, 250), (false, 3_000, 12_000)] {
            let mut table = table(&[(1, stranger(1))]);
            let after = |ms: u64| Timestamp::from_millis(10_000 + ms);
            table.send_requests(NOW, after(interval), &mut crate::io::outbox::Outbox::default());
            for (now, expected) in
                [(after(age), Err(RecoveryRefusal::Answering(vec![seed(1)]))), (after(interval * 9), Ok(1))]
            {
                if on_stream {
                    table.record_failure(now, 1, SendFailure::Refused);
                } else {
                    table.note_rejection(now, crate::testing::addr(1));
                }
                let left = list_without(&[1, 2, 3, 4].map(seed), &table, (now, &timing()), Token(70));
                assert_eq!(left.map(|list| list.len()), expected);
            }
        }
    }

    #[test]
    //= docs/protocol.md#st-13
    fn a_refused_connection_does_not_keep_a_seed() {
        let mut table = table(&[(1, stranger(1))]);
        table.record_failure(NOW, 2, SendFailure::Refused);
        assert_eq!(without(&table, &[2, 3, 4]).map(|list| list.len()), Ok(2));
    }
}
