//! Reads a crontab as `crontab(5)` of Debian's cron and of cronie describes it.
//!
//! The result depends only on the text and the flags, so all hosts get the same jobs and names. A *mistake*
//! is an error, which drops every job that it could affect. A *doubt* is only a warning.
//!
//! A job's *options* come from a comment above it, such as `# gms: name=backup`. Hosts identify a job by its
//! name. If the options give none, the name is derived from the command.

mod command;
mod comment;
mod names;
mod times;
mod variables;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use gms_core::roles::key_hash;
use gms_text::{excerpt, limits};
use jiff::tz::TimeZone;

use crate::args::JobOptions;
use crate::schedule::{self, Expression, Schedule};
use comment::Comment;

/// A cluster remembers 1024 schedules.
pub(crate) const JOBS_MAX: usize = 1000;
/// Linux starts no program with an argument above 128 KiB.
const LINE_BYTES_MAX: usize = 64 << 10;
const VARIABLES_BYTES_MAX: usize = 64 << 10;
/// What separates the words of a line. Other spaces are part of a word, as they are for cron.
const BLANKS: [char; 2] = [' ', '\t'];

/// What the flags say about a file.
#[derive(Clone, Debug)]
pub(crate) struct Format {
    /// Whether a user comes before each command.
    pub(crate) has_users: bool,
    /// The time zone without `CRON_TZ`, or why there is none.
    pub(crate) zone: Result<TimeZone, UnusableZone>,
    pub(crate) options: JobOptions,
    /// The file's name, if a folder has it. Derived names then begin with it.
    pub(crate) name_in_folder: Option<String>,
}

/// One job.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub(crate) line: usize,
    pub(crate) name: String,
    /// Whether a comment gave the name.
    pub(crate) is_named: bool,
    pub(crate) schedule: Schedule,
    pub(crate) user: Option<String>,
    pub(crate) command: String,
    /// The command's standard input: the text after the first `%`.
    pub(crate) input: String,
    pub(crate) variables: Arc<BTreeMap<String, String>>,
    pub(crate) options: JobOptions,
    /// The options written in the file. Only these enter the checksum, since flags may differ between hosts.
    written_options: BTreeMap<String, String>,
    /// cronie's `-n` before the command.
    pub(crate) mails_only_failures: bool,
}

impl Entry {
    /// A checksum of the job's definition.
    pub(crate) fn version(&self) -> u32 {
        let Self { name, user, command, input, variables, mails_only_failures, .. } = self;
        let (when, mails) = (self.schedule.text(), mails_only_failures.to_string());
        let parts = [name, &when, command, input, &mails].into_iter().chain(user);
        let parts = parts.chain(variables.iter().chain(&self.written_options).flat_map(<[_; 2]>::from));
        key_hash(parts.map(String::as_str).collect::<Vec<_>>().join("\0"))
    }

    /// Whether its times depend on [`Format::zone`].
    pub(crate) fn has_default_zone(&self) -> bool {
        matches!(self.schedule.expression, Expression::Cron(..))
            && self.variable("CRON_TZ").is_none_or(str::is_empty)
    }

    /// The value that the lines above the job give this variable.
    pub(crate) fn variable(&self, name: &str) -> Option<&str> {
        self.variables.get(name).map(String::as_str)
    }
}

/// A host's zone that has no name by which other hosts could know it.
#[derive(Clone, Debug)]
pub(crate) struct UnusableZone {
    pub(crate) rules: TimeZone,
    /// What is wrong with a line that needs the zone.
    pub(crate) mistake: String,
}

/// A mistake in a line, or a doubt about it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Remark {
    pub(crate) line: usize,
    pub(crate) text: String,
}

impl Remark {
    pub(crate) fn new(line: usize, text: &str) -> Self {
        Self { line, text: excerpt(text) }
    }
}

/// The jobs of a file, without those whose line, options or variables have a mistake.
#[derive(Debug, Default)]
pub(crate) struct Crontab {
    pub(crate) entries: Vec<Entry>,
    pub(crate) mistakes: Vec<Remark>,
    pub(crate) doubts: Vec<Remark>,
}

impl Crontab {
    pub(crate) fn parse(text: &str, format: &Format) -> Self {
        let mut reader = Reader {
            format,
            zone: format.zone.clone(),
            variables: Arc::default(),
            variable_bytes: 0,
            wrong_variables: BTreeSet::new(),
            stray_words: BTreeSet::new(),
            has_stray_options: false,
            job_lines: 0,
            comment: None,
            disabled_options_line: None,
            found: Self::default(),
        };
        for (line, text) in (1..).zip(text.lines()) {
            let text = text.trim_start_matches(BLANKS);
            if let Err(mistake) = reader.read(line, text) {
                let effect = reader.limit_damage(text);
                reader.found.mistakes.push(Remark::new(line, &(mistake + effect)));
            }
            if reader.job_lines.max(reader.found.mistakes.len()) > JOBS_MAX {
                break;
            }
        }
        reader.finish()
    }

