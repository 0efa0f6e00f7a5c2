//! Collects a job's command from each host that could run it (a *candidate*), for `gms jobs show`.
//!
//! Commands may hold secrets, so they are neither replicated nor stored. Each member is asked on demand.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use gms_api::{Definition, Definitions};
use gms_core::roles::label;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::{ANSWER_MAX, ASKED_MAX, Question, RunKeeper};
use crate::problem::Problem;

/// Bounds one answer. A member rarely has more than one candidate for a job.
const SHOWN_MAX: usize = 4;

/// The job name and the current definition of each candidate at this member.
type Entries = Vec<(String, watch::Receiver<Definition>)>;

#[derive(Clone, Default)]
pub(super) struct Catalog(Arc<Mutex<Entries>>);

impl Catalog {
    pub(super) fn of(&self, role: &str) -> Vec<Definition> {
        let entries = self.live();
        let all = entries.iter().filter(|(name, _)| name == role).map(|(_, it)| it.borrow().clone());
        let told: BTreeSet<_> = all.filter(|it| !it.command.is_empty()).collect();
        told.into_iter().take(SHOWN_MAX).collect()
    }

    /// Locks the entries, and drops those whose sender is gone.
    fn live(&self) -> MutexGuard<'_, Entries> {
        let mut entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        entries.retain(|(_, it)| it.has_changed().is_ok());
        entries
    }
}

impl RunKeeper {
    /// Shows a candidate's newest definition to operators, for as long as its sender lives.
    pub fn define(&self, role: &str, definition: watch::Receiver<Definition>) {
        self.catalog.live().push((role.into(), definition));
    }

    pub(crate) async fn definitions(&self, role: &str) -> Result<Definitions, Problem> {
        let Some(view) = self.view().await?.filter(|view| view.is_job(role)) else {
            let detail = format!("this member knows no job {}: gms jobs lists the jobs", label(role));
            return Err(Problem::not_found(detail).with_code("unknown_role"));
        };
        let hosts: BTreeMap<_, _> =
            view.candidacies(role).into_iter().map(|(it, _)| (it.name.clone(), it.id)).collect();
        let (mut answers, mut asking) = (BTreeMap::new(), JoinSet::new());
        for (name, id) in hosts {
            if name == self.name {
                answers.insert(name, Some(Some(self.catalog.of(role))));
            } else if asking.len() < ASKED_MAX {
                let keeper = self.clone();
                let question = Question::Definitions { role: role.into(), is_guarded: self.is_guarded };
                asking.spawn(async move { (name, keeper.ask(id, &question, ANSWER_MAX).await.ok()) });
            } else {
                answers.insert(name, None);
            }
        }
        answers.extend(asking.join_all().await);
        let mut all = Definitions::default();
        all.role = role.into();
        for (name, answer) in answers {
            match answer {
                // The member did not answer, or was not asked.
                None => all.silent.push(name),
                // It refuses to show commands to this member.
                Some(None) => all.withheld.push(name),
                // Its candidates have not told it their commands.
                Some(Some(told)) if told.is_empty() => all.untold.push(name),
                Some(Some(mut told)) => {
                    told.iter_mut().for_each(|it| it.member.clone_from(&name));
                    all.definitions.extend(told);
                }
            }
        }
        Ok(all)
    }
}
