//! Timers for futures that the application awaits, such as the end of a lease.
//!
//! The application's executor may have no timers, and those of the member's event loop stop if that
//! loop is stuck. So these run on a separate thread.

use std::sync::LazyLock;
use std::time::Duration;

use tokio::runtime::{Builder, Handle};
use tokio::time::Sleep;

/// The timer thread's runtime, or `None` if it could not start.
static TIMERS: LazyLock<Option<Handle>> = LazyLock::new(|| {
    let (started, handle) = std::sync::mpsc::channel();
    let run = move || {
        let runtime = Builder::new_current_thread().enable_time().build().ok()?;
        started.send(runtime.handle().clone()).ok()?;
        runtime.block_on(std::future::pending::<Option<()>>())
    };
    std::thread::Builder::new().name("gms-alarm".into()).spawn(run).ok()?;
    handle.recv().ok()
});

/// Starts the thread, so that a takeover does not wait for that.
pub(super) fn start() {
    LazyLock::force(&TIMERS);
}

/// Schedules `task` on the timer thread.
pub(super) fn run(task: fn()) {
    if let Some(timers) = &*TIMERS {
        timers.spawn(async move { task() });
    }
}

/// Waits for `span`. Falls back to the caller's timers if the thread could not start.
pub(super) fn sleep(span: Duration) -> Sleep {
    let _timers = TIMERS.as_ref().map(Handle::enter);
    tokio::time::sleep(span)
}
