//! Tests how `gms doctor` grades and explains each answer that it can get from a seed.

use gms_core::member::MemberId;
use gms_core::protocol::message::{Asked, ClusterInfo};
use gms_core::seeds::{SeedList, SeedName};
use gms_core::transport::{Misfit, SendFailure};

use super::ask::{Heard, Question};
use super::*;
use crate::args::{Cli, Command};

const JOIN: &str = "10.0.0.1:7790,10.0.0.2:7790,10.0.0.3:7790";

fn args() -> RunArgs {
    let cli = Cli::from_words(["gms", "doctor", "--key", "gms.key", "--join", JOIN]).unwrap();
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

/// The verdict on the only seed asked.
fn said(heard: Heard) -> (Grade, String) {
    let seed = seeds::Seed {
        name: "10.0.0.2:7790".into(),
        found: vec!["10.0.0.2:7790".parse().unwrap()],
        ..seeds::Seed::default()
    };
    let args = args();
    let question = Question::new(&args.cluster, &args.join).unwrap();
    let finding = seeds::judge(&args, &question, &[seed], vec![heard]).remove(0);
    (finding.grade, finding.what)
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
