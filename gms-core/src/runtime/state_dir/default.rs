//! Finds the *default directory*, in which the program keeps its state without `--state-dir`.
//!
//! Voters that all restart would otherwise forget their tokens, leases and pauses, and that their list has
//! worked. But nobody has promised that this disk lasts, or even answers. So no peer relies on the directory,
//! and a member that can't use it in time goes on without. Status then says so.

use std::fs::{self, DirBuilder, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use gms_text::durable;

use crate::config::Config;
use crate::runtime::drain_file;
use crate::seeds::SeedList;

use super::{LOCK_FILE, StateDir, lock};

/// How long a start waits for the disk. That includes up to two waits for a lock.
const OPEN_TIMEOUT: Duration = Duration::from_secs(5);
const HANGS: &str = "its disk does not answer";

/// Where one member keeps its state.
#[derive(Clone, Debug)]
pub(in crate::runtime) struct DefaultDir {
    pub(in crate::runtime) path: PathBuf,
    /// The same without the label, as 0.2.0 named it. The member moves it to `path`, unless that exists.
    unlabelled: Option<PathBuf>,
    cluster: String,
}

impl DefaultDir {
    /// Names the directory below `home` for this cluster, member, `--join` and label. An edit of any gets another.
    pub(in crate::runtime) fn new(home: &Path, config: &Config, member: &str, label: Option<&str>) -> Self {
        let Config { cluster_name, seeds, .. } = config;
        let path_of = |key: &str| home.join(&blake3::hash(key.as_bytes()).to_hex()[..16]);
        let key = format!("{cluster_name}\n{member}\n{seeds}");
        let (path, unlabelled) = match label {
            Some(label) => (path_of(&format!("{key}\n{label}")), Some(path_of(&key))),
            None => (path_of(&key), None),
        };
        Self { path, unlabelled, cluster: cluster_name.clone() }
    }

    pub(in crate::runtime) fn without_takeover(self) -> Self {
        Self { unlabelled: None, ..self }
    }

    /// Opens the directory for a start. Also returns the text of its file of drains.
    //= docs/protocol.md#st-27
    pub(in crate::runtime) fn open(&self) -> io::Result<(StateDir, String)> {
        let dir = self.clone();
        gms_text::unless_it_hangs(OPEN_TIMEOUT, HANGS, move || {
            dir.take_over_unlabelled()?;
            Ok((dir.reopen()?, drain_file::open(&dir.path)))
        })
    }

    /// Opens the directory, however long that takes.
    pub(in crate::runtime) fn reopen(&self) -> io::Result<StateDir> {
        create(&self.path)?;
        let mut opened = StateDir::open(&self.path, &self.cluster, false)?;
        // No run waits for this disk. It may be a small tmpfs, with a directory for each `--join` ever tried.
        opened.snapshot_files.needs_room = false;
        Ok(opened)
    }

    /// Reads the list that has worked, even while a member uses the directory.
    pub(in crate::runtime) fn stored_seeds(self) -> Option<SeedList> {
        let read = move || super::read(&self.path, &self.cluster, false);
        gms_text::unless_it_hangs(OPEN_TIMEOUT, HANGS, read).ok()?
    }

    fn take_over_unlabelled(&self) -> io::Result<()> {
        let Some(old) = &self.unlabelled else { return Ok(()) };
        if self.path.exists() || !gms_text::is_in_own_folder(old) {
            return Ok(());
        }
        // This fails if there is no such directory, or if another member runs in it.
        let Ok(_locked) = lock(&old.join(LOCK_FILE)) else { return Ok(()) };
        fs::rename(old, &self.path)?;
        durable::sync_folder_of(&self.path)
    }
}

/// Creates `dir` for this user alone, and fails if another user could have changed it.
pub(in crate::runtime) fn create(dir: &Path) -> io::Result<()> {
    let refuse = |why: &str| Err(io::Error::new(ErrorKind::PermissionDenied, why));
    // Under sudo, the folder may be the caller's, who could not use what root has made there.
    if !gms_text::is_in_own_folder(dir) {
        return refuse("it would be in another user's folder");
    }
    DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    let mode = fs::metadata(dir)?.mode();
    if mode & 0o022 != 0 {
        return refuse("other users may write to it, which chmod 700 would end");
    }
    if mode & 0o077 != 0 {
        fs::set_permissions(dir, Permissions::from_mode(0o700))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::seeds_of;

    fn dir(home: &Path, seeds: u8, label: Option<&str>) -> DefaultDir {
        DefaultDir::new(home, &Config { seeds: seeds_of(seeds), ..Config::new("shop") }, "m1", label)
    }

    fn mode(path: &Path) -> u32 {
        fs::metadata(path).unwrap().mode() & 0o777
    }

    #[test]
    //= docs/protocol.md#st-27
    fn each_join_has_a_private_directory() {
        let home = tempfile::tempdir().unwrap();
        let home = &home.path().join("gms");
        let open = |seeds| dir(home, seeds, None).open().is_ok();
        assert_eq!([open(3), open(3), open(5)], [true; 3]);
        let dirs: Vec<_> = fs::read_dir(home).unwrap().map(|entry| entry.unwrap().path()).collect();
        assert_eq!(dirs.len(), 2);
        for dir in dirs.iter().chain([home]) {
            assert_eq!(mode(dir), 0o700);
            fs::set_permissions(dir, Permissions::from_mode(0o770)).unwrap();
        }
        assert!(!open(3));
    }

    #[test]
    fn a_readable_directory_becomes_private() {
        let home = tempfile::tempdir().unwrap();
        let dir = dir(home.path(), 3, None);
        fs::create_dir(&dir.path).unwrap();
        fs::set_permissions(&dir.path, Permissions::from_mode(0o755)).unwrap();
        dir.open().unwrap();
        assert_eq!(mode(&dir.path), 0o700);
    }

    #[test]
    fn only_one_label_takes_an_idle_directory_over() {
        let home = tempfile::tempdir().unwrap();
        let unlabelled = dir(home.path(), 1, None);
        let running = unlabelled.open().unwrap();
        fs::write(unlabelled.path.join("drains.gms"), "host\n").unwrap();
        let drains = |label| dir(home.path(), 1, Some(label)).open().unwrap().1;
        assert_eq!(drains("early"), "");
        drop(running);
        assert_eq!(["early", "first", "second", "first"].map(drains), ["\n", "host\n", "", "host\n"]);
    }
}
