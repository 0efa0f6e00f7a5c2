//! A caller's hold on a task of the transport's thread.

use tokio::task::JoinHandle;

/// A task that is ended when nobody waits for it.
pub(crate) struct Running<T>(pub(crate) JoinHandle<T>);

impl<T> Running<T> {
    /// Its result, or nothing where the transport closed before.
    pub(crate) async fn result(mut self) -> Option<T> {
        (&mut self.0).await.ok()
    }
}

impl<T> Drop for Running<T> {
    fn drop(&mut self) {
        self.0.abort();
    }
}
