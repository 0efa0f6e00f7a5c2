//! Processes under test: started on free ports, followed by their events, killed when dropped.

mod cluster;
mod commands;
mod files;
mod member;
mod waits;

pub(crate) use self::{cluster::*, commands::*, files::*, member::*, waits::*};

// Nearly every test needs these too.
pub(crate) use std::fs;
pub(crate) use std::io::{BufRead as _, BufReader, Read as _, Write as _};
pub(crate) use std::path::{Path, PathBuf};
pub(crate) use std::process::{Command, Stdio};
pub(crate) use std::time::{Duration, Instant};

pub(crate) use gms_lab::stalls::side_by_side;
pub(crate) use gms_lab::{free_addr, send_signal};
pub(crate) use rustix::process::{Pid, Signal};
pub(crate) use serde_json::{Value, json};
pub(crate) use tempfile::TempDir;

/// How long one wait may take on a loaded machine.
pub(crate) const DEADLINE: Duration = Duration::from_secs(45);
/// T of the tests' clusters. Many tests run at once, so a member may have to wait long for the processor.
pub(crate) const MEMBER_TIMEOUT: &str = "1s";

pub(crate) fn pid(text: &str) -> Pid {
    Pid::from_raw(text.parse().unwrap()).unwrap()
}

/// The test harness hides what `eprintln!` writes in a test that passes.
pub(crate) fn say(text: &str) {
    drop(writeln!(std::io::stderr(), "{text}"));
}
