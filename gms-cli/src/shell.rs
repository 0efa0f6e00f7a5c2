//! Enough of the shell's syntax to tell a command's structure from the text in it.
//!
//! Derived names depend on [`masked`] and [`commands`], so their results can't change.

pub(crate) mod bash;
mod code;

pub(crate) use code::syntax;

/// Stands for each byte of such text. No line of a crontab has it.
const MASK: char = '\0';

/// The command without its comment, and with [`MASK`] for what is quoted, escaped or substituted. Offsets stay.
pub(crate) fn masked(command: &str) -> String {
    // `closers` is a stack of the characters that end the open quotes and substitutions.
    let (mut masked, mut closers, mut before) = (String::new(), Vec::new(), ' ');
    for c in command.chars() {
        let (closer, is_escaped) = (closers.last().copied(), before == '\\' && closers.last() != Some(&'\''));
        match c {
            _ if is_escaped => {}
            _ if closer == Some(c) => _ = closers.pop(),
            // Nothing is special inside single quotes.
            _ if closer == Some('\'') => {}
            '#' if closer.is_none() && before.is_ascii_whitespace() => break,
            // `$(` opens a substitution, and parentheses nest inside one.
            '(' if before == '$' || closer == Some(')') => closers.push(')'),
            '{' if before == '$' => closers.push('}'),
            '\'' if closer == Some('"') => {}
            '\'' | '"' | '`' => closers.push(c),
            _ => {}
        }
        if is_escaped || closer.is_some() || !closers.is_empty() {
            masked.extend(std::iter::repeat_n(MASK, c.len_utf8()));
        } else {
            masked.push(c);
        }
        // An escaped character has no effect on the next one.
        before = if is_escaped { MASK } else { c };
    }
    masked
}

/// Whether it ends inside quotes or a substitution.
pub(crate) fn is_unfinished(command: &str) -> bool {
    // An appended word is masked only if something is still open.
    masked(&format!("{command} .")).ends_with(MASK)
}

/// The words of each simple command in a [`masked`] one, from its program on.
pub(crate) fn commands(masked: &str) -> impl Iterator<Item = Vec<&str>> {
    let all = masked.split([';', '&', '|', '(', ')']).map(|part| {
        let is_prefix =
            |word: &&str| word.contains('=') || ["{", "}", "!", "then", "else", "do"].contains(word);
        part.split_ascii_whitespace().skip_while(is_prefix).collect::<Vec<_>>()
    });
    // A number is what `2>&1` leaves.
    all.filter(|words| words.first().is_some_and(|word| word.parse::<u8>().is_err()))
}

/// Whether the byte at `offset` is in the value of a `NAME=VALUE`, also in the script of `sh -c`.
pub(crate) fn is_in_value(command: &str, offset: usize) -> bool {
    const SEPARATORS: [char; 5] = [' ', '\t', ';', '&', '|'];
    let masked = masked(command);
    // `masked` ends before a comment.
    let Some((before, after)) = masked.split_at_checked(offset) else { return false };
    let start = before.rfind(SEPARATORS).map_or_default(|at| at + 1);
    let end = offset + after.find(SEPARATORS).unwrap_or(after.len());
    if before[start..].contains('=') {
        return true;
    }
    let word = &command[start..end];
    let Some(quote) = word.chars().next().filter(|c| ['"', '\''].contains(c)) else { return false };
    // A script can't hold its own quote, which bounds the depth.
    let quoted = word[1..].split(quote).next().unwrap_or_default();
    let Some(offset) = offset.checked_sub(start + 1) else { return false };
    // After an option such as `-c` it is a script. Otherwise it may be one assignment, as in `env 'A=b c'`.
    let mut options = before[..start].split_whitespace().rev().take_while(|word| word.starts_with('-'));
    let is_script = options.any(|it| it == "--command" || (!it.starts_with("--") && it.contains(['c', 'S'])));
    let is_name = |name: &str| name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    let is_assignment = quoted.split_once('=').is_some_and(|(name, _)| is_name(name));
    (is_assignment && !is_script) || is_in_value(quoted, offset)
}

/// Whether `word` is in the space-separated list `words`.
pub(crate) fn is_among(words: &str, word: &str) -> bool {
    words.split_whitespace().any(|listed| listed == word)
}
