//! Reads the file, and checks it against this host.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::Arc;

use gms_text::limits;
use jiff::tz::TimeZone;
use rustix::process::geteuid;

use super::accounts;
use crate::args::CronArgs;
use crate::crontab::{Crontab, Entry, Format, Remark};
use crate::daemon::jobs::{Account, Task};
use crate::daemon::{executable, outside};
use crate::exit::Failure;
use crate::schedule;

/// The variables that name something which this host must have.
const MAILTO: &str = "MAILTO";
const SHELL: &str = "SHELL";

/// A wrong file may be no crontab at all.
const MISTAKES_SHOWN: usize = 10;

pub(super) struct Loaded {
    pub(super) tasks: Vec<Arc<Task>>,
    pub(super) version: u32,
    pub(super) warnings: Vec<String>,
}

/// Why a file can't be used.
pub(super) struct Refusal {
    /// For the whole cluster to see, so it quotes nothing.
    pub(super) summary: String,
    pub(super) sentences: Vec<String>,
}

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Self {
        Self::usage(refusal.sentences.join("\n  "))
    }
}

pub(super) fn load(args: &CronArgs) -> Result<Loaded, Refusal> {
    let name = args.file.display();
    let text = read(args).map_err(|error| Refusal {
        summary: "the file can't be used".into(),
        sentences: vec![format!("{name} can't be used as a crontab: {error}")],
    })?;
    let zone = args.time_zone.clone().map_or_else(host_zone, Ok);
    let crontab = Crontab::parse(&text, &Format { has_users: args.system, zone, options: args.jobs.clone() });
    let (version, Crontab { entries, mut mistakes, mut doubts }) = (crontab.version(), crontab);
    let mails = entries.iter().find(|entry| entry.variables.get(MAILTO).is_some_and(|to| !to.is_empty()));
    let lacks_sendmail = executable::check(&args.sendmail).err();
    doubts.extend(mails.zip(lacks_sendmail).map(|(entry, why)| {
        Remark::new(
            entry.line,
            &format!("MAILTO has no effect until sendmail is installed, or --sendmail is set ({why})"),
        )
    }));
    let outside_work = |entry: &Entry| Some(Remark::new(entry.line, outside::warning(&entry.command)?));
    doubts.extend(entries.iter().filter_map(outside_work));
    let (mut tasks, mut known) = (Vec::new(), BTreeMap::new());
    for entry in entries {
        let account = known.entry(entry.user.clone()).or_insert_with(|| account(entry.user.as_deref(), args));
        match account.clone().and_then(|account| check_shell(&entry).map(|()| account)) {
            Ok(account) => {
                let (sendmail, keeps_environment) = (args.sendmail.clone(), args.keep_env);
                tasks.push(Arc::new(Task { entry, account, sendmail, keeps_environment }));
            }
            Err(mistake) => mistakes.push(Remark::new(entry.line, &mistake)),
        }
    }
    mistakes.sort_by_key(|mistake| mistake.line);
    let sentence = |remark: &Remark| format!("{name}, line {}: {}", remark.line, remark.text);
    let Some(first) = mistakes.first() else {
        let mut warnings: Vec<_> = doubts.iter().map(sentence).collect();
        // A draft or a pipe may be checked, so this is no mistake here.
        let is_checked_file = args.check && args.file.is_file();
        let distrust = is_checked_file.then(|| open_trusted(args).err()).flatten();
        warnings.extend(distrust.map(|why| format!("without --check, {name} is refused: {why}")));
        return Ok(Loaded { tasks, version, warnings });
    };
    let mut sentences: Vec<_> = mistakes.iter().take(MISTAKES_SHOWN).map(sentence).collect();
    sentences.extend(
        mistakes.get(MISTAKES_SHOWN).map(|_| format!("and {} more", mistakes.len() - MISTAKES_SHOWN)),
    );
    Err(Refusal { summary: format!("line {} is wrong", first.line), sentences })
}

fn read(args: &CronArgs) -> io::Result<String> {
    let file = if args.check { gms_text::open(&args.file)? } else { open_trusted(args)? };
    // Comments may be in any encoding, so the parser judges each line.
    Ok(gms_text::decode(&gms_text::bytes_from(file, limits::CRONTAB)?))
}

/// Whoever may write the file can run commands as its users.
fn open_trusted(args: &CronArgs) -> io::Result<File> {
    let file = gms_text::open_plain(&args.file)?;
    let (about, is_for_all_users) = (file.metadata()?, args.system && geteuid().is_root());
    if is_for_all_users && (about.uid() != 0 || about.mode() & 0o020 != 0) {
        return Err(io::Error::other("others than root may write it, so run chown root and chmod 644 on it"));
    }
    if about.mode() & 0o002 != 0 {
        return Err(io::Error::other("everyone may write it, so run chmod o-w on it"));
    }
    Ok(file)
}

fn account(user: Option<&str>, args: &CronArgs) -> Result<Arc<Account>, String> {
    let account = user.map_or_else(|| Ok(accounts::own()), accounts::named)?;
    if account.identity.is_some() && !geteuid().is_root() && !args.check {
        return Err(format!("only root can run a job as {}: start gms cron as root", account.name));
    }
    Ok(Arc::new(account))
}

fn check_shell(entry: &Entry) -> Result<(), String> {
    let shell = entry.variables.get(SHELL).map(Path::new);
    shell.map_or(Ok(()), executable::check).map_err(|why| format!("its SHELL {why}"))
}

/// The zone in which cron would read the times. Hosts compare its name.
fn host_zone() -> Result<TimeZone, String> {
    let Ok(zone) = TimeZone::try_system() else { return Ok(TimeZone::UTC) };
    if let Some(name) = zone.iana_name() {
        return schedule::time_zone(name);
    }
    let is_utc = [0, 15_768_000].into_iter().all(|seconds_later| {
        let ms = gms_core::clock::unix_us() / 1000 + seconds_later * 1000;
        zone.to_offset(schedule::timestamp(ms)).is_zero()
    });
    is_utc
        .then_some(TimeZone::UTC)
        .ok_or_else(|| "this host's time zone has no name: set CRON_TZ above this line".into())
}
