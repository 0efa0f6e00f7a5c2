//! Writes that survive a power cut. They block, so a member's loop must never call them.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use crate::permissions::explain;

/// How many bytes a disk writes either whole or not at all. Postgres's control file relies on it too.
pub const SECTOR: usize = 512;

/// Whether a write has failed for lack of space or inodes.
pub fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// Like [`replace`], but within the sector that the file already has, so it needs no free space.
/// Blanks fill the sector. Fails unless both the old text and the new one fit.
pub fn overwrite_sector(path: &Path, text: &str) -> io::Result<()> {
    let file = File::options().read(true).write(true).open(path)?;
    if text.len() > SECTOR {
        return Err(io::ErrorKind::FileTooLarge.into());
    }
    let (had, mut sector) = (file.metadata()?.len(), [b' '; SECTOR]);
    let padding = usize::try_from(had).ok().and_then(|had| sector.get(had..));
    let padding = padding.ok_or(io::ErrorKind::FileTooLarge)?;
    // The length reaches the disk apart from the data, and the old one could cut the new text short.
    file.write_all_at(padding, had)?;
    file.sync_all()?;
    sector[..text.len()].copy_from_slice(text.as_bytes());
    file.write_all_at(&sector, 0)?;
    file.sync_all()?;
    // The last process may have died between its rename and this sync.
    sync_folder_of(path)
}

/// Replaces the file as a whole: after a crash it holds the old text or the new one.
pub fn replace(path: &Path, content: impl AsRef<[u8]>) -> io::Result<()> {
    let temporary = path.with_added_extension("new");
    let mut file = File::create(&temporary).map_err(|error| explain(&temporary, error))?;
    file.write_all(content.as_ref())?;
    file.sync_all()?;
    fs::rename(&temporary, path)?;
    sync_folder_of(path)
}

/// Waits until the content of `file` and its name `path` are on disk.
pub fn sync(file: &File, path: &Path) -> io::Result<()> {
    where_possible(file.sync_all()).and_then(|()| sync_folder_of(path))
}

/// Syncs the directory that contains `file`. Until then, a power cut can undo a rename.
pub fn sync_folder_of(file: &Path) -> io::Result<()> {
    where_possible(File::open(file.with_file_name(".")).and_then(|folder| folder.sync_all()))
}

/// Some file systems can't sync, and a folder may be writable without being readable.
fn where_possible(synced: io::Result<()>) -> io::Result<()> {
    use io::ErrorKind::{InvalidInput, PermissionDenied, Unsupported};
    match synced {
        Err(error) if matches!(error.kind(), InvalidInput | Unsupported | PermissionDenied) => Ok(()),
        result => result,
    }
}
