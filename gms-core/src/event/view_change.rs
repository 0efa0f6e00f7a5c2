//! The payload of `Event::ViewInstalled`: a new view, and which members joined or departed.

use std::sync::Arc;

use crate::evidence::Evidence;
use crate::member::{Member, MemberId};
use crate::view::{Change, View};

use super::Subject;

/// A member that the failure detector removed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Removed {
    /// The removed member.
    pub member: Subject,
    /// The evidence that led to the removal.
    pub evidence: Arc<Evidence>,
}

/// A member removed by an operator.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ExpelledMember {
    /// The expelled member.
    pub member: Subject,
    /// The operator's reason.
    pub reason: String,
    /// Name of the member at which the operator asked.
    pub by: String,
}

/// A view that was installed, and the difference to the one before.
///
/// To keep a list, first remove the [`departed`](Self::departed), and then add those who `joined`.
/// A member that has restarted is in both, under two ids.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ViewChange {
    /// The newly installed view.
    pub view: Arc<View>,
    /// The members that joined. The first view after joining or rejoining lists every member.
    pub joined: Vec<Subject>,
    /// The members that left gracefully.
    pub left: Vec<Subject>,
    /// The members that the failure detector removed.
    pub crashed: Vec<Removed>,
    /// The members that an operator removed.
    pub expelled: Vec<ExpelledMember>,
    /// The members that departed for an unknown reason. The changes were missed, because this
    /// member caught up from a whole view or rejoined, or the reader lagged.
    pub gone: Vec<Subject>,
}

impl ViewChange {
    /// Returns all who are no longer members: those in `left`, `crashed`, `expelled` and `gone`.
    pub fn departed(&self) -> impl Iterator<Item = &Subject> {
        let crashed = self.crashed.iter().map(|it| &it.member);
        let expelled = self.expelled.iter().map(|it| &it.member);
        self.left.iter().chain(crashed).chain(expelled).chain(&self.gone)
    }

    /// Describes the application's first view, in which every member counts as joined.
    pub(crate) fn first(view: &Arc<View>) -> Self {
        Self::with_joiners(view, view.records())
    }

    fn with_joiners<'a>(view: &Arc<View>, joined: impl Iterator<Item = &'a Member>) -> Self {
        Self {
            view: Arc::clone(view),
            joined: joined.map(Subject::from).collect(),
            left: Vec::new(),
            crashed: Vec::new(),
            expelled: Vec::new(),
            gone: Vec::new(),
        }
    }

    /// Describes the step from `old` to `new`. Without `change`, it compares their member lists.
    pub(crate) fn between(old: &View, new: &Arc<View>, change: Option<&Change>) -> Self {
        let mut event = match change {
            Some(change) => Self::with_joiners(new, change.joined.iter().map(|m| &**m)),
            None => Self::with_joiners(new, new.records().filter(|m| !old.contains(&m.id))),
        };
        let subject = |id: &MemberId| Subject { id: *id, name: old.name_of(id) };
        if let Some(change) = change {
            event.left = change.left.iter().map(subject).collect();
            let removed = change.crashed.iter();
            event.crashed = removed
                .map(|c| Removed { member: subject(&c.member), evidence: Arc::clone(&c.evidence) })
                .collect();
            let expelled = change.expelled.iter();
            event.expelled = expelled
                .map(|e| ExpelledMember {
                    member: subject(&e.member),
                    reason: e.reason.clone(),
                    by: e.by.clone(),
                })
                .collect();
        } else {
            let gone = old.records().filter(|m| !new.contains(&m.id));
            event.gone = gone.map(Subject::from).collect();
        }
        event
    }
}
