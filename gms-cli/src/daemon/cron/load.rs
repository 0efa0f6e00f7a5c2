//! Reads the crontab files and folders of `gms cron` into a [`Roster`], this host's list of jobs.
//!
//! Each line is parsed, and its user and shell are looked up. A *mistake* is an error: it drops the jobs that
//! it affects, and the others still load. A *doubt* is only a warning.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::Arc;

use gms_text::permissions::check_found;
use gms_text::{escape, limits};
use rustix::process::geteuid;

use super::{accounts, doubts, paths, zone};
use crate::args::CronArgs;
use crate::crontab::{Crontab, Entry, Format, JOBS_MAX, Remark};
use crate::daemon::executable;
use crate::daemon::jobs::{Account, CronFile, FileState, Roster, Source, Task};
use crate::exit::Failure;

/// The limit per file. A file that is not a crontab at all would have a mistake on every line.
const MISTAKES_SHOWN: usize = 10;
/// The size limit of all files together.
const BYTES_MAX: u64 = 4 * limits::CRONTAB;

pub(super) struct Loaded {
    /// The jobs that loaded. Its `warnings` don't include the `mistakes`.
    pub(super) roster: Roster,
    pub(super) mistakes: Vec<String>,
}

impl Loaded {
    pub(super) fn failure(&self) -> Failure {
        Failure::usage(self.mistakes.join("\n  "))
    }
}

pub(super) fn load(args: &CronArgs) -> Loaded {
    let mut loader = Loader {
        args,
        loaded: Loaded { roster: Roster::default(), mistakes: Vec::new() },
        summaries: Vec::new(),
        accounts: BTreeMap::new(),
        bytes: 0,
        jobs: 0,
    };
    for (index, path) in args.paths().enumerate() {
        // --crontab-name names only the first path.
        let mut name = match &args.crontab_name {
            Some(name) if index == 0 => name.clone(),
            _ => paths::name(path),
        };
        // If an earlier path has the same name, use the full path instead.
        if loader.loaded.roster.sources.iter().any(|source| source.name == name) {
            name = path.display().to_string();
        }
        let source = loader.source(path, escape(&name).into());
        loader.loaded.roster.sources.push(source);
    }
    loader.finish()
}

struct Loader<'a> {
    args: &'a CronArgs,
    loaded: Loaded,
    /// The name of each faulty file, with `Ok(its first bad line)` or `Err(a fault of the whole file)`.
    /// The whole cluster sees this, so it quotes no content.
    summaries: Vec<(String, Result<usize, &'static str>)>,
    /// Caches the lookup of each user. `None` is this process's own.
    accounts: BTreeMap<Option<String>, Result<Arc<Account>, String>>,
    /// The size of the files read so far.
    bytes: u64,
    /// The number of jobs so far. It includes those that can't run, so the limit also bounds slow user lookups.
    jobs: usize,
}

