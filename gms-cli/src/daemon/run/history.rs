//! Opens the file that keeps a member's past, for `gms why` and `gms history`.
//!
//! Without `--history-file`, it is in the state directory. Nobody has asked for that file, so trouble with it
//! never stops the start. And a hook may have its own file of that name, which the member must leave alone.

use std::fs::OpenOptions;
use std::io::{self, ErrorKind, Read as _};
use std::path::Path;

use gms_http::Options;

use crate::args::RunArgs;
use crate::exit::Failure;

/// How much of a file shows whether it is a history.
const START_BYTES: u64 = 64 << 10;

pub(super) fn open(args: &RunArgs, options: Options) -> Result<Options, Failure> {
    let Some(file) = args.history_file() else { return Ok(options) };
    if args.outside.history_file.is_none()
        && let Err(error) = check_default(&file)
    {
        let file = file.display();
        tracing::warn!("{file} can't keep the history ({error}): move it away, or set --history-file");
        return Ok(options);
    }
    Ok(options.history_file(file)?)
}

fn check_default(file: &Path) -> io::Result<()> {
    check_content(file)?;
    check_content(&file.with_added_extension("old"))?;
    match OpenOptions::new().append(true).create(true).open(file) {
        // The history tries again with each event.
        Err(error) if matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded) => Ok(()),
        opened => opened.map(drop),
    }
}

fn check_content(file: &Path) -> io::Result<()> {
    let opened = match gms_text::open_plain(file) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        opened => opened?,
    };
    let mut start = Vec::new();
    opened.take(START_BYTES).read_to_end(&mut start)?;
    // A power cut may leave zeros, and a full disk a part of the first line.
    let start = String::from_utf8_lossy(&start);
    let start = start.trim_matches(['\0', '\n']);
    if start.is_empty() || start.starts_with(r#"{"at":"#) || start.contains(r#"","event":""#) {
        Ok(())
    } else {
        Err(io::Error::other(format!("{} is another program's", file.display())))
    }
}
