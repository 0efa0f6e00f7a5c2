//! Membership: how views come about. Joining, founding, agreement, fencing, leaving; each a small pure machine.

pub(crate) mod acceptor;
pub(crate) mod admission;
pub(crate) mod agreement;
pub(crate) mod catch_up;
pub(crate) mod clock_poll;
pub(crate) mod fence_requests;
pub(crate) mod fence_votes;
pub(crate) mod founding;
pub(crate) mod history;
pub(crate) mod joiner;
pub(crate) mod joining;
pub(crate) mod leaving;
pub(crate) mod letting_go;
pub(crate) mod past;
pub(crate) mod plan;
pub(crate) mod proposer;
pub(crate) mod recovery;
pub(crate) mod requests;
pub(crate) mod seed_change;
pub(crate) mod seed_plan;
pub(crate) mod seed_table;
pub(crate) mod shedding;
pub(crate) mod stored_seeds;
pub(crate) mod succession;
pub(crate) mod unfinished;
pub(crate) mod view_transfer;

#[cfg(test)]
mod agreement_props;
#[cfg(test)]
mod models;
#[cfg(test)]
mod network_tests;
