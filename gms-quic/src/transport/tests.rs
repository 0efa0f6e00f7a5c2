use super::*;
use crate::link::Link;

/// A peer that restarts quickly loses the tie to its own dead connection, and takes its place later.
#[tokio::test]
async fn a_reinstated_connection_carries_a_watch() {
    let open = async || QuicTransport::bind("test", "127.0.0.1:0").await.unwrap();
    let (one, two) = (open().await, open().await);
    let (at, member) = (two.endpoint().addr, MemberId::from_bytes([7; 16]));
    two.identify(member);
    connections::link_to(&one.shared, at).await.unwrap();
    let connection = one.shared.connect(at).unwrap().await.unwrap();
    let rival = Arc::new(Link::new(one.shared.draw_serial(), connection, true, Arc::default()));
    one.shared.peers().link(clock::now(), &rival, Duration::ZERO);
    one.shared.peers().unlink(&rival);
    assert_eq!(one.open_watch(at, member).await.handshake(), Ok(()));
}
