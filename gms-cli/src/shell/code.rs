//! Tells which parts of a text the shell will obey, so that GMS acts on no quoted sign and no comment.
//!
//! Unlike [`masked`](super::masked), on which names depend, this looks into substitutions and reads several lines.

use super::MASK;

/// A part of the text that has begun, and not yet ended.
#[derive(Clone, Copy, PartialEq)]
enum Open {
    Subshell,
    Substitution,
    Backticks,
    Arithmetic,
    Parameter,
    DoubleQuotes,
    SingleQuotes,
    Comment,
}

impl Open {
    const fn end(self) -> char {
        match self {
            Self::Subshell | Self::Substitution | Self::Arithmetic => ')',
            Self::Backticks => '`',
            Self::Parameter => '}',
            Self::DoubleQuotes => '"',
            Self::SingleQuotes => '\'',
            Self::Comment => '\n',
        }
    }

    const fn holds_commands(self) -> bool {
        matches!(self, Self::Subshell | Self::Substitution | Self::Backticks)
    }

    const fn is_literal(self) -> bool {
        matches!(self, Self::SingleQuotes | Self::Comment)
    }

    /// The part that begins with `rest`, after the character `before` in the part `outer`.
    fn beginning(rest: &str, before: char, outer: Option<Self>) -> Option<Self> {
        let is_in_commands = outer.is_none_or(Self::holds_commands);
        Some(match rest.chars().next()? {
            '(' if before == '$' && rest.starts_with("((") => Self::Arithmetic,
            '(' if before == '$' => Self::Substitution,
            '(' if outer == Some(Self::Arithmetic) => Self::Arithmetic,
            '(' if is_in_commands => Self::Subshell,
            '{' if before == '$' => Self::Parameter,
            '`' => Self::Backticks,
            '"' => Self::DoubleQuotes,
            '\'' if outer != Some(Self::DoubleQuotes) => Self::SingleQuotes,
            '#' if is_in_commands && " \t\n;&|(".contains(before) => Self::Comment,
            _ => return None,
        })
    }
}

/// The commands and operators of `text`, with [`MASK`] for all else. Offsets stay.
///
/// A substitution begins with `(`, and its end is masked. Comments are blank.
pub(crate) fn syntax(text: &str) -> String {
    let mut syntax = String::new();
    let mut open = Vec::<Open>::new();
    let mut before = ' ';
    for (at, c) in text.char_indices() {
        let outer = open.last().copied();
        let is_literal = outer.is_some_and(Open::is_literal);
        let is_escaped = before == '\\' && !is_literal;
        let ended = open.pop_if(|part| !is_escaped && part.end() == c);
        if ended.is_none() && !is_escaped && !is_literal {
            open.extend(Open::beginning(&text[at..], before, outer));
        }
        let shown = match (ended, open.last()) {
            _ if is_escaped => MASK,
            (Some(Open::Subshell | Open::Comment), _) => c,
            (Some(_), _) => MASK,
            (None, Some(Open::Comment)) => ' ',
            (None, Some(part)) if !part.holds_commands() => MASK,
            (None, _) if c == '`' => '(',
            (None, _) => c,
        };
        syntax.extend(std::iter::repeat_n(shown, c.len_utf8() / shown.len_utf8()));
        // An escaped character has no effect on the next one.
        before = if is_escaped { MASK } else { c };
    }
    mask_here_document(&mut syntax);
    syntax
}

/// Masks all lines after a `<<`, because they may be input.
fn mask_here_document(syntax: &mut String) {
    let Some(sign) = syntax.replace("<<<", "   ").find("<<") else { return };
    let Some(length) = syntax[sign..].find('\n') else { return };
    let rest = syntax.split_off(sign + length);
    syntax.extend(std::iter::repeat_n(MASK, rest.len()));
}
