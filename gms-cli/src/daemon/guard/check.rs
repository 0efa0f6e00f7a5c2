//! The helper process that runs one health check, and waits for the check's work in the background.
//!
//! A shell exits with 0 if it has only started a command, as dash does for `curl … &>/dev/null`. The dead service
//! would pass. So `gms` starts itself once more as the shell's parent. That process adopts the check's orphans, and
//! so gets their exit codes. The check passes once the shell has succeeded, and so has the [work](tree::work) that it
//! has started with `&`.
//!
//! The helper's stdin is a pipe from `gms`. If that closes, `gms` has died, and the helper kills the check.

use std::io;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};
use std::sync::Arc;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Pid, Signal, WaitOptions, getpid, kill_process, kill_process_group, waitpid};
use signal_hook::consts::{SIGCHLD, SIGHUP, SIGINT, SIGQUIT, SIGTERM};

use super::guardian::{NOT_RUN, code_of};
use super::procfs::{Children, Stat};
use super::tree;
use crate::daemon::inherited;
use crate::output::complain;
use crate::shell::bash;

/// The variable with the check's text. On a command line, `pgrep -f` would find its own pattern.
const TEXT: &str = "GMS_CHECK_TEXT";
/// What the shell runs.
const SCRIPT: &str = r#"eval "unset GMS_CHECK_SCRIPT GMS_CHECK_TEXT; $GMS_CHECK_TEXT""#;
/// No signal tells that a process has left the session, so the helper looks this often.
const LOOK_AGAIN: Timespec = Timespec { tv_sec: 0, tv_nsec: 20_000_000 };

/// The command that runs the check `text`. Keep its stdin open until it has ended.
pub(crate) fn check_command(text: &str) -> Command {
    // This names the running program even if its file was replaced, but only Linux has it.
    let own = Path::new("/proc/self/exe");
    let mut command = Command::new(if own.exists() { own } else { crate::title::arguments()[0].as_ref() });
    command.arg0("gms").env(TEXT, text).stdin(Stdio::piped()).process_group(0);
    command
}

/// Runs the check and exits with its result, if [`check_command`] has started this process.
pub(crate) fn become_check() {
    if std::env::args_os().len() > 1 || std::env::var_os(TEXT).is_none() {
        return;
    }
    let code = run().unwrap_or_else(|error| {
        complain(&format!("the shell can't be started ({error})"));
        NOT_RUN
    });
    std::process::exit(code)
}

fn run() -> io::Result<i32> {
    // SIGCHLD must end each pause, and a check's `kill 0` must spare this process.
    for signal in [SIGCHLD, SIGHUP, SIGINT, SIGQUIT, SIGTERM] {
        signal_hook::flag::register(signal, Arc::default())?;
    }
    // Without `/proc`, only the shell's own exit code counts.
    tree::adopt_orphans();
    let shell = Pid::from_child(&shell_command().spawn()?);
    let code = verdict(shell);
    for pid in tree::work(shell).into_iter().flatten() {
        let _ = kill_process(pid, Signal::KILL);
    }
    // This reaches what `/proc` has not shown.
    let _ = kill_process_group(getpid(), Signal::TERM);
    Ok(code)
}

fn shell_command() -> Command {
    let stand_in = bash::in_place_of(bash::SH);
    let mut command = Command::new(stand_in.unwrap_or(bash::SH));
    let mut script = String::from(SCRIPT);
    if stand_in.is_some() {
        // These are `LIKE_DASH`, but on the command line `pgrep -f echo` would find the second.
        command.arg("--norc");
        script.insert_str(0, "shopt -s xpg_echo; ");
    }
    command.args(["-c", r#"eval "$GMS_CHECK_SCRIPT""#, bash::SH]).stdin(Stdio::null());
    command.envs(inherited::lost_variables()).env("GMS_CHECK_SCRIPT", script);
    command
}

/// Waits until the check has failed, or all its work has ended. Returns the exit code that decides.
fn verdict(shell: Pid) -> i32 {
    let mut has_shell_passed = false;
    let mut failure = None;
    let mut has_told = false;
    loop {
        if !has_shell_passed && let Some(code) = reap(shell) {
            if code != 0 {
                return code;
            }
            has_shell_passed = true;
        }
        let newly_failed = reap_orphans(shell);
        failure = failure.or(newly_failed);
        if has_shell_passed {
            if let Some(code) = failure {
                complain("a process that the check left in the background has failed");
                return code;
            }
            if !tree::work(shell).is_ok_and(|mut work| work.next().is_some()) {
                return 0;
            }
            // The log shows this if the check times out.
            if !std::mem::replace(&mut has_told, true) {
                complain("waiting for a process that the check left in the background");
            }
        }
        pause();
    }
}

/// Reaps the adopted processes that have ended. Returns the exit code of one that counts, and has failed.
fn reap_orphans(shell: Pid) -> Option<i32> {
    let mut failure = None;
    for pid in Children::look().ok()?.take(getpid()) {
        // Until it has ended, it may still leave the session.
        let stat = Stat::of(pid);
        if pid == shell || stat.as_ref().is_some_and(|its| !its.is_zombie) {
            continue;
        }
        // bash does not wait for the command of a `<(…)` either, whose exit code means nothing.
        let counts = stat.is_none_or(|its| tree::keeps_session(&its, shell) && its.may_be_asynchronous);
        match reap(pid) {
            // These codes mean a signal. A check may kill its own helper.
            None | Some(0 | 129..=192) => {}
            Some(code) if counts => failure = Some(code),
            Some(_) => {}
        }
    }
    failure
}

/// The exit code of this child, if it has ended.
fn reap(child: Pid) -> Option<i32> {
    let (_, status) = waitpid(Some(child), WaitOptions::NOHANG).ok()??;
    Some(code_of(ExitStatus::from_raw(status.as_raw())))
}

/// Waits until a child may have ended. Kills the whole check, with this process, if `gms` has died.
fn pause() {
    let stdin = io::stdin();
    let is_gms_gone = poll(&mut [PollFd::new(&stdin, PollFlags::IN)], Some(&LOOK_AGAIN)) == Ok(1);
    if is_gms_gone {
        for pid in tree::descendants(getpid()).unwrap_or_default() {
            let _ = kill_process(pid, Signal::KILL);
        }
        let _ = kill_process_group(getpid(), Signal::KILL);
    }
}
