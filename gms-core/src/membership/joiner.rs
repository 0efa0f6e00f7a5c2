//! The identity, configuration and knowledge of a process that is not yet in a cluster.
//!
//! Joining an existing cluster and bootstrapping a new one both use this state.

use std::net::SocketAddr;

use crate::config::{Timing, TimingOverrides};
use crate::io::FrameToken;
use crate::io::outbox::Outbox;
use crate::member::{Member, MemberId};
use crate::message::{Asked, ClusterInfo, FrameBody};
use crate::seeds::SeedList;
use crate::time::{Timestamp, WallClock};

use super::past::Past;
use super::seed_table::SeedTable;

/// A process that is looking for a cluster.
#[derive(Clone, Debug)]
pub(crate) struct Joiner {
    pub(crate) me: Member,
    pub(crate) cluster_name: String,
    pub(crate) overrides: TimingOverrides,
    pub(crate) timing: Timing,
    /// What it remembers from earlier clusters, such as the largest fencing token.
    pub(crate) past: Past,
    pub(crate) clock: WallClock,
    /// The seeds (the configured addresses of the voters) and their last responses.
    pub(crate) seeds: SeedTable,
}

impl Joiner {
    /// Returns the state to carry over if this process starts again under a new id.
    pub(crate) fn past(&self) -> Past {
        let token = self.past.token.max(self.seeds.largest_token());
        Past { token, seeds: Some(self.seeds.list().clone()), ..self.past.clone() }
    }

    /// Builds the response to a discovery request from a process with the list `asker`. It names no cluster.
    pub(crate) fn describe(&self, now: Timestamp, asked: Asked, asker: &SeedList) -> ClusterInfo {
        let mut response = ClusterInfo {
            token: self.past.token.max(self.seeds.largest_token()),
            unix_us: self.clock.unix_us(now),
            lease_left: self.past.leases_end.since(now),
            ..self.seeds.describe(asked, None)
        };
        self.seeds.show_rivals(&mut response, asker);
        response
    }

    /// Sends `recipient` a join request that gives `seeds` as our seed list.
    pub(super) fn send_join(
        &self,
        to: SocketAddr,
        recipient: MemberId,
        seeds: SeedList,
        out: &mut Outbox,
    ) -> FrameToken {
        let (cluster_name, member) = (self.cluster_name.clone(), Box::new(self.me.clone()));
        let timing = self.overrides.clone();
        let body = FrameBody::Join { cluster_name, member, timing, seeds };
        out.frame_to(to, recipient.short(), body)
    }
}
