//! The Unix socket on which a member serves the programs of its host.

mod keeper;

use std::fs;
use std::io::{self, ErrorKind};
use std::os::fd::OwnedFd;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};

use gms_core::Gms;
use gms_http::daemon::Serving;
use gms_net::accounts::Group;
use gms_text::permissions;
use rustix::fs::{Mode, RawMode};
use rustix::net::{SocketAddrUnix, bind, listen};
use rustix::process::umask;

use crate::exit::{Failure, no_thread};
use crate::platform::{self, SOCKET_PATH_MAX};

use keeper::Keeper;

/// The socket's file. Dropping this removes it.
pub(super) struct SocketFile {
    path: PathBuf,
    inode: u64,
    mode: u32,
    /// The second group that may connect.
    group: Option<Group>,
}

impl SocketFile {
    fn is_in_place(&self) -> bool {
        self.path.symlink_metadata().is_ok_and(|file| file.ino() == self.inode)
    }

    /// Admits the group, and then lets clients in.
    fn listen(&self, socket: OwnedFd) -> io::Result<UnixListener> {
        if let Some(group) = &self.group {
            admit(&self.path, self.mode, group);
        }
        listen(&socket, i32::MAX)?;
        Ok(socket.into())
    }
}

impl Drop for SocketFile {
    fn drop(&mut self) {
        // The next member may have replaced it already.
        if self.is_in_place() {
            let _ = fs::remove_file(&self.path);
        }
    }
}

pub(super) fn open(
    path: &Path,
    mode: u32,
    group: Option<&Group>,
) -> Result<(UnixListener, SocketFile), Failure> {
    try_open(path, mode, group).map_err(|error| explain(path, &permissions::explain(path, error)))
}

/// Keeps the file in place until the result is dropped. The last of the `servers` serves the socket.
pub(super) fn keep(
    file: Option<SocketFile>,
    gms: &Gms,
    servers: &[Serving],
) -> Result<Option<Keeper>, Failure> {
    let Some((file, server)) = file.zip(servers.last()) else { return Ok(None) };
    Keeper::start(file, gms.clone(), server.mover()).map(Some).map_err(no_thread)
}

/// Fails if no user could open the socket. It changes nothing, and a member may be using it.
pub(crate) fn check(path: &Path) -> Result<(), Failure> {
    address_of(path).map_err(|error| explain(path, &error))?;
    match path.symlink_metadata() {
        Ok(file) if !file.file_type().is_socket() => Err(explain(path, &ErrorKind::AddrInUse.into())),
        Err(error) if error.kind() == ErrorKind::NotADirectory => Err(explain(path, &error)),
        _ => Ok(()),
    }
}

fn address_of(path: &Path) -> io::Result<SocketAddrUnix> {
    // Linux takes one byte more, but `gms` and the clients could not connect to that path.
    if path.as_os_str().len() > SOCKET_PATH_MAX {
        return Err(ErrorKind::InvalidFilename.into());
    }
    Ok(SocketAddrUnix::new(path)?)
}

fn explain(path: &Path, error: &io::Error) -> Failure {
    let why = match error.kind() {
        ErrorKind::AddrInUse if is_socket(path) => "is in use: stop the other member, or choose another path",
        ErrorKind::AddrInUse => "exists and is not a socket: choose another path",
        ErrorKind::PermissionDenied if is_socket(path) => &format!(
            "can't be replaced ({error}): stop that user's member and delete it, or choose another path"
        ),
        ErrorKind::InvalidFilename => {
            &format!("is too long for a socket: use at most {SOCKET_PATH_MAX} bytes")
        }
        _ => &format!("can't be opened ({error}): choose a path in a writable folder"),
    };
    Failure::fault(format!("--socket {} {why}", path.display()))
}

