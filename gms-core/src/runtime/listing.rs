//! Resolves the hosts of `--join any:`, at which a replica looks for the others.
//!
//! The system's resolver blocks, so each lookup has a thread. The engine says when to start one, and
//! decides what its answer is worth.

use std::sync::{Arc, mpsc};

use crate::engine::Engine;
use crate::membership::replicas::lookups::Answer;
use crate::runtime::address::resolve::Lookup;
use crate::runtime::request::{Request, RequestQueue};
use crate::seeds::SeedName;
use crate::time::Timestamp;

/// Runs the lookups that the engine asks for.
pub(super) struct Lister {
    running: Vec<(SeedName, mpsc::Receiver<Answer>)>,
    lookup: Lookup,
    driver: RequestQueue,
}

impl Lister {
    pub(super) fn new(lookup: Lookup, driver: RequestQueue) -> Self {
        Self { running: Vec::new(), lookup, driver }
    }

    /// Passes on the answers that have come, and starts the lookups that are due.
    pub(super) fn serve(&mut self, now: Timestamp, engine: &mut Engine) {
        self.running.retain(|(name, answers)| {
            let answer = match answers.try_recv() {
                Err(mpsc::TryRecvError::Empty) => return true,
                Err(mpsc::TryRecvError::Disconnected) => {
                    Err("the system gives no thread to resolve it".into())
                }
                Ok(answer) => answer,
            };
            engine.handle_lookup(name, answer);
            false
        });
        let work = engine.poll_lookups(now);
        for (name, error) in work.failures {
            // The names of replaced replicas vanish. A replica that waits for a name warns of that.
            tracing::info!(target: "gms::replica", "{name} does not resolve: {error}");
        }
        work.start.into_iter().for_each(|name| self.start(name));
    }

    fn start(&mut self, name: SeedName) {
        let (lookup, driver) = (Arc::clone(&self.lookup), self.driver.clone());
        let (done, answers) = mpsc::channel();
        self.running.push((name.clone(), answers));
        let task = move || {
            let (host, port) = name.host_and_port();
            // Sending fails only if the member has stopped.
            drop(done.send(lookup(host, port).map_err(|error| error.to_string())));
            driver.send(Request::Wake);
        };
        // Without a thread the channel closes, which counts as a failed lookup.
        drop(std::thread::Builder::new().name("gms-resolver".into()).spawn(task));
    }
}
