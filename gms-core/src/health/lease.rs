//! The lease: this member's time-limited right to act for the cluster, such as to run a job.
//!
//! The caller computes from the voters' acks how long the member may act. This module extends the
//! lease to that time, and emits an event when a lease starts or ends. An expired lease never
//! resumes, because the application may already have stopped its work. Later acks start a new one.

use crate::event::{Event, LeaseStatus};
use crate::io::outbox::Outbox;
use crate::model::token::Token;
use crate::time::Timestamp;

/// Starts, extends and ends leases.
#[derive(Debug, Default)]
pub(crate) struct Leases {
    current: Option<LeaseStatus>,
    last_number: u64,
}

impl Leases {
    /// The lease in force.
    pub(crate) fn current(&self, now: Timestamp) -> Option<LeaseStatus> {
        self.current.filter(|lease| lease.until > now)
    }

    /// Sets the lease's end to `until`. A new lease gets `token`, the current view's fencing token.
    pub(crate) fn update(&mut self, now: Timestamp, until: Timestamp, token: Token, out: &mut Outbox) {
        if let Some(lease) = &mut self.current {
            planted!(LeaseResumes => if until > now { lease.until = until; return; });
            if lease.until > now && until > now {
                lease.until = until;
                return;
            }
            out.event(Event::LeaseEnded { token: lease.token });
            self.current = None;
        }
        if until > now {
            self.last_number += 1;
            self.current = Some(LeaseStatus { number: self.last_number, token, until });
            out.event(Event::LeaseStarted { token });
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::*;

    use super::*;

    #[test]
    fn a_lease_that_has_ended_never_comes_back() {
        let at = Timestamp::from_millis;
        let (mut leases, mut out) = (Leases::default(), Outbox::default());
        leases.update(at(1), at(10), Token(7), &mut out);
        leases.update(at(5), at(20), Token(8), &mut out);
        let first = leases.current(at(19)).unwrap();
        assert_eq!((first.number, first.token), (1, Token(7)), "it goes on through views");
        assert_eq!(leases.current(at(20)), None);
        leases.update(at(21), at(40), Token(8), &mut out);
        let second = leases.current(at(21)).unwrap();
        assert_eq!((second.number, second.token), (2, Token(8)));
        let started = |token| Action::Output(Output::Event(Event::LeaseStarted { token }));
        let ended = Action::Output(Output::Event(Event::LeaseEnded { token: Token(7) }));
        assert_eq!(out.drain(), [started(Token(7)), ended, started(Token(8))]);
    }
}
