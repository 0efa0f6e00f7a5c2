//! Trials of the whole program: beside its rivals, with jobs, and under faults.
//!
//! - [`measurements`] has a module for each command that measures something.
//! - [`nemesis`] injects overlapping faults into real members, and checks that a job keeps one
//!   owner.
//! - [`harness`] starts, watches and ends the processes of both.
//!
//! This file is the command line. `gms-bench` forwards these commands, so help and errors use that
//! name. `docs/benchmarks.md` explains the results.

pub mod harness;
pub mod measurements;
pub mod nemesis;

use std::process::ExitCode;

use clap::{Parser, Subcommand};

use crate::harness::lend;
use crate::measurements::{
    clients, compare, cron, floating_ip, flood, followers, headline, kills, late_writes, replicas, takeover,
};

/// Measurements of GMS.
#[derive(Debug, Parser)]
#[command(name = "gms-bench", version, max_term_width = 100)]
struct Cli {
    /// What to do
    #[command(subcommand)]
    command: Command,
}

/// The subcommands. The hidden ones are helper processes that the others start.
#[derive(Debug, Subcommand)]
enum Command {
    /// Measure the figures that the manual quotes, and renew its pages of results
    Headline(headline::HeadlineArgs),
    /// Compare GMS with other membership systems under the same faults
    #[command(after_help = compare::EXAMPLES)]
    Compare(Box<compare::CompareArgs>),
    /// Measure detection time against mistakes, under packet loss, pauses and one-way faults
    Accuracy(compare::accuracy::AccuracyArgs),
    /// Measure how soon a follower's program starts after a failure, beside serf's event handler
    Reaction(compare::reaction::ReactionArgs),
    /// Measure how soon --members-only has the true list after a start or a loss, beside serf
    Recovery(compare::recovery::RecoveryArgs),
    /// Measure how long a job has no owner after a fault, and check that it never has two
    #[command(after_help = takeover::EXAMPLES)]
    Takeover(takeover::TakeoverArgs),
    /// Check that a job keeps exactly one owner under random, overlapping faults
    Nemesis(nemesis::NemesisArgs),
    /// Check whether a frozen or orphaned program writes after its successor, under GMS and etcd
    #[command(after_help = late_writes::EXAMPLES)]
    LateWrites(late_writes::LateWritesArgs),
    /// Relay a client's connections to its members, for `nemesis`
    #[command(hide = true)]
    Relay(nemesis::relay::RelayArgs),
    /// Print each member list, for `nemesis`
    #[command(hide = true)]
    Follow {
        /// The members to ask
        addresses: String,
        /// Print the serving lists
        #[arg(long)]
        serving: bool,
    },
    /// Compare clients' takeover time and lock rate with etcd, and measure what clients cost
    Clients(clients::ClientsArgs),
    /// Measure the cost of idle cron jobs, the start delay of due ones, and the traffic of a run
    Cron(cron::CronArgs),
    /// Measure the outage of a floating IP address when nginx stops, under GMS and keepalived
    FloatingIp(floating_ip::FloatingIpArgs),
    /// Poll the floating address, for `floating-ip`
    #[command(hide = true)]
    Probe {
        /// The web server
        address: std::net::SocketAddr,
    },
    /// Measure how fast a cluster of ten detects one killed member, and three at once
    Kills(kills::KillsArgs),
    /// Measure how soon identical replicas notice and replace a killed voter, beside fixed voters
    Replicas(replicas::ReplicasArgs),
    /// Check whether a flood of junk traffic hides a member's death or harms its target
    #[command(after_help = flood::EXAMPLES)]
    Flood(flood::FloodArgs),
    /// Check whether programs that follow a member's events over HTTP delay its heartbeats
    Followers(followers::FollowersArgs),
    /// Render saved reports of `compare` again, merging them into one
    Render(compare::RenderArgs),
    /// Run the test program that stands in for a job, for `takeover` and `nemesis`
    #[command(hide = true)]
    WriteLines(harness::ProgramArgs),
    /// A network of namespaces, for `deploy/tests/ordinary.py`
    #[command(hide = true)]
    LendNetwork(lend::LendArgs),
    #[command(flatten)]
    Detector(gms_bench::Command),
}

