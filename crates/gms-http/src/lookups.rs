//! Limits concurrent status queries, which run on the protocol's thread and could delay its heartbeats.

use std::sync::Arc;

use gms_core::CommandError;
use tokio::sync::Semaphore;

/// Each lookup makes the protocol's loop copy all members, with the roles that they ask for.
const AT_ONCE: usize = 2;

/// The queue of lookups. Clients' lease renewals have their own, and never wait here.
pub(crate) struct Lookups(Arc<Semaphore>);

impl Default for Lookups {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(AT_ONCE)))
    }
}

impl Lookups {
    /// Waits for room, and runs `lookup`.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        lookup: impl Future<Output = Result<T, CommandError>> + Send + 'static,
    ) -> Result<T, CommandError> {
        let permit = Arc::clone(&self.0).acquire_owned().await.expect("nobody closes the semaphore");
        // The loop does the work even if the reader hangs up, so a task keeps the permit.
        let task = tokio::spawn(async move {
            let _permit = permit;
            lookup.await
        });
        task.await.map_err(|_| CommandError::Stopped)?
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn a_flood_of_readers_waits_outside_the_loop() {
        let lookups = Lookups::default();
        let (answer, _) = tokio::sync::watch::channel(());
        for _ in 0..100 {
            let mut asked = answer.subscribe();
            // Each reader hangs up at once.
            assert_eq!(lookups.run(async move { Ok(asked.changed().await.is_ok()) }).now_or_never(), None);
            tokio::task::yield_now().await;
        }
        assert_eq!(answer.receiver_count(), 2);
        answer.send_replace(());
        assert_eq!(lookups.run(async { Ok(7) }).await, Ok(7));
    }
}
