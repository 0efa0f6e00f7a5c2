//! Faults planted in the protocol on purpose, one at each rule whose loss would hurt, so that tests can show that they
//! notice it. Without the feature `planted` all of them are constantly off and leave nothing in the program.
//!
//! With the feature a test plants faults for its own thread: a simulated cluster runs in one. The switch is state beside
//! the arguments, which the pure part has nowhere else; that is why it exists in builds for tests only, and why
//! `gms-core/tests/tidy.rs` lets this one file have it. `gms-sim/tests/sim/planted/cases.rs` lists what notices each fault.

/// `planted!(Fault => statement)` does the statement where a test plants the fault. Each stands on a line of its own, above the code
/// that it spoils.
macro_rules! planted {
    ($fault:ident => $($wrong:tt)*) => {
        if $crate::planted::is($crate::planted::Planted::$fault) {
            $($wrong)*
        }
    };
}

macro_rules! faults {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// A fault that can be planted.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
        #[cfg_attr(not(feature = "planted"), expect(unreachable_pub, reason = "public with the feature only"))]
        pub enum Planted {
            $($(#[$doc])* $name,)*
        }

        impl Planted {
            /// All of them.
            #[cfg(feature = "planted")]
            pub const ALL: &'static [Self] = &[$(Self::$name,)*];
        }
    };
}

faults! {
    /// fd-2: that somebody else cleared a member counts as contact with it.
    HearsayIsContact,
    /// fd-3: a datagram that is no newer than the newest seen counts as contact.
    StaleIsContact,
    /// fd-12: who was cleared once is not watched any more.
    ClearedIsForgotten,
    /// fd-18: an isolated member accuses and checks like any other.
    IsolatedAccuses,
    /// fd-20: a verifier's word that the suspect lives is not heard.
    AliveIsIgnored,
    /// fd-21: one refused connection is proof.
    OneRefusalIsProof,
    /// fd-21: a connection that was reset was refused.
    ResetIsRefusal,
    /// fd-21: nobody looks a second time at a port that refused.
    OneLookIsEnough,
    /// fd-22: the verdict falls when the check's time is up, however short the silence.
    VerdictBeforeR,
    /// fd-24: a second final check of one member replaces the one that runs.
    ChecksReplaceEachOther,
    /// fd-26: a pause is not noticed.
    PauseUnnoticed,
    /// fd-27: an accuser that hears nobody trusts itself.
    DeafAccuses,
    /// fd-31: a connection that is accepted, and not answered, shows life.
    AcceptedIsAlive,
    /// vw-1: a proposer sends another value under the same ballot.
    ValueChanges,
    /// vw-2: an acceptor does not refuse ballots below its promise.
    PromiseForgotten,
    /// vw-2: an acceptor that promises a higher ballot forgets what it accepted.
    AcceptedForgotten,
    /// vw-3: one acceptance decides.
    OneVoteDecides,
    /// vw-3: leavers are let go before anybody holds the view without them.
    LeaversLetGoEarly,
    /// vw-4: a higher view number in a head is not followed.
    BehindForEver,
    /// st-4: no fence is needed.
    NoFences,
    /// st-4: the suspect's own seat counts among the fences.
    SuspectVotes,
    /// vw-8: a new coordinator does not go on with what was accepted.
    AcceptedIgnored,
    /// st-2: half is a majority.
    HalfIsMajority,
    /// st-3: an echo counts from its arrival, not from when what it echoes was sent.
    EchoCountsFromArrival,
    /// st-3: echoes of members that are in a newer view count.
    NewerEchoesCount,
    /// st-3: echoes of members that accepted another change count.
    OtherAcceptedCounts,
    /// st-3: who accepts its own removal is not isolated by that.
    VictimStaysConnected,
    /// vw-18: an excluded member goes on.
    ExcludedGoesOn,
    /// vw-20: a fence is granted before the suspect was silent for R.
    FenceBeforeR,
    /// vw-20: a fence is granted however young what was echoed is.
    EchoNotWaitedFor,
    /// vw-20: who waits with a fence goes on echoing.
    NoHold,
    /// vw-20: contact since the check began is not told.
    HeardUntold,
    /// vw-21: contact takes a granted fence back.
    FenceTakenBack,
    /// vw-21: echoes go on after a fence was granted.
    EchoAfterGrant,
    /// vw-21: fences granted in one base count in the next.
    FencesOutliveBase,
    /// vw-23: nobody says that a view is half done.
    UnfinishedUnsaid,
    /// fd-26: a clock that stood still is believed.
    StoppedClockUnnoticed,
    /// st-1: processes keep the list that they were started with.
    ListsWithoutStamps,
    /// st-4: whoever has just come to hold a seat grants fences at once.
    NewcomersFence,
    /// st-5: being heard counts as answering.
    HeardIsAnswered,
    /// st-6: a member never gives its view up.
    NeverLetsGo,
    /// st-7: members act at once in a new cluster.
    NoRest,
    /// st-7: who joins a young cluster acts at once.
    JoinersDontRest,
    /// st-7: echoes of what was sent during the rest end it.
    OldEchoesEndRest,
    /// st-8: a coordinator that does nothing is never succeeded.
    IdleCoordinatorStays,
    /// st-10: tokens begin again with each cluster.
    EpochWithoutClock,
    /// st-10: a founder minds its own clock alone.
    KnownTokensForgotten,
    /// st-11: a joiner that was never reached by its view counts as alive.
    JoinersLive,
    /// Leases: one that has ended comes back with contact.
    LeaseResumes,
    /// ro-4: who votes for a change that takes its role goes on.
    VoterKeepsItsTurn,
    /// ro-4: a turn that was given up begins again.
    UsedTurnsBeginAgain,
    /// ro-6: whoever is removed has stopped working.
    RemovedHasStopped,
    /// ro-9: a shard moves before its owner has finished.
    ShardsMoveUnasked,
    /// ro-9: nobody hands shards over to those who come later.
    SharesStayUneven,
    /// wr-7: no fault, but the build that comes after this one. It speaks one more wire version and places roles differently.
    NextBuild,
    /// cl-1: a client gets T, however little is left of the member's lease.
    TimeOutlastsLease,
    /// cl-1: a client counts its time from the answer.
    TimeCountsFromAnswer,
    /// cl-3: a member gives an ended turn up without waiting for its client.
    ClientsStopAtOnce,
    /// cl-4: a closed connection proves that the client is dead.
    HangUpIsDeath,
    /// cl-5: proof of a member's death passes its clients' roles on.
    ClientsDieWithMember,
    /// cl-6: a release ends whichever turn the client has.
    ReleaseIgnoresToken,
    /// cl-10: whoever knows the token of a turn can say that it has stopped.
    AnySecretReleases,
    /// ro-16: a client's word also counts for later turns of its role.
    WordOutlivesTurn,
    /// ro-14: a free role goes to any candidate, whatever its priority.
    PrioritiesIgnored,
    /// sc-1: a slot starts as soon as the owner's clock says so.
    OwnersClockDecides,
    /// sc-12: each member takes its own clock for cluster time.
    OwnClockIsClusterTime,
    /// sc-3: skipped slots are not counted as missed.
    MissedSlotsUncounted,
    /// sc-4: a retry has the number of the attempt before it.
    RetryKeepsAttempt,
    /// sc-4: a failed run is repeated, however many retries it has had.
    RetriesNeverEnd,
    /// sc-4: a slot starts, however late it is.
    LateSlotsStart,
    /// sc-11: a notice counts as delivered although its hook has failed.
    FailedNoticeIsDropped,
    /// sc-10: the owner of a paused job starts no manual run.
    PauseHoldsManualRuns,
    /// sc-2: a worker does not send a lost result again.
    ResultsAreSentOnce,
    /// sc-5: each turn starts the schedule afresh.
    TurnsForgetProgress,
    /// st-17: a memo has the installed view, and not the vote for the next.
    VotesAreNotKept,
    /// sc-10: a member confirms an order before a majority has synced it.
    OrdersDontWaitForDisks,
    /// sc-5: a changed schedule begins like a new one, after the slots that are due.
    ChangesDropDueSlots,
    /// sc-15: the end of a pause leaves out a slot that was due before it, uncounted.
    PausesDropDueSlots,
    /// sc-8: a gap lasts until the wait for missing seeds is over.
    GapsLastUntilRestore,
    /// sc-11: a gap queues no notice.
    GapsAreSilent,
    /// sc-14: no slot counts as missed while a run goes on.
    AlarmsWaitForRun,
    /// sc-8: one intact memo lets schedules go on.
    OneMemoIsEnough,
    /// sc-9: a seed without a state directory never counts as synced, and status does not notice.
    WitnessBlocksRuns,
    /// ro-17: status does not count the hosts of a job.
    StandbysUncounted,
    /// sc-9: a durable run starts before a majority has synced it.
    RunsDontWaitForDisks,
}

/// Whether this fault is planted: never, without the feature.
#[cfg(not(feature = "planted"))]
pub(crate) const fn is(_: Planted) -> bool {
    false
}

#[cfg(feature = "planted")]
pub(crate) use switch::is;
#[cfg(feature = "planted")]
pub use switch::{PlantedGuard, plant};

#[cfg(feature = "planted")]
mod switch {
    use std::cell::Cell;
    use std::marker::PhantomData;

    use super::Planted;

    /// Names of faults, separated by commas, that every thread begins with: for trying the tests of whole suites.
    const VARIABLE: &str = "GMS_PLANTED";

    thread_local! {
        static PLANTED: Cell<u128> = Cell::new(from_environment());
    }

    const _: () = assert!(Planted::ALL.len() <= u128::BITS as usize, "one bit each");

    /// Whether this fault is planted in this thread.
    pub(crate) fn is(fault: Planted) -> bool {
        PLANTED.get() & bit(fault) != 0
    }

    /// Plants `faults` in this thread, in place of what was planted, until the value returned is dropped.
    #[must_use = "the faults are taken out when this is dropped"]
    pub fn plant(faults: &[Planted]) -> PlantedGuard {
        let before = PLANTED.replace(faults.iter().fold(0, |set, fault| set | bit(*fault)));
        PlantedGuard { before, here: PhantomData }
    }

    /// While it lives, faults are planted in this thread.
    #[derive(Debug)]
    pub struct PlantedGuard {
        before: u128,
        /// Not to be sent to another thread.
        here: PhantomData<*const ()>,
    }

    impl Drop for PlantedGuard {
        fn drop(&mut self) {
            PLANTED.set(self.before);
        }
    }

    const fn bit(fault: Planted) -> u128 {
        1 << fault as u64
    }

    fn from_environment() -> u128 {
        let names = std::env::var(VARIABLE).unwrap_or_default();
        let known = |name: &str| Planted::ALL.iter().find(|fault| format!("{fault:?}") == name);
        names.split(',').filter(|name| !name.is_empty()).fold(0, |set, name| {
            set | bit(*known(name).unwrap_or_else(|| panic!("{VARIABLE}: there is no fault {name:?}")))
        })
    }

    #[cfg(test)]
    mod tests {
        use super::*;

        #[test]
        fn faults_are_planted_in_one_thread() {
            let _nothing = plant(&[]);
            {
                let _planted = plant(&[Planted::NoHold, Planted::NoFences]);
                assert!(is(Planted::NoHold) && is(Planted::NoFences) && !is(Planted::NoRest));
                let elsewhere = std::thread::spawn(|| {
                    let _nothing = plant(&[]);
                    is(Planted::NoHold)
                });
                assert!(!elsewhere.join().expect("the thread does not panic"));
            }
            assert!(Planted::ALL.iter().all(|fault| !is(*fault)));
        }
    }
}
