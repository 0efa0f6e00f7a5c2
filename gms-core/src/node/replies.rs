//! Tells the driver what the answers at `--join` show about addresses, for fixed seeds and replicas alike.

use std::net::SocketAddr;

use crate::diagnosis::outsider::JoinReply;
use crate::io::Input;
use crate::member::canonical;
use crate::message::{Datagram, DatagramBody, Frame, FrameBody};
use crate::time::Timestamp;

use super::{Node, Phase};

impl Node {
    /// Returns the coordinator's address, if `input` shows a working cluster that this process may join.
    pub(crate) fn entrance_in(&self, input: &Input) -> Option<SocketAddr> {
        let info = match input {
            Input::Datagram { datagram: Datagram { body: DatagramBody::Coordinator(info), .. }, .. } => {
                &**info
            }
            Input::Frame { frame: Frame { body: FrameBody::Coordinator(info), .. }, .. } => info,
            _ => return None,
        };
        let membership = info.membership.as_ref().filter(|it| !it.isolated)?;
        let is_other = self.view().is_none_or(|view| view.cluster() != membership.cluster);
        (is_other && info.cluster_name == self.config.cluster_name)
            .then(|| canonical(membership.endpoint.addr))
    }

    /// Returns each address of `--join`, and who answers there.
    pub(crate) fn replies(&self, now: Timestamp) -> Vec<(SocketAddr, JoinReply<'_>)> {
        let table = match &self.phase {
            Phase::Joining(joining) => &joining.joiner.seeds,
            Phase::InView(member) => &member.seeds,
            Phase::Stopped(..) => return Vec::new(),
        };
        let Some(replica) = self.replica.as_ref().filter(|_| table.list().has_personal_seat()) else {
            return table.replies(now);
        };
        let discovery = &replica.discovery;
        let misfits = discovery.misfits();
        let reply = |addr: &SocketAddr| match discovery.response_at(addr) {
            _ if discovery.is_own(addr) => JoinReply::ThisProcess,
            _ if misfits.iter().any(|(at, _)| at == addr) => JoinReply::Misfit,
            Some(response) => JoinReply::Peer(&response.info),
            None => JoinReply::Nobody,
        };
        discovery.listed().iter().map(|addr| (*addr, reply(addr))).collect()
    }
}
