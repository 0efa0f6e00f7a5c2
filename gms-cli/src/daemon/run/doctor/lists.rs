//! `gms doctor`: turns the findings on seeds with other lists into one step, the same as in `gms status`.
//!
//! Which list is right follows only from all answers together, so no single seed's finding can say it.

use gms_core::diagnosis::{Mismatch, SeedLists};
use gms_core::seeds::SeedList;

use super::ask::{Heard, Question};
use super::here::Here;
use super::seeds::{self, Seed};
use super::{Finding, Grade, mismatch, settings};

/// Replaces the general step of those `findings`. `heard` has an entry for each seed that was asked.
pub(super) async fn add_step(
    findings: &mut Vec<Finding>,
    here: Here<'_>,
    question: &Question,
    (seeds, heard): (&[Seed], &[Heard]),
) {
    let asked = || seeds.iter().filter(|seed| seed.address().is_some()).zip(heard);
    let has_other_list =
        |heard: &Heard| matches!(mismatch::of_seed(here.args, question, heard), Some(Mismatch::List(_)));
    let differing: Vec<_> =
        asked().filter(|(_, heard)| has_other_list(heard)).map(|(seed, _)| seed.about()).collect();
    let has_general_step =
        |finding: &Finding| finding.grade == Grade::Problem && differing.contains(&finding.about);
    let Some(last) = findings.iter().rposition(has_general_step) else { return };
    let answers = asked().filter_map(|(seed, heard)| Some((seed.address()?, heard.info.as_ref()?)));
    let lists = SeedLists {
        own: &question.seeds,
        is_listed: seeds.iter().any(|seed| seed.is_here),
        is_stored: matches!(settings::stored_seeds(here.args), Ok(Some(_))),
        answers: answers.filter(|(_, info)| info.cluster_name == here.args.cluster_in_messages()).collect(),
    };
    let is_among_all_hosts = match lists.with_all_hosts() {
        Some(all) => names_this_host(here, &all).await,
        None => false,
    };
    let Some(hint) = lists.hint(is_among_all_hosts) else { return };
    for finding in findings.iter_mut().filter(|it| has_general_step(it)) {
        finding.next = None;
    }
    findings.insert(last + 1, Finding::new(Grade::Problem, "seeds", hint.what, hint.next));
}

async fn names_this_host(here: Here<'_>, list: &SeedList) -> bool {
    let names: Vec<String> = list.names().iter().map(ToString::to_string).collect();
    let found = seeds::look_up(&names).await;
    seeds::locate_all(here, &names, found).iter().any(|seed| seed.is_here)
}
