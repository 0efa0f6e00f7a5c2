//! Finds health checks whose result does not depend on the service, by reading their text.
//!
//! There are two kinds. The shell may send the real work to the background, and exit with 0. Or the check
//! searches the command lines of all processes, and finds its pattern in that of `gms` or of its own `grep`.
//!
//! A sound check must get no warning. So a search with any option that is unknown here counts as sound.

use regex::{Regex, RegexBuilder};

use crate::shell;

/// Matches a program that searches command lines, where a command begins. So it skips `ssh HOST pgrep`.
const SEARCH: &str =
    r"(?:^|[;&|(`!{\n]|\b(?:if|then|exec|sudo) )\s*(?:[\w./-]*/)?((?:pgrep|pkill|check_procs|ps) )";
/// Matches the options with which `ps` prints the arguments of all processes.
const PS_WITH_ARGUMENTS: &str =
    r"^(-?[auwf]*x[auwf]*|-[aeAlw]*[fF][aeAlw]*|-[eA]o \S*(args|cmd|command)\S*)$";
/// Bounds the time that a huge command takes.
const SEARCHES_MAX: usize = 16;

/// Returns the warnings about a `check`.
///
/// `own_line` is the command line of the `gms` that runs it, if known. `variable` can set the check instead.
pub(crate) fn doubts(check: &str, own_line: Option<&str>, variable: &str) -> Vec<String> {
    let mut doubts = Vec::from_iter(of_syntax(check).map(String::from));
    doubts.extend(of_searches(check, own_line, variable));
    doubts
}

fn of_syntax(check: &str) -> Option<&'static str> {
    let masked = shell::masked(check);
    if masked.trim_end().ends_with('&') && shell::leaves_work(&masked) {
        Some("the health check ends with &, so its exit code is lost: run it in the foreground")
    } else {
        None
    }
}

fn of_searches(check: &str, own_line: Option<&str>, variable: &str) -> Option<String> {
    let starts = Regex::new(SEARCH).expect("the pattern is valid");
    let starts = starts.captures_iter(check).filter_map(|found| Some(found.get(1)?.start()));
    let searches =
        Vec::from_iter(starts.take(SEARCHES_MAX).filter_map(|start| Search::read(&check[start..])));
    if searches.iter().any(Search::finds_its_grep) {
        return Some(
            "the health check's grep finds itself in the list of ps: write its pattern like '[s]hop'".into(),
        );
    }
    let own_line = own_line?;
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
    /// The command lines of its `grep` processes. A search that counts lines has none, as it may allow for them.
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
        for words in later {
            let (letters, operands) = split_options(&words[1..]);
            counts |= words[0] == "wc" || letters.contains('c');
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
        if !is_extended || pattern.starts_with('^') || !has_only(letters, "Eciqsv") {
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
        of_searches(check, Some(&format!("gms run --tag service=web --health-cmd {check}")), "VARIABLE")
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
            ("ps aux | grep shop", "[s]hop"),
            ("if ps -eo pid,args | grep -qi shop; then true; else false; fi", "[s]hop"),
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
        assert_eq!(of_searches("pgrep -f shop", Some("gms run"), ""), None);
        assert_eq!(of_searches("test $(ps aux | grep -c shop) -gt 1", Some("gms run"), ""), None);
    }

    #[test]
    fn a_lost_exit_code_gets_a_warning() {
        assert!(of_syntax("curl -f URL >/dev/null 2>&1 &").is_some());
        assert!(of_syntax("curl -f URL & wait $!").is_none());
    }
}
