//! Names for jobs that have none, such as `backup-3f9a1c`: the program, and a checksum of the whole command.
//! In a folder, the name of the file comes first: `db.backup-07c4e2`.
//!
//! Hosts with different releases must find the same name, or the job would run twice. So these rules can't change.

use std::collections::BTreeMap;

use gms_core::roles::key_hash;

use super::{Entry, Remark};
use crate::shell::{self, is_among};

/// Commands that only prepare the next one.
const PREPARATIONS: &str = "cd test [ [[ sleep . source export command which umask set if";
/// Commands that start the program which is named after them.
const WRAPPERS: &str = "sh bash dash env exec nice ionice nohup timeout time flock chronic cronic sudo then \
                        python php perl ruby node bundle";
/// The *stem* is the part of a name that comes from the program.
const STEM_BYTES_MAX: usize = 32;
/// The stem if no program is found.
const NO_STEM: &str = "job";
/// With a stem, a checksum and a count, a name then has at most 64 bytes.
const FILE_BYTES_MAX: usize = 19;

/// Names the entries that no comment has named.
pub(super) fn complete(entries: &mut [Entry], file: Option<&str>, doubts: &mut Vec<Remark>) {
    let mut unnamed: Vec<_> = entries.iter_mut().filter(|entry| !entry.is_named).collect();
    // The same command may have several lines. Their order in the file must not count.
    unnamed.sort_by_cached_key(|entry| (entry.schedule.text(), entry.variables.clone()));
    let mut counts = BTreeMap::new();
    for entry in unnamed {
        let whole = [entry.user.as_deref().unwrap_or(""), &entry.command, &entry.input].join("\n");
        // The checksum is the top 24 bits of the hash, as six hex digits.
        let name = if let Some(file) = file {
            let program = program(&entry.command);
            let start = &file[..file.floor_char_boundary(FILE_BYTES_MAX)];
            format!("{start}.{program}-{:06x}", key_hash(format!("{file}\n{whole}")) >> 8)
        } else {
            format!("{}-{:06x}", stem(&entry.command), key_hash(whole) >> 8)
        };
        let count = *counts.entry(name.clone()).and_modify(|count| *count += 1).or_insert(1);
        // Warn once, at the first repetition.
        if count == 2 {
            let doubt = "another unnamed line has this command, so an edit can swap their results and pauses: \
                         name each with # gms: name=NAME";
            doubts.push(Remark::new(entry.line, doubt));
        }
        if file.is_none() && shows_argument(entry) {
            let doubt = "every user can read this job's name, which shows a word after a variable: name the job \
                         with # gms: name=NAME, and replace that word if it is a secret";
            doubts.push(Remark::new(entry.line, doubt));
        }
        entry.name = if count == 1 { name } else { format!("{name}-{count}") };
    }
}

/// Whether [`stem`] has passed over a variable that holds the program, as in `$CURL https://host/token`.
///
/// Such a name must stay, or an upgrade would lose the job's pause, and could run it twice.
fn shows_argument(entry: &Entry) -> bool {
    let expand = |word: &str| {
        let name =
            word.trim_matches(['(', ')', '{', '}', '"', '\'']).strip_prefix('$')?.trim_start_matches('{');
        // One that the crontab does not set is usually named after its program.
        let value = entry.variable(name).map_or_else(|| name.to_lowercase(), String::from);
        name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_').then_some(value)
    };
    let words: Vec<_> =
        entry.command.split(' ').map(|word| expand(word).unwrap_or_else(|| word.into())).collect();
    let shown = stem(&entry.command);
    shown != NO_STEM && shown != stem(&words.join(" "))
}

/// Removes each entry whose name an earlier entry has, and returns an error for it.
pub(super) fn remove_repeated(entries: &mut Vec<Entry>) -> Vec<Remark> {
    let (mut lines, mut mistakes) = (BTreeMap::new(), Vec::new());
    entries.retain(|Entry { name, line, .. }| {
        let first = *lines.entry(name.clone()).or_insert(*line);
        if first != *line {
            mistakes.push(Remark::new(*line, &format!("line {first} has the name {name} too: change one")));
        }
        first == *line
    });
    mistakes
}

/// Guesses the program of a job in a folder. Unlike [`stem`], it skips values and quotes, which may be
/// secret.
fn program(command: &str) -> String {
    let masked = shell::masked(command);
    let program = shell::commands(&masked).find_map(|words| {
        let (mut before, is_sudo) = ("", words.contains(&"sudo"));
        let is_option =
            |word: &str| word.starts_with(|c: char| c == '-' || c.is_ascii_digit()) || word.contains('=');
        // Judge each word by the one before: the first always counts, and the user after `sudo -u` never.
        let programs = words.into_iter().filter(|word| match std::mem::replace(&mut before, word) {
            "" => true,
            "-u" if is_sudo => false,
            _ => !is_option(word) && !word.ends_with(".lock"),
        });
        let file = programs.filter_map(|word| word.rsplit('/').next()).find(|file| !is_wrapper(file));
        file.filter(|file| !is_among(PREPARATIONS, file))
    });
    shorten(program, command)
}

/// Guesses the program of a job in a single file.
fn stem(command: &str) -> String {
    let Some(source) = stem_source(command) else { return NO_STEM.into() };
    let stem = shorten(Some(source), command);
    let offset = source.as_ptr().addr() - command.as_ptr().addr();
    // The search ignores quotes, so it takes `horse` in `PASSWORD='7&horse' psql` for the program.
    let may_be_secret = shell::is_in_value(command, offset);
    if may_be_secret && stem != NO_STEM { program(command) } else { stem }
}

/// The part of the command that [`stem`] takes for the program.
fn stem_source(command: &str) -> Option<&str> {
    command.split([';', '&', '|']).find_map(|part| {
        let words = part.split_whitespace().map(|word| word.trim_matches(['(', ')', '{', '}', '"', '\'']));
        let mut files = words
            .filter(|word| !word.contains('=') && !word.ends_with(".lock"))
            .filter_map(|word| word.rsplit('/').next())
            .filter(|file| file.starts_with(|c: char| c.is_ascii_alphabetic() || "[._".contains(c)));
        files.find(|file| !is_wrapper(file)).filter(|file| !is_among(PREPARATIONS, file))
    })
}

/// Whether the program only starts another one. Ignores a version at the end, as in `python3.12`.
fn is_wrapper(file: &str) -> bool {
    is_among(WRAPPERS, file.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.'))
}

/// Cuts a program's file name down to a stem, such as `backup` for `backup.sh`.
fn shorten(program: Option<&str>, command: &str) -> String {
    // The first parts of a Python module are the same for all jobs of a project.
    let is_module = |file: &&str| command.contains(&format!(" -m {file}"));
    let program = program.filter(is_module).and_then(|module| module.rsplit('.').next()).or(program);
    let letters =
        program.unwrap_or("").chars().take_while(|c| c.is_ascii_alphanumeric() || "-_".contains(*c));
    let stem: String = letters.take(STEM_BYTES_MAX).collect();
    if stem.is_empty() { NO_STEM.into() } else { stem }
}
