//! Chooses bash for a text that dash would misread.
//!
//! dash is the `/bin/sh` of Debian and Ubuntu. It takes `&>` for `&`, so a check that ends in `&>/dev/null` would
//! always pass. Only a text with such a feature of bash gets bash, because the two also differ in `echo`. Other
//! shells, such as Alpine's, know most of these features, and are never replaced.

use std::ffi::OsString;
use std::path::Path;

use super::{Code, MASK, commands, is_among, masked};

/// The shell of checks and hooks, and the default of a crontab.
pub(crate) const SH: &str = "/bin/sh";
/// `PATH` is not searched, because a crontab's differs from that of `gms`.
const PLACES: [&str; 3] = ["/bin/bash", "/usr/bin/bash", "/usr/local/bin/bash"];
const BUILTINS: &str = "[[ declare function let mapfile pushd readarray shopt source typeset";
const OPERATORS: [&str; 7] = ["&>", "<(", ">(", "<<<", "|&", ">& /", ">&/"];

/// Returns `shell`, or bash if `text` needs it. An error continues a sentence that begins with the text's name.
pub(crate) fn shell_for<'a>(text: &str, shell: &'a str) -> Result<&'a str, String> {
    let Some(feature) = feature(text) else { return Ok(shell) };
    if !Path::new(shell).canonicalize().is_ok_and(|shell| shell.ends_with("dash")) {
        return Ok(shell);
    }
    let bash = PLACES.into_iter().find(|place| Path::new(place).is_file());
    bash.ok_or_else(|| {
        format!("needs bash for {feature}, and {shell} is dash: install bash, or do without {feature}")
    })
}

/// Refuses a `text` for [`SH`] that needs a bash which this host lacks. The error begins with `name`.
pub(crate) fn require(name: &str, text: Option<&str>) -> Result<(), String> {
    shell_for(text.unwrap_or_default(), SH).map(drop).map_err(|why| format!("{name} {why}"))
}

/// Chooses the shell of a program `/bin/sh -c TEXT`, which is how our systemd units pass their `COMMAND`.
pub(crate) fn correct(program: &[OsString]) -> Result<Vec<OsString>, String> {
    let mut corrected = program.to_vec();
    if let [shell, flag, text] = &mut corrected[..]
        && shell == SH
        && flag == "-c"
    {
        *shell = shell_for(&text.to_string_lossy(), SH).map_err(|why| format!("the command {why}"))?.into();
    }
    Ok(corrected)
}

/// Names a feature in `text` that bash has and dash lacks.
pub(crate) fn feature(text: &str) -> Option<&'static str> {
    let Code { syntax, expanded } = Code::read(text);
    if let Some(operator) = OPERATORS.into_iter().find(|operator| syntax.contains(operator)) {
        return Some(operator);
    }
    // A text that asks whether it runs in bash works without it too.
    let mut variables = expanded.split('$').skip(1).map(|rest| rest.trim_start_matches('{'));
    let names_bash = |rest: &str| {
        let name = rest.split(|c| !is_in_name(c)).next().unwrap_or_default();
        is_among("BASH BASH_VERSION BASH_VERSINFO", name)
    };
    if variables.any(names_bash) {
        return None;
    }
    let mut targets = syntax.match_indices(['<', '>']).map(|(at, _)| &text[at + 1..]);
    if targets.any(|target| target.trim_start_matches([' ', '"', '\'']).starts_with("/dev/tcp/")) {
        return Some("/dev/tcp");
    }
    of_grammar(text, &syntax)
        .or_else(|| commands(&syntax.replace('\n', ";")).find_map(|words| of_command(&words)))
        .or_else(|| of_expansions(&expanded))
}

fn of_grammar(text: &str, syntax: &str) -> Option<&'static str> {
    // In `syntax`, a backtick looks like a bracket.
    let places = |sign: &'static str| {
        syntax.match_indices(sign).map(|(at, _)| at).filter(move |at| text[*at..].starts_with(sign))
    };
    if places("((").any(|at| syntax[..at].trim_end().ends_with("for") || is_sum(&text[at + 2..])) {
        return Some("((");
    }
    if places("=(").next().is_some() {
        return Some("an array");
    }
    if places(">&").any(|at| syntax[at + 2..].trim_start().starts_with(|c: char| c.is_ascii_alphabetic())) {
        return Some(">&FILE");
    }
    let appends = |command: &str| {
        let name = command.trim_start().split_once("+=").map_or_default(|(name, _)| name);
        !name.is_empty() && name.chars().all(is_in_name)
    };
    syntax.split([';', '&', '|', '(', '\n']).any(appends).then_some("+=")
}

/// Whether what follows a `((` is arithmetic. dash takes it for a command in two subshells, which may be meant.
fn is_sum(rest: &str) -> bool {
    let rest = masked(rest);
    let mut depth = 0;
    let end = rest.find(|c: char| {
        depth += i32::from(c == '(') - i32::from(c == ')');
        depth < 0
    });
    let Some(end) = end.filter(|end| rest[*end..].starts_with("))")) else { return false };
    let sum = &rest[..end];
    let words = Vec::from_iter(sum.split_whitespace());
    let is_in_operand = |c: char| is_in_name(c) || c == '$' || c == MASK;
    let has_argument =
        words.array_windows().any(|[a, b]| a.ends_with(is_in_operand) && b.starts_with(is_in_operand));
    let has_path = sum.contains(">/") || words.iter().any(|word| word.len() > 1 && word.starts_with('/'));
    let has_operator = sum.contains(['<', '>', '=', '+', '%', '$', '!']) || sum.ends_with("--");
    let is_spaced_name = words.len() == 1 && sum.starts_with(' ');
    (has_operator || is_spaced_name) && !has_argument && !has_path && !sum.contains([';', '.'])
}

