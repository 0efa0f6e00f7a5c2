//! Runs a future on a new thread with its own Tokio runtime.

use std::io;
use std::sync::mpsc;

use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;

/// Returns a receiver for the result. Starting a process blocks a thread. If that thread also extended a
/// job's deadline, the delay could get the job's program stopped.
pub(super) fn on_own_thread<T: Send + 'static>(
    name: &str,
    task: impl Future<Output = T> + Send + 'static,
) -> io::Result<oneshot::Receiver<T>> {
    let (done, result) = oneshot::channel();
    let (hand_over, handed) = mpsc::channel::<Runtime>();
    let run = move || handed.recv().map(|runtime| drop(done.send(runtime.block_on(task))));
    std::thread::Builder::new().name(name.into()).spawn(run)?;
    // The thread comes first: dropping a runtime here, inside another one, would panic.
    let _ = hand_over.send(Builder::new_current_thread().enable_all().build()?);
    Ok(result)
}