fn try_open(path: &Path, mode: u32, group: Option<&Group>) -> io::Result<(UnixListener, SocketFile)> {
    let address = address_of(path)?;
    // The socket's own mode says who may connect, so new folders let everybody pass.
    with_umask(0o022, || path.parent().map(fs::create_dir_all).transpose())?;
    remove_stale(path)?;
    let socket = platform::unix_socket()?;
    // Create the file with its final mode: a client that came before a `chmod` would be denied and give up.
    with_umask(!mode & 0o777, || bind(&socket, &address))?;
    let file =
        SocketFile { path: path.into(), inode: path.symlink_metadata()?.ino(), mode, group: group.cloned() };
    Ok((file.listen(socket)?, file))
}

fn remove_stale(path: &Path) -> io::Result<()> {
    if is_socket(path) {
        match UnixStream::connect(path) {
            // A killed member leaves its file behind.
            Err(error) if error.kind() == ErrorKind::ConnectionRefused => fs::remove_file(path)?,
            Err(error) if error.kind() == ErrorKind::PermissionDenied => return Err(error),
            _ => {}
        }
    }
    Ok(())
}

/// The umask is process-wide, but no other thread creates files yet.
fn with_umask<T>(mask: u32, create: impl FnOnce() -> T) -> T {
    let old_mask = umask(Mode::from_raw_mode(mask as RawMode));
    let created = create();
    umask(old_mask);
    created
}

/// Fails if a folder on the way to the socket keeps this group out.
pub(super) fn check_way(path: &Path, Group { name, id: group, .. }: &Group) -> Result<(), String> {
    let Ok(path) = std::path::absolute(path) else { return Ok(()) };
    for folder in path.ancestors().skip(1) {
        let Ok(about) = folder.metadata() else { continue };
        let may_enter = if about.gid() == *group { 0o010 } else { 0o001 };
        if about.mode() & may_enter == 0 {
            let (folder, ownership) = (permissions::quoted(folder), permissions::ownership(&about));
            return Err(format!(
                "the group {name} can't enter {folder}, which {ownership}: run chmod go+x {folder}"
            ));
        }
    }
    Ok(())
}

/// Opens the socket to a second group. A member without capabilities can't give the file away, but it can set an ACL.
fn admit(path: &Path, mode: u32, Group { name, id: group, .. }: &Group) {
    // The layout and the tags are those of the kernel's `linux/posix_acl_xattr.h` and `linux/posix_acl.h`.
    const VERSION: u32 = 2;
    const READ_WRITE: u32 = 6;
    const NO_ID: u32 = u32::MAX;
    let (owner, own_group, named_group, mask, others) = (0x01, 0x04, 0x08, 0x10, 0x20);
    // Each entry has a tag, the rights in its low three bits, and a group id.
    let entries: [(u16, u32, u32); 5] = [
        (owner, mode >> 6, NO_ID),
        (own_group, mode >> 3, NO_ID),
        (named_group, READ_WRITE, *group),
        (mask, (mode >> 3) | READ_WRITE, NO_ID),
        (others, mode, NO_ID),
    ];
    let mut acl = VERSION.to_le_bytes().to_vec();
    for (tag, rights, id) in entries {
        acl.extend(
            tag.to_le_bytes().into_iter().chain(((rights & 7) as u16).to_le_bytes()).chain(id.to_le_bytes()),
        );
    }
    let group_owns_file = path.symlink_metadata().is_ok_and(|file| file.gid() == *group);
    // Connecting needs the write bit: the group's if the file belongs to this group, or else that of others.
    let can_connect = mode & if group_owns_file { 0o020 } else { 0o002 } != 0;
    if !can_connect && let Err(error) = platform::set_acl(path, &acl) {
        tracing::warn!(
            "the group {name} can't reach --socket {}, which takes no ACL ({error}): add the operators to the \
             socket's group, or put it on another file system",
            path.display()
        );
    }
}

fn is_socket(path: &Path) -> bool {
    path.symlink_metadata().is_ok_and(|file| file.file_type().is_socket())
}
