//! The table of *planted faults*: bugs that tests switch on in the core, to prove that the
//! simulator finds them.
//!
//! Each row of `CASES` names the bugs, a workload that exposes them, the number of random seeds to
//! try, and the expected failure. `MASKED` lists the bugs that do no harm here, because another
//! rule covers for them. `gms-core/src/planted.rs` describes each bug.
//!
//! For example, `case(&[HalfIsMajority], of!(even_split), 8, MAJORITY)` makes the core accept half of
//! the votes. One of eight runs of the scenario `even_split` must then break the invariant `MAJORITY`.

use gms_core::planted::Planted;
use gms_core::planted::Planted::*;
use gms_sim::scenario::Row;
use gms_sim::{Scenario, World, mixed};

use super::clients::*;
use super::restarts::*;
use super::scripts::*;
use crate::cluster::Cluster as _;
use crate::files::load;
use crate::hosts::*;
use crate::jobs::*;
use crate::overlap::{a_kill_without_icmp, only_the_checker_is_near};
use crate::stopwatch::timed;

/// An expectation beyond the invariants: its name, and a function that returns `true` if it is
/// violated.
type Aim = (&'static str, fn(&World) -> bool);

/// A family of scenarios, one for each random seed.
#[derive(Clone, Copy)]
pub(crate) struct Workload {
    pub(crate) name: &'static str,
    pub(crate) scenario: fn(u64) -> Scenario,
    /// An extra expectation, which is checked every simulated second.
    pub(crate) aim: Option<Aim>,
}

/// A planted fault, and how it is caught. The failure's message must contain `caught_by`.
#[derive(Clone, Copy)]
pub(crate) struct Case {
    pub(crate) faults: &'static [Planted],
    pub(crate) workload: Workload,
    /// How many random seeds to try, of which one must fail. This is several times the measured
    /// need.
    pub(crate) seeds: u64,
    pub(crate) caught_by: &'static str,
}

/// Builds a workload from a scenario function, and names it after that function.
macro_rules! of {
    ($scenario:expr) => {
        Workload { name: stringify!($scenario), scenario: $scenario, aim: None }
    };
}

/// Builds a workload from a file in `tests/replicas`.
macro_rules! replicas {
    ($file:literal, $is_wrong:ident) => {
        Workload { aim: Some((stringify!($is_wrong), crate::replicas::disks::$is_wrong)), ..replicas!($file) }
    };
    ($file:literal) => {
        Workload {
            name: $file,
            ..of!(|seed| Scenario { seed, ..load(concat!("replicas/", $file, ".toml")).0 })
        }
    };
}

fn settings_day(seed: u64) -> Scenario {
    let (_, draw) = mixed::KINDS.iter().find(|(name, _)| *name == "settings").expect("a kind of day");
    draw(seed)
}

const fn case(faults: &'static [Planted], workload: Workload, seeds: u64, caught_by: &'static str) -> Case {
    Case { faults, workload, seeds, caught_by }
}

/// Random scenarios with faults of every kind.
pub(crate) const MIXED: Workload = of!(mixed::scenario);
/// The same with single roles (locks) only, and no groups of shards.
pub(crate) const SINGLE: Workload =
    Workload { name: "mixed without shards", ..of!(|seed| Scenario { shards: 0, ..mixed::scenario(seed) }) };
/// Random scenarios in which several hosts share cron jobs.
pub(crate) const CRONTABS: Workload = of!(mixed::crontabs);
/// Random scenarios of replicas.
pub(crate) const REPLICAS: Workload = of!(mixed::replicas);
/// Random scenarios with a half-right `--join`.
pub(crate) const SETTINGS: Workload = Workload { name: "settings", ..of!(settings_day) };
/// A member receives nothing, though all hear it. The others must remove it.
const DEAF: Workload =
    Workload { aim: Some(("who hears nobody is out in time", deaf_is_still_in)), ..of!(deaf) };
/// A host asks to join a coordinator that can't admit it. A successor must, within 4.5 member timeouts.
const IDLE: Workload = Workload {
    aim: Some(("an idle coordinator is succeeded", |world| {
        world.elapsed() == T * 7 && world.view(1).len() < 6
    })),
    ..of!(the_coordinator_has_no_streams)
};
/// The preferred host lacks the program of 100 jobs. All must move.
const PROGRAMS: Workload = Workload {
    aim: Some(("a job goes to a host that has its program", a_job_stays_without_its_program)),
    ..of!(programs_are_missing)
};
/// A joiner is admitted, but never learns that. It must be removed after R, or 1.25 member
/// timeouts.
const LARGE: Workload = Workload {
    aim: Some(("who never got its view is out after R", the_joiner_stays)),
    ..of!(a_joiner_never_gets_its_view)
};
/// A live member's port refuses connections for a moment. The member must stay.
const CLOSED: Workload = Workload {
    aim: Some(("a closed port removes nobody", somebody_was_removed)),
    ..of!(a_port_is_closed_for_a_moment)
};

// The names under which invariants report a violation. They are keys in the JSON report, so they
// never change.

/// Paxos: only the leader may skip phase 1, and no proposer sends two values under one ballot.
const ONE_VALUE: &str = "only the coordinator proposes unasked, and a ballot has one value";
/// No member runs two liveness checks of one suspect at once.
const ONE_CHECK: &str = "one final check of a member at a time";
/// A live member that is declared dead or expelled soon loses its lease.
const SOON: &str = "who is out by a verdict or an order is isolated soon";
/// Only a member's own, new message counts as its sign of life.
const FIRST_HAND: &str = "contact is first-hand and new";
/// A member that hears no peer, or has lost its majority, suspects no other.
const JUDGE: &str = "who accuses can judge";
/// Each removal records the checks and votes that justify it.
const EVIDENCE: &str = "every removal has its evidence";
/// A liveness check's result matches the answers and the silence that it saw.
const FOLLOWS: &str = "a verdict follows from what was found";
/// Members agree on each numbered version of the member list (view).
const ONE_VIEW: &str = "no number names two views";
/// A silent member stops acting for the cluster before the others remove it.
const ISOLATED: &str = "the lease ends before the removal";
/// A vote to remove a member waits until the voter's acks extend its lease no more.
const HONEST: &str = "fences are honest";
/// Each view needs the votes of a majority in the view before it (its base).
const MAJORITY: &str = "only a majority of the base decides";
/// Every survivor drops a dead member by the promised deadline.
const IN_TIME: &str = "who dies is out in time";
/// After the last fault, all live members soon form one cluster.
const PROGRESS: &str = gms_sim::invariants::PROGRESS;
/// An old cluster and its replacement never hold leases at once.
const ONE_ACTS: &str = "one cluster acts at a time";
/// No two processes hold one distributed lock (role) at once.
const ONE_OWNER: &str = "a role has one owner at a time";
/// A new cluster's fencing tokens are larger than the old one's.
const TOKENS: &str = "tokens grow from one cluster to the next";

/// At least one case for each fault that is neither masked nor left to `verdict.rs`.
pub(crate) static CASES: &[Case] = &[
    // Failure detection: signs of life, suspicions and the final check.
    case(&[HearsayIsContact], of!(leavers_kept_it_connected), 8, FIRST_HAND),
    case(&[StaleIsContact], of!(a_joiner_missed_its_time), 8, FIRST_HAND),
    case(&[ClearedIsForgotten], of!(|seed| timed(seed, &[Row::FalseSuspicions])), 8, IN_TIME),
    case(&[IsolatedAccuses], of!(stays_behind_with_friends), 8, JUDGE),
    case(&[AliveIsIgnored], of!(cleared_before_it_died), 8, FOLLOWS),
    case(&[OneRefusalIsProof], of!(one_is_refused), 8, FOLLOWS),
    case(&[HintIsRefusal], of!(only_the_checker_is_near), 2, "which has refused nobody else"),
    case(&[OneEarlyRefusalSuffices], of!(a_kill_without_icmp), 2, "without a recheck"),
    case(&[ResetIsRefusal], of!(silent_and_broken), 8, "who is taken for gone is gone"),
    case(&[VerdictBeforeR], of!(lost_after_another), 8, FOLLOWS),
    case(&[ChecksReplaceEachOther], of!(leavers_kept_it_connected), 8, ONE_CHECK),
    case(&[PauseUnnoticed], of!(coordinator_pauses), 8, "pauses are noticed"),
    case(&[DeafAccuses], of!(the_middle_of_a_star), 8, JUDGE),
    case(&[AcceptedIsAlive], of!(lost_host), 8, IN_TIME),
    case(&[QuietIsLate], of!(|seed| timed(seed, &[Row::LostHost])), 8, "has not warned of"),
    case(
        &[QuietListsStayHome],
        of!(|seed| Scenario { members: 36, ..timed(seed, &[Row::LostHost]) }),
        2,
        "has not warned of",
    ),
    case(&[OneListSuffices], of!(one_voter_misses_a_member), 2, "warns of the healthy"),
    case(&[QuietAfterOwnPause], of!(coordinator_pauses), 8, "warns of the healthy"),
    // Consensus on the member list, leases, and votes for removals.
    case(&[ValueChanges], of!(parted_between_vote_and_view), 8, ONE_VALUE),
    case(&[PromiseForgotten], of!(a_proposal_comes_after_the_promise), 16, ONE_VIEW),
    case(&[AcceptedForgotten], of!(parted_between_vote_and_view), 60, ONE_VIEW),
    case(&[OneVoteDecides], of!(stays_behind_with_friends), 12, MAJORITY),
    case(&[LeaversLetGoEarly], of!(leavers_kept_it_connected), 8, "who leaves is let go by a majority"),
    case(&[BehindForEver, UnfinishedUnsaid], of!(stays_behind_with_friends), 8, PROGRESS),
    case(&[NoRemovalVotes], of!(stays_behind_with_friends), 8, EVIDENCE),
    case(&[SuspectVotes], of!(stays_behind_with_friends), 8, EVIDENCE),
    case(&[AcceptedIgnored], of!(parted_between_vote_and_view), 60, ONE_VIEW),
    case(&[HalfIsMajority], of!(even_split), 8, MAJORITY),
    case(&[AckCountsFromArrival], of!(acks_come_late), 8, ISOLATED),
    case(&[OtherAcceptedCounts], of!(expelled_among_laggards), 60, SOON),
    case(&[VictimStaysConnected], of!(buried_and_asked), 40, "who votes itself out is isolated"),
    case(&[ExcludedGoesOn], of!(parted_between_vote_and_view), 8, "nobody speaks after its end"),
    case(&[RemovalVoteBeforeR], of!(stays_behind_with_friends), 8, HONEST),
    case(&[AckNotWaitedFor], of!(stays_behind_with_friends), 8, HONEST),
    case(&[NoHold], DEAF, 8, "who hears nobody is out in time"),
    // The first day that shows it does so by the suspect's lease, and not by a vote.
    case(&[RemovalVoteTakenBack], MIXED, 200, ISOLATED),
    case(&[AckAfterGrant], of!(parted_between_vote_and_view), 8, HONEST),
    case(&[RemovalVotesOutliveBase], of!(views_change_while_votes_come), 12, "fences count in their base"),
    case(&[OneLookIsEnough], CLOSED, 8, "a closed port removes nobody"),
    case(&[StoppedClockUnnoticed], of!(a_machine_is_moved), 8, ISOLATED),
    // Replacing a cluster or its leader. A new cluster first waits until old leases end.
    case(&[NeverAbandons], of!(a_majority_restarts), 8, PROGRESS),
    case(&[NoStartupGrace], of!(a_majority_restarts_apart), 8, ONE_ACTS),
    case(&[JoinersSkipGrace], of!(a_majority_restarts_apart), 8, ONE_ACTS),
    case(&[OldAcksEndGrace], of!(founded_twice_within_a_grace_period), 24, TOKENS),
    case(&[IdleCoordinatorStays], IDLE, 8, "an idle coordinator is succeeded"),
    case(&[EpochWithoutClock], of!(a_majority_restarts), 8, TOKENS),
    case(&[KnownTokensForgotten], of!(clocks_go_back), 8, TOKENS),
    // Roles. A turn is one period of ownership.
    case(&[UsedTurnsBeginAgain], SINGLE, 200, ONE_OWNER),
    case(&[RemovedHasStopped], MIXED, 400, ONE_OWNER),
    case(&[ShardsMoveUnasked], MIXED, 200, ONE_OWNER),
    case(&[SharesStayUneven], MIXED, 200, "shards are spread evenly where all is well"),
    case(&[JoinersLive], LARGE, 8, "who never got its view is out after R"),
    // Clients, which hold roles through a member.
    case(&[TimeOutlastsLease], of!(member_is_cut_off), 16, ONE_OWNER),
    case(&[TimeCountsFromAnswer], of!(answers_are_late), 60, ONE_OWNER),
    case(&[ClientsStopAtOnce], of!(member_leaves), 8, ONE_OWNER),
    case(&[HangUpIsDeath], of!(connection_breaks), 8, ONE_OWNER),
    case(&[ClientsDieWithMember], of!(member_crashes), 8, ONE_OWNER),
    case(&[AnySecretReleases], of!(member_crashes), 8, ONE_OWNER),
    case(&[WordOutlivesTurn], of!(member_restarts_and_the_next_crashes), 8, ONE_OWNER),
    case(&[ReleaseIgnoresToken], of!(turns_are_short), 8, ONE_OWNER),
    // Cron jobs. A slot is a scheduled time.
    case(&[PrioritiesIgnored], of!(job_moves), 8, "a role goes to its best fit candidate"),
    case(&[OwnersClockDecides], of!(job_moves), 16, "a slot starts before it is due"),
    case(&[OwnClockIsClusterTime], of!(clock_is_ahead), 4, "a slot starts before it is due on a majority"),
    case(&[MissedSlotsUncounted], of!(job_moves), 16, "the counts don't add up"),
    case(&[OneSnapshotIsEnough], of!(a_stale_snapshot_is_left), 8, "began after"),
    case(&[RunsDontWaitForDisks], of!(power_fails_before_sync), 16, "began after"),
    case(&[VotesAreNotKept], of!(only_a_vote_is_left), 24, "began after"),
    case(&[TroublesGoWithDetails], PROGRAMS, 1, "a host that has its program"),
    case(&[RetriesNeverEnd], of!(always_fails), 2, "not wait for its delay"),
    case(&[LateSlotsStart], of!(workers_return_late), 2, "started too late"),
    case(&[FailedNoticeIsDropped], of!(always_fails), 2, "no hook has reported"),
    case(&[HooklessOwnersDropNotices], of!(the_hook_is_away), 2, "no hook has reported"),
    case(&[PauseHoldsManualRuns], of!(run_during_pause), 2, "never started"),
    case(&[ResultsRenewAlarms], of!(acknowledged_during_run), 2, "an acknowledged alarm has returned"),
    case(&[ResultsAreSentOnce], of!(entries_get_lost), 4, "runs follow their job's options"),
    case(&[OrdersDontWaitForDisks], of!(power_cut_after_pause), 16, "a confirmed pause is lost"),
    case(&[AlarmsWaitForRun], of!(run_hangs), 2, "reported Missed"),
    case(&[GapsAreSilent], of!(seed_stays_down), 2, "reported Gap"),
    case(&[GapsLastUntilRestore], of!(seed_stays_down), 2, "no older cluster can have run"),
    case(&[ChangesDropDueSlots], of!(changed_while_due), 2, "neither run nor counted"),
    case(&[PausesDropDueSlots], of!(paused_while_due), 2, "neither run nor counted"),
    case(&[AlarmsWaitForRun], CRONTABS, 100, "reported Missed"),
    case(&[ChangesDropDueSlots], CRONTABS, 100, "neither run nor counted"),
    case(&[LateOrdersLand], of!(resume_comes_late), 3, "a confirmed pause is lost"),
    case(&[LateOrdersLand], of!(run_comes_late), 3, "has landed after a later order"),
    case(&[LateOrdersLand], CRONTABS, 100, "a confirmed order holds"),
    case(&[StuckOwnersStay], of!(owner_gets_no_connections), 2, "an owner that can't work gives way"),
    case(&[StuckOwnersStay], CRONTABS, 100, "an owner that can't work gives way"),
    case(&[EditsRunTwice], of!(unnamed_line_is_edited), 3, "an edit runs nothing twice"),
    case(&[EditsRunTwice], CRONTABS, 100, "an edit runs nothing twice"),
    case(&[RetryKeepsAttempt], of!(job_moves), 16, "began after"),
    case(&[TurnsForgetProgress], of!(job_moves), 8, "the counts don't add up"),
    // A half-right `--join` founds a second cluster.
    case(&[ShortListsFound], SETTINGS, 60, ONE_ACTS),
    case(&[MajoritiesFoundNewLists], SETTINGS, 200, ONE_ACTS),
    case(&[StayingOutStopsNobody], SETTINGS, 400, "no host acts alone"),
    // Replicas, whose cluster chooses its own voters.
    case(&[AddressesAreSeats], replicas!("addresses-are-reused"), 4, ONE_ACTS),
    case(&[AnswersBeforeSync], replicas!("voters-cannot-store-the-call"), 4, ONE_ACTS),
    case(&[AnyListAgrees], replicas!("voters-cannot-store-the-call"), 4, ONE_ACTS),
    case(&[CallNamesFounder], replicas!("voters-cannot-store-the-call"), 4, ONE_ACTS),
    case(&[ListKeepsItsStamp], replicas!("a-list-is-left-behind"), 4, ONE_ACTS),
    case(&[ChangesBeforeSync], replicas!("leavers-keep-the-old-list"), 4, ONE_ACTS),
    case(&[StampBeforeToken], replicas!("one-voter-stores-a-stamp"), 16, TOKENS),
    case(&[FullDiskBlocksList], replicas!("a-full-voter-leaves", ends_without_voters), 2, "voters"),
    case(&[FormerVotersForget], replicas!("the-last-voter-is-lost", ends_without_the_pause), 2, "pause"),
    case(&[IntactMajorityStartsOver], replicas!("an-operator-overtakes-dns", leaves_a_gap), 2, "gap"),
    case(&[SnapshotsOfOneListOnly], replicas!("power-fails-in-a-step", leaves_a_gap), 2, "gap"),
    case(&[NoHandover], replicas!("most-voters-leave"), 4, "replicas only came and left"),
    case(&[RollCallSkipsLag], replicas!("dns-shows-the-past"), 4, ONE_ACTS),
    case(&[SlowLookupsSeemFresh], replicas!("a-lookup-takes-long"), 4, ONE_ACTS),
    case(&[RollCallSkipsSilent], replicas!("newcomers-are-cut-off"), 4, ONE_ACTS),
    case(&[StoredListSkipsRollCall], replicas!("old-directories-return"), 4, ONE_ACTS),
    case(&[NewcomersVoteForRemoval], replicas!("new-voters-never-heard-it"), 4, ISOLATED),
    case(&[NewerAcksCount], replicas!("former-voters-still-ack"), 12, ISOLATED),
    case(&[SeatsAreSwapped], replicas!("old-voters-miss-the-result"), 4, ISOLATED),
    case(&[StampBeforeToken], REPLICAS, 2_000, TOKENS),
    case(&[FullDiskBlocksList], REPLICAS, 100, PROGRESS),
    case(&[FormerVotersForget], REPLICAS, 600, "no gap shows it"),
    case(&[IntactMajorityStartsOver], REPLICAS, 600, "remember them"),
    case(&[VotesAhead], replicas!("a-voter-lags-behind"), 4, ONE_VIEW),
];

/// A fault that the simulated clusters survive, because another rule covers for the broken one.
pub(crate) struct Masked {
    pub(crate) fault: Planted,
    /// That other rule, by its number in `docs/protocol.md`.
    pub(crate) by_rule: &'static str,
    /// A workload close to the broken rule. It must pass with the fault planted.
    pub(crate) workload: Workload,
}

pub(crate) static MASKED: &[Masked] = &[
    // A member that missed a view learns of it in two ways. A case above breaks both.
    Masked { fault: BehindForEver, by_rule: "vw-23", workload: of!(stays_behind_with_friends) },
    Masked { fault: UnfinishedUnsaid, by_rule: "vw-4", workload: of!(stays_behind_with_friends) },
    // A voter that hears the suspect still withholds its removal vote, so the suspect stays.
    // The unit tests of removal votes find this fault.
    Masked { fault: HeardUntold, by_rule: "st-4", workload: of!(stays_behind_with_friends) },
    // A new cluster waits out the old leases, even if a stale response helped to bootstrap it.
    Masked { fault: HeardIsAnswered, by_rule: "st-7", workload: of!(a_majority_restarts_apart) },
    // Seeds with different lists don't bootstrap a cluster together, so a stale list only delays
    // it.
    Masked { fault: ListsWithoutStamps, by_rule: "st-5", workload: of!(a_majority_restarts) },
    // A member's timer ends the lease before a late ack can extend it. The unit tests of leases
    // find this fault.
    Masked { fault: LeaseResumes, by_rule: "st-3", workload: of!(acks_come_late) },
    // A role passes on only after its owner has stopped or lost its lease. The unit tests of turns
    // find this fault.
    Masked { fault: VoterKeepsItsTurn, by_rule: "ro-6", workload: of!(job_moves) },
];
