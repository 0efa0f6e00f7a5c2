//! Reads the files that flags name, such as keys and secrets, within size limits.

use std::fmt::Display;
use std::io;
use std::path::Path;

use gms_text::{limits, permissions};
use gms_udp::KeyRing;

use crate::exit::Failure;

/// The text in a file or a pipe.
pub(crate) fn read_text(file: &Path) -> io::Result<String> {
    gms_text::read(file, limits::TEXT)
}

/// Says why a file can't be read, and what to do. `file` is its path, after the flag if that helps.
pub(crate) fn unreadable(file: impl Display, error: &io::Error) -> Failure {
    let is_damaged = error.kind() == io::ErrorKind::InvalidData;
    let step = if is_damaged { "save it as UTF-8" } else { "name a readable file" };
    Failure::usage(format!("{file} can't be read ({error}): {step}"))
}

/// Whether `file` lies directly in `dir`. Neither needs to exist.
pub(crate) fn is_in(file: &Path, dir: &Path) -> bool {
    let (Ok(file), Ok(dir)) = (std::path::absolute(file), std::path::absolute(dir)) else { return false };
    file.parent() == Some(&dir)
}

pub(crate) fn read_stdin() -> io::Result<String> {
    gms_text::read_from(io::stdin().lock(), limits::TEXT)
}

/// The secret in a file, without the line's end.
pub(crate) fn read_secret(file: &Path) -> Result<String, Failure> {
    let text =
        read_text(file).map_err(|error| unreadable(format!("--http-secret {}", file.display()), &error))?;
    let secret = text.trim();
    if secret.is_empty() || !secret.bytes().all(|b| b.is_ascii_graphic()) {
        let file = file.display();
        return Err(Failure::usage(format!(
            "--http-secret {file} holds no secret: write one word of printable ASCII into it"
        )));
    }
    permissions::check_secret(file)
        .map_err(|why| Failure::usage(format!("--http-secret {}: {why}", file.display())))?;
    Ok(secret.to_owned())
}

pub(crate) fn read_keys(file: &Path) -> Result<KeyRing, Failure> {
    KeyRing::read(file)
        .map_err(|error| Failure::usage(format!("--key {}: {}", error.file.display(), error.fault)))
}
