//! Remembers which jobs have stood side by side in a crontab.
//!
//! Once all hosts have deleted a line, each remaining line looks like its replacement: the hosts have that one,
//! and have removed the other. Only a job that came later can be an edit. A list of siblings would not fit a
//! job's state, so each job has a [`Generation`] instead.

use crate::model::roles::crontab::Generation;
use crate::model::small_map::SmallMap;

use super::{Reconciler, lines};

/// The checksums of a crontab's name, and of one version of it.
type CopyId = (u32, u32);

struct Listed<'a> {
    role: &'a str,
    crontab: u32,
    generation: Option<Generation>,
    /// The copies from which hosts request it.
    copies: Vec<CopyId>,
}

impl Reconciler<'_> {
    /// Gives each new job its generation, and tells its siblings.
    //= docs/protocol.md#sc-19
    pub(super) fn follow_generations(&mut self) {
        let mut jobs = self.listed_jobs();
        number_new_jobs(&mut jobs);
        let mut newest = SmallMap::<CopyId, u32>::new();
        for job in &jobs {
            for copy in &job.copies {
                let known = newest.entry(*copy).or_default();
                *known = job.generation.map_or_default(|it| it.own).max(*known);
            }
        }
        let changed = jobs.iter().filter_map(|job| {
            let (old, (class, record)) = (job.generation?, self.state(job.role)?);
            let newest_sibling =
                job.copies.iter().map(|copy| newest[copy]).fold(old.newest_sibling, u32::max);
            let generation = Some(Generation { newest_sibling, ..old });
            (generation != record.generation)
                .then(|| (job.role.to_owned(), class, record.clone(), generation))
        });
        for (role, class, mut record, generation) in changed.collect::<Vec<_>>() {
            record.generation = generation;
            self.changes.insert(role, Some((class, record)));
        }
    }

    fn listed_jobs(&self) -> Vec<Listed<'_>> {
        let view = &*self.facts.view;
        let new = self.changes.keys().filter(|role| view.remembered_job(role).is_none());
        let roles = view.remembered_jobs().map(|job| &job.role).chain(new);
        let listed = roles.filter_map(|role| {
            let (_, record) = self.state(role)?;
            let crontab = record.listing?.origin.crontab;
            let copies = lines(self.offers(role)).map(|(_, line)| (line.crontab, line.version)).collect();
            Some(Listed { role, crontab, generation: record.generation, copies })
        });
        listed.collect()
    }
}

/// Takes the smallest number that will do. A host's jobs arrive in many views, and a number for each view would
/// rewrite all earlier jobs each time.
fn number_new_jobs(jobs: &mut [Listed<'_>]) {
    let mut numbers = SmallMap::<CopyId, u32>::new();
    for copy in jobs.iter().filter(|job| job.generation.is_none()).filter_map(|job| job.copies.first()) {
        if !numbers.contains_key(copy) {
            let lacked = jobs.iter().filter(|job| job.crontab == copy.0 && !job.copies.contains(copy));
            let above = lacked.filter_map(|job| Some(job.generation?.newest_sibling.saturating_add(1)));
            numbers.insert(*copy, above.max().unwrap_or(0));
        }
    }
    for job in jobs.iter_mut().filter(|job| job.generation.is_none()) {
        job.generation =
            job.copies.first().map(|copy| numbers[copy]).map(|own| Generation { own, newest_sibling: own });
    }
}
