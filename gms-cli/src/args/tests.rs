//! The command line as users see it.

mod reference;

use std::any::TypeId;

use clap::builder::PossibleValue;

use super::*;

/// Most flags that `-h` shows, besides `-h` itself.
const SHORT_HELP_FLAGS_MAX: usize = 10;
/// Widest line of a help text.
const HELP_COLUMNS_MAX: usize = 100;
/// Widest line that nothing may wrap, such as a command to copy.
const EXAMPLE_COLUMNS_MAX: usize = 80;

/// The values that need an explanation. A switch's `yes`, `no` and their like need none.
fn choices(arg: &clap::Arg) -> Vec<PossibleValue> {
    let is_switch = arg.get_value_parser().type_id() == TypeId::of::<bool>();
    if is_switch { Vec::new() } else { arg.get_possible_values() }
}

/// Each command with its full name, the program itself first.
fn commands() -> Vec<(String, clap::Command)> {
    fn collect(name: String, command: &clap::Command, all: &mut Vec<(String, clap::Command)>) {
        all.push((name.clone(), command.clone()));
        for sub in command.get_subcommands().filter(|sub| sub.get_name() != "help") {
            collect(format!("{name} {}", sub.get_name()), sub, all);
        }
    }
    let mut root = command().term_width(HELP_COLUMNS_MAX);
    root.build();
    let mut all = Vec::new();
    collect(String::from("gms"), &root, &mut all);
    all
}

/// What `-h` and `--help` print; for simple commands it is the same.
fn helps(command: &clap::Command) -> [String; 2] {
    let mut command = command.clone().term_width(HELP_COLUMNS_MAX);
    let short = command.render_help();
    let long =
        if short.to_string().contains("see more") { command.render_long_help() } else { short.clone() };
    [short, long].map(|text| text.to_string().lines().map(|line| format!("{}\n", line.trim_end())).collect())
}

#[test]
fn lock_alone_has_the_same_help() {
    for flag in ["-h", "--help"] {
        let [alone, among_all] = [tidy(only_lock()), command()]
            .map(|root| root.try_get_matches_from(["gms", "lock", flag]).unwrap_err().to_string());
        assert!(alone.starts_with("Run a program once"), "{alone}");
        assert_eq!(alone, among_all);
    }
}

#[test]
fn help_lists_each_command_under_one_task() {
    let root = command();
    for help in helps(&root) {
        assert!(help.contains("\nTry it:\n  demo "), "{help}");
        for sub in root.get_subcommands() {
            let name = sub.get_name();
            let listed = help.matches(&format!("\n  {name}  ")).count();
            assert_eq!(listed, usize::from(!sub.is_hide_set()), "correct TASKS for {name}");
        }
    }
}

#[test]
fn every_command_flag_and_value_has_help() {
    for (name, command) in commands() {
        assert!(command.get_about().is_some(), "{name} has no help");
        for arg in command.get_arguments() {
            let id = arg.get_id();
            assert!(
                arg.get_help().is_some_and(|help| !help.to_string().is_empty()),
                "{name}: {id} has no help"
            );
            if arg.get_action().takes_values() && id != "shell" {
                for value in choices(arg) {
                    assert!(value.get_help().is_some(), "{name}: {id} {} has no help", value.get_name());
                }
            }
        }
    }
}

#[test]
fn every_command_shows_an_example() {
    for (name, command) in commands() {
        let [_, long] = helps(&command);
        assert!(long.contains("\nExample"), "{name} has no example");
    }
}

#[test]
fn short_help_shows_ten_flags_at_most() {
    for (name, command) in commands() {
        let [short, _] = helps(&command);
        let flags = short.lines().filter(|line| line.trim_start().starts_with("--")).count();
        assert!(flags <= SHORT_HELP_FLAGS_MAX, "{name} -h shows {flags} flags: hide the rare ones");
    }
}

#[test]
fn the_short_help_of_cron_fits_a_screen() {
    let (_, cron) = commands().into_iter().find(|(name, _)| name == "gms cron").unwrap();
    let short = cron.term_width(EXAMPLE_COLUMNS_MAX).render_help().to_string();
    assert!(short.lines().count() < 24, "{short}");
}

#[test]
fn help_fits_a_terminal() {
    for (name, command) in commands() {
        for line in helps(&command).iter().flat_map(|help| help.lines()) {
            assert!(line.chars().count() <= HELP_COLUMNS_MAX, "{name}: this line is too wide:\n{line}");
        }
        let ends = [command.get_after_help(), command.get_after_long_help()];
        for line in ends
            .into_iter()
            .flatten()
            .flat_map(|end| end.to_string().lines().map(str::to_owned).collect::<Vec<_>>())
        {
            assert!(
                line.chars().count() <= EXAMPLE_COLUMNS_MAX,
                "{name}: terminals would wrap this line:\n{line}"
            );
        }
    }
}

/// `gms run --help` says so once for all flags.
#[test]
fn each_variable_is_named_after_its_flag() {
    for (name, command) in commands() {
        for arg in command.get_arguments() {
            let Some(variable) = arg.get_env() else { continue };
            let flag = arg.get_long().unwrap().to_uppercase().replace('-', "_");
            assert_eq!(variable.to_str(), Some(format!("GMS_{flag}").as_str()), "{name}");
        }
    }
}

