//! Tests how `gms doctor` grades and explains each answer that it can get from a seed.

use gms_core::member::MemberId;
use gms_core::protocol::message::{Asked, ClusterInfo};
use gms_core::seeds::{SeedList, SeedName};
use gms_core::transport::{Misfit, SendFailure};

use super::ask::{Heard, Question};
use super::*;
use crate::args::{Cli, Command};

const JOIN: &str = "10.0.0.1:7790,10.0.0.2:7790,10.0.0.3:7790";

fn args(join: &str) -> RunArgs {
    let cli = Cli::from_words(["gms", "doctor", "--key", "gms.key", "--join", join]).unwrap();
    let Command::Doctor(args) = cli.command else { panic!("another command") };
    let mut run = args.run;
    crate::args::lists::split_member(&mut run);
    run
}

/// The answer of a process with this cluster and these seeds.
fn heard(cluster: &str, join: &str) -> Heard {
    let info = ClusterInfo {
        cluster_name: cluster.into(),
        sender: MemberId::from_bytes([7; 16]),
        asked: Asked(1),
        seat: None,
        seeds: SeedList::new(join.split(',').map(|seed| SeedName::parse(seed).unwrap())).unwrap(),
        token: gms_core::Token(0),
        unix_us: 0,
        lease_left: std::time::Duration::ZERO,
        membership: None,
    };
    Heard { info: Some(info), small: true, large: true, stream: true, burst: true, ..Heard::default() }
}

/// The findings of a member at 10.0.0.4:7790 that has asked only one address of its `--join`.
fn judge(join: &str, asked: &str, heard: Heard) -> Vec<Finding> {
    let seed =
        seeds::Seed { name: asked.into(), found: vec![asked.parse().unwrap()], ..seeds::Seed::default() };
    let (args, own) = (args(join), "10.0.0.4:7790".parse().unwrap());
    let here = here::Here { args: &args, bind: own, advertised: own, source: None };
    let question = Question::new(&args.cluster, &args.join).unwrap();
    seeds::judge(here, &question, &[seed], vec![heard])
}

/// The verdict on the only seed asked.
fn said(heard: Heard) -> (Grade, String) {
    let finding = judge(JOIN, "10.0.0.2:7790", heard).remove(0);
    (finding.grade, finding.what)
}

#[test]
fn silence_at_the_http_port_is_not_blamed_on_the_network() {
    let steps = |at: &str, failure| {
        let findings = judge(at, at, Heard { failure: Some(failure), ..Heard::default() });
        Vec::from_iter(findings.into_iter().filter_map(|it| it.next))
    };
    let right =
        "write the voters' own port (7790 by default) in --join, because 7780 is the port of the HTTP API";
    assert_eq!(steps("10.0.0.2:7780", SendFailure::TimedOut), [right; 2]);
    assert_eq!(steps("10.0.0.2:7780", SendFailure::Refused), [right; 2]);
    assert!(steps("10.0.0.2:7790", SendFailure::TimedOut)[1].contains("repair the network"));
}

#[test]
fn each_answer_has_its_verdict() {
    let well = heard("default", JOIN);
    let failed = |failure| Heard { failure: Some(failure), ..Heard::default() };
    for (heard, grade, what) in [
        (well.clone(), Grade::Ok, "answers over UDP and TCP; it is in no cluster yet"),
        (failed(SendFailure::Refused), Grade::Note, "no member runs there yet"),
        (failed(SendFailure::TimedOut), Grade::Warning, "does not answer"),
        (
            failed(SendFailure::Misfit(Misfit::Key)),
            Grade::Problem,
            "does not have the same cluster key as this member",
        ),
        (Heard { stream: false, ..well.clone() }, Grade::Problem, "answers over UDP, but not over TCP"),
        (
            Heard { small: false, large: false, ..well.clone() },
            Grade::Problem,
            "answers over TCP, but not over UDP",
        ),
        (
            Heard { large: false, ..well.clone() },
            Grade::Problem,
            "small packets arrive, but large ones get lost",
        ),
        (
            Heard { burst: false, ..well.clone() },
            Grade::Problem,
            "small packets arrive, but large ones get lost",
        ),
        (
            Heard { clock_ahead_us: -7_000_000, ..well },
            Grade::Warning,
            "answers, but its clock differs from this one by 7 s",
        ),
        (heard("orders", JOIN), Grade::Problem, "belongs to cluster \"orders\""),
        (heard("default", "10.0.0.7:7790"), Grade::Problem, "lists other voters: 10.0.0.7:7790"),
    ] {
        assert_eq!(said(heard), (grade, what.to_owned()));
    }
}
