//! Notices that another directory has taken the state directory's place.
//!
//! A disk may be mounted over it after the start, or somebody deletes or renames it. The member would
//! then overwrite state that it has never read, or keep none. So before each write, and once a second,
//! the writer checks that the path still leads to the file that it has locked.
//!
//! | the new directory has | the member |
//! | --- | --- |
//! | nothing, or a copy of what this process wrote | knows more than the disk, so it writes all again and goes on |
//! | other state | starts again from that, as a new process would |
//! | what a start would refuse | leaves it alone, and reports a failing disk |

use std::io;
use std::ops::RangeInclusive;
use std::time::Duration;

use crate::clock;
use crate::engine::Stored;
use crate::io::Update;
use crate::model::token::Token;
use crate::runtime::drain_file;
use crate::runtime::request::{Request, RequestQueue};
use crate::seeds::SeedName;
use crate::snapshot::Snapshot;
use crate::time::Timestamp;

use super::{LOCK_FILE, OLD_LOCK_FILE, StateDir};

/// The longest time between two checks.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How long the path is left alone after a change. `mv` or `cp` may be about to put a directory there.
/// It is a little shorter than the interval, so that the next idle check ends it.
const SETTLING: Duration = Duration::from_millis(900);

/// Opens the directory at the same path, with the checks of a start.
pub(in crate::runtime) type Opener = Box<dyn Fn() -> io::Result<StateDir> + Send>;

/// What a check has found.
pub(super) enum Place {
    Same,
    /// Nothing may be written now.
    Unusable,
    /// The new directory lacks what this old one had.
    Emptied(Box<StateDir>),
}

#[derive(Clone, Copy)]
enum ReplacementStage {
    InPlace,
    LostAt(Timestamp),
    /// The driver has yet to start again. Until then, its writes are those of the old directory.
    Restarting,
}

/// Follows which directory is at the path.
pub(super) struct DirWatch {
    opener: Opener,
    stage: ReplacementStage,
    /// The token of the first snapshot that was written since the member read its state.
    first_token: Option<Token>,
    /// Whether the member began with an empty directory, and has not started again since.
    began_empty: bool,
    /// The tokens of what it wrote there. An unmount uncovers that directory, which must not win then.
    hidden: Option<RangeInclusive<Token>>,
    /// Why the new directory could not be used at the last try.
    fault: Option<String>,
}

impl DirWatch {
    pub(super) fn new(opener: Opener, dir: &StateDir) -> Self {
        let began_empty = dir.snapshot.is_none();
        Self {
            opener,
            stage: ReplacementStage::InPlace,
            first_token: None,
            began_empty,
            hidden: None,
            fault: None,
        }
    }

    /// The tokens of the snapshots that the member has had in `dir`.
    fn tokens_in(&self, dir: &StateDir) -> Option<RangeInclusive<Token>> {
        let last = dir.snapshot.as_ref()?.token();
        Some(self.first_token.unwrap_or(last)..=last)
    }

    pub(super) fn note_written(&mut self, snapshot: &Snapshot) {
        self.first_token.get_or_insert_with(|| snapshot.token());
    }

    pub(super) const fn resume(&mut self) {
        self.stage = ReplacementStage::InPlace;
    }

    /// Checks `dir`, and changes it to its successor if it has one.
    //= docs/protocol.md#st-28
    pub(super) fn check(&mut self, dir: &mut StateDir, driver: &RequestQueue) -> Place {
        let now = clock::now();
        match self.stage {
            ReplacementStage::InPlace if !dir.is_replaced() => return Place::Same,
            ReplacementStage::InPlace => self.stage = ReplacementStage::LostAt(now),
            ReplacementStage::LostAt(at) if now.since(at) >= SETTLING => return self.follow(dir, driver),
            ReplacementStage::LostAt(_) | ReplacementStage::Restarting => {}
        }
        Place::Unusable
    }

    fn follow(&mut self, dir: &mut StateDir, driver: &RequestQueue) -> Place {
        // The old directory may have come back, and would then seem to be another member's.
        dir.locks = (None, None);
        let path = dir.path().display().to_string();
        let (new, is_known) = match self.open(dir) {
            Ok(opened) => opened,
            Err(error) => {
                let fault = format!("{path} was replaced, and the new directory can't be used: {error}");
                self.report(fault, dir, driver);
                self.stage = ReplacementStage::LostAt(clock::now());
                return Place::Unusable;
            }
        };
        self.fault = None;
        let old = std::mem::replace(dir, new);
        let drains = drain_file::open(dir.path());
        if is_known {
            tracing::warn!(target: "gms::stored_seeds", "{path} was removed or replaced: this member writes its state there again");
            self.stage = ReplacementStage::InPlace;
            return Place::Emptied(Box::new(old));
        }
        tracing::warn!(target: "gms::stored_seeds", "{path} was replaced by a directory with other state: this member leaves its view, and starts again from that");
        self.stage = ReplacementStage::Restarting;
        if std::mem::take(&mut self.began_empty) {
            self.hidden = self.tokens_in(&old);
        }
        self.first_token = None;
        let stored =
            Stored { seeds: dir.stored.clone(), snapshot: dir.snapshot.clone(), seat: dir.seat.clone() };
        let voters = dir.last_addresses.other_voters();
        driver.send(Request::StartAgain(Box::new((stored, voters))));
        driver.send(Request::AdoptDrains(drains));
        Place::Unusable
    }

    /// Opens the successor of `old`, and returns whether the member knows all that is in it.
    fn open(&self, old: &StateDir) -> io::Result<(StateDir, bool)> {
        let mut new = (self.opener)()?;
        let is_known = match &new.snapshot {
            Some(found) => {
                self.tokens_in(old).iter().chain(&self.hidden).any(|it| it.contains(&found.token()))
            }
            None => new.stored.is_none() || new.stored == old.stored,
        };
        let Some(own) = &old.seat else { return Ok((new, is_known)) };
        // A seat must not go with a list that is older than its promises.
        let spare = if is_known {
            own.clone()
        } else {
            SeedName::personal(getrandom::u64().map_err(io::Error::other)?)
        };
        let has_own_seat = new.seat_or(spare)? == *own;
        Ok((new, is_known && has_own_seat))
    }

    fn report(&mut self, fault: String, dir: &StateDir, driver: &RequestQueue) {
        if self.fault.as_ref() == Some(&fault) {
            return;
        }
        // Only the next write of a snapshot takes that report back.
        if dir.snapshot.is_some() {
            driver.send(Request::Update(Update::SnapshotStored(Err(fault.clone()))));
        } else {
            tracing::warn!(target: "gms::stored_seeds", "{fault}");
        }
        self.fault = Some(fault);
    }
}

impl StateDir {
    /// While the lock is open, no other file gets its inode.
    fn is_replaced(&self) -> bool {
        match &self.locks {
            (Some(lock), _) => gms_text::is_rotated(lock, &self.file.with_file_name(LOCK_FILE)),
            (None, Some(lock)) => gms_text::is_rotated(lock, &self.file.with_file_name(OLD_LOCK_FILE)),
            (None, None) => true,
        }
    }
}
