//! Selects the transport of the measured GMS members: UDP with a key, or QUIC with certificates.
//!
//! A [`Carrier`] is a transport that the program `gms` has too. A [`Factory`] opens any transport.

mod credentials;

use std::error::Error;
use std::net::SocketAddr;
use std::pin::Pin;

use gms_core::transport::Transport;
use gms_core::{Builder, EventStream, Gms};
use gms_quic::QuicTransport;
use gms_udp::UdpTransport;
use serde::{Deserialize, Serialize};

use super::Failure;

pub use credentials::{secure_flags, write_credentials};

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
    /// UDP and TCP
    #[default]
    Udp,
    /// QUIC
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

    /// How to open it, with the benchmarks' public credentials.
    pub fn factory(self) -> Factory {
        let bind = if self == Self::Udp { bind_udp } else { bind_quic };
        Factory { name: self.name(), heading: self.text(), bind }
    }

    /// Binds the transport to `addr` and starts a member on it.
    pub async fn start(
        self,
        addr: SocketAddr,
        builder: Builder,
    ) -> Result<(Gms, EventStream), Box<dyn Error>> {
        self.factory().start(addr, builder).await
    }
}

/// A transport that is being opened.
pub type Binding = Pin<Box<dyn Future<Output = Result<Box<dyn Transport>, Box<dyn Error>>>>>;

/// Opens transports of one kind. Criterion can measure any transport that has one.
#[derive(Clone, Copy, Debug)]
pub struct Factory {
    /// The transport's name on the command line, and in the names of criterion's cases.
    pub name: &'static str,
    /// The heading of its column in tables.
    pub heading: &'static str,
    /// Opens it at an address, whose port may be 0. It is called on a Tokio runtime.
    pub bind: fn(SocketAddr) -> Binding,
}

impl Factory {
    /// Returns the one of `known` that has this name.
    pub fn find(known: &[Self], name: &str) -> Result<Self, Failure> {
        known.iter().copied().find(|it| it.name == name).ok_or_else(|| {
            let names = Vec::from_iter(known.iter().map(|it| it.name)).join(", ");
            Failure::Usage(format!("there is no transport {name:?}: use one of {names}"))
        })
    }

    /// Binds the transport to `addr` and starts a member on it.
    pub async fn start(
        self,
        addr: SocketAddr,
        builder: Builder,
    ) -> Result<(Gms, EventStream), Box<dyn Error>> {
        let transport = (self.bind)(addr).await?;
        Ok(builder.start(transport).await?)
    }
}

fn bind_udp(addr: SocketAddr) -> Binding {
    let builder = UdpTransport::builder().keys(credentials::keys());
    Box::pin(async move { Ok(Box::new(builder.bind_addr(addr).await?) as _) })
}

fn bind_quic(addr: SocketAddr) -> Binding {
    Box::pin(async move {
        let builder = QuicTransport::builder(CLUSTER).identity(credentials::identity()?);
        Ok(Box::new(builder.bind_addr(addr).await?) as _)
    })
}

#[cfg(test)]
mod tests {
    use gms_core::transport::Outgoing;

    use super::*;

    const ANY_PORT: &str = "127.0.0.1:0";

    #[tokio::test]
    async fn udp_sends_no_plain_text() {
        let socket = std::net::UdpSocket::bind(ANY_PORT).unwrap();
        socket.set_read_timeout(Some(std::time::Duration::from_secs(30))).unwrap();
        let udp = (Carrier::Udp.factory().bind)(ANY_PORT.parse().unwrap()).await.unwrap();
        let to = socket.local_addr().unwrap();
        udp.send(&mut vec![Outgoing { to, bytes: "heartbeat".into() }]).await.unwrap();
        let mut bytes = [0; 100];
        socket.recv(&mut bytes).unwrap();
        assert!(!String::from_utf8_lossy(&bytes).contains("heartbeat"));
    }

    #[tokio::test]
    async fn quic_checks_certificates() {
        let quic = (Carrier::Quic.factory().bind)(ANY_PORT.parse().unwrap()).await.unwrap();
        assert!(quic.certificate_status().is_some());
    }

    #[test]
    fn an_unknown_name_gets_the_known_ones() {
        let failure = Factory::find(&Carrier::ALL.map(Carrier::factory), "tpc").unwrap_err();
        assert_eq!(failure.to_string(), "there is no transport \"tpc\": use one of udp, quic");
    }
}
