//! Gives lines their priority in systemd's journal.
//!
//! The journal files a service's output as `info`, so `journalctl -p warning` would miss its trouble.
//! A line can name its own priority in a prefix, which must appear only if the journal reads it.

use std::os::fd::AsFd;

use tracing::Level;

/// Whether `stream` leads to the journal. The variable alone does not tell, because it outlives a redirection.
pub(crate) fn is_journal(stream: impl AsFd) -> bool {
    let Ok(journal) = std::env::var("JOURNAL_STREAM") else { return false };
    rustix::fs::fstat(stream).is_ok_and(|it| journal == format!("{}:{}", it.st_dev, it.st_ino))
}

/// The prefix that gives a line its priority, as in sd-daemon(3). The journal removes it.
pub(crate) fn priority(level: Level) -> &'static str {
    match level {
        Level::ERROR => "<3>",
        Level::WARN => "<4>",
        // This is the journal's default.
        Level::INFO => "",
        _ => "<7>",
    }
}

/// Gives each line of `text` its priority, if `stream` leads to the journal.
pub(crate) fn prioritized(stream: impl AsFd, level: Level, text: &str) -> String {
    let prefix = if is_journal(stream) { priority(level) } else { "" };
    text.split_inclusive('\n').flat_map(|line| [prefix, line]).collect()
}
