//! Runs bash in place of dash.
//!
//! People try a command in bash, but `/bin/sh` is dash on Debian and Ubuntu. dash misreads much of bash's syntax
//! without failing: a check that ends in `&>/dev/null` would always pass. So bash runs every text that is meant for
//! such a `/bin/sh`. Other shells, such as Alpine's, know most of that syntax, and are never replaced.

use std::ffi::{OsStr, OsString};
use std::path::Path;

/// The shell of checks and hooks, and the default of a crontab.
pub(crate) const SH: &str = "/bin/sh";
/// `PATH` is not searched, because a crontab's differs from that of `gms`.
const PLACES: [&str; 3] = ["/bin/bash", "/usr/bin/bash", "/usr/local/bin/bash"];
/// Like dash, bash then reads no `.bashrc` under ssh, and its `echo` reads backslashes.
pub(crate) const LIKE_DASH: [&str; 3] = ["--norc", "-O", "xpg_echo"];

/// The bash that stands in for `shell`, if that is the system's `sh` and dash.
pub(crate) fn in_place_of(shell: impl AsRef<OsStr>) -> Option<&'static str> {
    let shell = Path::new(&shell);
    let is_sh = shell == SH || shell == "/usr/bin/sh";
    if !is_sh || !shell.canonicalize().ok()?.ends_with("dash") {
        return None;
    }
    PLACES.into_iter().find(|place| Path::new(place).is_file())
}

/// Chooses the shell of a program `/bin/sh -c TEXT`, which is also how our systemd units pass their `COMMAND`.
pub(crate) fn correct(program: &[OsString]) -> Vec<OsString> {
    let [shell, flag, text] = program else { return program.to_vec() };
    let Some(bash) = in_place_of(shell).filter(|_| flag == "-c") else { return program.to_vec() };
    let mut corrected = vec![OsString::from(bash)];
    corrected.extend(LIKE_DASH.map(OsString::from));
    // The last word becomes `$0`.
    corrected.extend([flag, text, shell].map(OsString::clone));
    corrected
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shell_that_was_chosen_is_not_replaced() {
        for shell in ["/bin/dash", "/bin/zsh", "sh"] {
            assert_eq!(in_place_of(shell), None, "{shell}");
        }
    }
}
