//! The reasons for which an invariant may skip a check.
//!
//! Many promises hold only under conditions, such as a running majority of the voters. When a
//! condition fails, the invariant counts the case under one of these reasons. A report's JSON has
//! their names in snake case. T is the member timeout.

use serde::{Deserialize, Serialize};

/// Why an invariant did not judge a case.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize, strum::Display)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Exemption {
    /// A member's clock stood still.
    ///
    /// This ends with the first ack that shows the gap, or 2 T after the member wakes.
    #[strum(to_string = "a member's clock stood still")]
    StoppedClock,
    /// A firewall or a dead proxy refused connections to a living member.
    ///
    /// The refusal must come during the final check, or at most T before it. It excuses the
    /// removal, except under `strict`.
    #[strum(to_string = "a firewall or a dead proxy refused connections to a living member")]
    FalseRefusal,
    /// Two clusters were started with different seed lists.
    ///
    /// The lists must differ in more than one entry.
    #[strum(to_string = "two clusters were started with different seed lists")]
    DistantLists,
    /// Only a minority of the seeds heard the removed member.
    #[strum(to_string = "only a minority of the seeds heard the removed member")]
    HeardByMinority,
    /// The network was cut, blocked, slow or very lossy.
    ///
    /// A warning needs only the link between its two members, and other checks the whole network.
    /// For a lost member, the 2.5 T before the loss count too.
    #[strum(to_string = "the network was cut, blocked, slow or very lossy")]
    BadNetwork,
    /// A process got too little processor time.
    #[strum(to_string = "a process got too little processor time")]
    Starved,
    /// A member's watchdog reported its application as hung.
    #[strum(to_string = "a member was sick")]
    Sick,
    /// No majority of the voters was running.
    ///
    /// For a lost member, only voters that still run at the deadline count.
    #[strum(to_string = "no majority of the seeds was running")]
    NoMajority,
    /// The cluster was still recovering from the last fault.
    #[strum(to_string = "the cluster was still recovering from the last fault")]
    Settling,
    /// A removed member was waiting to rejoin, or had just begun to.
    ///
    /// The member has 5 T from the end of its wait. The others are checked meanwhile.
    #[strum(to_string = "a removed member was waiting to rejoin, or had just begun to")]
    Rejoining,
    /// A process had a seed list that the cluster refuses.
    #[strum(to_string = "a process had a seed list that the cluster refuses")]
    WrongList,
    /// The lost member came back.
    #[strum(to_string = "the lost member came back")]
    Returned,
    /// Members were coming or going at the same time.
    ///
    /// For a schedule, its text or the fixed seeds changed with the founding.
    #[strum(to_string = "members were coming or going at the same time")]
    Churn,
    /// Other members were lost at another moment or in another way.
    ///
    /// Only the stopwatch times such losses.
    #[strum(to_string = "other members were lost at another moment or in another way")]
    OtherLosses,
    /// No closed or refused connection could reveal the crash at once.
    ///
    /// The time limit for a lost host is still checked.
    #[strum(to_string = "nothing could show the crash at once")]
    NoSign,
    /// Packets were being lost.
    ///
    /// Mild loss turns off the deadline for crashes and most checks of warnings. Below T = 5 s, it
    /// also allows a lease to lapse and the coordinator to change.
    #[strum(to_string = "packets were being lost")]
    PacketLoss,
    /// The run ended before the deadline.
    #[strum(to_string = "the run ended before the deadline")]
    RunEnded,
    /// The observing member had been paused.
    ///
    /// A pause moves its last contacts forward (fd-26).
    #[strum(to_string = "the observing member had been paused")]
    Paused,
    /// The member that confirmed a graceful leave was leaving too.
    #[strum(to_string = "the member that sent the view was leaving too")]
    SenderLeaves,
    /// The simulator could not see the step before.
    ///
    /// No member reported the previous view, a member skipped views, a proposer voted for its own
    /// proposal, or an accuser never heard the accused.
    #[strum(to_string = "the simulator could not see the step before")]
    Unobserved,
    /// A process had settings that the cluster refuses.
    #[strum(to_string = "a process had settings that the cluster refuses")]
    WrongSettings,
    /// No majority of the voters was running with a right wall clock.
    ///
    /// Right means within T/2 of the true time. A schedule must still not start a time early.
    #[strum(to_string = "no majority of the seeds was running with a right wall clock")]
    WrongClocks,
    /// No seed of a new cluster remembered the schedule.
    ///
    /// No voter with an intact snapshot was back in time, or several clusters were founded in a
    /// row.
    #[strum(to_string = "no seed of the new cluster remembered the schedule")]
    #[serde(rename = "no_memo")]
    NoSnapshot,
    /// A new cluster was waiting for snapshots, or a disk was full.
    ///
    /// This counts only while status names that problem.
    #[strum(to_string = "the schedule was waiting for memos or disks")]
    #[serde(rename = "awaits_memos")]
    AwaitsSnapshots,
    /// No seed of a new cluster had, stored or remembered the member timeout.
    ///
    /// For the old T, two clusters may then act.
    #[strum(to_string = "no seed of the new cluster knew the member timeout")]
    ForgottenTiming,
    /// Hosts had different lines for a job.
    ///
    /// Priorities, preemption and health checks may differ. An edited line counts until its last
    /// run has ended.
    #[strum(to_string = "hosts had different lines for the job")]
    UnequalFiles,
    /// A worker was in trouble, or none could run the schedule.
    #[strum(to_string = "a worker was in trouble, or none could run the schedule")]
    NoWorker,
    /// An operator made the cluster forget the job.
    ///
    /// The job may lose its pause and its counts, but not after a later command was confirmed.
    #[strum(to_string = "an operator made the cluster forget the job")]
    Forgotten,
    /// A host or a line was not part of the cluster's record of the crontab.
    ///
    /// A worker's host had no name, a line was a service, or there were more than 16 names.
    #[strum(to_string = "a host or a line was outside the record of the crontab")]
    Unlisted,
    /// All hosts of a list that had worked, or of a new one, listed only each other.
    #[strum(to_string = "the voters of a second cluster listed only each other")]
    WholeNewList,
    /// The voters of two clusters had the same `--join`, but some had stored another list.
    #[strum(to_string = "a state directory had another list than --join")]
    StoredList,
    /// A process joined the other of two neighbouring clusters, to which a list led it.
    #[strum(to_string = "a list named a host of the neighbouring cluster")]
    ListsNeighbour,
}

impl Exemption {
    /// Exempts a case if `applies`, for use with `?`.
    pub(crate) const fn when(self, applies: bool) -> Result<(), Self> {
        if applies { Err(self) } else { Ok(()) }
    }
}
