//! The client for programs without an async runtime.

use super::Client;

/// A [`Client`] with a runtime of its own.
///
/// ```no_run
/// use gms_api::client::{Blocking, Client};
///
/// let member = Blocking::new(Client::new("127.0.0.1:7780"))?;
/// let view = member.ask(Client::view)?;
/// let story = member.ask(async |client| client.explain("orders-2").await)?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
pub struct Blocking {
    client: Client,
    runtime: tokio::runtime::Runtime,
}

impl Blocking {
    /// Wraps a client.
    ///
    /// # Errors
    ///
    /// Fails if the process is out of file descriptors.
    pub fn new(client: Client) -> std::io::Result<Self> {
        Ok(Self { client, runtime: tokio::runtime::Builder::new_current_thread().enable_all().build()? })
    }

    /// Makes requests and waits for their result.
    ///
    /// # Panics
    ///
    /// Panics if it is called from async code.
    pub fn ask<T>(&self, requests: impl AsyncFnOnce(&Client) -> T) -> T {
        let mut result = None;
        self.run(std::pin::pin!(async { result = Some(requests(&self.client).await) }));
        result.expect("the requests have run to their end")
    }

    /// Takes no type parameter, so that the scheduler is compiled once.
    fn run(&self, work: std::pin::Pin<&mut dyn Future<Output = ()>>) {
        self.runtime.block_on(work);
    }
}
