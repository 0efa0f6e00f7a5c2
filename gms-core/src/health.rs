//! The health monitor: finds dead members, without removing members that are only slow.
//!
//! A few members are *voters*, and one voter is the *coordinator*, which proposes the next
//! [view](crate::view). T is the member timeout, 5 s by default.
//!
//! # How a death is found
//!
//! 1. **Ring** ([`ring`]). The view's order forms a ring. Each member watches the next member
//!    that it does not suspect.
//! 2. **Heartbeat** ([`heartbeat`]). Members send each other heartbeats, by default every T/5.
//!    Other first-hand messages count as signs of life too, but hearsay never does.
//! 3. **Heartbeat request** ([`heartbeat_request`]). After T of silence, the watcher asks the
//!    member directly, four times within T/4. Any sign of life ends this check.
//! 4. **Accusation** ([`accusation`]). If the member stays silent, the watcher sends an accusation
//!    to the voters, and moves on along the ring. The suspect gets the accusation too, and can
//!    respond.
//! 5. **Final check** ([`final_check`]). The coordinator sends its own heartbeat requests, opens a
//!    connection to the suspect, and asks two other members to do the same. The verdict is
//!    `alive`, `gone` (the process has ended) or `silent` (no sign of life for 1.25 T).
//! 6. **Removal** ([`removal`]). After `gone` or `silent`, the coordinator proposes a view without
//!    the member. A majority of the voters decides it by Paxos, in [`crate::membership`].
//!
//! # Shortcuts
//!
//! A crash does not wait for T. The watcher holds a connection to the watched member, which the
//! kernel closes when that process dies. If a new connection is refused, the watcher goes straight
//! to step 4, and the removal takes milliseconds ([`crash_signals`]).
//!
//! The coordinator receives every member's heartbeats, so it starts step 5 after T of silence even
//! without an accusation. If the coordinator itself is the suspect, the next voter runs the check.
//!
//! An application need not wait for any of this: [`early_warning`] reports a quiet member after 0.3 T.
//!
//! # When the observer is at fault
//!
//! A member that was paused does not count that time as its peers' silence ([`pause`]). A member
//! that no majority hears is *isolated* ([`isolation`]). It accuses no member, and it loses its
//! [`lease`], the right to act, before the others can remove it for silence.
//!
//! # The code
//!
//! [`Health`] connects the steps, and [`peers`] holds their state. [`checker`] manages the
//! running final checks, and [`verification`] is the helpers' side of one. None of them does I/O.

mod accusation;
mod checker;
mod clearing;
mod crash_signals;
pub(crate) mod early_warning;
mod final_check;
mod head_start;
pub(crate) mod heartbeat;
mod heartbeat_request;
pub(crate) mod isolation;
pub(crate) mod lease;
mod link_watch;
mod monitor;
pub(crate) mod pause;
mod peers;
pub(crate) mod quorum_state;
pub(crate) mod quorum_watch;
mod received_accusations;
mod removal;
mod ring;
mod verdict;
mod verification;

pub(crate) use monitor::Health;
pub(crate) use verdict::VerdictInForce;

#[cfg(test)]
mod testing;
