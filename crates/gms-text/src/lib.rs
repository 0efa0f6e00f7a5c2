//! Text from outside: files as editors save them, lists as people type them, and words that a
//! terminal must not obey. It also writes files so that they survive a power cut.
//!
//! This crate serves the other GMS crates, and may change in any release.

cfg_select! {
    // The runtime and the program need this crate, and it has no dependencies there, so the build stops early.
    // The modules stay out, because their errors would bury this one.
    windows => {
        compile_error!("GMS does not run on Windows: build it in WSL 2, which `wsl --install` sets up");
    }
    _ => {
        pub mod durable;
        mod encoding;
        mod escape;
        mod file;
        pub mod limits;
        mod lines;
        mod list;
        pub mod permissions;
        mod time;

        pub use encoding::{decode, lookalike, pem, transcode};
        pub use escape::{argument, escape, escape_lines, excerpt};
        pub use file::{bytes_from, create, is_in_own_folder, is_rotated, open, open_plain, read, read_from, read_plain, unless_it_hangs};
        pub use lines::{Line, Lines, Skipped};
        pub use list::{addresses, list};
        pub use time::{age, micros, millis};
    }
}
