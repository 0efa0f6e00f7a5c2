//! Lets users check the settings of the Debian package's service, although they can't read its secrets.
//!
//! Such files are taken out of the settings, so that they are reported as unchecked instead of as broken.

use std::fs::{self, File};
use std::io::ErrorKind::PermissionDenied;
use std::path::PathBuf;

use super::settings::may_not_read_state;
use crate::args::RunArgs;
use crate::daemon::operators;
use crate::package::{CREDENTIALS, USER};

/// Takes the files out of `args` and `http_ca` that only the service can read. Returns why, and what to do.
pub(crate) fn take_private_files(
    args: &mut RunArgs,
    http_ca: &mut Option<PathBuf>,
) -> Option<(String, &'static str)> {
    // What the service's own user can't read is a mistake.
    let is_other_user = !operators::is_this_user(USER);
    // Credentials exist only while the service runs, and some versions of systemd hide them from
    // `ExecReload=`. If others are visible, a missing one is a mistake.
    let sees_credentials = fs::read_dir(CREDENTIALS).is_ok_and(|mut all| all.next().is_some());
    let state_dir =
        if is_other_user && may_not_read_state(args) { args.member.state_dir.take() } else { None };
    // This flag would be refused without the state directory.
    args.member.durable_schedules.take_if(|_| state_dir.is_some());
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
        http_ca,
    ];
    // Opening a pipe would wait for its writer.
    let is_private = |file: &mut PathBuf| match fs::metadata(&file) {
        Ok(it) => it.is_file() && File::open(file).is_err_and(|error| error.kind() == PermissionDenied),
        Err(error) => error.kind() == PermissionDenied,
    };
    // File modes keep this user from the `private` files, and systemd from the `hidden` ones.
    let (mut private, mut hidden) = (Vec::new(), Vec::new());
    for file in named {
        private.extend(file.take_if(|file| is_other_user && is_private(file)));
        hidden.extend(file.take_if(|file| !sees_credentials && file.starts_with(CREDENTIALS)));
    }
    private.extend(state_dir);
    let names: Vec<_> = private.iter().chain(&hidden).map(|file| file.display().to_string()).collect();
    if names.is_empty() {
        None
    } else if private.is_empty() {
        Some((format!("systemd shows {} only to the running member", names.join(", ")), "see gms status"))
    } else {
        Some((format!("this user may not read {}", names.join(", ")), "use sudo"))
    }
}
