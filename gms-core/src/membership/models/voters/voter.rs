//! One member in the Paxos model: how it votes, proposes and installs decided views.
//!
//! A leaving member may stop only after a majority has installed the view without it. The proposer
//! tracks that in `departures`.

use std::fmt;
use std::hash::{Hash, Hasher};

use super::numbered;
use crate::membership::acceptor::Acceptor;
use crate::membership::history::Decided;
use crate::membership::leaving::Departures;
use crate::membership::proposer::Proposer;
use crate::testing::*;

/// One member: its votes, and its attempts to decide.
#[derive(Clone)]
pub(crate) struct Voter {
    pub(crate) view: Arc<View>,
    pub(crate) acceptor: Acceptor,
    pub(crate) proposer: Proposer,
    pub(crate) departures: Option<Departures>,
    /// Members that reported to have the view for which leavers wait.
    pub(crate) installed_by: Vec<usize>,
    /// It has left and does nothing any more.
    pub(crate) gone: bool,
}

impl Hash for Voter {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let accepted = self.acceptor.accepted().map(|a| (a.ballot, a.digest));
        (self.view.digest(), self.acceptor.promised(), accepted, &self.proposer).hash(state);
        (self.departures.is_some(), &self.installed_by, self.gone).hash(state);
    }
}

impl fmt::Debug for Voter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let accepted = self.acceptor.accepted().map(|a| (a.ballot, a.digest));
        write!(f, "{:?} {:?} {accepted:?} {:?}", self.view.id(), self.acceptor.promised(), self.proposer)
    }
}

impl Voter {
    pub(crate) fn new(view: &Arc<View>) -> Self {
        Self {
            view: Arc::clone(view),
            acceptor: Acceptor::default(),
            proposer: Proposer::default(),
            departures: None,
            installed_by: Vec::new(),
            gone: false,
        }
    }

    /// Whether it has left, or has decided the view without itself and only waits for others to
    /// have it.
    pub(super) fn has_decided_to_leave(&self, who: usize) -> bool {
        let me = id(numbered(who));
        self.gone || self.departures.as_ref().is_some_and(|d| !d.view().contains(&me))
    }

    pub(super) fn take_decided(&mut self, who: usize, from: MemberId, decided: &Decided, out: &mut Outbox) {
        let Ok(next) = self.view.apply(&decided.change) else { return };
        if next.digest() != decided.digest {
            return;
        }
        if !next.contains(&id(numbered(who))) {
            self.gone = true;
            return;
        }
        if !decided.change.left.is_empty() {
            out.frame(from, FrameBody::Installed { view: next.id() });
        }
        self.begin(&Arc::new(next));
    }

    pub(super) fn installed(&mut self, from: usize, view: ViewId, out: &mut Outbox) {
        let Some(departures) = self.departures.as_mut().filter(|d| d.view().id() == view) else { return };
        if !self.installed_by.contains(&from) {
            self.installed_by.push(from);
            self.installed_by.sort_unstable();
        }
        let all_go = departures.handle_installed(id(numbered(from)), out);
        if all_go {
            self.departures = None;
            // A member that decided the view without itself waited only for this.
            self.gone |= self.view.id() < view;
        }
    }

    pub(super) fn begin(&mut self, next: &Arc<View>) {
        *self = Self { departures: self.departures.take(), ..Self::new(next) };
    }
}
