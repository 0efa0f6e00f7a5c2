//! Refuses a check that would find the `sudo` which has started `gms`.
//!
//! `gms` shortens its own line in the process list, but can't change its parent's. After
//! `sudo gms run --health-cmd 'pgrep -f shop.py'`, that line has the pattern for as long as the member runs.

use std::fs;

use clap::ArgMatches;

use crate::exit::Failure;
use crate::shell::is_among;

/// Programs that stay until their child ends. A shell may end first, so it does not count.
const WRAPPERS: &str = "sudo su runuser timeout flock unshare tini docker-init dumb-init";

pub(super) fn refuse_check(matches: &ArgMatches) -> Result<(), Failure> {
    let Some((_, matches)) = matches.subcommand() else { return Ok(()) };
    for key in matches.ids().map(clap::Id::as_str).filter(|key| key.ends_with("health_cmd")) {
        let Some(check) = matches.get_one::<String>(key) else { continue };
        if let Some(wrapper) = plain_pattern(check).and_then(|pattern| wrapper_with(&pattern)) {
            return Err(Failure::usage(format!(
                "the health check finds its pattern in the command line of {wrapper}, which has started gms: \
                 begin the pattern with ^, or use pidof"
            )));
        }
    }
    Ok(())
}

/// The pattern of a check that is only `pgrep -f PATTERN`, if it matches its own text.
fn plain_pattern(check: &str) -> Option<String> {
    let search = check.split_once("|| exit").map_or(check, |(search, _)| search);
    let words = shlex::split(search)?;
    let [program, option, pattern, rest @ ..] = &words[..] else { return None };
    let is_search = program.rsplit('/').next() == Some("pgrep") && is_among("-f --full -af -fa", option);
    let is_plain = pattern.chars().all(|c| c.is_alphanumeric() || " ./_-".contains(c));
    let is_redirection = |word: &String| word.contains('>') || word == "/dev/null";
    (is_search && is_plain && rest.iter().all(is_redirection)).then(|| pattern.clone())
}

/// The name of the parent process, if it is a wrapper whose command line has `text`.
fn wrapper_with(text: &str) -> Option<String> {
    let parent = std::os::unix::process::parent_id();
    let name = fs::read_to_string(format!("/proc/{parent}/comm")).ok()?;
    let line = fs::read(format!("/proc/{parent}/cmdline")).ok()?;
    let is_found = is_among(WRAPPERS, name.trim()) && String::from_utf8_lossy(&line).contains(text);
    is_found.then(|| name.trim().to_owned())
}
