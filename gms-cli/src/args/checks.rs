//! Finds health checks whose result does not depend on the service, by reading their text.
//!
//! There are two kinds. The shell may send the real work to the background, and exit with 0. Or the check
//! searches the command lines of all processes, and finds its pattern in that of `gms` or of its own `grep`.
//!
//! A sound check must never be refused. So a search with any option that is unknown here counts as sound.

use regex::{Regex, RegexBuilder};

use crate::shell::{self, Code, is_among};

/// Matches a program that searches command lines, where a command begins. So it skips `ssh HOST pgrep`.
const SEARCH: &str =
    r"(?:^|[;&|(`!{\n]|\b(?:if|then|exec|sudo) )\s*(?:[\w./-]*/)?((?:pgrep|pkill|check_procs|ps) )";
/// Matches the options with which `ps` prints the arguments of all processes.
const PS_WITH_ARGUMENTS: &str =
    r"^(-?[auwf]*x[auwf]*|-[aeAlw]*[fF][aeAlw]*|-[eA]o \S*(args|cmd|command)\S*)$";
/// Bounds the time that a huge command takes.
const SEARCHES_MAX: usize = 16;

/// Matches the end of a check such as `curl URL?a=1&b=2`. Its last command is the assignment, which always succeeds.
const UNQUOTED_QUERY: &str = r"[^\s&]&\w+=[^\s;|]*(\s+\d?>\s*\S+)*\s*(\|\|\s*exit\s*\d*\s*)?$";
/// The words with which a shell may end before its last command.
const EARLY_ENDS: &str = "exit return exec eval kill set trap source .";

/// Refuses a check that can't follow its service. The error names the cure, and not the text, which may hold secrets.
pub(super) fn refuse(check: &str) -> Result<(), &'static str> {
    let syntax = Code::read(check).syntax;
    if syntax.contains('&') && Regex::new(UNQUOTED_QUERY).expect("the pattern is valid").is_match(&syntax) {
        return Err("the & in the health check's URL sends it to the background: put the URL in quotes");
    }
    if ends_in_background(&syntax) {
        return Err("the health check ends with &, so its exit code is lost: remove the &");
    }
    let finds_its_grep = |start: usize| {
        decides(check, &syntax, start) && Search::read(&check[start..]).is_some_and(|it| it.finds_its_grep())
    };
    if starts(&syntax).into_iter().any(finds_its_grep) {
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
    let earlier = rest.rfind([';', '\n']).map_or("", |end| &rest[..end]);
    let may_end_early =
        earlier.split([' ', '\t', '\n', ';', '&', '|']).any(|word| is_among(EARLY_ENDS, word));
    // In `a && (b &)`, the first command gives it.
    let is_whole_list = syntax.trim_end().ends_with('&') || rest.trim_start().rfind(['(', '{']) == Some(0);
    is_whole_list && !may_end_early && !rest.ends_with('&')
}

