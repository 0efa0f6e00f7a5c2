//! Keeps a reload from killing a member that still reads its arguments, and so has no handler for SIGHUP yet.

use std::ffi::OsString;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};

use signal_hook::consts::SIGHUP;

use crate::daemon::guard::procfs;

static HAS_COME: LazyLock<Arc<AtomicBool>> = LazyLock::new(Arc::default);

/// Notes SIGHUP from here on, if the command may run a member. Call it first.
pub(crate) fn note_early_hangups() {
    let may_be_member = |name: OsString| matches!(name.to_str(), Some("run" | "lead" | "cron"));
    // Under `nohup`, the signal must stay ignored for the programs of jobs.
    if std::env::args_os().nth(1).is_some_and(may_be_member) && !procfs::not_ignored(&[SIGHUP]).is_empty() {
        // The member reports it if it can't catch signals.
        let _ = signal_hook::flag::register(SIGHUP, Arc::clone(&HAS_COME));
    }
}

/// Repeats such a signal for the handler that the member has by now.
pub(super) fn repeat() {
    if HAS_COME.load(Ordering::Relaxed) {
        let _ = signal_hook::low_level::raise(SIGHUP);
    }
}
