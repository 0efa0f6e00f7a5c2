//! Publishes who holds a `gms lock` (user, host, pid and program), and shows that to users who wait for it.

use std::convert::Infallible;
use std::ffi::OsStr;
use std::path::Path;
use std::time::Duration;

use gms_api::client::Client;
use gms_core::clock;
use gms_worker::Start;
use tokio::time::sleep;

use super::member::Member;
use crate::output;
use crate::schedule::timestamp;

/// Publishing costs the cluster a round of consensus, which a short hold is not worth.
const PUBLISH_AFTER: Duration = Duration::from_millis(500);
/// How often a waiter looks who holds the lock.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// For the user, the host and the program each, so that the text fits a published address.
const WORD_BYTES_MAX: usize = 24;

/// Publishes this process as the lock's holder. The caller drops the future when the program ends.
pub(super) async fn introduce(member: &Member, start: Start, program: &OsStr) -> Infallible {
    let since = timestamp(clock::unix_us() / 1_000_000 * 1000);
    sleep(PUBLISH_AFTER).await;
    let user =
        std::env::var("USER").unwrap_or_else(|_| format!("uid {}", rustix::process::getuid().as_raw()));
    let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
    // Arguments may hold secrets, and anyone may read this.
    let program = Path::new(program).file_name().unwrap_or_default().to_string_lossy();
    let [user, host, program] = [&*user, &*host, &*program]
        .map(|word| word[..word.floor_char_boundary(WORD_BYTES_MAX)].replace(char::is_control, " "));
    if let Member::Remote(remote) = member {
        let text = format!("{user} on {host}, pid {}, {program}, since {since}", std::process::id());
        remote.publish(start.claim, text, start.member_timeout / 2).await;
    }
    std::future::pending().await
}

/// Names each new holder on stderr. Without a member to ask, it stays quiet.
pub(super) async fn follow(member: Option<&Client>, lock: &str) -> Infallible {
    let Some(member) = member else { std::future::pending().await };
    let mut last_printed = None;
    loop {
        sleep(POLL_INTERVAL).await;
        if let Some(sentence) = sentence(member, lock).await.filter(|it| last_printed.as_ref() != Some(it)) {
            output::complain(&format!("still waiting: {sentence}"));
            last_printed = Some(sentence);
        }
    }
}

/// Says who holds the lock now.
pub(super) async fn sentence(member: &Client, lock: &str) -> Option<String> {
    Some(format!("{lock:?} is held at {}", member.role(lock).await.ok()?.holder()?))
}
