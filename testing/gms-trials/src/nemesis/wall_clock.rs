//! Gives a test process and its children a wrong wall clock, by preloading libfaketime.
//!
//! This imitates clock skew between hosts. Monotonic clocks and the machine's own clock are
//! unaffected.

use std::path::Path;
use std::process::{Command, Stdio};

/// Returns environment variables that shift the clock by `seconds`. The dynamic loader expands
/// `$LIB`.
pub(super) fn shifted_by(seconds: f64) -> Vec<String> {
    preloaded(&[format!("FAKETIME={seconds:+.3}")])
}

/// Returns environment variables that shift the clock by the seconds in `file`, which is reread
/// every second.
pub(super) fn set_by(file: &Path) -> Vec<String> {
    preloaded(&[format!("FAKETIME_TIMESTAMP_FILE={}", file.display()), "FAKETIME_CACHE_DURATION=1".into()])
}

fn preloaded(settings: &[String]) -> Vec<String> {
    let library =
        ["LD_PRELOAD=/usr/$LIB/faketime/libfaketimeMT.so.1".into(), "FAKETIME_DONT_FAKE_MONOTONIC=1".into()];
    [&library, settings].concat()
}

/// Removes the shared memory that the library leaves behind when a process is killed.
pub(super) fn clean_up_after(pid: u32) {
    for name in ["faketime_shm", "sem.faketime_sem"] {
        drop(std::fs::remove_file(format!("/dev/shm/{name}_{pid}")));
    }
}

/// Returns why clocks can't be shifted here, if so. The loader only warns of a missing library, so
/// this tries a real shift.
pub(super) fn obstacle() -> Option<String> {
    let read = |shift: f64| {
        let mut date = Command::new("env");
        date.args(shifted_by(shift)).args(["date", "+%s"]).stdout(Stdio::piped()).stderr(Stdio::null());
        let child = date.spawn().ok()?;
        let (pid, output) = (child.id(), child.wait_with_output());
        clean_up_after(pid);
        String::from_utf8(output.ok()?.stdout).ok()?.trim().parse::<u64>().ok()
    };
    (read(3600.0) <= read(0.0)).then(|| "libfaketime is missing: install libfaketime".into())
}
