//! Shortens this process's line in the process list, as nginx and PostgreSQL do.
//!
//! A check such as `pgrep -f shop.py` would otherwise find its pattern among the arguments of `gms`, and always pass.
//! Every user could also read a password there. The kernel shows the memory that holds the arguments, so this module
//! copies them, and then overwrites that memory. From then on, only [`arguments`] has them.

use std::ffi::OsString;
use std::sync::LazyLock;

use gms_core::platform::IS_LINUX;

static ARGUMENTS: LazyLock<Vec<OsString>> = LazyLock::new(|| std::env::args_os().collect());

/// The arguments with which this process was started.
pub(crate) fn arguments() -> &'static [OsString] {
    &ARGUMENTS
}

/// Leaves only `gms` and the command's name, such as `gms run`. Call it before a second thread starts.
pub(crate) fn shorten() {
    let arguments = arguments();
    // A guardian is known by its next word, `--`.
    let kept = if arguments.get(1).is_some_and(|name| name == "guard") { 2 } else { 1 };
    // The program's own path may have the service's name in it.
    let mut title = b"gms\0".to_vec();
    for word in arguments.iter().skip(1).take(kept) {
        title.extend(word.as_encoded_bytes());
        title.push(0);
    }
    show(&title);
}

/// Shows these words, which end with a 0 each, as far as the original arguments leave room.
pub(crate) fn show(title: &[u8]) {
    // On macOS, `pgrep` skips its own ancestors.
    if IS_LINUX && let Err(error) = crate::platform::replace_arguments(title) {
        crate::output::warn(&format!(
            "the process list keeps the arguments of gms ({error}), so pgrep -f finds them: put checks into gms.toml"
        ));
    }
}
