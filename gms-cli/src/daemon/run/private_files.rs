//! The files of the package's service that another user can't check.

use std::fs::{self, File};
use std::io::ErrorKind::PermissionDenied;
use std::path::PathBuf;

use super::settings::may_not_read_state;
use crate::args::RunArgs;
use crate::daemon::operators;
use crate::package::USER;

/// Takes the files out of `args` that this user may not read, and returns their names. The service has another user.
pub(crate) fn take_private_files(args: &mut RunArgs) -> Vec<String> {
    // What the service's own user can't read is a mistake.
    if operators::is_this_user(USER) {
        return Vec::new();
    }
    let state_dir = may_not_read_state(args).then(|| args.member.state_dir.take()).flatten();
    let (quic, outside) = (&mut args.quic, &mut args.outside);
    let named = [
        &mut args.key,
        &mut args.member.token_file,
        &mut quic.tls_cert,
        &mut quic.tls_key,
        &mut quic.tls_ca,
        &mut outside.http_secret,
        &mut outside.http_cert,
        &mut outside.http_key,
    ];
    // Opening a pipe would wait for its writer.
    let is_private = |file: &mut PathBuf| match fs::metadata(&file) {
        Ok(it) => it.is_file() && File::open(file).is_err_and(|error| error.kind() == PermissionDenied),
        Err(error) => error.kind() == PermissionDenied,
    };
    let private = named.into_iter().filter_map(|file| file.take_if(is_private)).chain(state_dir);
    let names = private.map(|file| file.display().to_string()).collect();
    args.member.durable_schedules &= args.member.state_dir.is_some();
    names
}
