//! A host's default directories, in which processes without a state directory keep their state (st-27).
//!
//! Nothing waits for these writes, and no promise rests on them. So they take no time here, and the
//! invariants about disks don't see them.

use gms_core::engine::{Setup, Snapshot};
use gms_core::seeds::SeedList;

/// The files of the processes with one name and `--join`.
#[derive(Debug)]
pub(super) struct DefaultDir {
    name: Option<String>,
    join: SeedList,
    pub(super) seeds: Option<SeedList>,
    pub(super) snapshot: Option<Snapshot>,
}

/// Nothing deletes an old directory, so a process whose `--join` is rolled back finds it again.
#[derive(Debug, Default)]
pub(super) struct DefaultDirs(Vec<DefaultDir>);

impl DefaultDirs {
    /// Returns the directory of a process with these settings, and creates it if it is missing.
    pub(super) fn of(&mut self, setup: &Setup) -> &mut DefaultDir {
        let (name, join) = (&setup.name, &setup.config.seeds);
        let found = self.0.iter().position(|dir| dir.name == *name && dir.join == *join);
        let index = found.unwrap_or(self.0.len());
        if found.is_none() {
            self.0.push(DefaultDir { name: name.clone(), join: join.clone(), seeds: None, snapshot: None });
        }
        &mut self.0[index]
    }

    /// Gives a starting process what it finds.
    pub(super) fn open(&mut self, setup: &mut Setup) {
        let dir = self.of(setup);
        setup.has_default_dir = true;
        setup.stored_seeds.clone_from(&dir.seeds);
        setup.stored_snapshot.clone_from(&dir.snapshot);
    }
}
