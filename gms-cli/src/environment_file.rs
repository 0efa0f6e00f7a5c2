//! Reads a file of variables as systemd does, by the rules for `EnvironmentFile=` in `systemd.exec(5)`.
//!
//! Unlike the other readers of GMS, this one forgives no byte order mark and no UTF-16, because systemd does not.

use std::process::Command;

use crate::service_variables::withhold;

/// The only spaces that systemd knows.
const SPACES: [char; 4] = [' ', '\t', '\n', '\r'];
const LINE_ENDS: [char; 2] = ['\n', '\r'];
const BYTE_ORDER_MARK: char = '\u{feff}';

/// The line, the name, and the value or why systemd does not set it.
pub(crate) type Assignment = (usize, String, Result<String, &'static str>);

pub(crate) fn assignments(bytes: &[u8]) -> Vec<Assignment> {
    const NOT_TEXT: &str =
        "systemd skips the whole file, because this line is not UTF-8 text: save it as UTF-8";
    let whole = String::from_utf8_lossy(bytes);
    if let Some((before, _)) = whole.split_once('\0') {
        return vec![(before.matches('\n').count() + 1, String::new(), Err(NOT_TEXT))];
    }
    let (mut all, mut line, mut text, mut is_continued) = (Vec::new(), 1, &*whole, false);
    let (is_utf8, mut continues_comments) = (str::from_utf8(bytes).is_ok(), None);
    while let Some(first) = text.split_inclusive(LINE_ENDS).next() {
        // `first` is the next line. `length` grows beyond it if a value spans lines.
        let (mut length, start) = (first.len(), first.trim_start_matches(SPACES));
        let is_comment = is_continued || start.starts_with(['#', ';']);
        // In an old systemd, an odd number of backslashes at its end continues a comment.
        is_continued = is_comment
            && first
                .strip_suffix('\n')
                .is_some_and(|it| (it.len() - it.trim_end_matches('\\').len()) % 2 == 1)
            && *continues_comments.get_or_insert_with(is_before_254);
        if !is_comment {
            let (name, value) = first.split_once('=').map_or((first, None), |(name, _)| {
                let (value, taken) = value(&text[name.len() + 1..]);
                length = name.len() + 1 + taken;
                (name, Some(value))
            });
            let (name, seen) = (name.trim_matches(SPACES), start.trim_start_matches(BYTE_ORDER_MARK).trim());
            if !is_utf8 && value.is_some() && text[..length].contains('\u{fffd}') {
                return vec![(line, name.into(), Err(NOT_TEXT))];
            }
            // Nothing is lost if systemd skips what looks like an empty line or a comment.
            if !seen.is_empty() && !seen.starts_with(['#', ';']) {
                all.push((line, name.into(), checked(name, value)));
            }
        }
        line += text[..length].matches('\n').count();
        text = &text[length..];
    }
    all
}

fn checked(name: &str, value: Option<String>) -> Result<String, &'static str> {
    let value = value.ok_or("systemd skips this line: write NAME=VALUE, or begin a comment with #")?;
    if name.starts_with(BYTE_ORDER_MARK) {
        Err("systemd skips this line, because it begins with a byte order mark: save the file without one")
    } else if name.starts_with("export ") {
        Err("systemd skips this line: remove \"export\"")
    } else if !name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_') {
        Err("systemd skips this line: a name has only letters, digits and _")
    } else {
        Ok(value)
    }
}

/// Before version 254, a backslash at the end of a comment made the next line a comment too (systemd's NEWS).
fn is_before_254() -> bool {
    let Ok(output) = withhold(&mut Command::new("systemctl")).arg("--version").output() else { return true };
    let version = String::from_utf8_lossy(&output.stdout).split_whitespace().nth(1).map(str::parse::<u32>);
    !matches!(version, Some(Ok(254..)))
}

/// The value at the start of `text`, and its length there. Quotes and backslashes let it span lines.
fn value(text: &str) -> (String, usize) {
    // `is_bare` is set once unquoted text has begun. From then on, quotes and spaces are literal.
    let (mut value, mut quote, mut is_bare) = (String::new(), None, false);
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        match (quote, c) {
            (None, '\n' | '\r') => break,
            (None, ' ' | '\t') if !is_bare => {}
            (None, '"' | '\'') if !is_bare => quote = Some(c),
            (Some(open), _) if c == open => quote = None,
            // Of CR LF, the backslash takes only the CR, so the value ends there.
            (None, '\\') => {
                is_bare = true;
                value.extend(chars.next().filter(|next| !LINE_ENDS.contains(next)));
            }
            (Some('"'), '\\') if chars.as_str().starts_with(['"', '\\', '`', '$', '\n']) => {
                value.extend(chars.next().filter(|next| *next != '\n'));
            }
            _ => {
                is_bare |= quote.is_none();
                value.push(c);
            }
        }
    }
    let value = if is_bare { value.trim_end_matches(SPACES).into() } else { value };
    (value, text.len() - chars.as_str().len())
}
