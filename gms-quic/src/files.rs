//! Reads certificate and key files with a size limit, and checks the permissions of the private
//! key.

use std::io::ErrorKind;
use std::path::Path;

use gms_text::limits;

use crate::tls_error::TlsFault;

/// The mode bits for group and others.
#[cfg(unix)]
const OTHERS: u32 = 0o077;

/// Reads a PEM file. It must be a regular file, because a FIFO or device could block forever.
pub(crate) fn read(file: &Path) -> Result<Vec<u8>, TlsFault> {
    match gms_text::open_plain(file).and_then(|file| gms_text::bytes_from(file, limits::TLS)) {
        Ok(bytes) => Ok(gms_text::pem(&bytes).into_bytes()),
        Err(error) => Err(match error.kind() {
            ErrorKind::InvalidInput => TlsFault::NotPlain,
            ErrorKind::FileTooLarge => TlsFault::TooLarge,
            _ => TlsFault::unreadable(&error),
        }),
    }
}

/// Returns a warning if anyone but the owner has access to the private key.
#[cfg(unix)]
pub(crate) fn readable_by_others(key: &Path) -> Option<String> {
    use std::os::unix::fs::PermissionsExt as _;
    let mode = std::fs::metadata(key).ok()?.permissions().mode() & 0o777;
    (mode & OTHERS != 0).then(|| {
        let file = key.display();
        format!(
            "the private key {file} is open to others than its owner (mode {mode:03o}), and whoever has it is this member: \
             chmod 600 {file}"
        )
    })
}

/// Returns `None`, because this system has no Unix file modes.
#[cfg(not(unix))]
pub(crate) fn readable_by_others(_key: &Path) -> Option<String> {
    None
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn only_plain_files_of_a_sensible_size_are_read() {
        let file = tempfile::NamedTempFile::new().unwrap();
        assert_eq!(read(file.path()), Ok(Vec::new()));
        file.as_file().set_len(limits::TLS + 1).unwrap();
        assert_eq!(read(file.path()), Err(TlsFault::TooLarge));
        assert_matches!(read(&std::env::temp_dir()), Err(TlsFault::Unreadable(_)));
    }

    #[cfg(unix)]
    #[test]
    fn what_may_block_its_reader_is_refused_and_links_are_followed() {
        let dir = tempfile::tempdir().unwrap();
        let [fifo, plain, link] = ["fifo", "plain", "link"].map(|name| dir.path().join(name));
        nix::unistd::mkfifo(&fifo, nix::sys::stat::Mode::S_IRWXU).unwrap();
        let _socket = std::os::unix::net::UnixListener::bind(dir.path().join("socket")).unwrap();
        for special in [&fifo, &dir.path().join("socket"), Path::new("/dev/zero")] {
            assert_eq!(read(special), Err(TlsFault::NotPlain), "{}", special.display());
        }
        std::fs::write(&plain, "x\n").unwrap();
        std::os::unix::fs::symlink(&plain, &link).unwrap();
        assert_eq!(read(&link), Ok(b"x\n".to_vec()));
    }

    #[cfg(unix)]
    #[test]
    fn a_key_that_others_can_read_is_told_of() {
        use std::os::unix::fs::PermissionsExt as _;
        let file = tempfile::NamedTempFile::new().unwrap();
        let said = |mode| {
            std::fs::set_permissions(file.path(), std::fs::Permissions::from_mode(mode)).unwrap();
            readable_by_others(file.path())
        };
        assert_eq!(said(0o600), None);
        for mode in [0o640, 0o604, 0o620] {
            let said = said(mode).unwrap();
            assert!(said.contains(&format!("mode {mode:03o}")) && said.contains("chmod 600"), "{said}");
        }
    }
}
