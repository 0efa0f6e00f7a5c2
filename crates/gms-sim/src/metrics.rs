//! Counts what happens in a run: detection times, membership changes, false alarms and traffic.
//!
//! A *view* is one numbered version of the member list. A member is *lost* when it crashes, freezes
//! or drops off the network. A survivor has detected that once it installs a view without the
//! member. `report.rs` summarizes these raw counts.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use gms_core::event::{Event, StopReason, ViewChange};
use gms_core::evidence::Verdict;
use gms_core::member::ClusterId;
use gms_core::trace::StepKind;
use gms_core::{MemberId, Timestamp};

use crate::network::HEADERS_BYTES;
use crate::observe::Look;

/// One survivor's detection of one lost member.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Detection {
    /// The index of the lost process.
    pub lost: usize,
    /// The index of the surviving process.
    pub by: usize,
    /// Time from the loss to the survivor's view.
    pub after: Duration,
}

/// A view that at least one member installed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SeenView {
    /// How many members it has.
    pub members: usize,
    /// When the first of them installed it.
    pub at: Timestamp,
}

/// The counters of one run. They start at time 0 of the scenario.
#[derive(Clone, Debug, Default)]
pub struct Metrics {
    since: Timestamp,
    /// Datagrams sent.
    pub datagrams: u64,
    /// Bytes in those datagrams, including IPv4 and UDP headers.
    pub datagram_bytes: u64,
    /// Frames sent. A frame is a message on a stream.
    pub frames: u64,
    /// Bytes in those frames, without TCP's overhead.
    pub frame_bytes: u64,
    /// One entry for each survivor and each lost member that it dropped.
    pub detections: Vec<Detection>,
    /// The views that anybody installed, by cluster and number.
    pub views: BTreeMap<(ClusterId, u64), SeenView>,
    /// Sizes of all views that anybody ever installed.
    pub sizes: BTreeSet<usize>,
    /// Suspicions, counted only at the member that raised them.
    pub suspicions: u64,
    /// Suspicions of a process that was running on a connected host.
    pub false_suspicions: u64,
    /// Members that the failure detector removed, counted once each.
    pub removals: u64,
    /// Members removed for silence while they were running on a connected host.
    pub removals_of_running: Vec<MemberId>,
    /// Suspicions that ended without a removal, as members saw them.
    pub cleared: u64,
    /// Times a member lost contact with the majority.
    pub isolations: u64,
    /// Times a member learned that it had been removed.
    pub exclusions: u64,
    /// Times a process gave up joining.
    pub joins_failed: u64,
    /// Times a graceful leave timed out.
    pub leaves_timed_out: u64,
    /// Times a member saw the coordinator (leader) change.
    pub coordinator_changes: u64,
    /// When each process first joined, by its index.
    pub joined: BTreeMap<usize, Timestamp>,
    removed: BTreeSet<MemberId>,
}

impl Metrics {
    pub(crate) fn new(since: Timestamp) -> Self {
        Self { since, ..Self::default() }
    }

    /// When counting began.
    pub const fn since(&self) -> Timestamp {
        self.since
    }

    pub(crate) const fn count_datagram(&mut self, bytes: usize) {
        self.datagrams += 1;
        self.datagram_bytes += (bytes + HEADERS_BYTES) as u64;
    }

    pub(crate) const fn count_frame(&mut self, bytes: usize) {
        self.frames += 1;
        self.frame_bytes += bytes as u64;
    }

    pub(crate) fn note(&mut self, look: Look<'_>, by: usize, kind: &StepKind<'_>) {
        let StepKind::Event(event) = kind else { return };
        match event {
            Event::ViewInstalled(change) => self.note_view(look, by, change),
            Event::Joined { .. } => {
                self.joined.entry(by).or_insert(look.now);
            }
            Event::MemberSuspected { member, by: accuser, .. }
                if accuser.id == look.processes[by].member().id =>
            {
                self.suspicions += 1;
                self.false_suspicions += u64::from(runs(look, &member.id));
            }
            Event::MemberCleared { .. } => self.cleared += 1,
            Event::Isolated(_) => self.isolations += 1,
            Event::Excluded { .. } => self.exclusions += 1,
            Event::Stopped { reason: StopReason::JoinFailed(_) } => self.joins_failed += 1,
            Event::Stopped { reason: StopReason::LeaveTimedOut } => self.leaves_timed_out += 1,
            Event::CoordinatorChanged { .. } => self.coordinator_changes += 1,
            _ => {}
        }
    }

    fn note_view(&mut self, look: Look<'_>, by: usize, change: &ViewChange) {
        let view = &change.view;
        let seen = SeenView { members: view.len(), at: look.now };
        self.views.entry((view.cluster(), view.number())).or_insert(seen);
        self.sizes.insert(view.len());
        for removed in &change.crashed {
            let id = removed.member.id;
            if self.removed.insert(id) {
                self.removals += 1;
                if removed.evidence.verdict == Verdict::Silent && runs(look, &id) {
                    self.removals_of_running.push(id);
                }
            }
        }
        let gone = change.crashed.iter().map(|removed| &removed.member).chain(&change.gone);
        for subject in gone {
            let Some(lost) = look.process_of(&subject.id) else { continue };
            let losses = look.truth.losses();
            if let Some(loss) = losses.iter().rev().find(|loss| loss.process == lost) {
                let after = look.now.since(loss.at);
                self.detections.push(Detection { lost, by, after });
            }
        }
    }
}

/// Whether a member's process runs and its host is on the network.
fn runs(look: Look<'_>, id: &MemberId) -> bool {
    look.process_of(id).is_some_and(|index| look.is_present(&look.processes[index]))
}
