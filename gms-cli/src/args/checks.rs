//! Finds health checks whose result does not depend on the service, by reading their text.
//!
//! There are two kinds. The shell may send the whole check to the background, and lose its exit code if it ends
//! quickly. Or the check searches the command lines of all processes, and finds its pattern in that of its own `grep`.
//!
//! A sound check must never be refused. So a search with any option that is unknown here counts as sound.

use std::sync::LazyLock;

use regex::{Regex, RegexBuilder};

use crate::shell::{self, is_among};

/// Matches `ps` where a command begins. So it skips `ssh HOST ps`.
static SEARCH: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?:^|[;&|(!{\n]|\b(?:if|then|exec|sudo) )\s*(?:[\w./-]*/)?(ps )"));
/// Matches the options with which `ps` prints the arguments of all processes.
static PS_WITH_ARGUMENTS: LazyLock<Regex> = LazyLock::new(|| {
    compiled(r"^(-?[auwf]*x[auwf]*|-[aeAlw]*[fF][aeAlw]*|-[eA]o \S*(args|cmd|command)\S*)$")
});
/// Bounds the time that a huge command takes.
const SEARCHES_MAX: usize = 16;

/// The words with which a shell may end before its last command.
const EARLY_ENDS: &str = "exit return exec eval kill set trap source .";

/// Refuses a check that can't follow its service. The error names the cure, and not the text, which may hold secrets.
pub(super) fn refuse(check: &str) -> Result<(), &'static str> {
    if ["http://", "https://"].iter().any(|scheme| check.trim_start().starts_with(scheme)) {
        return Err("a URL is no command: set health_url in place of health_cmd");
    }
    let syntax = shell::syntax(check);
    if ends_in_background(&syntax) {
        return Err("the health check ends with &, so its exit code can get lost: remove the &");
    }
    let is_wrong = |start| decides(check, &syntax, start) && finds_its_grep(&check[start..]) == Some(true);
    if starts(&syntax).into_iter().any(is_wrong) {
        return Err(
            "the health check's grep finds itself in the list of ps: write its pattern like '[s]hop'",
        );
    }
    Ok(())
}

/// Whether the shell always exits with 0, because it does not wait for the last command.
fn ends_in_background(syntax: &str) -> bool {
    let Some(rest) = syntax.trim_end_matches([' ', '\t', '\n', ';', ')', '}']).strip_suffix('&') else {
        return false;
    };
    // What stands before the last command may give the verdict, as in `test -e up || exit 1; logger up &`.
    let earlier = rest.rfind([';', '\n']).map_or_default(|end| &rest[..end]);
    let may_end_early =
        earlier.split([' ', '\t', '\n', ';', '&', '|']).any(|word| is_among(EARLY_ENDS, word));
    // In `a && (b &)`, the first command gives it.
    let is_whole_list = syntax.trim_end().ends_with('&') || rest.trim_start().rfind(['(', '{']) == Some(0);
    is_whole_list && !may_end_early && !rest.ends_with('&')
}

fn compiled(pattern: &str) -> Regex {
    Regex::new(pattern).expect("the pattern is valid")
}

/// Where each search begins.
fn starts(syntax: &str) -> Vec<usize> {
    // Each command reads all checks, and compiling the pattern takes long.
    if !syntax.contains("ps ") {
        return Vec::new();
    }
    let starts = SEARCH.captures_iter(syntax).filter_map(|found| Some(found.get(1)?.start()));
    starts.take(SEARCHES_MAX).collect()
}

