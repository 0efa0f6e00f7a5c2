//! The ways in which a peer's settings or network keep it from talking to this member.

/// A configuration mismatch that makes a peer incompatible with this member.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Misfit {
    /// The peer uses another transport.
    #[error("speaks another transport")]
    Transport,
    /// The peer belongs to a cluster of another name.
    #[error("belongs to a cluster of another name")]
    Cluster,
    /// One of the two rejects the other's certificate, or lacks one.
    #[error("does not accept this member's certificate, or has none that this member accepts")]
    Certificate,
    /// The two have no cluster key in common, or only one of them has any.
    #[error("does not have the same cluster key as this member")]
    Key,
    /// The peer's address is IPv4 and this member can use only IPv6, or the reverse.
    #[error("uses an IP version (IPv4 or IPv6) over which this member can't reach it")]
    Family,
    /// The path to the peer carries small datagrams, but not those that the transport needs.
    #[error("answers small packets, but the path drops the 1200-byte datagrams that QUIC needs")]
    Mtu,
    /// Neither has a key or certificates, and one does not admit the other's Unix user.
    #[error("runs as another user, and one of the two members admits only its operators")]
    User,
}
