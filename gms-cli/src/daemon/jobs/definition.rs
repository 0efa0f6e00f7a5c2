//! Describes a job's command, user and crontab line, for `gms jobs show`.

use std::ffi::OsString;

use gms_api::Definition;

use super::task::Task;

/// With all escapes of JSON, a command and a path of this length fit the body of one request.
const TEXT_BYTES_MAX: usize = 3000;

pub(super) fn of_line(task: &Task) -> Definition {
    let mut it = Definition::default();
    // The reader does not know the working directory.
    let file = std::path::absolute(&task.file).unwrap_or_else(|_| task.file.clone());
    (it.file, it.line) = (Some(shortened(&file.to_string_lossy())), Some(task.entry.line as u64));
    (it.user, it.command) = (Some(task.account.name.clone()), shortened(&task.entry.command));
    it
}

pub(super) fn of_program(words: &[OsString]) -> Definition {
    let quoted = |word: &OsString| {
        let word = word.to_string_lossy();
        let is_plain =
            !word.is_empty() && word.chars().all(|c| c.is_alphanumeric() || "-_./:@=,+%".contains(c));
        if is_plain { word.into_owned() } else { format!("'{}'", word.replace('\'', r"'\''")) }
    };
    let mut it = Definition::default();
    it.command = shortened(&words.iter().map(quoted).collect::<Vec<_>>().join(" "));
    it
}

fn shortened(text: &str) -> String {
    let text = gms_text::escape_lines(text);
    match text.split_at(text.floor_char_boundary(TEXT_BYTES_MAX)) {
        (whole, "") => whole.into(),
        (first, rest) => format!("{first}… ({} more bytes)", rest.len()),
    }
}