/// Whether the check asks only if the pipeline at `start` finds anything. Otherwise it may sort the lines later.
fn decides(check: &str, syntax: &str, start: usize) -> bool {
    if shell::masked(check).get(start..).is_none_or(|rest| rest.starts_with('\0')) {
        // It is in a substitution.
        return [r#"-n "$("#, r#"-z "$("#].iter().any(|test| check[..start].ends_with(test));
    }
    let rest =
        syntax[start..].replace("2>&1", "").replace("&>", ">").replace("> ", ">").replace(">/dev/null", "");
    let end = [";", "\n", "&&", "||"].iter().filter_map(|sign| rest.find(sign)).min().unwrap_or(rest.len());
    let (pipeline, after) = rest.split_at(end);
    let mut next = after.split([' ', '\t', '\n', ';']).filter(|word| !word.is_empty());
    match (next.next(), next.next()) {
        (None, _) => true,
        _ if pipeline.contains('>') => false,
        (Some("||"), Some("true" | ":")) => false,
        (Some(word), _) => is_among("&& || then", word),
    }
}

/// Whether the pipeline with which `text` begins finds one of its own `grep` processes. `None` if that is unknown.
fn finds_its_grep(text: &str) -> Option<bool> {
    let commands = pipeline(text)?;
    let (ps, greps) = commands.split_first()?;
    if !PS_WITH_ARGUMENTS.is_match(&ps[1..].join(" ")) {
        return None;
    }
    let mut lines = Vec::from_iter(greps.iter().map(|words| words.join(" ")));
    for (place, words) in (1..).zip(greps) {
        let (letters, operands) = split_options(&words[1..]);
        let ("grep", [pattern]) = (words[0].as_str(), &operands[..]) else { return None };
        // A later command may allow for the `grep` in a count.
        if letters.contains('c') && place < greps.len() {
            return None;
        }
        let pattern = pattern_of_grep(&letters, pattern)?;
        lines.retain(|line| pattern.is_match(line) != letters.contains('v'));
    }
    Some(!lines.is_empty())
}

fn pattern_of_grep(letters: &str, pattern: &str) -> Option<Regex> {
    // These signs mean something else in a basic regular expression.
    let is_extended = letters.contains('E') || !pattern.contains(['|', '+', '?', '(', '{']);
    // `ps` prints other columns first, which an anchor would match. A `$` may also begin a variable.
    let is_anchored = pattern.starts_with('^') || pattern.contains('$');
    let has_known_options = letters.chars().all(|letter| "Eciqsv".contains(letter));
    if !is_extended || is_anchored || !has_known_options {
        return None;
    }
    RegexBuilder::new(pattern).case_insensitive(letters.contains('i')).build().ok()
}

/// The words of each command in the pipeline with which `text` begins, up to their redirections.
fn pipeline(text: &str) -> Option<Vec<Vec<String>>> {
    // The text may begin inside a substitution. The replacements keep all offsets.
    let text = text.split('`').next()?;
    let masked = shell::masked(text).replace("2>", ">>").replace(">&", ">>").replace("||", ";;");
    let mut commands = Vec::new();
    let mut start = 0;
    for command in masked.split([';', '&', ')', '\n']).next()?.split('|') {
        let length = command.find(['<', '>']).unwrap_or(command.len());
        commands.push(shlex::split(&text[start..start + length]).filter(|words| !words.is_empty())?);
        start += command.len() + 1;
    }
    Some(commands)
}

/// Returns the letters of all options, and the other words. A long option keeps a dash, so it is unknown.
fn split_options(args: &[String]) -> (String, Vec<&str>) {
    let mut letters = String::new();
    let mut operands = Vec::new();
    for arg in args {
        match arg.strip_prefix('-') {
            Some(options) => letters.push_str(options),
            None => operands.push(arg.as_str()),
        }
    }
    (letters, operands)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_check_that_cannot_follow_its_service_is_refused() {
        for (check, cure) in [
            ("curl -f URL >/dev/null 2>&1 &", "remove the &"),
            ("cd /srv; curl -f URL || exit 1 & # fast", "remove the &"),
            ("(curl -f URL &)", "remove the &"),
            ("http://127.0.0.1:8080/", "health_url"),
            ("ps aux | grep shop", "[s]hop"),
            ("ps -ef | grep -c shop &>/dev/null || exit 1", "[s]hop"),
            ("if ps -eo pid,args | grep -qi shop; then true; else false; fi", "[s]hop"),
            (r#"test -n "$(ps aux | grep shop)""#, "[s]hop"),
        ] {
            assert!(refuse(check).is_err_and(|why| why.contains(cure)), "{check}");
        }
    }

    #[test]
    fn a_sound_check_is_accepted() {
        for check in [
            "curl -f URL & wait $!",
            "curl -f URL & # start\nwait $!",
            "curl -f URL?a=b\\&",
            "curl -f URL || exit 1; logger up &",
            "set -e\ncurl -f URL\nlogger up &",
            "curl -f URL && (logger up &)",
            "ps -e | grep shop",
            "ps aux | grep '[s]hop'",
            "ps aux | grep shop 2>&1 | grep -v grep",
            r#"ps aux | grep shop | grep -v "$SELF""#,
            "ps aux | grep shop | awk '$1 == \"www\"' | grep .",
            "ps aux | grep -c shop | grep -qv 1",
            "test $(ps aux | grep -c shop) -gt 1",
            r#"all=$(ps aux | grep shop) && echo "$all" | grep -v grep"#,
            "ps aux | grep shop > list && grep -v grep list",
            "ps aux | grep shop; curl -f URL",
            "echo 'a; ps aux | grep shop'",
            "ps aux | grep 'é(",
            "ps aux |",
        ] {
            assert_eq!(refuse(check), Ok(()), "{check}");
        }
    }
}
