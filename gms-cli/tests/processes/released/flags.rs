//! Checks that the newest release's commands, flags and variables remain, and that all stored settings work.

use regex::Regex;

use super::record::Record;
use super::*;

#[test]
fn commands_flags_and_defaults_remain() {
    let pattern = |text| Regex::new(text).unwrap();
    let subcommand = pattern(r"(?m)^  ([a-z][a-z-]*)  +[A-Z]");
    let argument = pattern(r"(?m)^ {2,6}(?:(-\w), )?(--[a-z-]+|[<\[][A-Z]\S+)( <)?.*(?:\n+ {7,}.*)*");
    let detail = pattern(r"\[(env|default):\s+(\S+)\]|\n +- ([a-z-]+):");
    let mut record = Record::default();
    let mut names = vec![String::new()];
    while let Some(name) = names.pop() {
        let help = stdout(&mut command(&format!("{name} --help")));
        let help = help.split("\nExample").next().unwrap();
        let subcommands = subcommand.captures_iter(help).filter(|found| &found[1] != "help");
        names.extend(subcommands.map(|found| format!("{name} {}", &found[1])));
        let mut add = |fact| record.add(&format!("gms{name}"), fact);
        for found in argument.captures_iter(help) {
            let flag = &found[2];
            add(format!("{flag}{}", found.get(3).map_or_default(|_| "=")));
            if let Some(short) = found.get(1) {
                add(format!("{flag}(short={})", short.as_str()));
            }
            for detail in detail.captures_iter(&found[0]) {
                add(match detail.get(3) {
                    Some(value) => format!("{flag}={}", value.as_str()),
                    None => format!("{flag}({}={})", &detail[1], &detail[2]),
                });
            }
        }
    }
    record.check("flags.txt");
}

#[test]
fn settings_work_in_files_and_variables() {
    since("0.1.1").for_each(settings_work);
}

fn settings_work(release: Release) {
    let settings: toml::Table = recorded(release, "settings.toml").parse().unwrap();
    assert!(settings.len() > 30);
    let text = |value: &toml::Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let variable = |key: &str| format!("GMS_{}", key.to_uppercase());
    let from_file = stdout(command("config show settings.toml").current_dir(release.folder()));
    // `insecure` excludes the key and the certificates, so it gets a run of its own.
    let from_variables = [false, true].map(|is_insecure| {
        let chosen = settings.iter().filter(|(key, _)| (*key == "insecure") == is_insecure);
        stdout(command("config show").envs(chosen.map(|(key, value)| (variable(key), text(value)))))
    });
    let shown = from_file + &from_variables.concat();
    for (key, value) in &settings {
        for origin in ["settings.toml", &variable(key)] {
            let row = [key.as_str(), &text(value), origin];
            assert!(shown.lines().any(|line| line.split_whitespace().eq(row)), "{row:?} is not in\n{shown}");
        }
    }
}
