//! Calls that can block, each on a thread of its own.

/// What `read` gives, while all else goes on: a file system or name server that hangs must not keep the member from its signals.
/// `None` if no thread can be started.
pub(crate) async fn off_the_runtime<T: Send + 'static>(
    read: impl FnOnce() -> T + Send + 'static,
) -> Option<T> {
    let (done, result) = tokio::sync::oneshot::channel();
    let runtime = tokio::runtime::Handle::current();
    // `spawn_blocking` panics if the jobs have used up the limit of tasks.
    let reader = std::thread::Builder::new().name("gms-blocking".into()).spawn(move || {
        let _entered = runtime.enter();
        drop(done.send(read()));
    });
    reader.ok()?;
    result.await.ok()
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::time::Duration;

    use super::*;

    #[test]
    fn files_that_hang_hold_nothing_up() {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let (free, hang) = mpsc::channel();
        let read = runtime.block_on(async {
            let reading = off_the_runtime(move || hang.recv_timeout(Duration::from_secs(60)));
            let other = async { free.send(()).unwrap() };
            tokio::join!(reading, other).0
        });
        assert_eq!(read, Some(Ok(())));
    }
}
