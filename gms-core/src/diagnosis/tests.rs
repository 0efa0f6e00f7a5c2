use std::assert_matches;

use super::*;
use crate::config::MEMBERS_ONLY_SUFFIX;
use crate::event::Misfit;
use crate::testing::{addr, seed};
use SeedAnswer::*;

fn own(is_members_only: bool) -> OwnSettings {
    OwnSettings {
        address: Some(addr(0)),
        cluster: Some(("shop".into(), is_members_only)),
        transport: Some("udp".into()),
        ..OwnSettings::default()
    }
}

fn cause(
    own: &OwnSettings,
    answers: &[SeedAnswer],
    change: impl Fn(JoinEvidence<'_>) -> JoinCause,
) -> JoinCause {
    let search = &Search::Seeds((0..).map(seed).zip(answers.to_vec()).collect());
    change(JoinEvidence { own, search, refusal: None, clues: &Clues::default(), stage: None })
}

fn plainly(evidence: JoinEvidence<'_>) -> JoinCause {
    JoinCause::of(&evidence)
}

#[test]
fn each_set_of_answers_has_its_cause() {
    let few = |up, absence, absent| JoinCause::TooFewVoters {
        is_first_start: false,
        up,
        of: 3,
        absence,
        absent: vec![seed(absent)],
    };
    for (answers, expected) in [
        ([TwoProcesses, NotInCluster, NotInCluster], JoinCause::SharedName(seed(0))),
        ([ThisProcess, ThisProcess, NoAnswer], JoinCause::ListedTwice(vec![seed(0), seed(1)])),
        ([ThisProcess, NotInCluster, NotInCluster], JoinCause::NoStart(7790)),
        (
            [ThisProcess, NotInCluster, NoAnswer],
            JoinCause::TooFewVoters {
                is_first_start: true,
                up: 2,
                of: 3,
                absence: Absence::Silence,
                absent: vec![seed(2)],
            },
        ),
        ([NotInCluster, NotInCluster, NoAnswer], JoinCause::NoVote),
        ([ThisProcess, NoAnswer, Refused], few(1, Absence::NoProcess, 2)),
        ([Isolated, Unresolved, NoAnswer], few(1, Absence::Silence, 2)),
        ([Coordinator(addr(7)), NoAnswer, NoAnswer], JoinCause::NotAdmitted(addr(7))),
        ([Coordinator(addr(7)), Misfit(Misfit::Key), NoAnswer], JoinCause::Mismatch(seed(1), Mismatch::Key)),
    ] {
        assert_eq!(cause(&own(false), &answers, plainly), expected, "{answers:?}");
    }
}

#[test]
fn a_sole_voter_is_not_told_that_it_has_a_join() {
    let Advice { what, next } = cause(&own(false), &[ThisProcess], plainly).advice(&own(false));
    assert!(!what.contains("--join"), "{what}");
    assert!(next.ends_with("add --voters 1"), "{next}");
}

#[test]
fn a_refusal_counts_unless_the_cluster_only_lacks_voters() {
    let refused = |refusal: JoinRefusal| {
        let answers = [Isolated, NoAnswer, NoAnswer];
        cause(&own(false), &answers, |it| JoinCause::of(&JoinEvidence { refusal: Some(&refusal), ..it }))
    };
    assert_eq!(refused(JoinRefusal::Busy), JoinCause::Refused(JoinRefusal::Busy));
    assert_matches!(refused(JoinRefusal::Isolated), JoinCause::TooFewVoters { up: 1, .. });
}

#[test]
fn a_replicas_own_reason_to_stay_out_is_no_firewall() {
    let replica = OwnSettings { is_replica: true, ..own(false) };
    let with = |stage| {
        cause(&replica, &[Coordinator(addr(1))], |it| {
            JoinCause::of(&JoinEvidence { stage: Some(stage), ..it })
        })
    };
    assert_eq!(with(ReplicaStage::Joining(addr(2))), JoinCause::NotAdmitted(addr(1)));
    assert_eq!(with(ReplicaStage::Other), JoinCause::ReplicaWaits(None));
}

#[test]
fn a_step_names_only_the_settings_that_differ() {
    let marked = |name| OtherCluster(format!("{name}{MEMBERS_ONLY_SUFFIX}"));
    for (is_members_only, answer, flags) in [
        (false, Misfit(Misfit::Transport), &["--transport"][..]),
        (false, Misfit(Misfit::Key), &["--key"]),
        (false, marked("shop"), &["--members-only"]),
        (true, OtherCluster("shop".into()), &["--members-only"]),
        (true, marked("mail"), &["--cluster", "--join"]),
        (true, OtherCluster("mail".into()), &["--cluster", "--members-only", "--join"]),
        (false, OtherSeeds("10.0.0.9:7790".into()), &["--join"]),
    ] {
        let own = own(is_members_only);
        let step = Mismatch::of(&own, &answer).unwrap().step(&own);
        let named: Vec<_> = step.split([' ', ',', ';']).filter(|word| word.starts_with("--")).collect();
        assert_eq!(named, flags, "{step}");
    }
}

#[test]
fn only_the_outsider_is_told_to_change_its_transport() {
    let step = |is_alone| {
        let own = OwnSettings { is_alone, ..own(false) };
        Mismatch::of(&own, &Misfit(Misfit::Transport)).unwrap().step(&own)
    };
    assert!(step(true).ends_with("restart this member with --transport quic"));
    assert_eq!(step(false), "give both the same --transport");
}

#[test]
fn a_list_is_not_offered_for_its_mere_difference() {
    let step = cause(&own(false), &[OtherSeeds("10.0.0.9:7790".into())], plainly).advice(&own(false)).next;
    assert!(step.starts_with(lists::ONE_LIST) && !step.contains("10.0.0.9"), "{step}");
}

#[test]
fn the_answers_keep_their_words() {
    for (text, answer) in [
        ("does not answer", NoAnswer),
        ("refused the connection", Refused),
        ("does not resolve", Unresolved),
        ("is in a cluster with coordinator 10.0.0.1:7790", Coordinator(addr(0))),
        ("is up, in a cluster without a majority", Isolated),
        ("speaks another transport", Misfit(Misfit::Transport)),
        ("does not have the same cluster key as this member", Misfit(Misfit::Key)),
        ("belongs to cluster \"shop\"", OtherCluster("shop".into())),
        ("has other seeds: replicas (any:HOST)", Replica),
    ] {
        assert_eq!(answer.to_string(), text, "stored events have this text");
    }
}
