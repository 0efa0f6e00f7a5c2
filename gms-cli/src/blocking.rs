//! Runs work on separate threads, and reports it if the system refuses a thread. Tokio's pools would panic.

use std::sync::mpsc;
use std::time::Duration;

use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;

use crate::exit::{Failure, no_thread};

/// A runtime whose tasks run on one thread of its own, until this is dropped.
#[derive(Debug)]
pub(crate) struct Background {
    pub(crate) handle: Handle,
    /// Dropping it ends the thread.
    stop: oneshot::Sender<()>,
    /// Disconnects once the thread has dropped the runtime. Nothing is sent on it.
    has_ended: mpsc::Receiver<()>,
}

impl Background {
    pub(crate) fn start() -> Result<Self, Failure> {
        let runtime = Builder::new_current_thread().enable_all().build().map_err(no_thread)?;
        let (handle, (stop, stopped), (ended, has_ended)) =
            (runtime.handle().clone(), oneshot::channel(), mpsc::channel());
        let work = move || {
            let _ = runtime.block_on(stopped);
            drop((runtime, ended));
        };
        std::thread::Builder::new().name("gms-tasks".into()).spawn(work).map_err(no_thread)?;
        Ok(Self { handle, stop, has_ended })
    }

    /// Drops the tasks, and waits at most `timeout` for that.
    pub(crate) fn stop(self, timeout: Duration) {
        drop(self.stop);
        let _ = self.has_ended.recv_timeout(timeout);
    }
}

/// Runs `read` on a new thread: a file system or name server that hangs must not keep the member from its
/// signals. `None` if no thread can be started.
pub(crate) async fn off_the_runtime<T: Send + 'static>(
    read: impl FnOnce() -> T + Send + 'static,
) -> Option<T> {
    let (done, result) = oneshot::channel();
    let runtime = Handle::current();
    let reader = std::thread::Builder::new().name("gms-blocking".into()).spawn(move || {
        let _entered = runtime.enter();
        drop(done.send(read()));
    });
    reader.ok()?;
    result.await.ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_that_hang_hold_nothing_up() {
        let runtime = Builder::new_current_thread().build().unwrap();
        let (free, hang) = mpsc::channel();
        let read = runtime.block_on(async {
            let reading = off_the_runtime(move || hang.recv_timeout(Duration::from_mins(1)));
            let other = async { free.send(()).unwrap() };
            tokio::join!(reading, other).0
        });
        assert_eq!(read, Some(Ok(())));
    }
}
