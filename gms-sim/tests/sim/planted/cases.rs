//! Which fault what workload brings to light, and what notices it.

use gms_core::protocol::planted::Planted::{self, *};
use gms_sim::{Scenario, World, mixed};

use crate::jobs;

use super::{clients, restarts, scripts};

/// What should come about, and whether it did not.
type Aim = (&'static str, fn(&World) -> bool);

/// Scenarios from seeds.
#[derive(Clone, Copy)]
pub(crate) struct Workload {
    pub(crate) name: &'static str,
    pub(crate) scenario: fn(u64) -> Scenario,
    /// What should come about beside the invariants, and whether it did not; looked at every simulated second.
    pub(crate) aim: Option<Aim>,
}

/// A fault that is caught.
#[derive(Clone, Copy)]
pub(crate) struct Case {
    pub(crate) faults: &'static [Planted],
    pub(crate) workload: &'static Workload,
    /// Some of the seeds from 0 up to this one must break the invariant: several times what was measured.
    pub(crate) seeds: u64,
    pub(crate) caught_by: &'static str,
}

const fn plain(name: &'static str, scenario: fn(u64) -> Scenario) -> Workload {
    Workload { name, scenario, aim: None }
}

const fn case(
    faults: &'static [Planted],
    workload: &'static Workload,
    seeds: u64,
    caught_by: &'static str,
) -> Case {
    Case { faults, workload, seeds, caught_by }
}

pub(crate) static MIXED: Workload = plain("mixed", mixed::scenario);
pub(crate) static SINGLE: Workload =
    plain("mixed without shards", |seed| Scenario { shards: 0, ..mixed::scenario(seed) });
pub(crate) static CRONTABS: Workload = plain("crontabs", mixed::crontabs);
static GAP: Workload = plain("a seed stays down", jobs::seed_stays_down);
static JOB: Workload = plain("a scheduled job moves", clients::job_moves);
static FAST_CLOCK: Workload = plain("the coordinator's clock is ahead", clients::clock_is_ahead);
static SPLIT: Workload = plain("even split", scripts::even_split);
static LEAVERS: Workload = plain("leavers kept it connected", scripts::leavers_kept_it_connected);
static JOINER: Workload = plain("a joiner missed its time", scripts::a_joiner_missed_its_time);
static PARTED: Workload = plain("parted between vote and view", scripts::parted_between_vote_and_view);
static BEHIND: Workload = plain("stays behind with friends", scripts::stays_behind_with_friends);
static CLEARED: Workload = plain("cleared before it died", scripts::cleared_before_it_died);
static LATE: Workload = plain("echoes come late", scripts::echoes_come_late);
static EXPELLED: Workload = plain("expelled among laggards", scripts::expelled_among_laggards);
static BURIED: Workload = plain("buried and asked", scripts::buried_and_asked);
static VIEWS: Workload = plain("views change while votes come", scripts::views_change_while_votes_come);
static BROKEN: Workload = plain("silent and broken", scripts::silent_and_broken);
static LOST: Workload = plain("a lost host", scripts::lost_host);
static BESIDE: Workload = plain("lost after another", scripts::lost_after_another);
static STAR: Workload = plain("the middle of a star", scripts::the_middle_of_a_star);
static PAUSES: Workload = plain("a coordinator pauses", scripts::coordinator_pauses);
static DEAF: Workload = Workload {
    name: "deaf",
    scenario: scripts::deaf,
    aim: Some(("who hears nobody is out in time", scripts::deaf_is_still_in)),
};

static RESTARTS: Workload = plain("a majority restarts", restarts::a_majority_restarts);
static APART: Workload = plain("a majority restarts apart", restarts::a_majority_restarts_apart);
static BACK: Workload = plain("clocks go back", restarts::clocks_go_back);
static TWICE: Workload = plain("founded twice within a rest", restarts::founded_twice_within_a_rest);
static MOVED: Workload = plain("a machine is moved", restarts::a_machine_is_moved);
static REFUSED: Workload = plain("one is refused", restarts::one_is_refused);
static STREAMS: Workload = Workload {
    name: "the coordinator has no streams",
    scenario: restarts::the_coordinator_has_no_streams,
    aim: Some(("an idle coordinator is succeeded", restarts::the_dead_is_still_in)),
};
static LARGE: Workload = Workload {
    name: "a joiner never gets its view",
    scenario: restarts::a_joiner_never_gets_its_view,
    aim: Some(("who never got its view is out after R", restarts::the_joiner_stays)),
};
static CLOSED: Workload = Workload {
    name: "a port is closed for a moment",
    scenario: restarts::a_port_is_closed_for_a_moment,
    aim: Some(("a closed port removes nobody", restarts::somebody_was_removed)),
};

static CUT_OFF: Workload = plain("a client's member is cut off", clients::member_is_cut_off);
static LATE_ANSWERS: Workload = plain("a client's answers are late", clients::answers_are_late);
static CRASHES: Workload = plain("a client's member crashes", clients::member_crashes);
static IN_TURN: Workload =
    plain("two clients lose their members in turn", clients::member_restarts_and_the_next_crashes);
static STALE: Workload = plain("a stale seed is the only one left", clients::a_stale_memo_is_left);
static UNSYNCED: Workload = plain("the power fails before a sync", clients::power_fails_before_sync);
static VOTE: Workload = plain("a run is known only by a vote", clients::only_a_vote_is_left);

static FAILS: Workload = plain("a job always fails", jobs::always_fails);
static BY_HAND: Workload = plain("a paused job is run by hand", jobs::run_during_pause);
static LOST_ENTRIES: Workload = plain("entries get lost", jobs::entries_get_lost);
static POWER_CUT: Workload = plain("the power fails after a pause", jobs::power_cut_after_pause);
static DUE_CHANGED: Workload = plain("a late job gets another schedule", jobs::changed_while_due);
static DUE_PAUSED: Workload = plain("a late job is paused", jobs::paused_while_due);

/// Names of invariants that several cases break.
const FIRST_HAND: &str = "contact is first-hand and new";
const JUDGE: &str = "who accuses can judge";
const EVIDENCE: &str = "every removal has its evidence";
const FOLLOWS: &str = "a verdict follows from what was found";
const ONE_VIEW: &str = "no number names two views";
const ISOLATED: &str = "the lease ends before the removal";
const HONEST: &str = "fences are honest";
const MAJORITY: &str = "only a majority of the base decides";
const PROGRESS: &str = gms_sim::invariants::PROGRESS;
const ONE_ACTS: &str = "one cluster acts at a time";
const ONE_OWNER: &str = "a role has one owner at a time";
const TOKENS: &str = "tokens grow from one cluster to the next";

/// One for each fault that is not masked.
pub(crate) static CASES: &[Case] = &[
    case(&[HearsayIsContact], &LEAVERS, 8, FIRST_HAND),
    case(&[StaleIsContact], &JOINER, 8, FIRST_HAND),
    case(&[ClearedIsForgotten], &CLEARED, 24, PROGRESS),
    case(&[IsolatedAccuses], &BEHIND, 8, JUDGE),
    case(&[AliveIsIgnored], &CLEARED, 8, FOLLOWS),
    case(&[OneRefusalIsProof], &REFUSED, 8, EVIDENCE),
    case(&[ResetIsRefusal], &BROKEN, 8, "who is taken for gone is gone"),
    case(&[VerdictBeforeR], &BESIDE, 8, FOLLOWS),
    case(&[ChecksReplaceEachOther], &LEAVERS, 8, "one final check of a member at a time"),
    case(&[PauseUnnoticed], &PAUSES, 8, "pauses are noticed"),
    case(&[DeafAccuses], &STAR, 8, JUDGE),
    case(&[AcceptedIsAlive], &LOST, 8, "who dies is out in time"),
    case(&[ValueChanges], &PARTED, 8, "only the coordinator proposes unasked, and a ballot has one value"),
    case(&[PromiseForgotten], &MIXED, 40, ONE_VIEW),
    case(&[AcceptedForgotten], &PARTED, 60, ONE_VIEW),
    case(&[OneVoteDecides], &BEHIND, 12, MAJORITY),
    case(&[LeaversLetGoEarly], &LEAVERS, 8, "who leaves is let go by a majority"),
    case(&[BehindForEver, UnfinishedUnsaid], &BEHIND, 8, PROGRESS),
    case(&[NoFences], &BEHIND, 8, EVIDENCE),
    case(&[SuspectVotes], &BEHIND, 8, EVIDENCE),
    case(&[AcceptedIgnored], &PARTED, 60, ONE_VIEW),
    case(&[HalfIsMajority], &SPLIT, 8, MAJORITY),
    case(&[EchoCountsFromArrival], &LATE, 8, ISOLATED),
    case(&[OtherAcceptedCounts], &EXPELLED, 60, "who is out by a verdict or an order is isolated soon"),
    case(&[VictimStaysConnected], &BURIED, 40, "who votes itself out is isolated"),
    case(&[ExcludedGoesOn], &PARTED, 8, "nobody speaks after its end"),
    case(&[FenceBeforeR], &BEHIND, 8, HONEST),
    case(&[EchoNotWaitedFor], &BEHIND, 8, HONEST),
    case(&[NoHold], &DEAF, 8, "who hears nobody is out in time"),
    case(&[FenceTakenBack], &MIXED, 200, HONEST),
    case(&[EchoAfterGrant], &PARTED, 8, HONEST),
    case(&[FencesOutliveBase], &VIEWS, 12, "fences count in their base"),
    case(&[OneLookIsEnough], &CLOSED, 8, "a closed port removes nobody"),
    case(&[StoppedClockUnnoticed], &MOVED, 8, ISOLATED),
    case(&[NeverLetsGo], &RESTARTS, 8, PROGRESS),
    case(&[NoRest], &APART, 8, ONE_ACTS),
    case(&[JoinersDontRest], &APART, 8, ONE_ACTS),
    case(&[OldEchoesEndRest], &TWICE, 24, TOKENS),
    case(&[IdleCoordinatorStays], &STREAMS, 8, "an idle coordinator is succeeded"),
    case(&[EpochWithoutClock], &RESTARTS, 8, TOKENS),
    case(&[KnownTokensForgotten], &BACK, 8, TOKENS),
    case(&[UsedTurnsBeginAgain], &SINGLE, 200, ONE_OWNER),
    case(&[RemovedHasStopped], &MIXED, 400, ONE_OWNER),
    case(&[ShardsMoveUnasked], &MIXED, 200, ONE_OWNER),
    case(&[SharesStayUneven], &MIXED, 200, "shards are spread evenly where all is well"),
    case(&[JoinersLive], &LARGE, 8, "who never got its view is out after R"),
    case(&[TimeOutlastsLease], &CUT_OFF, 16, ONE_OWNER),
    case(&[TimeCountsFromAnswer], &LATE_ANSWERS, 60, ONE_OWNER),
    case(&[ClientsStopAtOnce], &plain("a client's member leaves", clients::member_leaves), 8, ONE_OWNER),
    case(&[HangUpIsDeath], &plain("a client's connection breaks", clients::connection_breaks), 8, ONE_OWNER),
    case(&[ClientsDieWithMember], &CRASHES, 8, ONE_OWNER),
    case(&[AnySecretReleases], &CRASHES, 8, ONE_OWNER),
    case(&[WordOutlivesTurn], &IN_TURN, 8, ONE_OWNER),
    case(&[ReleaseIgnoresToken], &plain("clients' turns are short", clients::turns_are_short), 8, ONE_OWNER),
    case(&[PrioritiesIgnored], &JOB, 8, "a role goes to its best fit candidate"),
    case(&[OwnersClockDecides], &JOB, 16, "a slot starts before it is due"),
    case(&[OwnClockIsClusterTime], &FAST_CLOCK, 4, "a slot starts before it is due on a majority"),
    case(&[MissedSlotsUncounted], &JOB, 16, "the counts don't add up"),
    case(&[OneMemoIsEnough], &STALE, 8, "began after"),
    case(&[RunsDontWaitForDisks], &UNSYNCED, 16, "began after"),
    case(&[VotesAreNotKept], &VOTE, 24, "began after"),
    case(&[RetriesNeverEnd], &FAILS, 2, "not wait for its delay"),
    case(&[LateSlotsStart], &plain("workers return late", jobs::workers_return_late), 2, "started too late"),
    case(&[FailedNoticeIsDropped], &FAILS, 2, "no hook has reported"),
    case(&[PauseHoldsManualRuns], &BY_HAND, 2, "never started"),
    case(&[ResultsAreSentOnce], &LOST_ENTRIES, 4, "runs follow their job's options"),
    case(&[OrdersDontWaitForDisks], &POWER_CUT, 16, "a confirmed pause is lost"),
    case(&[AlarmsWaitForRun], &plain("a run hangs", jobs::run_hangs), 2, "reported Missed"),
    case(&[GapsAreSilent], &GAP, 2, "reported Gap"),
    case(&[GapsLastUntilRestore], &GAP, 2, "no older cluster can have run"),
    case(&[ChangesDropDueSlots], &DUE_CHANGED, 2, "neither run nor counted"),
    case(&[PausesDropDueSlots], &DUE_PAUSED, 2, "neither run nor counted"),
    case(&[AlarmsWaitForRun], &CRONTABS, 100, "reported Missed"),
    case(&[ChangesDropDueSlots], &CRONTABS, 100, "neither run nor counted"),
    case(&[RetryKeepsAttempt], &JOB, 16, "began after"),
    case(&[TurnsForgetProgress], &JOB, 8, "the counts don't add up"),
];

/// A fault that the simulated clusters survive, because another rule covers for the broken one.
pub(crate) struct Masked {
    pub(crate) fault: Planted,
    /// That other rule, by its number in `docs/protocol.md`.
    pub(crate) by_rule: &'static str,
    /// A workload close to the broken rule. It must pass with the fault planted.
    pub(crate) workload: &'static Workload,
}

pub(crate) static MASKED: &[Masked] = &[
    // A member that missed a view learns of it in two ways. A case above breaks both.
    Masked { fault: BehindForEver, by_rule: "vw-23", workload: &BEHIND },
    Masked { fault: UnfinishedUnsaid, by_rule: "vw-4", workload: &BEHIND },
    // A voter that hears the suspect still withholds its removal vote, so the suspect stays.
    // The unit tests of removal votes find this fault.
    Masked { fault: HeardUntold, by_rule: "st-4", workload: &BEHIND },
    // A new cluster waits out the old leases, even if a stale response helped to bootstrap it.
    Masked { fault: HeardIsAnswered, by_rule: "st-7", workload: &APART },
    // Seeds with different lists don't bootstrap a cluster together, so a stale list only delays it.
    Masked { fault: ListsWithoutStamps, by_rule: "st-5", workload: &RESTARTS },
    // A new process counts silence from its first view, so it waits anyway before it votes for a
    // removal. The model of removal votes finds the remaining case.
    Masked { fault: NewcomersFence, by_rule: "vw-20", workload: &RESTARTS },
    // A member that sees a newer view number fetches that view long before its lease runs out.
    Masked { fault: NewerEchoesCount, by_rule: "vw-4", workload: &EXPELLED },
    // A member's timer ends the lease before a late ack can extend it. The unit tests of leases
    // find this fault.
    Masked { fault: LeaseResumes, by_rule: "st-3", workload: &LATE },
    // A role passes on only after its owner has stopped or lost its lease. The unit tests of turns
    // find this fault.
    Masked { fault: VoterKeepsItsTurn, by_rule: "ro-6", workload: &JOB },
];
