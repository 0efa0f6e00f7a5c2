//! Proof of death: a killed process gives it, and nothing else does.

use std::net::SocketAddr;

use gms_core::MemberId;
use gms_core::transport::{NoProof, Transport, Watch, WatchEnd, WatchReport};

use crate::tools::*;
use crate::victim::{MEMBER, victim_for};
use crate::{Kind, proxy};

/// What [`Kind::open_sharing`] must call with each accepted watch connection.
pub type Share = Box<dyn Fn(std::os::fd::BorrowedFd<'_>) -> std::io::Result<()> + Send + Sync>;

const NO_PROOF: &str = "Kind::proves_deaths is false";

/// A direct connection to a process that is killed proves its death.
pub async fn killed(kind: &impl Kind) {
    let Some(victim) = victim_for(kind, "proof_of_death::killed") else { return };
    let one = kind.open().await;
    let Some(watch) = open(kind, &one, victim.addr, Ok(())).await else {
        return did_not_run("proof_of_death::killed", NO_PROOF);
    };
    victim.kill();
    assert_eq!(in_time(watch.ended()).await, WatchReport::proved());
}

/// A connection that never opened proves nothing: a firewall may have refused it.
pub async fn nobody_there(kind: &impl Kind) {
    let one = kind.open().await;
    let Some(watch) = open(kind, &one, nobody(kind).await, Err(NoProof::NoHandshake)).await else { return };
    assert_eq!(in_time(watch.ended()).await.proof, Err(NoProof::NoHandshake));
}

/// The handshake succeeds only with the incarnation that the watcher names.
pub async fn other_incarnation(kind: &impl Kind) {
    let (one, two) = (kind.open().await, kind.open().await);
    two.identify(MEMBER);
    receiving(&two, open(kind, &one, check_addr(&two), Ok(()))).await;
    two.identify(MemberId::from_bytes([8; 16]));
    receiving(&two, open(kind, &one, check_addr(&two), Err(NoProof::NoHandshake))).await;
}

/// A process that closes its transport may still be at work.
pub async fn closed(kind: &impl Kind) {
    let (one, two) = (kind.open().await, kind.open().await);
    two.identify(MEMBER);
    let Some(watch) = receiving(&two, open(kind, &one, check_addr(&two), Ok(()))).await else { return };
    in_time(two.close()).await;
    assert_eq!(in_time(watch.ended()).await, WatchReport::unproved(WatchEnd::Goodbye, NoProof::Reset));
}

/// A proxy that dies sends FIN too, and the process behind it lives.
pub async fn proxy_dies(kind: &impl Kind) {
    // Another kind's addresses may not be those of sockets.
    if !kind.proves_deaths() {
        return did_not_run("proof_of_death::proxy_dies", NO_PROOF);
    }
    let (one, two) = (kind.open().await, kind.open().await);
    two.identify(MEMBER);
    let (at, proxy) = proxy::start(check_addr(&two)).await;
    let watch = receiving(&two, open(kind, &one, at, Err(NoProof::NotDirect))).await.unwrap();
    drop(proxy);
    assert_eq!(in_time(watch.ended()).await, WatchReport::unproved(WatchEnd::Broken, NoProof::NotDirect));
}

/// A connection is shared before the handshake ends, and proves nothing if sharing fails. A
/// living transport that sheds it resets it, although a copy is open.
pub async fn shared(kind: &impl Kind) {
    let (sender, copies) = std::sync::mpsc::channel();
    let share: Share =
        Box::new(move |fd| sender.send(fd.try_clone_to_owned()?).map_err(std::io::Error::other));
    let Some(two) = kind.open_sharing(share).await else {
        return did_not_run("proof_of_death::shared", "Kind::open_sharing returns none");
    };
    two.identify(MEMBER);
    let one = kind.open().await;
    let Some(watch) = receiving(&two, open(kind, &one, check_addr(&two), Ok(()))).await else {
        return did_not_run("proof_of_death::shared", NO_PROOF);
    };
    let copy = std::net::TcpStream::from(copies.try_recv().unwrap());
    // This sends nothing. The transport reads end of file, and sheds the connection.
    copy.shutdown(std::net::Shutdown::Read).unwrap();
    let report = receiving(&two, in_time(watch.ended())).await;
    assert_eq!(report, WatchReport::unproved(WatchEnd::Broken, NoProof::Reset));
    drop(copies);
    receiving(&two, open(kind, &one, check_addr(&two), Err(NoProof::NotShared))).await;
}

/// Runs `step` while `watched` receives, as a member always does.
///
/// Some transports accept connections only inside `receive`.
async fn receiving<T>(watched: &impl Transport, step: impl Future<Output = T>) -> T {
    let receive = async { while watched.receive(&mut Vec::new()).await.is_ok() {} };
    tokio::select! {
        biased;
        () = receive => panic!("the watched transport has failed"),
        result = step => result,
    }
}

/// Opens a watch and checks its handshake. `None` for a kind that proves nothing.
async fn open<'a>(
    kind: &impl Kind,
    watcher: &'a impl Transport,
    at: SocketAddr,
    expected: Result<(), NoProof>,
) -> Option<Watch<'a>> {
    let watch = in_time(watcher.open_watch(at, MEMBER)).await;
    assert_eq!(watch.handshake(), if kind.proves_deaths() { expected } else { Err(NoProof::NoHandshake) });
    kind.proves_deaths().then_some(watch)
}
