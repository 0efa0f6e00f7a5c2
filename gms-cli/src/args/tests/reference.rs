//! Generates `docs/reference/cli.md` from the argument definitions.

use clap::{Arg, Command};

use super::choices;
use crate::args::TASKS;

const HEAD: &str = "\
# Command line

<!-- Generated from gms-cli/src/args by: GMS_UPDATE_SNAPSHOTS=1 cargo test -p gms-cli --lib reference -->

This page lists every command, flag, variable and [exit code](#exit-codes). `gms COMMAND --help` adds examples.
A flag wins over its variable, and a variable over `gms.toml`. Times look like `250ms`, `5s` or `2m`.

| task | commands |
| --- | --- |
";
const TABLE: &str = "\n| argument | variable | meaning |\n| --- | --- | --- |\n";

#[test]
fn the_reference_is_current() {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/cli.md");
    let page = page();
    if std::env::var_os("GMS_UPDATE_SNAPSHOTS").is_some() {
        std::fs::write(file, &page).unwrap();
    }
    let stored = std::fs::read_to_string(file).unwrap();
    let changed = stored.lines().zip(page.lines()).find(|(old, new)| old != new);
    assert!(stored == page, "run this test with GMS_UPDATE_SNAPSHOTS=1; {file} differs: {changed:#?}");
}

/// The table rows and blocks that many commands share. The page has each of them once.
struct Shared {
    member: Vec<String>,
    client: Vec<String>,
    /// The flags of `gms lead`, many of which `gms cron` has too.
    job: Vec<String>,
    /// The flags of `gms members`, which include those of `gms view`.
    list: Vec<String>,
    /// The signals and exit codes of `gms run`.
    member_ending: String,
}

fn page() -> String {
    let mut root = crate::args::command();
    root.build();
    let command = |name| root.find_subcommand(name).unwrap();
    let rows = |name| arguments(command(name)).map(row).collect::<Vec<_>>();
    let mut shared = Shared {
        member: rows("run"),
        client: rows("leave"),
        job: rows("lead"),
        list: rows("members"),
        member_ending: ending(command("run")),
    };
    shared.client.extend(arguments(command("status")).filter(|arg| arg.get_id() == "json").map(row));

    let mut page = String::from(HEAD);
    for (task, names) in TASKS {
        let links: Vec<_> = names.iter().map(|name| format!("[{name}](#gms-{name})")).collect();
        page += &format!("| {task} | {} |\n", links.join(", "));
    }
    page += &format!("\n## Exit codes\n{}", closing_block(&root, "Exit codes"));
    page += "\nA command that lists its own codes below uses those.\n";
    page += &format!("\n## Client flags\n\nCommands that ask a running member share these.\n{TABLE}");
    page += &shared.client.concat();
    for name in TASKS.iter().flat_map(|(_, names)| *names) {
        page += &section("## gms", command(name), &shared);
    }
    page
}

fn section(parent: &str, command: &Command, shared: &Shared) -> String {
    let heading = format!("{parent} {}", command.get_name());
    let about = command.get_long_about().or_else(|| command.get_about()).unwrap();
    let mut text = format!("\n{heading}\n\n{}\n", sentences(&about.to_string()));
    let mut own: Vec<&Arg> = arguments(command).collect();
    if ["lead", "cron", "doctor"].contains(&command.get_name()) {
        own.retain(|arg| !shared.member.contains(&row(arg)));
        text += "It also takes all flags of [gms run](#gms-run).\n";
        let alias = regex::Regex::new(r" Alias: `[^`]+`\.").unwrap();
        let plain: Vec<_> = shared.member.iter().map(|row| alias.replace_all(row, "").into_owned()).collect();
        text += &name_shared("These have no alias here", &mut own, &plain);
    } else {
        text += &name_shared("[Client flags](#client-flags)", &mut own, &shared.client);
    }
    if command.get_name() == "cron" {
        text += &name_shared("As in [gms lead](#gms-lead)", &mut own, &shared.job);
    }
    if command.get_name() == "view" {
        text += &name_shared("As in [gms members](#gms-members)", &mut own, &shared.list);
    }
    if !own.is_empty() {
        text += TABLE;
        text.extend(own.into_iter().map(row));
    }
    text += &closing_block(command, "The program finds");
    if command.get_name() != "run" && ending(command) == shared.member_ending {
        text += "\nIts signals and exit codes are those of [gms run](#gms-run).\n";
    } else {
        text += &ending(command);
    }
    if command.get_name() == "roles" {
        return text + "It has the subcommands of [gms jobs](#gms-jobs).\n";
    }
    let subcommands = command.get_subcommands().filter(|sub| sub.get_name() != "help");
    text.extend(subcommands.map(|sub| section(&format!("#{heading}"), sub, shared)));
    text
}

/// Removes from `own` the flags that `rows` describe, and returns a line that only names them.
fn name_shared(label: &str, own: &mut Vec<&Arg>, rows: &[String]) -> String {
    let shared = own.extract_if(.., |arg| rows.contains(&row(arg)));
    let names: Vec<_> = shared.map(|arg| format!("`--{}`", arg.get_long().unwrap())).collect();
    if names.is_empty() { String::new() } else { format!("{label}: {}.\n", names.join(", ")) }
}

fn ending(command: &Command) -> String {
    closing_block(command, "Signals") + &closing_block(command, "Exit")
}

fn arguments(command: &Command) -> impl Iterator<Item = &Arg> {
    command.get_arguments().filter(|arg| !arg.is_hide_set() && arg.get_id() != "help")
}

fn row(arg: &Arg) -> String {
    let mut words = Vec::from_iter(arg.get_short().map(|short| format!("-{short},")));
    words.extend(arg.get_long().or_else(|| arg.is_last_set().then_some("")).map(|long| format!("--{long}")));
    let mut meaning = sentences(&arg.get_long_help().or_else(|| arg.get_help()).unwrap().to_string());
    meaning
        .extend(arg.get_visible_aliases().into_iter().flatten().map(|alias| format!(" Alias: `--{alias}`.")));
    if arg.get_action().takes_values() {
        words.extend(arg.get_value_names().into_iter().flatten().map(ToString::to_string));
        for default in arg.get_default_values().iter().filter(|value| !value.is_empty()) {
            meaning += &format!(" Default: `{}`.", default.display());
        }
        if arg.is_required_set() && !arg.is_positional() {
            meaning += " Required.";
        }
        for value in choices(arg) {
            let help = value.get_help().map(|help| format!(": {help}")).unwrap_or_default();
            meaning += &format!("<br>`{}`{help}", value.get_name());
        }
    }
    let variable = arg.get_env().map(|name| format!("`{}` ", name.display())).unwrap_or_default();
    format!("| `{}` | {variable}| {} |\n", words.join(" ").replace('|', "\\|"), meaning.replace('|', "\\|"))
}

/// Joins the paragraphs of a help text into one line.
fn sentences(help: &str) -> String {
    let sentence = |text: &str| match text.strip_suffix(']').and_then(|text| text.split_once(" [default")) {
        Some((text, default)) => format!("{text}. Default{default}."),
        None => format!("{}.", text.trim_end_matches('.')),
    };
    help.split("\n\n").map(sentence).collect::<Vec<_>>().join(" ")
}

/// The paragraph that begins with `title` at the end of `--help`, if there is one.
fn closing_block(command: &Command, title: &str) -> String {
    let end = command.get_after_long_help().or_else(|| command.get_after_help()).unwrap().to_string();
    let block = end.split("\n\n").find(|block| block.starts_with(title));
    block.map(|block| format!("\n```text\n{block}\n```\n")).unwrap_or_default()
}
