//! Keeps text from moving a cursor, forging a log line or reversing what follows it.

use std::borrow::Cow;

/// How many characters an excerpt keeps at each end.
const END_CHARS: usize = 200;

/// Returns the text on one line, with escapes such as `\n` and `\u001b` for control characters.
///
/// The escapes are those of JSON, so a line of compact JSON keeps its value. Backslashes stay as they
/// are, so escaping twice does no harm.
pub fn escape(text: &str) -> Cow<'_, str> {
    // Without an early exit, the compiler looks at many bytes at once.
    let is_plain = text.bytes().fold(true, |is_plain, byte| is_plain & (b' '..=b'~').contains(&byte));
    if is_plain || !text.contains(is_control) {
        return text.into();
    }
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '\n' | '\r' | '\t' => escaped.extend(c.escape_default()),
            _ if is_control(c) => escaped.push_str(&format!("\\u{:04x}", u32::from(c))),
            _ => escaped.push(c),
        }
    }
    escaped.into()
}

/// Like [`escape`], but keeps the lines and tabs. A line may end with CR LF.
pub fn escape_lines(text: &str) -> String {
    let line = |line: &str| line.split('\t').map(escape).collect::<Vec<_>>().join("\t");
    text.replace("\r\n", "\n").split('\n').map(line).collect::<Vec<_>>().join("\n")
}

/// Like [`escape`], and leaves out the middle of a long text. The advice at a message's end stays.
pub fn excerpt(text: &str) -> String {
    let mut offsets = text.char_indices().map(|(at, _)| at);
    match (offsets.nth(END_CHARS), offsets.nth_back(END_CHARS - 1)) {
        (Some(head), Some(tail)) => format!("{}…{}", escape(&text[..head]), escape(&text[tail..])),
        _ => escape(text).into_owned(),
    }
}

/// Returns a name in the form in which it can be pasted at the end of a shell command.
pub fn argument(name: &str) -> String {
    // No name has a NUL, which is all that can fail.
    let word = shlex::try_quote(name).map_or_else(|_| escape(name).into_owned(), Cow::into_owned);
    if name.starts_with('-') { format!("-- {word}") } else { word }
}

fn is_control(c: char) -> bool {
    // Unicode's line separators, and the codes that set the direction of the text after them.
    c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_control_characters_are_escaped() {
        assert_eq!(escape("\x1b[2J\r\n\x7f\u{9b}\u{202e}"), r"\u001b[2J\r\n\u007f\u009b\u202e");
        let plain = "cafe\u{301} \"备份\" שלום 👩\u{200d}🚀 C:\\new";
        assert_eq!(escape(plain), plain);
    }

    #[test]
    fn a_name_is_one_argument() {
        let names = ["web-1", "web 1", "it's", "-x", "$x", ""].map(argument);
        assert_eq!(names, ["web-1", "'web 1'", "\"it's\"", "-- -x", "'$x'", "''"]);
    }

    #[test]
    fn an_excerpt_keeps_both_ends() {
        let half = "é".repeat(END_CHARS - 1);
        assert_eq!(excerpt(&format!("\n{half}{half}z")), format!("\\n{half}{half}z"));
        assert_eq!(excerpt(&format!("\n{half}middle{half}z")), format!("\\n{half}…{half}z"));
    }
}
