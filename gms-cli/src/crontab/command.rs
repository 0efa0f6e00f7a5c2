//! Parses what follows the times in a crontab's line: the user, the command, and its stdin after a `%`.

use super::{BLANKS, first_word};
use crate::shell;

pub(super) struct Parts {
    pub(super) user: Option<String>,
    pub(super) command: String,
    pub(super) input: String,
    /// cronie's `-n` before the command.
    pub(super) mails_only_failures: bool,
}

/// Users that the system crontabs of packages name. No usual command has such a name.
const USUAL_USERS: [&str; 4] = ["root", "www-data", "nobody", "apache"];
/// Programs that people give a letter or a script through `%`.
const READERS: &str = "mail mailx sendmail mutt wall write psql mysql sqlite3 ftp sftp";

/// `has_user` is set for a system crontab, where a user comes before the command.
pub(super) fn split(text: &str, has_user: bool) -> Result<Parts, String> {
    let (first, rest) = first_word(text);
    let is_field = |c: char| c.is_ascii_digit() || "*?,-/".contains(c);
    let is_weekday =
        |word: &str| ["sun", "mon", "tue", "wed", "thu", "fri", "sat"].contains(&&*word.to_lowercase());
    let is_sixth_field = first.chars().all(is_field) || first.split([',', '-']).all(is_weekday);
    if !rest.is_empty() && is_sixth_field {
        return Err(
            "it has more than 5 times: leave out the seconds or the year, or write \"@every 10s\"".into()
        );
    }
    if has_user
        && !first.chars().all(|c| !c.is_ascii() || c.is_ascii_alphanumeric() || "._-+@$\\".contains(c))
    {
        return Err(format!("{first:?} is no user: name one before the command, or leave out --system"));
    }
    if !has_user && !rest.is_empty() && USUAL_USERS.contains(&first) {
        return Err(format!("{first:?} looks like a user: add --system, or remove it"));
    }
    let (user, text) = if has_user { (Some(first.to_owned()), rest) } else { (None, text) };
    let (mails_only_failures, text) = match first_word(text) {
        ("-n", rest) => (true, rest),
        (flag, _) if flag.starts_with('-') => {
            return Err(format!("a command can't begin with {flag}: remove it"));
        }
        _ => (false, text),
    };
    let (command, input) = at_percent(text);
    let input = input.unwrap_or_default();
    if command.is_empty() {
        let before = if has_user { "the times and the user" } else { "the times" };
        return Err(format!("the command is missing: write it after {before}"));
    }
    Ok(Parts { user, command, input, mails_only_failures })
}

/// The first `%` ends the command, and each later one is a newline of the input. `\%` is a plain `%`.
fn at_percent(text: &str) -> (String, Option<String>) {
    const COMMAND: usize = 0;
    const INPUT: usize = 1;
    let (mut parts, mut part, mut chars) = ([String::new(), String::new()], COMMAND, text.chars());
    while let Some(c) = chars.next() {
        match c {
            '%' if part == COMMAND => part = INPUT,
            '%' => parts[INPUT].push('\n'),
            '\\' if part == INPUT && !chars.as_str().starts_with('%') => parts[INPUT].push(c),
            '\\' => match chars.next() {
                Some('%') => parts[part].push('%'),
                // Debian's cron turns two backslashes into one. cronie keeps both.
                Some('\\') => parts[COMMAND].push('\\'),
                next => parts[part].extend([c].into_iter().chain(next)),
            },
            _ => parts[part].push(c),
        }
    }
    let [mut command, mut input] = parts;
    // Spaces at the end mean nothing to the shell, and must not change the job's name.
    if !command.trim_end_matches(BLANKS).ends_with('\\') {
        command.truncate(command.trim_end_matches(BLANKS).len());
    }
    if !input.is_empty() && !input.ends_with('\n') {
        input.push('\n');
    }
    (command, (part == INPUT).then_some(input))
}

/// Whether the author meant the `%` between these two to begin the input. If unsure, it says no.
fn is_input_meant(command: &str, input: &str) -> bool {
    // Masking hides quoted text, and drops a trailing comment.
    let masked = shell::masked(command);
    if masked.len() < command.len() {
        // It is in a comment, so it cuts nothing off.
        return true;
    }
    let Some(words) = shell::commands(&masked).last() else { return false };
    let (program, last) = (words[0].rsplit('/').next().unwrap_or(""), words[words.len() - 1]);
    // A value, a format, a URL or a number goes on behind the sign, or options or a redirection follow.
    let goes_on = words.iter().nth_back(1).is_some_and(|word| word.starts_with('-'))
        || last.contains(['=', '+', ':', '>'])
        || last.ends_with(|c: char| c.is_ascii_digit())
        || input.starts_with(|c: char| c.is_ascii_digit() || BLANKS.contains(&c))
        || [" -", ">/", "> /", "2>&1"].iter().any(|sign| input.contains(sign));
    let reads = words.len() == 1 || shell::is_among(READERS, program);
    reads && !goes_on && !masked.contains('|') && !shell::is_unfinished(command)
}

/// Returns warnings about text that cron reads differently than its author probably meant.
pub(super) fn doubts(text: &str) -> impl Iterator<Item = &'static str> {
    let (command, input) = at_percent(text);
    let is_cut = input.as_ref().is_some_and(|input| !is_input_meant(&command, input));
    let rules = [
        (
            input.is_none() && shell::is_unfinished(&command),
            "a quote or a bracket of the command is not closed: close it",
        ),
        (
            is_cut,
            "the command ends at its first %, and the rest is its input: write \\% for a plain one, or pipe the \
             input in",
        ),
        (
            text.contains(r"\\"),
            r"\\ becomes \ as in Debian's cron, while cronie keeps both: put the command into a script",
        ),
        (
            input.is_some() && text.ends_with(BLANKS),
            "the spaces at the end of the line are part of the input: remove them, or end the line with %",
        ),
        (text.ends_with('\\'), "a backslash does not continue a line: join the lines"),
        (
            command.contains(['“', '”', '‘', '’', '\u{a0}', '\u{200b}']),
            "the shell takes curly quotes and non-ASCII spaces for letters: type them again",
        ),
        (command.contains("# gms:"), "options behind a command have no effect: put them on the line above"),
    ];
    rules.into_iter().filter(|(applies, _)| *applies).map(|(_, doubt)| doubt)
}
