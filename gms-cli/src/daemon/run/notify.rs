//! Sends messages to the service manager at `NOTIFY_SOCKET`, as `sd_notify(3)` describes.
//!
//! A send blocks while the manager does not read. So a thread of its own sends, and a full queue drops old messages.

use std::collections::VecDeque;
use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::sync::{Condvar, LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use sd_notify::NotifyState;
use socket2::{SockAddr, Socket, Type};

const QUEUE_MAX: usize = 64;
/// The schemes with which a virtual machine reaches its host, and the types of socket to try for each.
const VSOCK: [(&str, &[Type]); 4] = [
    ("vsock", &[Type::DGRAM, Type::SEQPACKET]),
    ("vsock-dgram", &[Type::DGRAM]),
    ("vsock-seqpacket", &[Type::SEQPACKET]),
    ("vsock-stream", &[Type::STREAM]),
];

/// The first message stays here until it is sent.
static QUEUE: Mutex<VecDeque<String>> = Mutex::new(VecDeque::new());
static CHANGED: Condvar = Condvar::new();
static HAS_SENDER: LazyLock<bool> = LazyLock::new(|| {
    let Some(address) = std::env::var_os("NOTIFY_SOCKET") else { return false };
    std::thread::Builder::new().name("gms-notify".into()).spawn(move || keep_sending(&address)).is_ok()
});

pub(super) fn has_manager() -> bool {
    *HAS_SENDER
}

/// Queues one message. It never waits for the manager.
pub(super) fn send(states: &[NotifyState<'_>]) {
    if has_manager() {
        push(&mut queue(), states.iter().map(|state| state.to_string() + "\n").collect());
        CHANGED.notify_all();
    }
}

/// Waits until all messages are sent, at most for `timeout`.
pub(super) fn flush(timeout: Duration) {
    drop(CHANGED.wait_timeout_while(queue(), timeout, |queue| !queue.is_empty()));
}

fn queue() -> MutexGuard<'static, VecDeque<String>> {
    QUEUE.lock().unwrap_or_else(PoisonError::into_inner)
}

fn push(queue: &mut VecDeque<String>, message: String) {
    if queue.len() >= QUEUE_MAX {
        // A later message replaces a status or a ping, but the manager waits for `READY`.
        let outdated = (1..queue.len()).find(|at| !queue[*at].starts_with("READY="));
        queue.remove(outdated.unwrap_or(1));
    }
    queue.push_back(message);
}

fn keep_sending(address: &OsStr) {
    loop {
        let filled = CHANGED.wait_while(queue(), |queue| queue.is_empty());
        let message = filled.unwrap_or_else(PoisonError::into_inner)[0].clone();
        if let Err(error) = deliver(address, &message) {
            tracing::debug!(%error, "the service manager can't be told");
        }
        queue().pop_front();
        CHANGED.notify_all();
    }
}

fn deliver(address: &OsStr, message: &str) -> io::Result<()> {
    let (address, kinds) = parse(address)?;
    let mut sent = Ok(());
    for kind in kinds {
        sent = Socket::new(address.domain(), *kind, None).and_then(|mut socket| {
            socket.connect(&address)?;
            io::Write::write_all(&mut socket, message.as_bytes())
        });
        if sent.is_ok() {
            break;
        }
    }
    sent
}

/// Reads a path, `@NAME` in the abstract namespace, or `vsock:CID:PORT`.
fn parse(address: &OsStr) -> io::Result<(SockAddr, &'static [Type])> {
    if let [scheme, cid, port] = address.to_string_lossy().split(':').collect::<Vec<_>>()[..]
        && let Some((_, kinds)) = VSOCK.into_iter().find(|(known, _)| *known == scheme)
    {
        let number = |text: &str| text.parse::<u32>().map_err(io::Error::other);
        return Ok((crate::platform::vsock_address(number(cid)?, number(port)?)?, kinds));
    }
    let mut path = address.as_bytes().to_vec();
    if path.starts_with(b"@") {
        path[0] = 0;
    }
    Ok((SockAddr::unix(OsStr::from_bytes(&path))?, &[Type::DGRAM]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_queue_keeps_ready_and_the_newest() {
        let mut queue = VecDeque::from(["STATUS=first".into(), "READY=1".into()]);
        (0..1000).for_each(|n| push(&mut queue, format!("STATUS={n}")));
        assert_eq!(queue.len(), QUEUE_MAX);
        assert_eq!([&queue[0], &queue[1], &queue[QUEUE_MAX - 1]], ["STATUS=first", "READY=1", "STATUS=999"]);
    }

    #[test]
    #[cfg(all(target_os = "linux", not(gms_portable)))]
    fn an_address_may_name_the_host_of_a_virtual_machine() {
        let (address, kinds) = parse("vsock-stream:2:1234".as_ref()).unwrap();
        assert_eq!(address.as_vsock_address(), Some((2, 1234)));
        assert_eq!(kinds, [Type::STREAM]);
        assert!(parse("vsock:2:port".as_ref()).is_err());
    }
}