/// Runs the program with the arguments of this process.
pub fn main() -> ExitCode {
    gms_bench::exit_code(match Cli::parse().command {
        Command::Headline(args) => headline::command(&args),
        Command::Compare(args) => compare::command(&args),
        Command::Accuracy(args) => compare::accuracy::command(&args),
        Command::Reaction(args) => compare::reaction::command(&args),
        Command::Recovery(args) => compare::recovery::command(&args),
        Command::Takeover(args) => takeover::command(&args),
        Command::Nemesis(args) => nemesis::command(&args),
        Command::LateWrites(args) => late_writes::command(&args),
        Command::Relay(args) => nemesis::relay::run(&args),
        Command::Follow { addresses, serving } => nemesis::followers::follow(&addresses, serving),
        Command::Clients(args) => clients::command(&args),
        Command::Cron(args) => cron::command(&args),
        Command::FloatingIp(args) => floating_ip::command(&args),
        Command::Probe { address } => floating_ip::probe::run(address),
        Command::Kills(args) => kills::command(&args),
        Command::Replicas(args) => replicas::command(&args),
        Command::Flood(args) => flood::command(&args),
        Command::Followers(args) => followers::command(&args),
        Command::Render(args) => compare::render(&args),
        Command::WriteLines(args) => harness::write_lines(&args),
        Command::LendNetwork(args) => lend::run(&args),
        Command::Detector(command) => command.run(),
    })
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::harness::Peer;
    use crate::measurements::compare::CompareArgs;
    use crate::measurements::compare::scenario::Scenario;

    fn compare(words: &[&str]) -> Result<CompareArgs, String> {
        let words = ["gms-bench", "compare"].iter().chain(words);
        match Cli::try_parse_from(words).map_err(|error| error.to_string())?.command {
            Command::Compare(args) => Ok(*args),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn gms_bench_offers_every_command() {
        let commands = |program: clap::Command| {
            let commands = program.get_subcommands().map(|it| (it.get_name().to_owned(), it.is_hide_set()));
            std::collections::BTreeSet::from_iter(commands)
        };
        assert_eq!(commands(gms_bench::command_line()), commands(Cli::command()));
    }

    #[test]
    fn peers_and_scenarios_are_lists() {
        let args = compare(&["--peers", "foca,serf", "--scenarios", "crash,host-loss"]).unwrap();
        assert_eq!(args.peers, Some(vec![Some(Peer::Foca), Some(Peer::Serf)]));
        assert_eq!(args.scenarios, Some(vec![Scenario::Crash, Scenario::HostLoss]));
        assert_eq!(compare(&["--peers", "none"]).unwrap().peers, Some(vec![None]));
        assert_eq!(compare(&[]).unwrap().peers, None);
    }

    #[test]
    fn a_single_peer_makes_no_ring() {
        assert!(Cli::try_parse_from(["gms-bench", "limits", "--peers", "1"]).is_err());
        assert!(Cli::try_parse_from(["gms-bench", "limits", "--peers", "2"]).is_ok());
    }

    #[test]
    fn a_measurement_takes_neither_no_time_nor_for_ever() {
        for (time, is_taken) in [("0s", false), ("1ms", false), ("50ms", true), ("10s", true), ("11s", false)]
        {
            let parsed = Cli::try_parse_from(["gms-bench", "limits", "--time", time]);
            assert_eq!(parsed.is_ok(), is_taken, "{time}");
        }
    }

    #[test]
    fn bad_values_are_refused_with_what_to_write() {
        let refusal = |words: &[&str]| compare(words).unwrap_err();
        assert!(
            refusal(&["--peers", "raft"]).contains("write some of foca, chitchat, memberlist, serf, or none")
        );
        assert!(refusal(&["--scenarios", "fire"]).contains("[possible values: idle, crash,"));
        assert!(refusal(&["--repeats", "0"]).contains("0 is not in 1..=1000"));
        assert!(refusal(&["--settle", "500000000000years"]).contains("name a shorter span"));
        assert!(refusal(&["--settle", "soon"]).contains("write it like 5s, 250ms or 1m"));
        assert!(refusal(&["--members", "2"]).contains("2 is not in 3..=200"));
    }
}
