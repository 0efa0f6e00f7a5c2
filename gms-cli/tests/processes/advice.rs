//! Doing what status advises clears each problem.

use std::time::{Duration, Instant};

use gms_api::client::Client;
use gms_api::{Grade, Health};

use crate::support::DEADLINE;

/// Waits until the member at `at` shows the problem with this advice, has `mend` follow it, and waits until it is gone.
#[track_caller]
pub(crate) fn follow<T>(at: &str, code: &str, advice: &str, mend: impl FnOnce() -> T) -> T {
    let count = format!("gms_problems{{code=\"{code}\"}} ");
    let is_counted =
        |metrics: &str| metrics.lines().any(|line| line.strip_prefix(&count).is_some_and(|n| n != "0"));
    wait(at, &format!("{code} advises {advice:?}"), |health, metrics| {
        is_counted(metrics) && health.problems.iter().any(|it| it.kind == code && it.next.contains(advice))
    });
    let mended = mend();
    wait(at, &format!("{code} is gone"), |health, metrics| !is_counted(metrics) && is_clear(health, code));
    mended
}

/// A member that can't act sees no problems of jobs, which proves nothing.
fn is_clear(health: &Health, code: &str) -> bool {
    health.health != Grade::NoMajority
        && health.problems.iter().all(|it| it.kind != code && it.kind != "cluster_starting")
}

#[track_caller]
fn wait(at: &str, what: &str, is: impl Fn(&Health, &str) -> bool) {
    let deadline = Instant::now() + DEADLINE;
    loop {
        let client = Client::new(at);
        // The caller may be in a runtime itself.
        let asking = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            runtime.block_on(async { (client.status().await, client.metrics().await) })
        });
        match asking.join().unwrap() {
            (Ok(health), Ok(metrics)) if is(&health, &metrics) => return,
            (health, _) => assert!(Instant::now() < deadline, "waited in vain until {what}: {health:#?}"),
        }
        std::thread::sleep(Duration::from_millis(50));
    }
}
