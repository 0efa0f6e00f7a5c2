//! Sleeping on the application's executor, which may have no timers.

use std::sync::LazyLock;
use std::time::Duration;

use tokio::runtime::{Builder, Handle};
use tokio::time::Sleep;

/// Timers on a thread of their own. Those of a member's loop stand still whenever the loop does.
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

/// Has the thread call `task` soon.
pub(super) fn run(task: fn()) {
    if let Some(timers) = &*TIMERS {
        timers.spawn(async move { task() });
    }
}

/// Waits for `span`. Uses the caller's timers only if the system gives no thread.
pub(super) fn sleep(span: Duration) -> Sleep {
    let _timers = TIMERS.as_ref().map(Handle::enter);
    tokio::time::sleep(span)
}
