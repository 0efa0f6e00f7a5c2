//! The shutdown signals of the transport's thread.
//!
//! Peers hold idle TCP connections to this process, and take a silent close for a crash. So when a
//! caller requests the close, the thread first has its tasks send a goodbye on each of them.
//! Finally it sets `ended`.

use std::sync::atomic::{AtomicBool, Ordering};

use gms_net::ended::Ended;
use tokio::sync::{Notify, watch};

/// The progress of the shutdown.
#[derive(Debug)]
pub(crate) struct Shutdown {
    closing: AtomicBool,
    close: Notify,
    /// Set when the TCP tasks should send their goodbyes.
    goodbye: watch::Sender<bool>,
    pub(crate) ended: Ended,
}

impl Shutdown {
    pub(crate) fn new() -> Self {
        Self {
            closing: AtomicBool::new(false),
            close: Notify::new(),
            goodbye: watch::Sender::new(false),
            ended: Ended::default(),
        }
    }

    /// Asks the thread to end.
    pub(crate) fn request_close(&self) {
        self.closing.store(true, Ordering::Release);
        self.close.notify_one();
    }

    /// Waits until the thread is asked to end.
    pub(crate) async fn close_requested(&self) {
        self.close.notified().await;
    }

    pub(crate) fn is_closing(&self) -> bool {
        self.closing.load(Ordering::Acquire)
    }

    /// Signals the TCP tasks to notify their peers of a graceful shutdown.
    pub(crate) fn say_goodbye(&self) {
        self.goodbye.send_replace(true);
    }

    /// Waits for [`say_goodbye`](Self::say_goodbye).
    pub(crate) fn goodbye(&self) -> impl Future<Output = ()> + use<> {
        let mut said = self.goodbye.subscribe();
        async move {
            // The sender lives as long as this transport.
            let _ = said.wait_for(|said| *said).await;
        }
    }
}
