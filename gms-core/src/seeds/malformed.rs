//! Says what to do about a name that can't be a seed. For most mistakes, showing the syntax is enough.

/// Why a name exceeds [`SEED_BYTES_MAX`](super::SEED_BYTES_MAX). The default port counts even if it is left out.
pub(super) const TOO_LONG: &str = "is too long (at most 96 bytes with its port, so 91 before :7790)";

/// Members pass addresses on, and the interface in `fe80::1%eth0` means nothing on another host.
pub(super) const LINK_LOCAL: &str = "is a link-local address, and those don't work";

/// Returns the cure for a name that is malformed for this reason. `syntax` tells how to write one.
pub fn cure_of_malformed<'a>(why: &str, syntax: &'a str) -> &'a str {
    match why {
        TOO_LONG => "use a shorter name, or an IP address",
        LINK_LOCAL => "give the hosts other addresses, such as some of fd00::/8",
        _ => syntax,
    }
}
