//! Finds the problems that `gms status` shows about a crontab: errors in it, and copies that differ between
//! hosts.
//!
//! Each `gms cron` applies for a pseudo-job that stands for the crontab, and for each of its real jobs. These
//! applications (*candidacies*) carry the checksums and errors of that host's copy.

use std::collections::BTreeMap;

use gms_core::roles::{CrontabEdit, JobState, JobStatus, Mistake, label};

use super::words;
use crate::Warning;
use crate::values::some;
use crate::warning::Code;

/// What is wrong between the lines from which hosts have this job.
pub(super) fn line_problem(role: &str, job: &JobStatus<'_>) -> Option<Warning> {
    let mut lines =
        job.candidacies.iter().filter_map(|(member, it)| Some((*member, it, it.report.crontab.as_ref()?)));
    let (code, what, next) = if job.state == JobState::Dropped {
        let hosts = some(lines.map(|(member, it, _)| words::host(member, it)));
        (
            Code::JobDropped,
            format!("does not run: other hosts have removed it, and only the crontab on {hosts} has it"),
            format!(
                "remove its line there too, or let it run with gms jobs resume {}",
                gms_text::argument(role)
            ),
        )
    } else {
        let first = lines.next()?;
        let other = lines.find(|other| other.2.clashes_with(first.2))?;
        let [one, other] = [first, other].map(|(member, it, _)| words::host(member, it));
        (
            Code::JobClash,
            format!(
                "is the name of different jobs in two crontabs, on {one} and on {other}, so only one of them runs"
            ),
            "give one of them its own name, with \"# gms: name=NAME\" above its line".into(),
        )
    };
    Some(Warning::new(code, format!("{} {what}.", label(role)), next))
}

/// Names the line that is wrong in every copy, if there is one.
pub(super) fn common_mistake(name: &str, job: &JobStatus<'_>) -> Option<String> {
    let mut all = job
        .candidacies
        .iter()
        .map(|(_, it)| Mistake::of(&it.report).and_then(|it| Some((it.line?, it.file))));
    let (line, file) = all.next()??;
    all.all(|other| other == Some((line, file)))
        .then(|| format!("line {line} of {} is wrong on all hosts", file.unwrap_or(name)))
}

pub(super) fn problems(name: &str, job: &JobStatus<'_>, now_ms: u64) -> Vec<Warning> {
    let (mut versions, mut refusals) = (BTreeMap::<_, Vec<_>>::new(), Vec::new());
    for (member, candidacy) in &job.candidacies {
        if let Some(mistake) = Mistake::of(&candidacy.report) {
            refusals.push(format!("{} ({})", words::host(member, candidacy), mistake.what));
        } else if let Some(version) = candidacy.report.findings.crontab_version {
            let edit = candidacy.report.crontab.as_ref().and_then(|it| it.edit.as_ref());
            versions.entry(version).or_default().push((words::host(member, candidacy), edit));
        }
    }
    let mut found = Vec::new();
    let mut add = |code: Code, what: String, next: &str| found.push(Warning::new(code, what, next));
    if !refusals.is_empty() {
        let hosts = some(refusals.into_iter());
        let what =
            format!("The crontab {name:?} has a mistake on {hosts}, so not all of it is in force there.");
        let next = match job.candidacies.iter().find_map(|(_, it)| Mistake::of(&it.report)?.check) {
            Some(words) => format!("run gms cron --check {words} there, and correct the file"),
            None => "read the log of gms cron there, and correct the file".into(),
        };
        add(Code::CrontabRefused, what, &next);
    }
    if versions.len() > 1 {
        add(
            Code::CrontabDiffers,
            difference(name, versions.into_values().collect(), now_ms),
            "give all hosts the same file and time zone, or each file its own --crontab-name",
        );
    }
    if job.candidacies.is_empty() {
        let next = format!(
            "start gms cron (with the package: systemctl start gms-cron), or run gms jobs forget {}",
            gms_text::argument(&format!("crontab:{name}"))
        );
        add(Code::JobOwnerless, format!("No host runs the crontab {name:?}."), &next);
    }
    found
}

/// Says which hosts have which version. Each group of `hosts` has one, and each host comes with its last change.
fn difference(name: &str, mut hosts: Vec<Vec<(String, Option<&CrontabEdit>)>>, now_ms: u64) -> String {
    let newest = |group: &[(String, Option<&CrontabEdit>)]| {
        group.iter().filter_map(|it| it.1).max_by_key(|it| it.at_ms).cloned()
    };
    hosts.sort_by_key(|group| std::cmp::Reverse(newest(group).map(|it| it.at_ms)));
    let names = |group: &[(String, _)]| some(group.iter().map(|it| it.0.clone()));
    let have = |group: &[_]| format!("{} {}", names(group), if group.len() == 1 { "has" } else { "have" });
    // A host that has just started may have an old file, and one that made the same edit differs in another.
    if let [first, others] = &hosts[..]
        && let Some(CrontabEdit { at_ms, file: Some(file) }) = newest(first)
        && others.iter().all(|(_, edit)| edit.is_some_and(|it| it.file.as_ref() != Some(&file)))
    {
        let (ago, changed) = (words::ago(at_ms, now_ms), names(first));
        return format!("{} differs: {changed} changed it {ago}; {} the older one.", file.0, have(others));
    }
    let rest: String = hosts[1..].iter().take(4).map(|group| format!("; {} another", have(group))).collect();
    format!("The crontab {name:?} differs between hosts: {} one version{rest}.", have(&hosts[0]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn three_versions_have_no_older_one() {
        let edited = CrontabEdit { at_ms: 2_000, file: Some(("app".into(), 1)) };
        let started = CrontabEdit { at_ms: 1_000, file: None };
        let hosts =
            [("a", &edited), ("b", &started), ("c", &started)].map(|(n, it)| vec![(n.into(), Some(it))]);
        assert!(difference("all", hosts[..2].to_vec(), 3_000).ends_with("b has the older one."));
        assert!(difference("all", hosts.to_vec(), 3_000).ends_with("b has another; c has another."));
    }
}
