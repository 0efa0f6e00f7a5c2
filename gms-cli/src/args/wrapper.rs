//! Refuses a check that would find the `sudo` or the shell which has started `gms`.
//!
//! `gms` shortens its own line in the process list, but can't change those of its ancestors. After
//! `sudo gms run --health-cmd 'pgrep -f shop.py'`, that line has the pattern for as long as the member runs.
//! But an ancestor may also be the service, or end with it. So only one whose line names `gms` or
//! has the check counts.

use std::fs;
use std::path::Path;
use std::time::Duration;

use clap::ArgMatches;
use regex::Regex;

use super::services::ServiceList;
use crate::exit::Failure;
use crate::shell::is_among;

/// A shell that has started `gms` in the background gets this many pauses to end.
const PAUSES: u32 = 20;
const PAUSE: Duration = Duration::from_millis(50);

pub(super) fn refuse_check(matches: &ArgMatches) -> Result<(), Failure> {
    let Some((_, matches)) = matches.subcommand() else { return Ok(()) };
    let keys = matches.ids().map(clap::Id::as_str).filter(|key| key.ends_with("health_cmd"));
    let mut checks = Vec::from_iter(keys.filter_map(|key| matches.get_one::<String>(key)));
    if let Ok(Some(lists)) = matches.try_get_many::<ServiceList>("service_lists") {
        checks.extend(lists.flat_map(|list| &list.0).filter_map(|it| it.health.health_cmd.as_ref()));
    }
    for check in checks {
        if let Some(wrapper) = pattern(check).and_then(|pattern| lasting_wrapper(&pattern)) {
            return Err(Failure::usage(format!(
                "the health check finds its pattern in the command line of {wrapper}, which has started gms: \
                 begin the pattern with ^, or use pidof"
            )));
        }
    }
    Ok(())
}

/// The pattern of a check that is only `pgrep -f PATTERN`.
fn pattern(check: &str) -> Option<Regex> {
    let search = check.split_once("|| exit").map_or(check, |(search, _)| search);
    let words = shlex::split(search)?;
    let [program, option, pattern, rest @ ..] = &words[..] else { return None };
    let is_search = program.rsplit('/').next() == Some("pgrep") && is_among("-f --full -af -fa", option);
    // The shell may replace a part of it.
    let is_literal = !pattern.contains(['$', '`']);
    let is_redirection = |word: &String| word.contains('>') || word == "/dev/null";
    if is_search && is_literal && rest.iter().all(is_redirection) { Regex::new(pattern).ok() } else { None }
}

fn lasting_wrapper(pattern: &Regex) -> Option<String> {
    for _ in 0..PAUSES {
        wrapper_with(pattern)?;
        std::thread::sleep(PAUSE);
    }
    wrapper_with(pattern)
}

/// The name of the nearest ancestor that matches `pattern`, and that would outlive the service.
fn wrapper_with(pattern: &Regex) -> Option<String> {
    // Such as `gms run`. A shell's line has the later words in another form, with quotes and variables.
    let [program, command, ..] = crate::title::arguments() else { return None };
    let own = format!("{} {}", Path::new(program).file_name()?.display(), command.display());
    let starts_gms = |text: &str| text.contains(&own) || text.contains("pgrep ");
    let mut ancestors = std::iter::successors(parent_of("self"), |pid| parent_of(pid));
    ancestors.find_map(|pid| {
        let name = read(&pid, "comm")?.trim().to_owned();
        let line = read(&pid, "cmdline")?.replace('\0', " ");
        // As in `sh -c 'gms run & python shop.py'`.
        let last_command = line.rsplit(" & ").next()?;
        let ends_with_service = pattern.is_match(last_command) && !starts_gms(last_command);
        (starts_gms(&line) && pattern.is_match(&line) && !ends_with_service).then_some(name)
    })
}

fn parent_of(pid: &str) -> Option<String> {
    let status = read(pid, "status")?;
    Some(status.lines().find_map(|line| line.strip_prefix("PPid:"))?.trim().to_owned())
}

fn read(pid: &str, file: &str) -> Option<String> {
    Some(String::from_utf8_lossy_owned(fs::read(format!("/proc/{pid}/{file}")).ok()?))
}
