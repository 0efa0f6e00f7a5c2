//! Saves the nice value and the environment that `gms` was started with, to restore them for its children.

use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::sync::LazyLock;

use rustix::process::{getegid, geteuid, getgid, getpriority_process, getuid, setpriority_process};

/// The children of a real-time thread start with nice 0.
static NICE: LazyLock<i32> = LazyLock::new(|| getpriority_process(None).unwrap_or(0));
/// If `gms` has file capabilities, the loader hides `TMPDIR`, `LD_LIBRARY_PATH` and more from it: see `ld.so(8)`.
static LOST: LazyLock<Vec<(OsString, OsString)>> = LazyLock::new(|| {
    let original = original_environment().unwrap_or_default();
    let all = original.split(|byte| *byte == 0).filter_map(|variable| {
        let (name, value) = variable.split_at(variable.iter().position(|byte| *byte == b'=')?);
        Some((OsStr::from_bytes(name).to_owned(), OsStr::from_bytes(&value[1..]).to_owned()))
    });
    all.filter(|(name, _)| !name.is_empty() && std::env::var_os(name).is_none()).collect()
});

/// Call it before any thread has real-time priority.
pub(super) fn capture() {
    LazyLock::force(&NICE);
    LazyLock::force(&LOST);
}

pub(super) fn nice() -> i32 {
    *NICE
}

/// Sets it for this thread, and the processes that it starts.
pub(super) fn set_nice(nice: i32) -> io::Result<()> {
    if getpriority_process(None)? != nice {
        setpriority_process(None, nice)?;
    }
    Ok(())
}

/// The variables that the caller has set, and that this process does not see.
pub(super) fn lost_variables() -> impl Iterator<Item = (OsString, OsString)> {
    LOST.iter().cloned()
}

fn original_environment() -> Option<Vec<u8>> {
    // A program loses the capabilities of `gms`, but would keep its user. So it must not get a setuid caller's variables.
    if getuid() != geteuid() || getgid() != getegid() {
        return None;
    }
    crate::platform::initial_environment()
}