impl Loader<'_> {
    fn source(&mut self, path: &Path, name: String) -> Source {
        let Some(metadata) = path.metadata().ok().filter(|metadata| metadata.is_dir()) else {
            let file = self.file(path, name.clone(), None);
            return Source { name, is_folder: false, state: file.state.clone(), files: vec![file] };
        };
        let is_safe = self.admit(path, check_found(path, &metadata));
        let (state, listing) = match is_safe.and_then(|()| paths::list(path)) {
            Ok(listing) => (if listing.is_empty { FileState::Empty } else { FileState::Read }, listing),
            Err(error) => (self.refuse(path, &name, &error), paths::Listing::default()),
        };
        if listing.is_empty && !self.is_optional(path) {
            self.warn(path, "is empty, as after a failed mount: if it should have no jobs, put a file .placeholder into it");
        }
        let files = listing.crontabs.iter().map(|path| {
            let own = paths::name(path);
            self.file(path, format!("{name}/{own}"), Some(own))
        });
        let files = files.collect();
        for path in &listing.ignored {
            self.warn(path, "is ignored, as by Debian's cron: a crontab is a file with only letters, digits, - and _ in its name");
            if paths::has_jobs(path) {
                let file = format!("{name}/{}", escape(&paths::name(path)));
                self.summaries.push((file, Err("its jobs are ignored until it is renamed")));
            }
        }
        Source { files, name, is_folder: true, state }
    }

    /// Whether `path` may be missing or empty. The package names a file and a folder, and a site may use either.
    fn is_optional(&self, path: &Path) -> bool {
        let is_used =
            |other: &Path| other.read_dir().map_or_else(|_| other.exists(), |mut all| all.next().is_some());
        self.args.keep_going && self.args.paths().any(|other| other != path && is_used(other))
    }

    fn file(&mut self, path: &Path, name: String, name_in_folder: Option<String>) -> CronFile {
        let (args, is_in_folder) = (self.args, name_in_folder.is_some());
        let (state, text) = match self.read(path, is_in_folder) {
            Ok(text) => (if text.is_empty() { FileState::Empty } else { FileState::Read }, text),
            Err(error) if error.kind() == ErrorKind::NotFound && !path.is_symlink() => {
                // --keep-going tolerates a missing path, as long as another exists.
                if !args.keep_going || !args.paths().any(Path::exists) {
                    self.refuse(path, &name, &error);
                } else if !self.is_optional(path) {
                    self.warn(path, "does not exist: gms cron reads it if it appears");
                }
                (FileState::Missing, String::new())
            }
            Err(error) => (self.refuse(path, &name, &error), String::new()),
        };
        if state == FileState::Empty {
            self.warn(path, "is empty: to remove all its jobs, leave a comment in it");
        } else if is_in_folder && !text.is_empty() && !text.ends_with('\n') {
            self.warn(
                path,
                "lacks its last newline, so cron may have ignored it: check that it is whole, and add one",
            );
        }
        let zone = args.time_zone.clone().map_or_else(zone::of_host, Ok);
        let format = Format { has_users: args.system, zone, options: args.jobs.clone(), name_in_folder };
        let crontab = Crontab::parse(&text, &format);
        let (version, Crontab { entries, mistakes, doubts }) = (crontab.version(), crontab);
        let mut file = CronFile { name, path: path.into(), state, version, tasks: Vec::new(), mistakes };
        for entry in entries {
            let line = entry.line;
            match self.task(path, entry) {
                Ok(task) => file.tasks.push(task),
                Err(mistake) => file.mistakes.push(Remark::new(line, &mistake)),
            }
        }
        file.mistakes.sort_by_key(|mistake| mistake.line);
        self.report(&file, doubts);
        file
    }

    fn read(&mut self, path: &Path, is_in_folder: bool) -> io::Result<String> {
        let args = self.args;
        let file =
            if args.check && !is_in_folder { gms_text::open(path)? } else { gms_text::open_plain(path)? };
        let metadata = file.metadata()?;
        let mut writers = check_found(path, &metadata);
        if is_in_folder || args.system {
            writers = writers.and_then(|()| paths::check_group(path, &metadata));
        }
        self.admit(path, writers)?;
        if self.bytes + metadata.len().min(limits::CRONTAB) > BYTES_MAX {
            return Err(io::Error::other(format!(
                "all files together are larger than {}",
                limits::display(BYTES_MAX)
            )));
        }
        let bytes = gms_text::bytes_from(file, limits::CRONTAB)?;
        self.bytes += bytes.len() as u64;
        // Comments may be in any encoding, so the parser judges each line.
        let text = gms_text::decode(&bytes);
        // Read as UTF-16, a line that `echo` has appended loses its newline, and could vanish in a comment.
        if bytes.ends_with(b"\n") && !text.ends_with('\n') {
            return Err(io::Error::other(
                "it begins as UTF-16, but its last newline is not: save it as UTF-8",
            ));
        }
        Ok(text)
    }

    /// Refuses a file or a folder that has other `writers`.
    fn admit(&mut self, path: &Path, writers: Result<(), String>) -> io::Result<()> {
        let Err(why) = writers else { return Ok(()) };
        if !self.args.check {
            return Err(io::Error::other(why));
        }
        // A user may check a draft before giving it the right owner and mode.
        self.warn(path, &format!("is refused without --check: {why}"));
        Ok(())
    }

    fn task(&mut self, path: &Path, entry: Entry) -> Result<Arc<Task>, String> {
        let (args, tasks) = (self.args, Arc::make_mut(&mut self.loaded.roster.tasks));
        if let Some(first) = tasks.get(&entry.name) {
            let (file, line) = (first.file.display(), first.entry.line);
            return Err(format!(
                "{file}, line {line} has the name {} too: give one another with # gms: name=NAME",
                entry.name
            ));
        }
        self.jobs += 1;
        if self.jobs > JOBS_MAX {
            return Err(format!("all files together have at most {JOBS_MAX} jobs: remove some"));
        }
        let known = self.accounts.entry(entry.user.clone());
        let account = known.or_insert_with(|| account(entry.user.as_deref(), args)).clone()?;
        let shell = entry.variable("SHELL").map(Path::new);
        shell.map_or(Ok(()), executable::check).map_err(|why| format!("its SHELL {why}"))?;
        let (sendmail, keeps_environment) = (args.sendmail.clone(), args.keep_env);
        let task = Arc::new(Task { file: path.into(), entry, account, sendmail, keeps_environment });
        tasks.insert(task.entry.name.clone(), Arc::clone(&task));
        Ok(task)
    }

    fn report(&mut self, file: &CronFile, mut doubts: Vec<Remark>) {
        for task in &file.tasks {
            let of_files = self.args.check.then(|| doubts::of_files(task)).flatten();
            let all = doubts::of_command(task).map(String::from).chain(of_files);
            doubts.extend(all.map(|doubt| Remark::new(task.entry.line, &doubt)));
        }
        if let Some(task) = file.tasks.iter().find(|task| task.asks_for_mail())
            && let Err(why) = executable::check(&task.sendmail)
        {
            let doubt =
                format!("MAILTO has no effect until sendmail is installed, or --sendmail is set ({why})");
            doubts.push(Remark::new(task.entry.line, &doubt));
        }
        doubts.sort_by_key(|doubt| doubt.line);
        let path = file.path.to_string_lossy();
        let sentence = |remark: &Remark| format!("{}, line {}: {}", escape(&path), remark.line, remark.text);
        let Loaded { roster, mistakes } = &mut self.loaded;
        roster.version = roster.version.wrapping_add(file.version);
        roster.warnings.extend(doubts.iter().take(JOBS_MAX).map(sentence));
        mistakes.extend(file.mistakes.iter().take(MISTAKES_SHOWN).map(sentence));
        if file.mistakes.len() > MISTAKES_SHOWN {
            mistakes.push(format!("and {} more", file.mistakes.len() - MISTAKES_SHOWN));
        }
        let summary = |first: &Remark| (file.name.clone(), Ok(first.line));
        self.summaries.extend(file.mistakes.first().map(summary));
    }

    fn refuse(&mut self, path: &Path, name: &str, error: &io::Error) -> FileState {
        let path = path.to_string_lossy();
        self.loaded.mistakes.push(format!("{} can't be used as a crontab: {error}", escape(&path)));
        self.summaries.push((name.into(), Err("the file can't be used")));
        FileState::Refused(error.to_string())
    }

    fn warn(&mut self, path: &Path, text: &str) {
        self.loaded.roster.warnings.push(format!("{} {text}", escape(&path.to_string_lossy())));
    }

    fn finish(mut self) -> Loaded {
        let roster = &mut self.loaded.roster;
        if self.args.time_zone.is_none() && roster.tasks.values().any(|task| task.entry.has_default_zone()) {
            roster.warnings.extend(zone::doubt());
        }
        roster.mistake = gms_core::roles::Mistake::write(&self.summaries, !roster.is_one_file());
        self.loaded
    }
}

fn account(user: Option<&str>, args: &CronArgs) -> Result<Arc<Account>, String> {
    let account = user.map_or_else(|| Ok(accounts::own()), accounts::named)?;
    if account.identity.is_some() && !geteuid().is_root() && !args.check {
        return Err(format!("only root can run a job as {}: start gms cron as root", account.name));
    }
    Ok(Arc::new(account))
}