#[test]
fn every_setting_has_a_variable() {
    let commands = commands();
    for (wanted, others) in
        [("gms run", &["help"][..]), ("gms lead", &["at", "help"]), ("gms lock", &["command", "help"])]
    {
        let (_, command) = commands.iter().find(|(name, _)| name == wanted).unwrap();
        let without = command.get_arguments().filter(|arg| arg.get_env().is_none() && !arg.is_hide_set());
        assert_eq!(without.filter_map(clap::Arg::get_long).collect::<Vec<_>>(), others, "{wanted}");
    }
}

#[test]
fn the_command_line_is_consistent() {
    command().debug_assert();
}

fn refusal(args: &[&str]) -> String {
    let error = Cli::from_words(args.iter().copied()).unwrap_err();
    assert_eq!(error.exit_code(), 2, "{error}");
    error.to_string()
}

#[test]
fn bad_values_are_refused_with_what_to_write_instead() {
    for (args, hint) in [
        (["gms", "run", "--member-timeout", "5"], "5s, 250ms"),
        (["gms", "run", "--join", "no/where"], "HOST:PORT"),
        (["gms", "run", "--bind", "7790"], "IP:PORT"),
        (["gms", "run", "--tag", "zone"], "KEY=VALUE"),
        (["gms", "run", "--advertise", "0.0.0.0"], "IP or IP:PORT"),
        (["gms", "run", "--advertise", "10.0.0.256"], "a host name, an interface"),
        (["gms", "run", "--advertise", &"x".repeat(92)], "is too long"),
        (["gms", "run", "--http", "localhost"], "127.0.0.1:7780, or off"),
        (["gms", "run", "--transport", "tcp"], "udp, quic"),
        (["gms", "run", "--heartbeat-recipients", "some"], "auto, all, or"),
        (["gms", "view", "--at", "7780"], "HOST:PORT"),
    ] {
        let text = refusal(&args);
        assert!(text.contains(hint), "{args:?}: {text}");
    }
}

#[test]
fn a_long_name_is_refused_with_the_limit() {
    let longest = "x".repeat(91);
    for prefix in ["", "any:", "other,"] {
        assert!(Cli::from_words(["gms", "run", "--join", &format!("{prefix}{longest}")]).is_ok());
        let text = refusal(&["gms", "run", "--join", &format!("{prefix}{longest}x")]);
        assert!(text.contains("is too long (at most 96 bytes with its port, so 91 before :7790)"), "{text}");
        assert!(text.contains("use a shorter name") && !text.contains("write "), "{text}");
    }
    let of_library = gms_core::seeds::SeedName::parse(&format!("{longest}x")).unwrap_err().to_string();
    assert!(of_library.ends_with("91 before :7790): use a shorter name, or an IP address"), "{of_library}");
}

#[test]
fn seeds_may_be_repeated_and_separated_by_commas() {
    let mut cli =
        Cli::from_words(["gms", "run", "--join", "a:1,b:2", "--join", "C", "--tag", "k=v=w"]).unwrap();
    assert!(lists::split(&mut cli.command).is_empty());
    let Command::Run(args) = cli.command else { panic!("run was asked for") };
    assert_eq!(args.join, ["a:1", "b:2", "c:7790"]);
    assert_eq!(args.member.tag, [("k".to_owned(), "v=w".to_owned())]);
}

#[test]
fn no_list_is_split_by_clap() {
    for (name, command) in commands() {
        for arg in command.get_arguments() {
            assert_eq!(arg.get_value_delimiter(), None, "{name}: parse {} as lists.rs says", arg.get_id());
        }
    }
}

#[test]
fn seed_commands_split_their_lists() {
    for line in [
        "gms recover --lost",
        "gms seeds add c --confirm",
        "gms seeds remove c --confirm",
        "gms doctor --join",
        "gms certs member m --host",
    ] {
        let mut cli = Cli::from_words(line.split(' ').chain(["a:1; b:2,"])).unwrap();
        lists::split(&mut cli.command);
        assert!(format!("{cli:?}").contains(r#"["a:1", "b:2"]"#), "{cli:?}");
    }
}

#[test]
fn heartbeats_go_to_all_or_to_few_or_as_the_size_wants_it() {
    use gms_core::config::HeartbeatRecipients::{All, Auto, Predecessors};
    for (text, expected) in [("auto", Auto), ("all", All), ("3", Predecessors(3))] {
        let cli = Cli::from_words(["gms", "run", "--heartbeat-recipients", text]).unwrap();
        let Command::Run(args) = cli.command else { panic!("run was asked for") };
        assert_eq!(args.timing.heartbeat_recipients, Some(expected));
    }
}

#[test]
fn an_address_needs_no_port() {
    for (short, whole) in [("10.0.0.1", "10.0.0.1:7790"), ("::1", "[::1]:7790"), ("[::]", "[::]:7790")] {
        let addr = whole.parse().unwrap();
        assert_eq!(values::bind(short), Ok(Place::At(BindAddr { addr, has_port: false })));
    }
    assert_eq!("0.0.0.0".parse(), Ok(HttpAddr::At("0.0.0.0:7780".parse().unwrap())));
}

#[test]
fn short_help_answers_the_first_questions() {
    for (wanted, text) in [("gms run", "--transport"), ("gms run", "--tag"), ("gms tag set", "restart")] {
        let (_, command) = commands().into_iter().find(|(name, _)| name == wanted).unwrap();
        assert!(helps(&command)[0].contains(text), "{wanted} -h lacks {text}");
    }
}
