//! Reads a file of variables as systemd does, by the rules for `EnvironmentFile=` in `systemd.exec(5)`.
//!
//! Unlike the other readers of GMS, this one forgives no byte order mark and no UTF-16, because systemd does not.
//!
//! Such a file looks like a shell script, but systemd knows no comment after a value, expands nothing, and drops the
//! spaces after a closing quote. So the reader also finds the values that it would change without a word.

use std::process::Command;

use crate::service_variables::withhold;

/// The only spaces that systemd knows.
const SPACES: [char; 4] = [' ', '\t', '\n', '\r'];
const LINE_ENDS: [char; 2] = ['\n', '\r'];
const BYTE_ORDER_MARK: char = '\u{feff}';

pub(crate) struct Assignment {
    pub(crate) line: usize,
    pub(crate) name: String,
    /// The value, or why systemd does not set it.
    pub(crate) value: Result<String, &'static str>,
    /// Set if a shell would read another value, which the author then probably meant.
    pub(crate) misreading: Option<&'static str>,
}

pub(crate) fn assignments(bytes: &[u8]) -> Vec<Assignment> {
    const NOT_TEXT: &str =
        "systemd skips the whole file, because this line is not UTF-8 text: save it as UTF-8";
    let not_text =
        |line, name: &str| Assignment { line, name: name.into(), value: Err(NOT_TEXT), misreading: None };
    let whole = String::from_utf8_lossy(bytes);
    if let Some((before, _)) = whole.split_once('\0') {
        return vec![not_text(before.matches('\n').count() + 1, "")];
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
                let value = Value::read(&text[name.len() + 1..]);
                length = name.len() + 1 + value.length;
                (name, Some(value))
            });
            let (name, seen) = (name.trim_matches(SPACES), start.trim_start_matches(BYTE_ORDER_MARK).trim());
            if !is_utf8 && value.is_some() && text[..length].contains('\u{fffd}') {
                return vec![not_text(line, name)];
            }
            // Nothing is lost if systemd skips what looks like an empty line or a comment.
            if !seen.is_empty() && !seen.starts_with(['#', ';']) {
                let misreading = value.as_ref().and_then(|value| value.misreading(name));
                let value = checked(name, value.map(|value| value.text));
                all.push(Assignment { line, name: name.into(), value, misreading });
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

/// A value as systemd reads it.
#[derive(Default)]
struct Value {
    text: String,
    /// Its length in the file. Quotes and backslashes let it span lines.
    length: usize,
    /// Whether systemd pairs or joins its quoted parts differently than a shell.
    has_odd_quotes: bool,
    /// Whether systemd keeps double quotes inside a word, as in `"$DIR"/"$FILE"`.
    has_inner_quotes: bool,
    has_comment: bool,
    has_expansion: bool,
}

impl Value {
    /// Reads the value at the start of `text`.
    fn read(text: &str) -> Self {
        let mut value = Self::default();
        // `is_bare` is set once unquoted text has begun. From then on, quotes and spaces are literal.
        let (mut quote, mut is_bare) = (None, false);
        // Where in the value the last quote was closed, and where systemd has dropped spaces after one.
        let (mut closed_at, mut gaps) = (None, Vec::new());
        let (mut chars, mut before) = (text.chars(), '=');
        while let Some(c) = chars.next() {
            let rest = chars.as_str();
            match (quote, c) {
                (None, '\n' | '\r') => break,
                (None, ' ' | '\t') if !is_bare => gaps.extend(closed_at),
                (None, '"' | '\'') if !is_bare => quote = Some(c),
                (Some(open), _) if c == open => {
                    quote = None;
                    closed_at = Some(value.text.len());
                }
                // Of CR LF, the backslash takes only the CR, so the value ends there.
                (None, '\\') => {
                    is_bare = true;
                    value.text.extend(chars.next().filter(|next| !LINE_ENDS.contains(next)));
                }
                (Some('"'), '\\') if rest.starts_with(['"', '\\', '`', '$', '\n']) => {
                    value.text.extend(chars.next().filter(|next| *next != '\n'));
                }
                _ => {
                    if quote.is_none() {
                        is_bare = true;
                        // As in `'it'\''s'`, where a shell would open a second quote.
                        let continues_word = closed_at.is_some_and(|at| !value.text[at..].contains(SPACES));
                        value.has_odd_quotes |= continues_word && c == '\'';
                        value.has_inner_quotes |= continues_word && c == '"';
                        value.has_comment |= c == '#' && SPACES.contains(&before);
                        value.has_expansion |= c == '~' && value.text.is_empty() && rest.starts_with('/');
                    }
                    value.has_expansion |= c == '$' && quote != Some('\'') && begins_expansion(rest);
                    value.text.push(c);
                }
            }
            before = c;
        }
        if is_bare {
            value.text.truncate(value.text.trim_end_matches(SPACES).len());
        }
        let joins_words = |at: &usize| {
            let (head, tail) = value.text.split_at_checked(*at).unwrap_or_default();
            // An operator needs no space before it, but a redirection takes a digit for its descriptor.
            let ends_with_digit = head.ends_with(|c: char| c.is_ascii_digit());
            let is_operator =
                tail.starts_with(['|', '&', ';']) || (tail.starts_with(['<', '>']) && !ends_with_digit);
            !tail.is_empty() && !head.ends_with(SPACES) && !tail.starts_with(SPACES) && !is_operator
        };
        value.has_odd_quotes |= quote.is_some() || gaps.iter().any(joins_words);
        value.length = text.len() - chars.as_str().len();
        value
    }

    /// Says what goes wrong if the author expects a shell to read this value of the variable `name`.
    fn misreading(&self, name: &str) -> Option<&'static str> {
        // A shell gets these later, and then drops the comment and expands the rest.
        let is_script =
            ["COMMAND", "GMS_ON_FAILURE", "GMS_SERVICE"].contains(&name) || name.ends_with("HEALTH_CMD");
        if self.has_comment && (!is_script || self.has_odd_quotes || self.text.starts_with('#')) {
            Some("systemd makes the # and what follows a part of the value: give a comment its own line")
        } else if self.has_odd_quotes || (self.has_inner_quotes && !is_script) {
            Some("systemd reads these quotes differently than a shell: put one pair around the whole value")
        } else if self.has_expansion && !is_script && name != "FLAGS" {
            Some(
                "systemd expands neither $ nor ~: write the value out, or put it in single quotes to keep the sign",
            )
        } else {
            None
        }
    }
}

/// Whether the text after a `$` looks like a variable or a command, and not like the rest of a password.
fn begins_expansion(text: &str) -> bool {
    let name = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').next().unwrap_or_default();
    let is_capitals = name.starts_with(|c: char| c.is_ascii_uppercase()) && name == name.to_ascii_uppercase();
    text.starts_with(['{', '(']) || (is_capitals && name.len() > 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_that_runs_as_meant_is_accepted() {
        let is_refused = |text: &str| Value::read(text).misreading("COMMAND").is_some();
        assert_eq!(["'backup' >/dev/null", r#""a" && b"#, r#""$DIR"/"$X""#].map(is_refused), [false; 3]);
        assert_eq!(["'backup' --all", "'sleep 2' >log"].map(is_refused), [true; 2]);
    }
}
