//! Deliberate protocol bugs that tests can switch on, to show that they would catch them.
//!
//! Without the feature `planted`, they compile to nothing. With it, a test plants faults for its
//! own thread, which runs a whole simulated cluster. This is the only hidden state in the pure
//! core, so `gms-core/tests/tidy.rs` exempts this file. `crates/gms-sim/tests/sim/planted/cases.rs` lists
//! what catches each fault.
//!
//! Each variant describes the wrong behaviour, after the rule of `docs/protocol.md` that it breaks.
//! T is the member timeout, and R (1.25 T) is the silence needed for a removal. A *turn* is one
//! term of owning a role, and a *slot* is a scheduled run.
//!
//! A *role* is a job or lock with one owner at a time, chosen from its *candidates*. A *client* is
//! another program that holds a role through a member, under a lease from that member. The *seeds*
//! are the voters, and a *token* is a fencing token.

/// `planted!(Fault => statement)` runs the statement if a test has planted the fault.
///
/// Put it on its own line, above the code that it breaks.
#[doc(hidden)]
#[macro_export]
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
    /// fd-2: another member's report that a suspect is alive counts as direct contact.
    HearsayIsContact,
    /// fd-3: a datagram that is no newer than the newest seen counts as contact.
    StaleIsContact,
    /// fd-12: a member that once passed a final check is no longer watched.
    ClearedIsForgotten,
    /// fd-18: an isolated member reports suspects and checks like any other.
    IsolatedAccuses,
    /// fd-20: a verifier's report that the suspect is alive is ignored.
    AliveIsIgnored,
    /// fd-21: one refused connection counts as proof that a process is gone.
    OneRefusalIsProof,
    /// fd-21: a reset connection counts as refused.
    ResetIsRefusal,
    /// fd-21: a port that refused a connection is not rechecked.
    OneLookIsEnough,
    /// fd-43: a watcher's hint counts as its refused connection.
    HintIsRefusal,
    /// fd-43: with proof of death, there is no recheck.
    OneEarlyRefusalSuffices,
    /// fd-22: a check fails at its timeout, however short the silence.
    VerdictBeforeR,
    /// fd-24: a second final check of one member replaces the one that runs.
    ChecksReplaceEachOther,
    /// fd-26: a pause is not noticed.
    PauseUnnoticed,
    /// fd-36: the early warning comes a heartbeat interval late.
    QuietIsLate,
    /// fd-36: a member that was paused reports its peers as quiet.
    QuietAfterOwnPause,
    /// fd-38: voters send their lists of quiet members only to each other.
    QuietListsStayHome,
    /// fd-38: a member believes the list of a single voter.
    OneListSuffices,
    /// fd-27: a member that hears no peer still reports suspects.
    DeafAccuses,
    /// fd-31: a connection that is accepted but gets no response shows life.
    AcceptedIsAlive,
    /// vw-1: a proposer sends another value under the same ballot.
    ValueChanges,
    /// vw-2: an acceptor does not reject ballots below its promise.
    PromiseForgotten,
    /// vw-2: an acceptor that promises a higher ballot forgets what it accepted.
    AcceptedForgotten,
    /// vw-3: one acceptance decides.
    OneVoteDecides,
    /// vw-3: leavers are released before the others have the view without them.
    LeaversLetGoEarly,
    /// vw-4: a higher view number in a header is not followed.
    BehindForEver,
    /// st-4: no removal vote is needed.
    NoRemovalVotes,
    /// st-4: the suspect counts as voting for its own removal.
    SuspectVotes,
    /// vw-8: a new coordinator does not go on with what was accepted.
    AcceptedIgnored,
    /// st-2: half is a majority.
    HalfIsMajority,
    /// st-3: an ack counts from its arrival, not from when the acked datagram was sent.
    AckCountsFromArrival,
    /// st-3: acks of members that are in a newer view count.
    NewerAcksCount,
    /// st-3: acks of members that accepted another change count.
    OtherAcceptedCounts,
    /// st-3: a member that accepts its own removal keeps its quorum.
    VictimStaysConnected,
    /// vw-18: an excluded member goes on.
    ExcludedGoesOn,
    /// vw-20: a removal vote is granted before the suspect was silent for R.
    RemovalVoteBeforeR,
    /// vw-20: a voter grants a removal vote before its last ack has expired.
    AckNotWaitedFor,
    /// vw-20: a voter keeps acking the suspect while its removal vote is pending.
    NoHold,
    /// vw-20: a voter does not report that it has heard the suspect.
    HeardUntold,
    /// vw-21: contact takes a granted removal vote back.
    RemovalVoteTakenBack,
    /// vw-21: acks go on after a removal vote was granted.
    AckAfterGrant,
    /// vw-21: removal votes from one view count in the next.
    RemovalVotesOutliveBase,
    /// vw-23: no member reports an unfinished view change.
    UnfinishedUnsaid,
    /// fd-26: a stopped clock goes unnoticed.
    StoppedClockUnnoticed,
    /// st-1: processes keep the seed list that they were started with, and ignore newer ones.
    ListsWithoutStamps,
    /// st-21: a guest keeps its learned list, although no process can use that any more.
    GuestsKeepDeadLists,
    /// st-22: a process does not ask back when another cluster polls it.
    CallersAreIgnored,
    /// st-25: a majority founds a cluster, although another voter stays out for a working one.
    StayingOutStopsNobody,
    /// st-7: a founder stores the length of its cluster's leases only once it has one itself.
    LeasesAreStoredLate,
    /// st-22: a voter rejoins at once the new cluster that it has given up for a rival.
    RivalsAreForgottenOnJoining,
    /// st-24: a guest votes, although its `--join` has three or more entries and is distant.
    DistantGuestsVote,
    /// st-25: a new list of one or two entries founds a cluster.
    ShortListsFound,
    /// st-25: a majority of a new list founds a cluster.
    MajoritiesFoundNewLists,
    /// st-25: a new list's cluster goes on although it has lost a founder in its grace period.
    FoundersGoOnAlone,
    /// st-4: a new voter grants removal votes at once.
    NewcomersVoteForRemoval,
    /// st-5: a seed's response counts as fresh from its arrival, not from when it was requested.
    HeardIsAnswered,
    /// st-6: a member never gives its view up.
    NeverAbandons,
    /// st-7: members act at once in a new cluster.
    NoStartupGrace,
    /// st-7: a joiner ignores the startup grace period.
    JoinersSkipGrace,
    /// st-7: acks from the startup grace period count for a lease.
    OldAcksEndGrace,
    /// st-8: a coordinator that does nothing is never succeeded.
    IdleCoordinatorStays,
    /// st-10: tokens start again with each cluster.
    EpochWithoutClock,
    /// st-10: a new cluster's first token ignores the tokens of earlier clusters.
    KnownTokensForgotten,
    /// st-11: a joiner that was never reached by its view counts as alive.
    JoinersLive,
    /// An expired lease resumes when contact returns.
    LeaseResumes,
    /// ro-4: an owner keeps working after it votes for a change that takes its role.
    VoterKeepsItsTurn,
    /// ro-4: a turn that was given up starts again.
    UsedTurnsBeginAgain,
    /// ro-6: a removed member is assumed to have stopped working.
    RemovedHasStopped,
    /// ro-9: a shard moves before its owner has finished.
    ShardsMoveUnasked,
    /// ro-9: shards are never rebalanced to later members.
    SharesStayUneven,
    /// wr-7: no fault, but the build that comes after this one. It speaks one more wire version and
    /// places roles differently.
    NextBuild,
    /// cl-1: a client gets a lease of T, however little is left of the member's own lease.
    TimeOutlastsLease,
    /// cl-1: a client counts its lease from the response's arrival, not from sending the request.
    TimeCountsFromAnswer,
    /// cl-3: a member gives an ended turn up without waiting for its client.
    ClientsStopAtOnce,
    /// cl-4: a closed connection proves that the client is dead.
    HangUpIsDeath,
    /// cl-5: proof of a member's death passes its clients' roles on.
    ClientsDieWithMember,
    /// cl-6: a release ends whichever turn the client has.
    ReleaseIgnoresToken,
    /// cl-11: a worker renews its turn although none of its other calls reaches the member.
    StuckOwnersStay,
    /// cl-10: the public token is enough to report that a turn has stopped.
    AnySecretReleases,
    /// ro-16: a client's report that it has stopped also counts for later turns.
    WordOutlivesTurn,
    /// ro-14: a free role goes to any candidate, whatever its priority.
    PrioritiesIgnored,
    /// sc-1: a run starts as soon as the owner's clock says so.
    OwnersClockDecides,
    /// sc-12: each member takes its own clock for cluster time.
    OwnClockIsClusterTime,
    /// sc-3: skipped runs are not counted as missed.
    MissedSlotsUncounted,
    /// sc-4: a retry has the number of the attempt before it.
    RetryKeepsAttempt,
    /// sc-4: a failed run is repeated, however many retries it has had.
    RetriesNeverEnd,
    /// sc-4: a run starts, however late it is.
    LateSlotsStart,
    /// sc-11: a notification counts as delivered although its hook has failed.
    FailedNoticeIsDropped,
    /// sc-11: an owner without a hook drops the notices.
    HooklessOwnersDropNotices,
    /// sc-10: the owner of a paused job starts no manual run.
    PauseHoldsManualRuns,
    /// sc-10: a run's result undoes an acknowledgement of the runs that were missed before it.
    ResultsRenewAlarms,
    /// sc-2: a worker does not send a lost result again.
    ResultsAreSentOnce,
    /// sc-5: each turn starts the schedule afresh.
    TurnsForgetProgress,
    /// st-17: a snapshot has the installed view, and not the vote for the next.
    VotesAreNotKept,
    /// sc-10: a member confirms an operator's command before a majority has synced it.
    OrdersDontWaitForDisks,
    /// sc-5: a changed schedule starts like a new one, after the runs that are due.
    ChangesDropDueSlots,
    /// sc-15: resuming a paused job drops a run that was due before the pause, without counting it.
    PausesDropDueSlots,
    /// sc-18, ro-8: a delayed command takes effect after a later one.
    LateOrdersLand,
    /// sc-19: the old and the new version of an unnamed line both run each time.
    EditsRunTwice,
    /// sc-8: a gap in a job's history lasts until the wait for missing seeds is over.
    GapsLastUntilRestore,
    /// sc-11: a gap in a job's history queues no notification.
    GapsAreSilent,
    /// sc-14: no run counts as missed while an earlier one is still running.
    AlarmsWaitForRun,
    /// sc-8: one intact snapshot lets schedules go on.
    OneSnapshotIsEnough,
    /// sc-9: a seed without a state directory never counts as synced, and status does not notice.
    WitnessBlocksRuns,
    /// ro-17: status does not count the hosts of a job.
    StandbysUncounted,
    /// ro-17: a service that had a standby is forgotten when its last host stops on purpose.
    StoppedServicesVanish,
    /// Status ignores the broken links that members report.
    CutsUncounted,
    /// sc-9: a durable run starts before a majority has synced it.
    RunsDontWaitForDisks,
    /// ro-17: a standby is recorded only when something else happens to its job.
    StandbysAreNotedLate,
    /// ro-13: a member with many jobs drops their troubles along with their details.
    TroublesGoWithDetails,
    /// rp-1: a replica's seat follows from its address.
    AddressesAreSeats,
    /// rp-3: a replica responds with a new list before it has stored it.
    AnswersBeforeSync,
    /// rp-3: a bootstrap gives a stored list no new stamp.
    ListKeepsItsStamp,
    /// rp-15: a new cluster's stamp counts before most voters have synced its token.
    StampBeforeToken,
    /// rp-16: a full disk can't store a replica's list.
    FullDiskBlocksList,
    /// rp-12: a replica without a vote drops the schedules from its disk.
    FormerVotersForget,
    /// rp-17: with trusted DNS, an operator's order founds a new cluster, though most voters are back.
    IntactMajorityStartsOver,
    /// rp-12: a replica's snapshot is intact only under the list with which it was made.
    SnapshotsOfOneListOnly,
    /// rp-6: the list changes again before most voters have stored it.
    ChangesBeforeSync,
    /// st-12: one view both adds a spare's seat and removes that of a draining voter.
    SeatsAreSwapped,
    /// vw-2: a voter accepts a change of a view that it has not installed.
    VotesAhead,
    /// rp-8: a voter leaves without waiting for its seat to pass on.
    NoHandover,
    /// rp-9: a founder's call has the founder's own seat.
    CallNamesFounder,
    /// rp-10: a roll call accepts replicas with another list.
    AnyListAgrees,
    /// rp-11: a roll call does not wait for the lag of DNS.
    RollCallSkipsLag,
    /// rp-11: an answer of DNS counts from its arrival, and not from the start of its lookup.
    SlowLookupsSeemFresh,
    /// The younger of two clusters ends, and the older keeps its smaller tokens.
    NoLift,
    /// rp-27: the older cluster takes any progress that begins later, even one without a run.
    LaterBeginningWins,
    /// rp-42: a replica joins a second cluster, and forgets the schedules of its own.
    JoinersDropPauses,
    /// rp-43: a restarting replica joins any cluster that works.
    RestartsJoinStrangers,
    /// rp-26: the younger cluster tests its links to the older one only in the first member timeout.
    ProbesOnlyOnce,
    /// The tokens that joiners have used in another cluster are ignored.
    JoinersDontLift,
    /// Clusters reunite although their `--join` leads to different addresses.
    StrangersReunite,
    /// A coordinator shows its view only to clusters that it has found itself.
    NoAskingBack,
    /// The older cluster copies nothing from the younger one's schedules.
    ReunionDropsPauses,
    /// A member that has changed clusters shows the new list at once.
    ArrivalsDontWait,
    /// rp-32: followers lose the silent members, even if those are half of the list.
    SilentHalfIsDropped,
    /// rp-32: a held member's time runs on although it has answered meanwhile.
    FlapsDontRenewHold,
    /// fd-41: in a cluster with jobs, followers lose the members that rejoin later than their own.
    HealingDropsOwnSide,
    /// vw-24: a removed member spends its whole backoff outside the cluster.
    FlappersWaitOutside,
    /// vw-24: flapping members of a large view return at once.
    RacksSkipTheWait,
    /// ro-18: a flapping member takes roles from working owners at each return.
    NoDamping,
    /// ro-18: damping also protects an owner that is damped itself.
    DampedOwnersKeepAll,
    /// A members-only coordinator asks only the addresses of `--join`.
    ForgetsFormerMembers,
    /// rp-11: a roll call leaves out the listed addresses that don't answer.
    RollCallSkipsSilent,
    /// rp-11: voters with a stored list bootstrap without a roll call.
    StoredListSkipsRollCall,
}

