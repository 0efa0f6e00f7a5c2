//! Flags of earlier releases that have no effect any more. They still parse, so that old service files start.

use clap::builder::{FalseyValueParser, Resettable};
use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Command};

const FOLLOWS_TIMEOUT: &str = "it follows from --member-timeout";
const WAITS: &str = "a member waits for the majority, and `gms lead` stops its program meanwhile";

/// Each flag, and what replaced it.
pub(super) const RETIRED: [(&str, &str); 11] = [
    ("batch-window", "the coordinator proposes at once; --member-timeout sets the timing"),
    ("check-timeout", FOLLOWS_TIMEOUT),
    ("final-check-timeout", FOLLOWS_TIMEOUT),
    ("verifiers", "the coordinator chooses the verifiers itself"),
    ("suspect-recipients", "suspicions go to the voters"),
    ("quic-watch", "QUIC members watch over TCP wherever that port is open"),
    ("expect", "--join lists every seed"),
    ("weight", "each seed in --join has one vote, and other members have none"),
    ("not-coordinator", "only voters coordinate, so keep this member out of every --join list"),
    ("quorum-loss", WAITS),
    ("quorum-loss-timeout", WAITS),
];

/// Adds the retired flags. Only the parser gets them: completions and manual pages should not offer them.
pub(super) fn accept(command: Command) -> Command {
    command.mut_subcommands(|command| match command.get_name() {
        "run" | "lead" | "doctor" => command.args(RETIRED.map(|(flag, _)| arg(flag))),
        "demo" => command.arg(arg("quic-watch").env(Resettable::Reset)),
        _ => command,
    })
}

/// One warning for each retired flag or variable in use.
pub(super) fn warnings(matches: &ArgMatches) -> Vec<String> {
    let Some((_, matches)) = matches.subcommand() else { return Vec::new() };
    let mut warnings = Vec::new();
    for (flag, replacement) in RETIRED {
        // clap panics when asked for a flag that this command lacks.
        let source = matches.ids().find(|id| *id == flag).and_then(|_| matches.value_source(flag));
        let name = match source {
            Some(ValueSource::CommandLine) => format!("--{flag}"),
            Some(ValueSource::EnvVariable) => variable(flag),
            _ => continue,
        };
        warnings.push(format!("{name} has no effect any more: {replacement}"));
    }
    warnings
}

fn arg(flag: &'static str) -> Arg {
    let arg = Arg::new(flag).long(flag).env(variable(flag)).help("Retired").hide(true);
    match flag {
        "not-coordinator" => arg.action(ArgAction::SetTrue).value_parser(FalseyValueParser::new()),
        "quorum-loss" => arg.value_name("WHAT").value_parser(only_wait),
        _ => arg.value_name("VALUE"),
    }
}

fn variable(flag: &str) -> String {
    format!("GMS_{}", flag.to_uppercase().replace('-', "_"))
}

/// Parses `--quorum-loss`. Its former value `leave` made a member exit without a majority. That is an
/// error, not a warning, because its user relies on the exit to stop unsafe work.
fn only_wait(value: &str) -> Result<(), &'static str> {
    match value {
        "wait" => Ok(()),
        _ => Err("a member does not exit when it loses the majority: run the work with `gms lead`, \
                  which stops it in time, or react to the event quorum_lost with --on-event"),
    }
}
