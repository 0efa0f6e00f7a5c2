//! Writing to the terminal without panics: a closed pipe ends a command quietly.

use std::io::{self, IsTerminal as _, Write as _};
use std::process::ExitCode;

use clap::error::{ContextKind, ContextValue};
use gms_text::{escape, excerpt};
use tracing::Level;

use crate::exit::{Code, Failure};
use crate::log_priority::{is_journal, prioritized};

/// The newline, and the codes of `Paint`: reset, dim, red, green and yellow.
const OWN_CODES: &[&str] = &["\n", "\x1b[0m", "\x1b[2m", "\x1b[31m", "\x1b[32m", "\x1b[33m"];
/// How a complaint goes on in another line.
const CONTINUATION: &str = "\n  ";

/// Writes `bytes` to stdout at once.
pub(crate) fn stdout(bytes: &[u8]) -> Result<(), Failure> {
    let mut out = io::stdout().lock();
    out.write_all(bytes).and_then(|()| out.flush()).map_err(|error| match error.kind() {
        io::ErrorKind::BrokenPipe => Failure::closed_output(),
        _ => Failure::fault(format!("stdout can't be written ({error}): check where it goes")),
    })
}

/// Writes lines to stdout at once. Of all control characters, only newlines and our colours get through.
pub(crate) fn line(text: &str) -> Result<(), Failure> {
    let kept = if colour() { OWN_CODES } else { &["\n"] };
    stdout((escape_except(text, kept) + "\n").as_bytes())
}

/// Writes a sentence that quotes outside text, whose newlines must not count.
pub(crate) fn one_line(text: &str) -> Result<(), Failure> {
    line(&escape(text))
}

/// Writes a line to stderr; what can't be written is lost.
pub(crate) fn complain(sentence: &str) {
    say(Level::WARN, sentence);
}

fn say(level: Level, sentence: &str) {
    stderr(level, &format!("gms: {}\n", escape_except(sentence, &[CONTINUATION])));
}

fn stderr(level: Level, text: &str) {
    drop(io::stderr().write_all(prioritized(io::stderr(), level, text).as_bytes()));
}

/// Warns before the log has started, in the format that its reader expects.
pub(crate) fn warn_as_json(message: &str) {
    let line = serde_json::json!({ "level": "WARN", "fields": { "message": message } }).to_string();
    stderr(Level::WARN, &format!("{}\n", escape(&line)));
}

/// Warns on stderr.
pub(crate) fn warn(message: &str) {
    complain(&format!("warning: {message}"));
}

/// Escapes control characters, apart from the sequences in `kept`.
fn escape_except(text: &str, kept: &[&str]) -> String {
    match kept {
        [] => escape(text).into_owned(),
        [first, rest @ ..] => {
            text.split(*first).map(|part| escape_except(part, rest)).collect::<Vec<_>>().join(first)
        }
    }
}

/// Says why a command failed, and with what the process ends.
pub(crate) fn failure(failure: &Failure) -> ExitCode {
    if !failure.sentence.is_empty() {
        say(Level::ERROR, &failure.sentence);
    }
    failure.code.into()
}

/// Shows help, the version, or what is wrong with the arguments.
pub(crate) fn usage(mut error: clap::Error) -> ExitCode {
    if escape_arguments(&mut error) || error.use_stderr() && is_journal(io::stderr()) {
        // Tips and causes may quote the argument once more.
        stderr(Level::ERROR, &escape_except(&error.to_string(), &["\n"]));
    } else {
        drop(error.print());
    }
    if error.use_stderr() { Code::Usage.into() } else { Code::Success.into() }
}

/// Escapes and shortens the arguments that clap quotes. Returns whether any needed it.
pub(crate) fn escape_arguments(error: &mut clap::Error) -> bool {
    let mut has_changed = false;
    for kind in [ContextKind::InvalidValue, ContextKind::InvalidArg, ContextKind::InvalidSubcommand] {
        if let Some(ContextValue::String(text)) = error.get(kind) {
            let shown = excerpt(text);
            has_changed |= shown != *text;
            error.insert(kind, ContextValue::String(shown));
        }
    }
    has_changed
}

/// Whether text for people may be coloured: stdout is a terminal, and `NO_COLOR` is not set.
pub(crate) fn colour() -> bool {
    io::stdout().is_terminal() && is_colour_allowed()
}

/// The same of stderr.
pub(crate) fn colour_of_log() -> bool {
    io::stderr().is_terminal() && is_colour_allowed()
}

fn is_colour_allowed() -> bool {
    std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
}
