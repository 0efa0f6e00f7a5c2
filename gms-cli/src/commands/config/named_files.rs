//! Tries the files that the settings name, with the readers that a member uses. It changes nothing.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use gms_api::client::Client;
use gms_quic::TlsFiles;

use crate::args::RunArgs;
use crate::daemon::operators;
use crate::daemon::run::{check_hook_writers, check_socket, hook_mistake, stored_seeds};
use crate::exit::Failure;
use crate::files::{read_keys, read_secret, read_text};

/// A sentence for each file that can't be used.
pub(super) fn check(args: &RunArgs, http_ca: Option<&PathBuf>) -> Vec<String> {
    let (quic, outside) = (args.quic.clone(), &args.outside);
    let mut failures = Vec::new();
    failures.extend(args.key.as_ref().and_then(|file| read_keys(file).err()));
    failures.extend(outside.http_secret.as_ref().and_then(|file| read_secret(file).err()));
    if let (Some(cert), Some(key)) = (&outside.http_cert, &outside.http_key) {
        failures.extend(gms_http::Options::new().tls(cert, key).err().map(Failure::from));
    }
    failures.extend(operators::accounts(outside).err());
    failures.extend(outside.socket.as_ref().and_then(|path| check_socket(path).err()));
    failures.extend(stored_seeds(args).err());
    failures.extend(check_hook_writers(args).err());
    let mut wrong: Vec<String> = failures.into_iter().map(|failure| failure.sentence).collect();
    if let (Some(cert), Some(key), Some(ca)) = (quic.tls_cert, quic.tls_key, quic.tls_ca) {
        wrong.extend(TlsFiles { cert, key, ca }.check(&args.cluster).err().map(|error| error.to_string()));
    }
    wrong.extend(hook_mistake(args));
    let mut try_file = |flag, file: Option<&PathBuf>, fault: fn(&Path) -> Option<String>| {
        wrong.extend(
            file.and_then(|file| Some(format!("{flag} {} can't be used: {}", file.display(), fault(file)?))),
        );
    };
    try_file("--http-ca", http_ca, ca_fault);
    try_file("--token-file", args.member.token_file.as_ref(), token_fault);
    try_file("--history-file", outside.history_file.as_ref(), place_fault);
    try_file("--trace", outside.trace.as_ref(), place_fault);
    wrong
}

fn ca_fault(file: &Path) -> Option<String> {
    match read_text(file) {
        Ok(pem) => Client::new("").with_ca(pem.as_bytes()).is_err().then(|| "it holds no certificate".into()),
        Err(error) => Some(error.to_string()),
    }
}

fn token_fault(file: &Path) -> Option<String> {
    match gms_text::read_plain(file, gms_text::limits::STATE) {
        Ok(text) => text.trim().parse::<u64>().is_err().then(|| "it holds no token".into()),
        Err(error) if error.kind() == ErrorKind::NotFound => place_fault(file),
        Err(error) => Some(error.to_string()),
    }
}

/// Why a member could not create this file. Permissions don't count, because it may run as another user.
fn place_fault(file: &Path) -> Option<String> {
    if file.is_dir() {
        return Some("it is a directory".into());
    }
    matches!(file.with_file_name(".").try_exists(), Ok(false)).then(|| "its directory does not exist".into())
}
