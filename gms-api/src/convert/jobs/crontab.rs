//! What is wrong with the copies of a crontab. Each `gms cron` reports its version as a candidate for one role.

use std::collections::BTreeMap;

use gms_core::roles::JobStatus;

use super::words;
use crate::Warning;

pub(super) fn problems(name: &str, job: &JobStatus<'_>) -> Vec<Warning> {
    let (mut versions, mut refusals) = (BTreeMap::<_, Vec<_>>::new(), Vec::new());
    for (member, candidacy) in &job.candidacies {
        match &candidacy.report.detail {
            Some(_) if candidacy.report.failing => refusals.push(words::host_in_trouble(member, candidacy)),
            Some(version) => versions.entry(version).or_default().push(words::host(member, candidacy)),
            None => {}
        }
    }
    let mut found = Vec::new();
    let mut add =
        |kind: &str, what, next: &str| found.push(Warning { kind: kind.into(), what, next: next.into() });
    if !refusals.is_empty() {
        let hosts = words::some(refusals.into_iter());
        let what =
            format!("The crontab {name:?} is refused on {hosts}, so its last good version runs there.");
        add("crontab_refused", what, "run gms cron --check FILE there, and correct the file");
    }
    if versions.len() > 1 {
        let each = versions
            .into_iter()
            .map(|(version, hosts)| format!("{version} on {}", words::some(hosts.into_iter())));
        let what = format!("The crontab {name:?} differs between hosts: {}.", words::some(each));
        add(
            "crontab_differs",
            what,
            "give all hosts the same file and time zone, or each file its own --crontab-name",
        );
    }
    if job.candidacies.is_empty() {
        let next = format!(
            "start gms cron, or run gms roles forget {}",
            words::argument(&format!("crontab:{name}"))
        );
        add("job_ownerless", format!("No host runs the crontab {name:?}."), &next);
    }
    found
}
