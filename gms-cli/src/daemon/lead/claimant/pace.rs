//! Bounds the connections of a process that has many claims. Each costs memory here and in the member.

use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

/// So many claims wait for news at the member. The others get theirs with the next renewal.
const LISTENERS_MAX: usize = 32;
const REQUESTS_MAX: usize = 16;

pub(super) struct Pace {
    listeners: Semaphore,
    requests: Semaphore,
}

impl Pace {
    pub(super) const fn new() -> Self {
        Self { listeners: Semaphore::const_new(LISTENERS_MAX), requests: Semaphore::const_new(REQUESTS_MAX) }
    }

    /// Hold it while a request waits for news.
    pub(super) fn listener(&self) -> Option<SemaphorePermit<'_>> {
        self.listeners.try_acquire().ok()
    }

    /// Hold it during any other request. A member that hangs must not keep claims from the next one, so this waits
    /// only so long.
    pub(super) async fn request(&self, patience: Duration) -> Option<SemaphorePermit<'_>> {
        timeout(patience, self.requests.acquire()).await.ok()?.ok()
    }
}
