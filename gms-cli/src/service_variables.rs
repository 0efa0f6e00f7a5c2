//! Keeps the variables that systemd means for `gms` alone from its children.
//!
//! With them, a child could report the service as ready or stopping, and `systemctl` reports its exit code
//! unasked. See `sd_notify(3)` and `sd_listen_fds(3)`.

use std::process::Command;

pub(crate) const ALL: &[&str] = &[
    "NOTIFY_SOCKET",
    "WATCHDOG_PID",
    "WATCHDOG_USEC",
    "LISTEN_FDS",
    "LISTEN_FDNAMES",
    "LISTEN_PID",
    "LISTEN_PIDFDID",
    "FDSTORE",
];

pub(crate) fn withhold(command: &mut Command) -> &mut Command {
    ALL.iter().fold(command, Command::env_remove)
}
