//! Finds the *default directory*, in which the program keeps its state without `--state-dir`.
//!
//! Voters that all restart would otherwise forget their tokens, leases and pauses, and that their list has
//! worked. But nobody has promised that this disk lasts. So peers never learn of the directory, and a
//! member that can't use it goes on without.

use std::fs::{self, DirBuilder};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};

use crate::config::Config;

use super::StateDir;

/// Returns the directory below `home` for this cluster, member and `--join`. An edited `--join` gets another.
pub(in crate::runtime) fn path(home: &Path, config: &Config, member: &str) -> PathBuf {
    let Config { cluster_name, seeds, .. } = config;
    let key = blake3::hash(format!("{cluster_name}\n{member}\n{seeds}").as_bytes());
    home.join(&key.to_hex()[..16])
}

//= docs/protocol.md#st-27
pub(in crate::runtime) fn open(dir: &Path, cluster: &str) -> Option<StateDir> {
    let opened = try_open(dir, cluster);
    let dir = dir.display();
    match &opened {
        Ok(_) => tracing::debug!(target: "gms::stored_seeds", "this member keeps its state in {dir}"),
        Err(error) => {
            tracing::info!(target: "gms::stored_seeds", %error, "this member keeps no state, because it can't use {dir}")
        }
    }
    opened.ok()
}

pub(in crate::runtime) fn try_open(dir: &Path, cluster: &str) -> io::Result<StateDir> {
    create_private(dir)?;
    let mut opened = StateDir::open(dir, cluster, false)?;
    // No run waits for this disk. It may be a small tmpfs, with a directory for each `--join` ever tried.
    opened.snapshot_files.needs_room = false;
    Ok(opened)
}

/// Creates `dir` for this user alone, and fails if another user could change it.
fn create_private(dir: &Path) -> io::Result<()> {
    let refuse = |why: &str| Err(io::Error::new(ErrorKind::PermissionDenied, why));
    // Under sudo, HOME may be the caller's, who could not use folders that root has made there.
    let existing = dir.ancestors().find_map(|folder| fs::metadata(folder).ok()).ok_or(ErrorKind::NotFound)?;
    if existing.uid() != rustix::process::geteuid().as_raw() {
        return refuse("it would be in another user's folder");
    }
    DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    if fs::metadata(dir)?.mode() & 0o077 != 0 {
        return refuse("other users have access to it");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;
    use crate::testing::seeds_of;

    #[test]
    //= docs/protocol.md#st-27
    fn each_join_has_a_private_directory() {
        let home = tempfile::tempdir().unwrap();
        let home = &home.path().join("gms");
        let path = |seeds| path(home, &Config { seeds: seeds_of(seeds), ..Config::new("shop") }, "m1");
        let open = |seeds| open(&path(seeds), "shop").is_some();
        assert_eq!([open(3), open(3), open(5)], [true; 3]);
        let dirs: Vec<_> = fs::read_dir(home).unwrap().map(|entry| entry.unwrap().path()).collect();
        assert_eq!(dirs.len(), 2);
        for dir in dirs.iter().chain([home]) {
            assert_eq!(fs::metadata(dir).unwrap().mode() & 0o777, 0o700);
            fs::set_permissions(dir, fs::Permissions::from_mode(0o770)).unwrap();
        }
        assert!(!open(3));
    }
}
