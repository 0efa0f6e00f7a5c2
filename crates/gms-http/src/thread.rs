//! Async work on a thread of its own, whatever runtime the caller has.

use std::io;
use std::pin::Pin;
use std::thread::{Builder, JoinHandle};

pub(crate) fn spawn(
    name: &str,
    work: Pin<Box<dyn Future<Output = ()> + Send>>,
) -> io::Result<JoinHandle<()>> {
    let (failed, failure) = std::sync::mpsc::channel();
    // The runtime is built on the new thread: dropping it in an async caller after an error would panic.
    let thread =
        Builder::new().name(name.into()).spawn(
            move || match tokio::runtime::Builder::new_current_thread().enable_all().build() {
                Ok(runtime) => {
                    drop(failed);
                    runtime.block_on(work);
                }
                Err(error) => drop(failed.send(error)),
            },
        )?;
    // The channel closes without a message once the runtime is built.
    failure.recv().map_or(Ok(thread), Err)
}