const fn is_in_name(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_'
}

fn of_command(words: &[&str]) -> Option<&'static str> {
    let start = words.iter().position(|word| !is_among("if elif while until !", word))?;
    let (program, args) = words[start..].split_first()?;
    match *program {
        // A lone word may be a pattern of `case`, or the name of a new function.
        _ if args.is_empty() => None,
        "[" | "test" if args.contains(&"==") => Some("=="),
        "set" if args.contains(&"pipefail") => Some("pipefail"),
        "printf" if args[0] == "-v" => Some("printf -v"),
        "read" if args.iter().any(|arg| arg.starts_with('-') && !is_among("-r -p -rp --", arg)) => {
            Some("that option of read")
        }
        _ => BUILTINS.split(' ').find(|builtin| builtin == program),
    }
}

fn of_expansions(expanded: &str) -> Option<&'static str> {
    let is_random = |after_dollar: &str| match after_dollar.strip_prefix("((") {
        Some(sum) => {
            let sum = sum.split("))").next().unwrap_or_default();
            sum.split(|c| !is_in_name(c)).any(|name| name == "RANDOM")
        }
        None => {
            after_dollar.starts_with("{RANDOM}")
                || after_dollar.split(|c| !is_in_name(c)).next() == Some("RANDOM")
        }
    };
    if expanded.split('$').skip(1).any(is_random) && !expanded.contains("RANDOM=") {
        return Some("$RANDOM");
    }
    let mut sums = expanded.split("$((").skip(1).filter_map(|rest| rest.split("))").next());
    if sums.any(|sum| ["**", "++", "10#", "16#"].iter().any(|sign| sum.contains(sign))) {
        return Some("its $((…))");
    }
    let is_indirect = |rest: &str| rest.starts_with(is_in_name);
    if expanded.split("${!").skip(1).any(is_indirect) {
        return Some("${!…}");
    }
    let mut operations =
        expanded.split("${").skip(1).map(|rest| rest.trim_start_matches(is_in_name).as_bytes());
    let is_of_bash = |operation: &[u8]| {
        matches!(operation, [b'/' | b'^' | b',' | b'[', ..] | [b':', b'0'..=b'9' | b' ' | b':', ..])
    };
    operations.any(is_of_bash).then_some("its ${…}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_feature_of_bash_is_found() {
        for (text, expected) in [
            ("curl -f URL &>/dev/null", "&>"),
            ("# it's up\ncurl -f URL &>>log", "&>"),
            (r#"test "$(grep a <<< "$b")""#, "<<<"),
            ("test `a |& wc -l` = 0", "|&"),
            ("true\nif ! [[ -e down ]]; then exit 1; fi", "[["),
            (r#"if [ "$a" == down ]; then exit 1; fi"#, "=="),
            ("cd /srv && source env && é", "source"),
            ("set -euo pipefail; a | b", "pipefail"),
            (r#": > "/dev/tcp/$host/80""#, "/dev/tcp"),
            ("sleep $((1 + RANDOM % 9))", "$RANDOM"),
            (r#"touch "a$RANDOM""#, "$RANDOM"),
            ("echo ${a:0:3}", "its ${…}"),
            ("echo ${a: -3}", "its ${…}"),
            ("echo ${!a}", "${!…}"),
            ("if (( $(wc -l < a.log) > 5 )); then exit 1; fi", "(("),
            ("((a/2>b*(c+1))) && exit 1", "(("),
            ("(( errors )) || true", "(("),
            ("for ((i=0; i<3; i++)); do a; done", "(("),
            ("test $((10#$(date +%W) % 2)) = 0", "its $((…))"),
            ("ports=(80 443); a", "an array"),
            ("a; b+=c", "+="),
            ("a >& log", ">&FILE"),
            ("let a=1", "let"),
            ("function a { b; }; a", "function"),
            ("read -rt 1 a", "that option of read"),
            ("printf -v a b", "printf -v"),
            ("if [[ a =~ a ]]; then echo $BASH_REMATCH; fi", "[["),
        ] {
            assert_eq!(feature(text), Some(expected), "{text}");
        }
    }

    #[test]
    fn a_text_that_works_in_dash_keeps_it() {
        for text in [
            "curl -f 'URL?a&>b' >/dev/null 2>&1 && true",
            "bash -c 'curl -f URL &>/dev/null; echo $RANDOM'",
            r#"ssh host "a &>b; echo \$RANDOM" # é &>"#,
            "echo [[ $(date) source a `date` source b",
            r#"psql -c "select (RANDOM())"; echo $RANDOM_DELAY ${RANDOM:-1} ${a:-/b} ${a#*/}"#,
            "echo $((1<(2))) /dev/tcp/a a == b",
            "((cd a; b) | c); ((a; b)); ((a b > c)); ((a -b >/dev/null)); ((./a > b)); ((a))",
            "a=`(b)` c=$(d) e f+=g >&2 2>&- >&$h; read -r a; echo $(($# + 1)) ${!}",
            "case $a in\nsource) true;; esac",
            r#"[ -n "$BASH_VERSION" ] && shopt -s extglob"#,
            "cat <<'EOF'\né &>b\nEOF",
        ] {
            assert_eq!(feature(text), None, "{text}");
        }
    }

    #[test]
    fn only_dash_is_replaced() {
        assert_eq!(shell_for("a &>b", "/bin/zsh"), Ok("/bin/zsh"));
    }
}