/// Where each search begins.
fn starts(syntax: &str) -> Vec<usize> {
    let search = Regex::new(SEARCH).expect("the pattern is valid");
    let starts = search.captures_iter(syntax).filter_map(|found| Some(found.get(1)?.start()));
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

/// Warns if `check` finds `own_line`, the command line of the `gms` that runs it. `variable` can set the check instead.
pub(super) fn doubt(check: &str, own_line: &str, variable: &str) -> Option<String> {
    let starts = starts(&Code::read(check).syntax);
    let searches = Vec::from_iter(starts.into_iter().filter_map(|start| Search::read(&check[start..])));
    let search = searches.iter().find(|search| search.finds(own_line))?;
    let cure = if search.finds(&own_line.replace(check, "")) {
        "search for the program's name alone, as with pidof, or begin the pattern with ^".into()
    } else {
        let key = variable.trim_start_matches("GMS_").to_lowercase();
        format!("set the check as {key} in gms.toml or in {variable}, and not with a flag")
    };
    Some(format!("the health check finds its pattern in the command line of gms itself: {cure}"))
}

/// A search among the command lines of all processes.
struct Search {
    /// A line is found if it passes all.
    filters: Vec<Filter>,
    /// The command lines of its `grep` processes. A search that goes on with a count has none, as it may allow for them.
    greps: Vec<String>,
}

struct Filter {
    pattern: Regex,
    is_inverted: bool,
}

impl Search {
    /// Reads the pipeline with which `text` begins.
    fn read(text: &str) -> Option<Self> {
        let commands = pipeline(text)?;
        let (program, args) = commands.first()?.split_first()?;
        let filter = match program.as_str() {
            "ps" => return Self::of_ps(args, &commands[1..]),
            "check_procs" => Filter::of_check_procs(args)?,
            _ => Filter::of_pgrep(args)?,
        };
        // A later command may drop the line of `gms`.
        let is_only_counted = commands[1..].iter().all(|words| words[0] == "wc");
        is_only_counted.then(|| Self { filters: vec![filter], greps: Vec::new() })
    }

    fn of_ps(options: &[String], later: &[Vec<String>]) -> Option<Self> {
        if !Regex::new(PS_WITH_ARGUMENTS).expect("the pattern is valid").is_match(&options.join(" ")) {
            return None;
        }
        let mut search = Self { filters: Vec::new(), greps: Vec::new() };
        let mut counts = false;
        for (place, words) in (1..).zip(later) {
            let (letters, operands) = split_options(&words[1..]);
            counts |= words[0] == "wc" || (letters.contains('c') && place < later.len());
            match (words[0].as_str(), &operands[..]) {
                ("wc", _) => continue,
                ("grep", [pattern]) => search.filters.push(Filter::of_grep(&letters, pattern)?),
                _ => return None,
            }
            search.greps.push(words.join(" "));
        }
        if counts {
            search.greps.clear();
        }
        (!search.filters.is_empty()).then_some(search)
    }

    fn finds(&self, line: &str) -> bool {
        self.filters.iter().all(|filter| filter.pattern.is_match(line) != filter.is_inverted)
    }

    fn finds_its_grep(&self) -> bool {
        self.greps.iter().any(|line| self.finds(line))
    }
}

impl Filter {
    /// Reads the arguments of `pgrep`, or of `pkill -0`.
    fn of_pgrep(args: &[String]) -> Option<Self> {
        let (letters, operands) = split_options(args);
        let [pattern] = operands[..] else { return None };
        if !letters.contains('f') || !has_only(&letters, "facilno0") {
            return None;
        }
        Self::new(pattern, &letters)
    }

    fn of_grep(letters: &str, pattern: &str) -> Option<Self> {
        // These signs mean something else in a basic regular expression.
        let is_extended = letters.contains('E') || !pattern.contains(['|', '+', '?', '(', '{']);
        // `ps` prints other columns first, which an anchor would match.
        // A `$` may also begin a variable.
        if !is_extended || pattern.starts_with('^') || pattern.contains('$') || !has_only(letters, "Eciqsv") {
            return None;
        }
        Self::new(pattern, letters)
    }

    /// Reads the arguments of the Nagios plugin.
    fn of_check_procs(args: &[String]) -> Option<Self> {
        let mut text = None;
        for pair in args.chunks(2) {
            match pair {
                [flag, value] if flag == "-a" => text = Some(value),
                [flag, _] if flag == "-c" || flag == "-w" => {}
                _ => return None,
            }
        }
        Self::new(&regex::escape(text?), "")
    }

    fn new(pattern: &str, letters: &str) -> Option<Self> {
        let pattern = RegexBuilder::new(pattern).case_insensitive(letters.contains('i')).build().ok()?;
        Some(Self { pattern, is_inverted: letters.contains('v') })
    }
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
            Some("-full") => letters.push('f'),
            Some(options) => letters.push_str(options),
            None => operands.push(arg.as_str()),
        }
    }
    (letters, operands)
}

fn has_only(letters: &str, known: &str) -> bool {
    letters.chars().all(|letter| known.contains(letter))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn as_flag(check: &str) -> Option<String> {
        doubt(check, &format!("gms run --tag service=web --health-cmd {check}"), "VARIABLE")
    }

    #[test]
    fn a_search_that_finds_gms_gets_its_cure() {
        for (check, cure) in [
            ("pgrep -f shop.py", "VARIABLE"),
            ("/usr/bin/pgrep --full 'python3 shop' >/dev/null 2>&1 || exit 2", "VARIABLE"),
            ("pkill -0 -f shop", "VARIABLE"),
            (r#"test -n "$(pgrep -f shop)""#, "VARIABLE"),
            ("[ `pgrep -f shop | wc -l` -gt 0 ]", "VARIABLE"),
            ("/usr/lib/nagios/plugins/check_procs -c 1: -a shop.py", "VARIABLE"),
            ("pgrep -f '[w]eb'", "pidof"),
            ("ps aux | grep -q '[w]eb'", "pidof"),
        ] {
            assert!(
                as_flag(check).is_some_and(|doubt| doubt.contains(cure)),
                "{check}: {:?}",
                as_flag(check)
            );
        }
    }

    #[test]
    fn a_sound_search_gets_no_warning() {
        for check in [
            "pgrep shop",
            "pgrep -f '[s]hop.py'",
            "pgrep -f '^python3 shop'",
            "pgrep -fx shop",
            "pgrep -u www -f shop",
            "pgrep -af shop | grep -v gms",
            "docker exec app pgrep -f shop",
            "check_procs -c 1: -C python3 -a shop",
            "ps -e | grep shop",
            "ps aux | grep '[s]hop'",
            "ps aux | grep shop 2>&1 | grep -v grep",
            "ps aux | grep shop | awk '$1 == \"www\"' | grep .",
            "pgrep -f 'é(",
            "ps aux |",
        ] {
            assert_eq!(as_flag(check), None, "{check}");
        }
        assert_eq!(doubt("pgrep -f shop", "gms run", ""), None);
    }

    #[test]
    fn a_check_that_cannot_follow_its_service_is_refused() {
        for (check, cure) in [
            ("curl -f URL >/dev/null 2>&1 &", "remove the &"),
            ("cd /srv; curl -f URL || exit 1 & # fast", "remove the &"),
            ("(curl -f URL &)", "remove the &"),
            ("curl -f URL?a=1&b=2 >/dev/null 2>&1 || exit 1", "in quotes"),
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
            "curl -f 'URL?a=1&b=2' &&c=3",
            "curl -f URL&pid=$!; wait $pid",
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