    /// A checksum of all jobs. Comments, spacing and order don't count.
    pub(crate) fn version(&self) -> u32 {
        self.entries.iter().map(Entry::version).fold(0, u32::wrapping_add)
    }
}

struct Reader<'a> {
    format: &'a Format,
    zone: Result<TimeZone, UnusableZone>,
    variables: Arc<BTreeMap<String, String>>,
    variable_bytes: usize,
    /// Variables whose last assignment was wrong. No job runs without them: think of `rm -r $CACHE/*`.
    wrong_variables: BTreeSet<String>,
    /// The first words of lines such as `CACHE: /var/x`. No job runs that uses one as a variable.
    stray_words: BTreeSet<String>,
    /// Whether a mistake may have separated the next job from its options. Without its `name=`, the job would
    /// run twice: here under a derived name, and on other hosts under the real one.
    has_stray_options: bool,
    /// The job lines read so far. Invalid ones count too, because they take as long to read.
    job_lines: usize,
    /// The options for the next job.
    comment: Option<Comment>,
    /// The line number of a commented-out job's options. An empty line or another job clears it.
    disabled_options_line: Option<usize>,
    found: Crontab,
}

/// Only a plain comment may be in another encoding.
fn refuse_damage(text: &str) -> Result<(), String> {
    if text.contains([char::REPLACEMENT_CHARACTER, '\0']) {
        return Err("it is not UTF-8 text: save the file as UTF-8".into());
    }
    Ok(())
}