/// Whether this fault is planted: never, without the feature.
#[cfg(not(feature = "planted"))]
#[inline]
pub const fn is(_: Planted) -> bool {
    false
}

#[cfg(feature = "planted")]
pub use switch::{PlantedGuard, is, plant};

#[cfg(feature = "planted")]
mod switch {
    use std::cell::Cell;
    use std::marker::PhantomData;

    use super::Planted;

    /// Lists faults, separated by commas, to plant in every thread. This tests whole suites.
    const VARIABLE: &str = "GMS_PLANTED";

    /// One bit for each fault.
    type Set = [u64; Planted::ALL.len().div_ceil(64)];

    thread_local! {
        static PLANTED: Cell<Set> = Cell::new(from_environment());
    }

    /// Whether this fault is planted in this thread.
    pub fn is(fault: Planted) -> bool {
        PLANTED.get()[fault as usize / 64] & bit(fault) != 0
    }

    /// Plants `faults` in this thread, in place of what was planted, until the value returned is
    /// dropped.
    #[must_use = "the faults are taken out when this is dropped"]
    pub fn plant(faults: &[Planted]) -> PlantedGuard {
        let before = PLANTED.replace(set_of(faults.iter().copied()));
        PlantedGuard { before, here: PhantomData }
    }

    /// While it lives, faults are planted in this thread.
    #[derive(Debug)]
    pub struct PlantedGuard {
        before: Set,
        /// Not to be sent to another thread.
        here: PhantomData<*const ()>,
    }

    impl Drop for PlantedGuard {
        fn drop(&mut self) {
            PLANTED.set(self.before);
        }
    }

    const fn bit(fault: Planted) -> u64 {
        1 << (fault as u64 % 64)
    }

    fn set_of(faults: impl Iterator<Item = Planted>) -> Set {
        let mut set = Set::default();
        for fault in faults {
            set[fault as usize / 64] |= bit(fault);
        }
        set
    }

    fn from_environment() -> Set {
        let names = std::env::var(VARIABLE).unwrap_or_default();
        let known = |name: &str| Planted::ALL.iter().find(|fault| format!("{fault:?}") == name);
        let fault = |name| *known(name).unwrap_or_else(|| panic!("{VARIABLE}: there is no fault {name:?}"));
        set_of(names.split(',').filter(|name| !name.is_empty()).map(fault))
    }

    #[cfg(test)]
    mod tests {
        use super::{Planted, is, plant};

        #[test]
        fn faults_are_planted_in_one_thread() {
            let _nothing = plant(&[]);
            {
                let _planted = plant(&[Planted::NoHold, Planted::NoRemovalVotes]);
                assert!(is(Planted::NoHold) && is(Planted::NoRemovalVotes) && !is(Planted::NoStartupGrace));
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
