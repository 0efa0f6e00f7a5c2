//! The largest input of each kind, in bytes. `docs/reference/input.md` lists them for users.

/// The token file, and each file of the state directory.
pub const STATE: u64 = 64 << 10;
/// A file of cluster keys.
pub const KEYS: u64 = 64 << 10;
/// A PEM file for QUIC. Hundreds of CAs fit.
pub const TLS: u64 = 1 << 20;
/// `gms.toml` without its comment lines. Parsing can take a hundred times as much memory.
pub const SETTINGS: u64 = 1 << 20;
/// A crontab.
pub const CRONTAB: u64 = 1 << 20;
/// The rules of a time zone. Real ones have a few KiB.
pub const ZONE: u64 = 1 << 20;
/// What Linux allows for one argument or variable of a program, with the zero that ends it.
pub const ARGUMENT: u64 = 128 << 10;
/// Any other file that is read whole.
pub const TEXT: u64 = 16 << 20;
/// One line of a trace or a history. The longest that a member writes lists a whole view.
pub const LINE: u64 = 16 << 20;

/// Formats one of these limits: `64 KiB`, `16 MiB`.
pub fn display(bytes: u64) -> String {
    if bytes < 1 << 20 { format!("{} KiB", bytes >> 10) } else { format!("{} MiB", bytes >> 20) }
}
