//! Reads certificate and key files with a size limit.

use std::io::ErrorKind;
use std::path::Path;

use gms_text::limits;

use crate::tls_error::TlsFault;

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
}
