//! Remembers refused joins for status: this member's own, and the last that it has dealt to another.

use std::net::SocketAddr;
use std::sync::PoisonError;

use gms_api::convert::LocalState;
use gms_core::event::{Event, JoinRefusal};

use super::{Archive, unix_seconds};

/// For how many seconds status names a refused joiner. One that a supervisor restarts is refused anew.
const NAMED_FOR: u64 = 600;

#[derive(Debug, Default)]
pub(super) struct Refusals {
    own: Option<JoinRefusal>,
    /// The address of a joiner that has given up, the reason, and the Unix time in seconds.
    dealt: Option<(SocketAddr, JoinRefusal, u64)>,
}

impl Archive {
    pub(crate) fn follow_refusals(&self, event: &Event) {
        let refusals = &mut self.memory.lock().unwrap_or_else(PoisonError::into_inner).refusals;
        match event {
            Event::Waiting { refusal, .. } => refusals.own.clone_from(refusal),
            Event::JoinerRefused { address, reason, .. } if !reason.is_retriable() => {
                refusals.dealt = Some((*address, reason.clone(), unix_seconds()));
            }
            Event::ViewInstalled(change) => {
                refusals.own = None;
                refusals.dealt.take_if(|(at, ..)| change.view.records().any(|it| it.endpoint.addr == *at));
            }
            _ => {}
        }
    }

    pub(crate) fn add_refusals(&self, local: &mut LocalState) {
        let refusals = &self.memory.lock().unwrap_or_else(PoisonError::into_inner).refusals;
        local.refusal.clone_from(&refusals.own);
        if let Some((at, why, since)) = &refusals.dealt
            && unix_seconds().saturating_sub(*since) < NAMED_FOR
        {
            local.add_refused(*at, why);
        }
    }
}
