//! Splits lists as people type them.

/// The items between commas, semicolons and white space. None of them is empty.
pub fn list(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| c == ',' || c == ';' || c.is_whitespace()).filter(|item| !item.is_empty())
}

/// Like [`list`], but the path in `unix:PATH` may contain spaces.
pub fn addresses(text: &str) -> Vec<String> {
    let mut found: Vec<String> = Vec::new();
    for part in text.split([',', ';', '\n']) {
        let first = found.len();
        for word in part.split_inclusive(char::is_whitespace) {
            match found[first..].last_mut() {
                // Every address has a colon, so a word without one continues the path.
                Some(path) if path.starts_with("unix:") && !word.contains(':') => path.push_str(word),
                _ => found.push(word.to_owned()),
            }
        }
    }
    found.iter().map(|item| item.trim().to_owned()).filter(|item| !item.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_usual_separator_works() {
        for text in ["a,b,c", "a,b,c,", " a, b , c", "a b\tc", "a; b;c;", "a\r\nb\u{a0}c\n"] {
            assert_eq!(list(text).collect::<Vec<_>>(), ["a", "b", "c"], "{text:?}");
            assert_eq!(addresses(text), ["a", "b", "c"], "{text:?}");
        }
    }

    #[test]
    fn a_socket_path_keeps_its_spaces() {
        assert_eq!(addresses("unix:/my  dir/s h:1 unix:/t, x"), ["unix:/my  dir/s", "h:1", "unix:/t", "x"]);
    }
}
