//! Reads a file of variables as systemd does.

/// The line, the name and the value of each assignment, by the rules for `EnvironmentFile=` in `systemd.exec(5)`.
pub(crate) fn assignments(mut text: &str) -> Vec<(usize, String, Option<String>)> {
    let (mut all, mut line) = (Vec::new(), 1);
    while !text.is_empty() {
        let first = text.split_inclusive('\n').next().unwrap_or(text);
        let mut length = first.len();
        if !first.trim().is_empty() && !first.trim_start().starts_with(['#', ';']) {
            let (name, value) = first.split_once('=').map_or((first, None), |(name, _)| {
                let (value, taken) = value(&text[name.len() + 1..]);
                length = name.len() + 1 + taken;
                (name, Some(value))
            });
            all.push((line, name.trim().to_owned(), value));
        }
        line += text[..length].matches('\n').count();
        text = &text[length..];
    }
    all
}

/// The value at the start of `text`, and its length there. Quotes and backslashes let it span lines.
fn value(text: &str) -> (String, usize) {
    let (mut value, mut quote, mut is_bare) = (String::new(), None, false);
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        match (quote, c) {
            (None, '\n') => break,
            (None, ' ' | '\t') if !is_bare => {}
            (None, '"' | '\'') if !is_bare => quote = Some(c),
            (Some(open), _) if c == open => quote = None,
            (None | Some('"'), '\\') => value.extend(chars.next().filter(|next| *next != '\n')),
            _ => {
                is_bare |= quote.is_none();
                value.push(c);
            }
        }
    }
    (value.trim_end().to_owned(), text.len() - chars.as_str().len())
}
