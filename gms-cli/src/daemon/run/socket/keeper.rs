//! Binds the member's socket again if its file goes.
//!
//! A cleaner of `/tmp` or a careless `rm` leaves the member listening where nobody can connect. Its clients
//! then lose their jobs. So a thread looks at the file several times in each member timeout, makes a new
//! one with the same rights, and hands that socket to the server. Open connections stay, because a client's
//! proof of death rests on one.
//!
//! Another member may have taken the path meanwhile. Only a socket that nobody listens on is replaced.

use std::convert::Infallible;
use std::fs::DirBuilder;
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use gms_core::Gms;
use nix::fcntl::AT_FDCWD;
use nix::sys::stat::{FchmodatFlags, Mode, fchmodat, mode_t};
use rustix::net::bind;

use super::{SocketFile, address_of, explain, remove_stale};
use crate::platform;

/// Clients renew four times in each member timeout, so the file is back before they miss two renewals.
const LOOKS_PER_TIMEOUT: u32 = 8;
/// The pause while the member has no view, and so grants no job.
const PAUSE_WITHOUT_VIEW: Duration = Duration::from_millis(500);

/// The thread that keeps the file. Dropping this ends it, and removes the file.
pub(in crate::daemon::run) struct Keeper {
    keep_running: Option<mpsc::Sender<Infallible>>,
    thread: Option<JoinHandle<()>>,
}

impl Drop for Keeper {
    fn drop(&mut self) {
        self.keep_running = None;
        drop(self.thread.take().map(JoinHandle::join));
    }
}

impl Keeper {
    /// Starts the thread, which passes each new socket to `serve`.
    pub(in crate::daemon::run) fn start(
        file: SocketFile,
        gms: Gms,
        serve: impl Fn(UnixListener) + Send + 'static,
    ) -> io::Result<Self> {
        let (keep_running, ended) = mpsc::channel();
        let folders = folders_of(&file.path);
        let wait = move || {
            let timeout = gms.view().map(|view| view.timing().member_timeout);
            let pause = timeout.map_or(PAUSE_WITHOUT_VIEW, |it| it / LOOKS_PER_TIMEOUT);
            ended.recv_timeout(pause) == Err(RecvTimeoutError::Timeout)
        };
        let thread = thread::Builder::new()
            .name("gms-socket".into())
            .spawn(move || keep(file, &folders, wait, serve))?;
        Ok(Self { keep_running: Some(keep_running), thread: Some(thread) })
    }
}

struct Folder {
    path: PathBuf,
    rights: Rights,
}

#[derive(PartialEq, Eq)]
struct Rights {
    owner: u32,
    group: u32,
    mode: u32,
}

fn rights_of(path: &Path) -> io::Result<Rights> {
    let about = path.metadata()?;
    Ok(Rights { owner: about.uid(), group: about.gid(), mode: about.mode() & 0o7777 })
}

/// The folders on the way to `path`, the outermost first.
fn folders_of(path: &Path) -> Vec<Folder> {
    let read = |path: &Path| Some(Folder { path: path.into(), rights: rights_of(path).ok()? });
    let mut folders: Vec<_> = path.ancestors().skip(1).filter_map(read).collect();
    folders.reverse();
    folders
}

/// Makes the folder again if it is gone. It may be all that keeps other users from the socket, so this fails
/// unless it has its old rights.
fn restore(Folder { path, rights }: &Folder) -> io::Result<()> {
    if !path.exists() {
        DirBuilder::new().mode(rights.mode).create(path)?;
        set_mode(path, rights.mode)?;
    }
    if rights_of(path)? == *rights {
        return Ok(());
    }
    let folder = path.display();
    Err(io::Error::other(format!("{folder} has another owner, group or mode than at the member's start")))
}

/// Looks at the file after each `wait`, until that returns `false`.
//= docs/protocol.md#cl-11
fn keep(mut file: SocketFile, folders: &[Folder], wait: impl Fn() -> bool, serve: impl Fn(UnixListener)) {
    let mut has_warned = false;
    while wait() {
        if file.is_in_place() {
            has_warned = false;
            continue;
        }
        match bind_again(&mut file, folders) {
            Ok(socket) => {
                serve(socket);
                tracing::warn!(
                    "--socket {} was deleted, so the member has made it again",
                    file.path.display()
                );
            }
            Err(_) if has_warned => {}
            Err(error) => {
                tracing::error!(
                    "the member has lost its socket, and keeps trying: {}",
                    explain(&file.path, &error)
                );
                has_warned = true;
            }
        }
    }
}

fn bind_again(file: &mut SocketFile, folders: &[Folder]) -> io::Result<UnixListener> {
    folders.iter().try_for_each(restore)?;
    remove_stale(&file.path)?;
    let socket = platform::unix_socket()?;
    // Other threads create files by now, so the umask must stay. Nobody can connect before `listen`.
    bind(&socket, &address_of(&file.path)?)?;
    set_mode(&file.path, file.mode)?;
    let listener = file.listen(socket)?;
    // Only now, so that the next look replaces a file that was left half made.
    file.inode = file.path.symlink_metadata()?.ino();
    Ok(listener)
}

/// Follows no link, because whoever could delete the file can also put a link in its place.
fn set_mode(path: &Path, mode: u32) -> io::Result<()> {
    let mode = Mode::from_bits_truncate(mode as mode_t);
    Ok(fchmodat(AT_FDCWD, path, mode, FchmodatFlags::NoFollowSymlink)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_with_wider_rights_gets_no_socket() {
        let dir = tempfile::tempdir().unwrap();
        set_mode(dir.path(), 0o700).unwrap();
        let folder = folders_of(&dir.path().join("socket")).pop().unwrap();
        assert!(restore(&folder).is_ok());
        set_mode(dir.path(), 0o777).unwrap();
        assert!(restore(&folder).is_err());
    }
}
