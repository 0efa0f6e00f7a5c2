//! Makes a written file survive a power cut.

use std::fs::File;
use std::io;
use std::path::Path;

/// Waits until the content of `file` and its name `path` are on disk.
///
/// # Errors
///
/// What the system says.
pub fn sync(file: &File, path: &Path) -> io::Result<()> {
    use io::ErrorKind::{InvalidInput, PermissionDenied, Unsupported};
    match file.sync_all().and_then(|()| File::open(path.with_file_name("."))?.sync_all()) {
        // Some file systems can't sync, and a folder may be writable without being readable.
        Err(error) if matches!(error.kind(), InvalidInput | Unsupported | PermissionDenied) => Ok(()),
        result => result,
    }
}
