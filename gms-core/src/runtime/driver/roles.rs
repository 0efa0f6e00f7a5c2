//! Carries claims and job commands between the handles and the engine.
//!
//! A *claim* is a registration for a role or lock, by a local task or by another program (a client).
//! Each has a [`Listener`], which is notified when a *turn* (one term of ownership) starts or ends.
//! A client renews many claims at once in a *session*.

use std::sync::Arc;

use tokio::sync::mpsc;

use crate::engine::roles::{ClaimCall, ClaimRelease, SessionId};
use crate::event::Event;
use crate::model::roles::claim::{ClaimId, ClaimRequest};
use crate::model::roles::refusals::ClaimError;
use crate::roles::{only_locks_differ, overlaps};
use crate::runtime::request::roles::{ClaimUpdate, ClientCall, Listener};
use crate::time::Timestamp;

use super::Driver;

impl Driver {
    pub(super) fn reply_to_job_commands(&mut self) {
        while let Some((id, response)) = self.engine.poll_order() {
            self.orders.remove(&id).expect("each order gets one answer").send(response);
        }
    }

    pub(super) fn handle_client_call(&mut self, now: Timestamp, call: ClientCall) {
        match call {
            ClientCall::Open { id, request, listener } => match self.open_claim(now, id, *request) {
                Ok(()) => drop(self.listeners.insert(id, listener)),
                Err(error) => listener.end(error),
            },
            ClientCall::Call { id, call, reply } => reply.send(self.engine.call_claim(now, id, call)),
            ClientCall::Release { id, how, reply } => {
                if let (ClaimRelease::NoMoreTurns, Some(Listener::Local(task))) =
                    (&how, self.listeners.get_mut(&id))
                {
                    // The application is dropping its receiver of new turns. A turn sent just then
                    // would stay in the channel and never be released, so drop our sender too.
                    task.grants = mpsc::unbounded_channel().0;
                }
                let released = self.engine.release_claim(id, how);
                // Free the name before replying, because the caller may reuse it for a role at
                // once.
                self.free_names();
                reply.send(released);
            }
            ClientCall::Active { role, reply } => {
                reply.send(self.engine.clients().active_turn(now, self.engine.node(), &role));
            }
            ClientCall::ReleaseBySecret { turns, reply } => {
                reply.send(self.engine.release_by_secret(now, turns))
            }
            ClientCall::OpenSession { id, has_updates } => {
                self.engine.open_session(id);
                self.sessions.insert(id, has_updates);
            }
            ClientCall::RenewSession { id, renewal, reply } => {
                let renewed = self.engine.renew_session(now, id, renewal);
                self.notify_session(id);
                reply.send(renewed);
            }
            ClientCall::CloseSession(id) => {
                self.engine.close_session(id);
                self.sessions.remove(&id);
            }
        }
    }

    pub(super) fn notify_session(&self, id: SessionId) {
        if let Some(has_updates) = self.sessions.get(&id) {
            has_updates.send_replace(self.engine.clients().has_news(id));
        }
    }

    fn open_claim(&mut self, now: Timestamp, id: ClaimId, request: ClaimRequest) -> Result<(), ClaimError> {
        // `Gms::role` has already reserved the name of such a role. Locks and clients do so below.
        if request.is_own_role() {
            return self.engine.open_claim(now, id, request);
        }
        let (mut names, name, shards) = (self.shared.names(), request.name.clone(), request.shards);
        // The claim of a role that the application has just taken may still be in the queue.
        if overlaps(&names.own_roles, |shards| *shards, (&name, shards)) {
            return Err(ClaimError::Taken(name));
        }
        self.engine.open_claim(now, id, request)?;
        names.others.insert(name, shards);
        self.other_names = names.others.len();
        Ok(())
    }

    /// Removes the names that no lock or client uses any more from the handles' table of taken
    /// names.
    pub(super) fn free_names(&mut self) {
        let (count, live) = self.engine.clients().other_names();
        if std::mem::replace(&mut self.other_names, count) != count {
            let mut live = live.peekable();
            // Both lists are sorted, and `open_claim` has put every live name into the table. So
            // one pass over both finds the names to remove.
            self.shared.names().others.retain(|name, _| live.next_if_eq(&name).is_some());
            debug_assert_eq!(live.next(), None);
        }
    }

    pub(super) fn notify_listener(&mut self, now: Timestamp, id: ClaimId, update: ClaimUpdate) {
        let Some(listener) = self.listeners.get_mut(&id) else { return };
        self.turns_changed |= matches!(listener, Listener::Local(_));
        match (listener, update) {
            (_, Err(why)) => self.listeners.remove(&id).expect("it was just there").end(why),
            (Listener::Client(client), Ok(state)) => {
                let reply = client.first_renewal.take_if(|_| state.ends_first_wait());
                let renewal = reply.filter(|reply| !reply.is_closed()).map(|reply| {
                    let offers = state.turns.iter().map(|turn| (turn.role.clone(), turn.token)).collect();
                    (reply, self.engine.call_claim(now, id, ClaimCall::Renew(offers)))
                });
                // Time that a renewal grants must reach only the request that asked for it.
                drop(client.updates.send_replace(Ok(state)));
                if let Some((reply, renewed)) = renewal {
                    drop(reply.send(renewed));
                }
            }
            (Listener::Local(task), Ok(state)) => {
                let grants = task.follow(state, &self.shared);
                if !grants.is_empty() {
                    // Accept the offered turns. From here on, only the application releases them.
                    let turns = grants.iter().map(|grant| (grant.role.clone(), grant.token)).collect();
                    self.engine.call_claim(now, id, ClaimCall::Renew(turns)).expect("the claim is open");
                }
                self.granted.extend(
                    grants.into_iter().map(|it| ((it.role.clone(), it.token), (task.grants.clone(), it))),
                );
            }
        }
    }

    /// Returns whether the event is a view in which only locks changed. Those are not published,
    /// because they would flood the event buffer.
    pub(super) fn is_lock_traffic(&mut self, event: &Event) -> bool {
        let Event::ViewInstalled(change) = event else { return false };
        let before = self.installed.replace(Arc::clone(&change.view));
        let is_lock_traffic = before.is_some_and(|before| only_locks_differ(&before, &change.view));
        // That takes another iteration, which each lock would cost every member twice.
        self.seeds_changed |= !is_lock_traffic;
        is_lock_traffic
    }
}
