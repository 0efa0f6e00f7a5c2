//! Turns clap's error, which is written for a command line, into a sentence about a value from elsewhere.

use std::fmt::Write as _;

/// What clap says is wrong, in one line.
pub(crate) fn sentence(mut error: clap::Error) -> String {
    crate::output::escape_arguments(&mut error);
    let text = error.to_string();
    // What follows the first empty line is about the command line.
    let lines = text.trim_start_matches("error: ").lines().take_while(|line| !line.is_empty());
    lines.fold(String::new(), |mut all, line| {
        let _ = write!(all, "{}{}", if all.is_empty() { "" } else { " " }, line.trim());
        all
    })
}
