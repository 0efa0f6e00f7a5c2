//! A host's default directory, in which a process without a state directory keeps its state (st-27).
//!
//! Nothing waits for these writes, and no promise rests on them. So they take no time here, and the
//! invariants about disks don't see them.

use gms_core::engine::{Setup, Snapshot};
use gms_core::seeds::SeedList;

/// The files of the last process that has used the directory.
#[derive(Debug, Default)]
pub(super) struct DefaultDir {
    /// That process's name and `--join`. Others get a directory of their own.
    key: Option<(Option<String>, SeedList)>,
    pub(super) seeds: Option<SeedList>,
    pub(super) snapshot: Option<Snapshot>,
}

impl DefaultDir {
    /// Gives a starting process what it finds.
    pub(super) fn open(&mut self, setup: &mut Setup) {
        let key = Some((setup.name.clone(), setup.config.seeds.clone()));
        if key != self.key {
            *self = Self { key, ..Self::default() };
        }
        setup.has_default_dir = true;
        setup.stored_seeds.clone_from(&self.seeds);
        setup.stored_snapshot.clone_from(&self.snapshot);
    }
}
