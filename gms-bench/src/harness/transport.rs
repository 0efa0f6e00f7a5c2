//! Selects the transport of the measured GMS members: UDP or QUIC.

use std::net::SocketAddr;

use gms_core::{Builder, EventStream, Gms};
use gms_quic::QuicTransport;
use gms_udp::UdpTransport;
use serde::{Deserialize, Serialize};

/// The name of every measured cluster.
pub const CLUSTER: &str = "bench";

/// A transport of GMS.
#[derive(
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Default,
    Debug,
    Serialize,
    Deserialize,
    clap::ValueEnum,
    strum::IntoStaticStr,
)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum Carrier {
    /// Plain UDP and TCP
    #[default]
    Udp,
    /// QUIC without certificates
    Quic,
    /// QUIC with a TCP connection that detects crashes. That was once optional, so old reports list
    /// it beside `Quic`.
    #[value(hide = true)]
    QuicTcp,
}

impl Carrier {
    /// The transports that are measured, in table order.
    pub const ALL: [Self; 2] = [Self::Udp, Self::Quic];

    /// Its name on the command line.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Its name in tables.
    pub const fn text(self) -> &'static str {
        match self {
            Self::Udp => "UDP",
            Self::Quic => "QUIC",
            Self::QuicTcp => "QUIC, watch TCP",
        }
    }

    /// Binds the transport to `addr` and starts a member on it.
    pub async fn start(
        self,
        addr: SocketAddr,
        builder: Builder,
    ) -> Result<(Gms, EventStream), Box<dyn std::error::Error>> {
        let addr = addr.to_string();
        Ok(match self {
            Self::Udp => builder.start(UdpTransport::bind(&addr).await?).await?,
            Self::Quic | Self::QuicTcp => builder.start(QuicTransport::bind(CLUSTER, &addr).await?).await?,
        })
    }
}
