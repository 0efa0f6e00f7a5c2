//! Names for jobs that have none, such as `backup-3f9a1c`: the program, and a checksum of the whole command.
//!
//! Hosts with different releases must find the same name, or the job would run twice. So these rules can't change.

use std::collections::BTreeMap;

use gms_core::roles::key_hash;

use super::{Entry, Remark};

/// Commands that only prepare the next one.
const PREPARATIONS: &str = "cd test [ [[ sleep . source export command which umask set if";
/// Commands that start the program which is named after them.
const STARTERS: &str = "sh bash dash env exec nice ionice nohup timeout time flock chronic cronic sudo then \
                        python php perl ruby node bundle";
const STEM_BYTES_MAX: usize = 32;

/// Names the entries that no comment has named. Returns the names that two entries have.
pub(super) fn complete(entries: &mut [Entry], doubts: &mut Vec<Remark>) -> Vec<Remark> {
    let mut unnamed: Vec<_> = entries.iter_mut().filter(|entry| !entry.is_named).collect();
    // The same command may have several lines. Their order in the file must not count.
    unnamed.sort_by_cached_key(|entry| (entry.schedule.text(), entry.variables.clone()));
    let mut counts = BTreeMap::new();
    for entry in unnamed {
        let whole = [entry.user.as_deref().unwrap_or(""), &entry.command, &entry.input].join("\n");
        let name = format!("{}-{:06x}", stem(&entry.command), key_hash(whole) >> 8);
        let count = *counts.entry(name.clone()).and_modify(|count| *count += 1).or_insert(1);
        if count == 2 {
            let doubt = "another unnamed line has this command, so an edit can swap their results and pauses: \
                         name each with # gms: name=NAME";
            doubts.push(Remark::new(entry.line, doubt));
        }
        entry.name = if count == 1 { name } else { format!("{name}-{count}") };
    }
    let mut lines = BTreeMap::new();
    let repeated = entries.iter().filter_map(|entry| {
        let first = lines.insert(&entry.name, entry.line)?;
        Some(Remark::new(entry.line, &format!("line {first} has the name {} too: change one", entry.name)))
    });
    repeated.collect()
}

fn stem(command: &str) -> String {
    let is_among = |list: &str, word: &str| list.split_whitespace().any(|listed| listed == word);
    let program = command.split([';', '&', '|']).find_map(|part| {
        let words = part.split_whitespace().map(|word| word.trim_matches(['(', ')', '{', '}', '"', '\'']));
        let mut files = words
            .filter(|word| !word.contains('=') && !word.ends_with(".lock"))
            .filter_map(|word| word.rsplit('/').next())
            .filter(|file| file.starts_with(|c: char| c.is_ascii_alphabetic() || "[._".contains(c)));
        let is_starter =
            |file: &str| is_among(STARTERS, file.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.'));
        files.find(|file| !is_starter(file)).filter(|file| !is_among(PREPARATIONS, file))
    });
    // The first parts of a Python module are the same for all jobs of a project.
    let is_module = |file: &&str| command.contains(&format!(" -m {file}"));
    let program = program.filter(is_module).and_then(|module| module.rsplit('.').next()).or(program);
    let letters =
        program.unwrap_or("").chars().take_while(|c| c.is_ascii_alphanumeric() || "-_".contains(*c));
    let stem: String = letters.take(STEM_BYTES_MAX).collect();
    if stem.is_empty() { "job".into() } else { stem }
}
