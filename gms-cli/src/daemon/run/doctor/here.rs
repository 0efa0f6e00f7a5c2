//! `gms doctor`: works out the addresses that a member would use on this host, and checks its port.
//!
//! The doctor often runs beside the member, so a taken port is fine if a member answers there.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use gms_core::address::choose_address;
use gms_core::protocol::message::ClusterInfo;
use gms_core::transport::Transport;

use super::ask::{Heard, is_automatic};
use super::{Finding, Grade, Opened, binding, http, mismatch};
use crate::args::RunArgs;
use crate::exit::Failure;
use crate::network;

/// The member's settings, and where they make it listen.
#[derive(Clone, Copy)]
pub(super) struct Here<'a> {
    pub(super) args: &'a RunArgs,
    pub(super) bind: SocketAddr,
    /// Where the others reach it.
    pub(super) advertised: SocketAddr,
    /// Where it sends from, if this host has that address.
    pub(super) source: Option<IpAddr>,
}

impl<'a> Here<'a> {
    /// Chooses the addresses as a member does that has `found` its seeds' addresses.
    pub(super) async fn new(args: &'a RunArgs, found: &[Option<Vec<SocketAddr>>]) -> Result<Self, Failure> {
        let bind = binding::choose(args).await?;
        let advertise = binding::advertised(args, bind.ip()).await?;
        let seeds = found.iter().flatten().cloned();
        let (advertised, source) = choose_address(bind, advertise, seeds, args.bind.is_none());
        Ok(Self { args, bind, advertised, source })
    }

    /// Opens a transport at `port`, which sends from the member's address.
    pub(super) async fn open(self, port: u16) -> Result<Box<dyn Transport>, Failure> {
        let mut bind = self.bind;
        bind.set_port(port);
        let transport = Opened::open(self.args, bind).await?.into_transport();
        transport.send_from(self.source);
        drop(transport.hand_over_io().map(tokio::spawn));
        Ok(transport)
    }

    /// Opens the member's port, and closes it again.
    pub(super) async fn try_port(self) -> Result<(), Failure> {
        self.open(self.bind.port()).await?.close().await;
        Ok(())
    }

    /// Where this host reaches the member.
    pub(super) fn reachable(self) -> SocketAddr {
        match self.bind.ip() {
            IpAddr::V4(ip) if ip.is_unspecified() => (Ipv4Addr::LOCALHOST, self.bind.port()).into(),
            ip if ip.is_unspecified() => (network::loopback(), self.bind.port()).into(),
            _ => self.bind,
        }
    }

    /// Whether `addr` leads to the member.
    pub(super) fn is_at(self, addr: SocketAddr) -> bool {
        let (ip, port) = (self.bind.ip(), self.bind.port());
        // Many hosts resolve their own name to loopback.
        let is_loopback_alias = addr.ip().is_loopback() && !ip.is_loopback();
        let is_under_wildcard = || ip.is_unspecified() && self.speaks(addr) && network::is_own(addr.ip());
        let is_this_host = addr.ip() == ip || is_loopback_alias || is_under_wildcard();
        addr == self.advertised || (addr.port() == port && is_this_host)
    }

    /// Whether the member's socket speaks the family of `addr`.
    pub(super) fn speaks(self, addr: SocketAddr) -> bool {
        self.bind.ip() == Ipv6Addr::UNSPECIFIED || self.bind.is_ipv4() == addr.is_ipv4()
    }

    /// Judges the port. `taken` is the error from binding it, and `heard` the answer to a probe there.
    pub(super) fn port(self, taken: Option<Failure>, heard: &Heard) -> Finding {
        let Self { args, bind, .. } = self;
        match (taken, &heard.info, mismatch::of_process(args, heard)) {
            (Some(_), Some(info), _) => {
                Finding::ok("port", format!("a member of cluster {} runs at {bind}", info.cluster_name))
            }
            (Some(_), None, Some(mismatch)) => {
                let finding = mismatch::finding(args, false, "port".into(), &mismatch);
                Finding { what: format!("the process at {bind} {}", finding.what), ..finding }
            }
            (Some(failure), None, None) => Finding::failure("port", failure),
            (None, ..) => match http::options(&args.outside).and_then(|_| http::listen(&args.outside)) {
                Ok(_) => Finding::ok("port", format!("{bind} is free")),
                Err(failure) => Finding::failure("port", failure),
            },
        }
    }

    /// How the member that runs here is doing.
    pub(super) fn member(self, info: &ClusterInfo) -> Finding {
        let voters = if is_automatic(&info.seeds) { "voters" } else { "seeds" };
        let next = if is_automatic(&info.seeds) {
            "gms status says what it waits for"
        } else if self.args.join.is_empty() {
            "add its --join to check the seeds"
        } else {
            "start the voters that are down, and follow this report's advice on the others"
        };
        match &info.membership {
            Some(membership) if membership.isolated => {
                let what = format!("is isolated: it has no contact with a majority of the {voters}");
                Finding::new(Grade::Problem, "member", what, next)
            }
            Some(membership) => Finding::ok("member", format!("is in view {}", membership.view.0)),
            None => Finding::new(Grade::Note, "member", "is in no cluster yet", next),
        }
    }
}
