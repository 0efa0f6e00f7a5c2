//! Says why a name can't be a seed, and what to do. For most mistakes, showing the syntax is enough.

/// Why a text is no name of a seed. It prints as the words that follow that text.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SeedFlaw {
    /// The host is empty, or has a sign that no host name has.
    #[error("has no valid host name")]
    Host,
    /// The port is no number from 1 to 65535.
    #[error("has no valid port")]
    Port,
    /// It exceeds [`SEED_BYTES_MAX`](super::SEED_BYTES_MAX). The default port counts even if it is left out.
    #[error("is too long (at most 96 bytes with its port, so 91 before :7790)")]
    TooLong,
    /// It is an unspecified address, or has port 0.
    #[error("is an address that nobody can send to")]
    Unusable,
    /// Such an IPv6 address needs an interface, which means nothing on the hosts that it is passed on to.
    #[error("is a link-local address, and those don't work")]
    LinkLocal,
    /// It begins with `dns:`, as a pool does in other tools.
    #[error("stands for several processes, and a seed is one process")]
    Pool,
    /// It is the name of a replica's seat.
    #[error("is the internal name of a replica's vote, and leads to no host")]
    Personal,
}

impl SeedFlaw {
    /// Returns what to do, unless it is enough to show how a name is written.
    pub const fn cure(self) -> Option<&'static str> {
        match self {
            Self::TooLong => Some("use a shorter name, or an IP address"),
            Self::LinkLocal => Some("give the hosts other addresses, such as some of fd00::/8"),
            Self::Host | Self::Port | Self::Unusable | Self::Pool | Self::Personal => None,
        }
    }
}
