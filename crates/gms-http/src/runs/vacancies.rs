//! Passes on what members know of the services that have lost their last instance.
//!
//! Each survey collects that too, so it is enough to reach one voter. But nobody may ask for status while all members
//! restart in turn. So a joiner asks by itself, and news goes out at once.

use std::sync::Arc;
use std::time::Duration;

use gms_api::convert::{Farewell, SMALL_CLUSTER, Vacancies};
use gms_core::followers::services_of;
use gms_core::member::MemberId;
use gms_core::seeds::Mode;
use gms_core::view::View;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::{Question, RunKeeper};
use crate::archive::Archive;

/// A member of 0.2.0 never answers, and a leave waits this long for it.
const ANSWER_MAX: Duration = Duration::from_secs(1);
/// How often a joiner asks.
const ATTEMPTS: usize = 3;

impl RunKeeper {
    /// Compares vacancies with the coordinator whenever this member has joined, until `views` ends.
    pub async fn learn_vacancies(self, mut views: watch::Receiver<Option<Arc<View>>>) {
        let mut compared_as = None;
        views.mark_changed();
        while views.changed().await.is_ok() {
            let Some(view) = views.borrow_and_update().clone() else { continue };
            let me = view.by_name(&self.name).map(|it| it.id);
            let is_new = std::mem::replace(&mut compared_as, me) != me;
            if is_new && expects_services(&view) && Some(view.coordinator().id) != me {
                for _ in 0..ATTEMPTS {
                    if self.clone().exchange(view.coordinator().id, None).await {
                        break;
                    }
                    tokio::time::sleep(ANSWER_MAX).await;
                }
            }
        }
    }

    /// Tells the others that a drain which may follow now is part of a stop, and no operator's.
    pub fn announce_stop(&self) {
        // Without jobs, a stop needs no drain.
        if self.has_undrained_host() && self.control.view().is_some_and(|view| !view.roles().is_empty()) {
            tokio::spawn(self.clone().tell_vacancies(Some(Farewell::Stop)));
        }
    }

    /// Tells the others that an operator takes this member out, with its services.
    pub(crate) async fn announce_leave(&self) {
        if self.has_undrained_host() {
            self.clone().tell_vacancies(Some(Farewell::Leave)).await;
        }
    }

    /// Accepts the loss of the service `name`. Returns whether it was missing, or would soon have been.
    pub(crate) async fn give_up_service(&self, name: &str) -> bool {
        let was_missed = self.archive.with_services(|catalog, now_ms| catalog.give_up(name, now_ms));
        if was_missed {
            self.clone().tell_vacancies(None).await;
        }
        was_missed
    }

    /// Whether this member has services, and does not drain.
    fn has_undrained_host(&self) -> bool {
        let Some(view) = self.control.view().filter(|view| expects_services(view)) else { return false };
        view.by_name(&self.name).is_some_and(|me| !me.drains && !services_of(me).is_empty())
    }

    /// Tells all members of a small cluster, or else the voters.
    async fn tell_vacancies(self, farewell: Option<Farewell>) {
        let Some(view) = self.control.view() else { return };
        let others = view.records().filter(|it| it.name != self.name);
        let told = others.filter(|it| view.len() <= SMALL_CLUSTER || view.is_voter(&it.id));
        let telling = JoinSet::from_iter(told.map(|it| self.clone().exchange(it.id, farewell)));
        telling.join_all().await;
    }

    /// Returns whether `member` has answered.
    async fn exchange(self, member: MemberId, farewell: Option<Farewell>) -> bool {
        let vacancies = self.archive.with_services(|catalog, _| catalog.vacancies().clone());
        let question = Question::Vacancies { vacancies, farewell };
        let Ok(theirs) = self.ask::<Vacancies>(member, &question, ANSWER_MAX).await else { return false };
        self.archive.with_services(|catalog, now_ms| catalog.hear(&theirs, now_ms));
        true
    }
}

/// Among replicas, a lost service is only a note.
fn expects_services(view: &View) -> bool {
    view.seeds().mode() == Mode::Fixed
}

/// Takes what the member `from` says, and returns this member's vacancies.
pub(super) fn hear(
    archive: &Archive,
    from: MemberId,
    theirs: &Vacancies,
    farewell: Option<Farewell>,
) -> Vacancies {
    archive.with_services(|catalog, now_ms| {
        catalog.hear(theirs, now_ms);
        if let Some(farewell) = farewell {
            catalog.hear_farewell(from, farewell);
        }
        catalog.vacancies().clone()
    })
}