impl Reader<'_> {
    fn read(&mut self, line: usize, text: &str) -> Result<(), String> {
        if text.trim().is_empty() {
            self.expect_no_comment();
            self.disabled_options_line = None;
            return Ok(());
        }
        if let Some(text) = text.strip_prefix('#') {
            return self.read_comment(line, text.trim_start_matches('#').trim());
        }
        if text.len() > LINE_BYTES_MAX {
            return Err(format!("it is longer than {}: put the command into a script", size(LINE_BYTES_MAX)));
        }
        refuse_damage(text)?;
        match variables::assignment(text)? {
            Some((name, value)) => self.assign(line, name, value),
            None => self.read_job(line, text),
        }
    }

    /// Keeps a wrong line from changing what other lines mean.
    ///
    /// Returns a suffix for the error message that says which other jobs can't run. It may be empty.
    fn limit_damage(&mut self, text: &str) -> &'static str {
        if text.starts_with('#')
            && let Some(comment) = &mut self.comment
        {
            comment.is_wrong = true;
            return " (its job can't run until then)";
        }
        match variables::meant_name(text) {
            // These only affect mail, so the jobs may run without them.
            Some("MAILTO" | "MAILFROM" | "CONTENT_TYPE" | "CONTENT_TRANSFER_ENCODING") => {}
            Some(name) => {
                self.wrong_variables.insert(name.into());
                return " (the jobs that would get this variable can't run until then)";
            }
            // Neither a job nor an assignment. It may be a mistyped variable or line of options.
            None if text.starts_with(char::is_alphabetic) => {
                self.has_stray_options |= self.comment.take().is_some();
                self.stray_words.extend(variables::words(text).take(2).map(String::from));
            }
            None => self.comment = None,
        }
        ""
    }

    fn read_comment(&mut self, line: usize, text: &str) -> Result<(), String> {
        if let Some(options) = comment::options_in(text) {
            let comment = self.comment.get_or_insert_with(|| Comment::new(line, &self.format.options));
            return refuse_damage(options).and_then(|()| comment.add(options));
        }
        // The options of a job that is switched off must not pass to the next one.
        if let Some(comment) = self.comment.take_if(|_| times::begins(text)) {
            self.disabled_options_line = Some(comment.line);
        }
        Ok(())
    }

    /// Options that stand alone are most likely those of a deleted job.
    fn expect_no_comment(&mut self) {
        let mistake = "no job follows these options: put them directly above their job, or remove them";
        self.has_stray_options |= self.comment.is_some();
        self.found.mistakes.extend(self.comment.take().map(|comment| Remark::new(comment.line, mistake)));
    }

    fn assign(&mut self, line: usize, name: &str, value: &str) -> Result<(), String> {
        if name == "CRON_TZ" {
            self.zone = match value {
                "" => self.format.zone.clone(),
                _ if value.contains(BLANKS) => {
                    return Err("CRON_TZ needs a line of its own, with only the zone".into());
                }
                zone => Ok(schedule::time_zone(zone)?),
            };
        }
        self.found.doubts.extend(variables::doubt(name, value).map(|doubt| Remark::new(line, &doubt)));
        // The fixed overhead also limits the number of tiny variables.
        let bytes_of = |value: &str| name.len() + value.len() + 32;
        let bytes = self.variable_bytes + bytes_of(value)
            - self.variables.get(name).map_or_default(|old| bytes_of(old));
        if bytes > VARIABLES_BYTES_MAX {
            return Err(format!(
                "the variables are larger than {}: let the jobs read a file",
                size(VARIABLES_BYTES_MAX)
            ));
        }
        self.variable_bytes = bytes;
        self.wrong_variables.remove(name);
        self.stray_words.remove(name);
        Arc::make_mut(&mut self.variables).insert(name.into(), value.into());
        Ok(())
    }

    fn read_job(&mut self, line: usize, text: &str) -> Result<(), String> {
        self.job_lines += 1;
        if self.job_lines > JOBS_MAX {
            return Err(format!(
                "a crontab has at most {JOBS_MAX} jobs: remove some, or join them in scripts"
            ));
        }
        if let Some(options) = self.disabled_options_line.take()
            && self.comment.is_none()
        {
            let doubt = format!(
                "the options in line {options} belong to the job that is commented out, not to this one: \
                 move them directly above this line, or put an empty line between"
            );
            self.found.doubts.push(Remark::new(line, &doubt));
        }
        // With a leading `-`, cronie keeps a job out of the system's log.
        let (when, rest) = times::split(text.strip_prefix('-').unwrap_or(text))?;
        let comment = self.comment.take().unwrap_or_else(|| Comment::new(line, &self.format.options));
        let lacks_options = std::mem::take(&mut self.has_stray_options) && comment.name.is_none();
        let parts = command::split(rest, self.format.has_users);
        let words = rest.split_whitespace().collect::<Vec<_>>().join(" ");
        // The salt decides which time a random range such as `0~30` gets.
        let salt = comment.name.as_deref().unwrap_or(&words);
        let Some(expression) = times::parse(&when, salt)? else {
            self.found.doubts.push(Remark::new(line, "this day never comes, so the line is left out"));
            return Ok(());
        };
        let parts = parts?;
        let zone = match self.zone.clone() {
            Ok(zone) => zone,
            Err(unusable) if expression.needs_zone(Some(&unusable.rules)) => return Err(unusable.mistake),
            Err(_) => TimeZone::UTC,
        };
        let doubts = [
            schedule::step_doubt(&when),
            times::doubt(&when).map(String::from),
            // One variable would cause the same doubt about every job.
            variables::zone_doubt(&self.variables, &zone)
                .filter(|doubt| self.found.doubts.last().is_none_or(|it| it.text != *doubt)),
        ];
        for doubt in doubts.into_iter().flatten().chain(command::doubts(rest).map(String::from)) {
            self.found.doubts.push(Remark::new(line, &doubt));
        }
        if comment.is_wrong || !self.wrong_variables.is_empty() {
            return Ok(());
        }
        let mut used = rest.split('$').skip(1).filter_map(|after| variables::words(after).next());
        if lacks_options || used.any(|name| self.stray_words.contains(name)) {
            let doubt =
                "this job does not run, because a wrong line above may hold its options or a variable";
            self.found.doubts.push(Remark::new(line, doubt));
            return Ok(());
        }
        self.found.entries.push(Entry {
            line,
            is_named: comment.name.is_some(),
            name: comment.name.unwrap_or_default(),
            schedule: Schedule { expression, zone },
            user: parts.user,
            command: parts.command,
            input: parts.input,
            variables: Arc::clone(&self.variables),
            options: comment.options,
            written_options: comment.written,
            mails_only_failures: parts.mails_only_failures,
        });
        Ok(())
    }

    fn finish(mut self) -> Crontab {
        self.expect_no_comment();
        let mut found = self.found;
        names::complete(&mut found.entries, self.format.name_in_folder.as_deref(), &mut found.doubts);
        found.mistakes.extend(names::remove_repeated(&mut found.entries));
        found.mistakes.sort_by_key(|mistake| mistake.line);
        found
    }
}

/// Whether any line begins like a job.
pub(crate) fn has_jobs(text: &str) -> bool {
    text.lines().any(|line| times::begins(line.trim_start_matches(BLANKS).trim_start_matches('-')))
}

fn size(bytes: usize) -> String {
    limits::display(bytes as u64)
}

/// The first word, and what follows it.
fn first_word(text: &str) -> (&str, &str) {
    let (word, rest) = text.split_once(BLANKS).unwrap_or((text, ""));
    (word, rest.trim_start_matches(BLANKS))
}

#[cfg(test)]
mod tests;
