//! Displays role names so that lookalikes stand out.
//!
//! `backup` and `backup ` are two roles, each with its own owner, so an unseen space would run a
//! job twice.

use std::borrow::Cow;

use unicode_properties::{GeneralCategoryGroup, UnicodeGeneralCategory};

/// A role's name for people to read: in quotes and with escapes if it has spaces or characters that
/// a reader would miss.
///
/// ```
/// use gms_core::roles::label;
///
/// assert_eq!(label("nightly backup"), "nightly backup");
/// assert_eq!(label("backup "), "\"backup \"");
/// ```
pub fn label(name: &str) -> Cow<'_, str> {
    if appearance(name) == name { name.into() } else { format!("{name:?}").into() }
}

/// Returns the name as a reader sees it, without invisible characters or extra spaces.
pub(crate) fn appearance(name: &str) -> String {
    let visible: String = name.chars().filter(|c| c.is_whitespace() || is_visible(*c)).collect();
    // Trim each part, because a shard's name is its group's name, a slash and a number.
    let parts = visible.split('/').map(|part| part.split_whitespace().collect::<Vec<_>>().join(" "));
    parts.collect::<Vec<_>>().join("/")
}

/// Whether it combines with the letter before it, as many vowels of Thai and Hindi do.
pub(crate) fn is_mark(c: char) -> bool {
    !c.is_ascii() && c.general_category_group() == GeneralCategoryGroup::Mark
}

fn is_visible(c: char) -> bool {
    // `Other` has the characters for control and formatting, and the private and unassigned ones.
    c.is_ascii_graphic() || c.general_category_group() != GeneralCategoryGroup::Other
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_misleading_names_are_quoted() {
        for plain in ["backup", "nightly backup", "tenants/7", "it's", "cafe\u{301}", "备份", "जेल"] {
            assert_eq!(label(plain), plain);
        }
        for (name, shown) in [
            (" a", r#"" a""#),
            ("a  b", r#""a  b""#),
            ("a /7", r#""a /7""#),
            ("a\u{a0}b", r#""a\u{a0}b""#),
            ("\u{feff}a\u{200b}", r#""\u{feff}a\u{200b}""#),
            ("a\x1b", r#""a\u{1b}""#),
        ] {
            assert_eq!(label(name), shown);
        }
    }
}
