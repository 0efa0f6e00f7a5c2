//! The membership systems that are compared, and the command line that starts a member of each.
//!
//! GMS runs with various settings, and the other systems (*peers*) with their documented defaults.
//! A library runs inside a *driver*, a small program from `testing/peers`.
//!
//! T is the member timeout of GMS: how long a member may be silent before it is checked.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Carrier, Failure};

/// The default T, which is left out of names in tables.
const DEFAULT_TIMEOUT_MS: u64 = 5_000;

/// Serf's key: 32 bytes in Base64. It need not be secret, because only its cost is measured.
const SERF_KEY: &str = "Z21zLWJlbmNoIGtleSBmb3Igc2VyZidzIGFnZW50cy4=";

/// The settings of a GMS member.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Tuning {
    /// The transport.
    #[serde(default)]
    pub carrier: Carrier,
    /// T, in milliseconds.
    pub member_timeout_ms: u64,
    /// The heartbeat interval in milliseconds. The default is T/5.
    pub heartbeat_interval_ms: Option<u64>,
    /// How many predecessors in the ring of members get a member's heartbeats, besides the voters.
    /// The default is `auto`, which means all members in a small cluster.
    pub recipients: Option<u16>,
}

impl Tuning {
    /// The defaults at this T, over UDP.
    pub fn at(member_timeout: Duration) -> Self {
        Self {
            carrier: Carrier::Udp,
            member_timeout_ms: millis(member_timeout),
            heartbeat_interval_ms: None,
            recipients: None,
        }
    }

    /// Returns these settings with another transport.
    #[must_use]
    pub const fn over(self, carrier: Carrier) -> Self {
        Self { carrier, ..self }
    }

    /// The settings with the least traffic allowed at this T: an interval of T/2, and the fewest
    /// recipients.
    pub fn lean(member_timeout: Duration) -> Self {
        let interval = millis(member_timeout) / 2;
        Self { heartbeat_interval_ms: Some(interval), recipients: Some(1), ..Self::at(member_timeout) }
    }

    /// Returns `name`, followed by what differs from the defaults.
    pub fn label(&self, name: &str) -> String {
        let text = self.text();
        if text.is_empty() { name.into() } else { format!("{name} ({text})") }
    }

    /// Describes what differs from the defaults, such as `QUIC` or
    /// `T 2 s, interval 1 s, recipients 1`.
    pub fn text(&self) -> String {
        let seconds = |ms: u64| format!("{} s", ms as f64 / 1000.0);
        let mut parts = Vec::new();
        if self.carrier != Carrier::default() {
            parts.push(self.carrier.text().to_owned());
        }
        if self.member_timeout_ms != DEFAULT_TIMEOUT_MS {
            parts.push(format!("T {}", seconds(self.member_timeout_ms)));
        }
        if let Some(ms) = self.heartbeat_interval_ms {
            parts.push(format!("interval {}", seconds(ms)));
        }
        if let Some(recipients) = self.recipients {
            parts.push(format!("recipients {recipients}"));
        }
        parts.join(", ")
    }
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// The other systems.
#[derive(
    Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize, strum::IntoStaticStr,
)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "kebab-case")]
pub enum Peer {
    /// The crate `foca`, `Config::new_lan`.
    Foca,
    /// The crate `chitchat`, gossip each second.
    Chitchat,
    /// The crate `memberlist`, `Options::lan`, over UDP and TCP.
    Memberlist,
    /// The program `serf`, profile `lan`, with a key.
    Serf,
}

impl Peer {
    /// All of them.
    pub const ALL: [Self; 4] = [Self::Foca, Self::Chitchat, Self::Memberlist, Self::Serf];

    /// Its name.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Whether it encrypts its traffic here. foca and chitchat can't, and memberlist's driver leaves
    /// that optional feature off.
    pub const fn encrypts(self) -> bool {
        matches!(self, Self::Serf)
    }
}

/// A system under test, with its settings.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum System {
    /// The library of GMS.
    Gms(Tuning),
    /// The program `gms run`. Of the settings, it takes the transport and T.
    Program(Tuning),
    /// Another system.
    Peer(Peer),
}

impl System {
    /// Its name in tables. For GMS, this includes any setting that differs from the defaults.
    pub fn name(&self) -> String {
        match self {
            Self::Peer(peer) => peer.name().to_owned(),
            Self::Gms(tuning) => tuning.label("gms"),
            Self::Program(tuning) => tuning.label("gms run"),
        }
    }

    /// The heartbeat interval, if it is GMS.
    pub fn gms_interval(&self) -> Option<Duration> {
        let (Self::Gms(tuning) | Self::Program(tuning)) = self else { return None };
        Some(Duration::from_millis(tuning.heartbeat_interval_ms.unwrap_or(tuning.member_timeout_ms / 5)))
    }

    /// Whether its members get a key or certificates.
    pub const fn encrypts(&self) -> bool {
        match self {
            Self::Gms(_) | Self::Program(_) => true,
            Self::Peer(peer) => peer.encrypts(),
        }
    }

    /// Whether it is GMS.
    pub const fn is_gms(&self) -> bool {
        matches!(self, Self::Gms(_) | Self::Program(_))
    }
}

/// Extra settings that some fault scenarios need a member to start with.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Burden {
    /// Bytes to allocate, only to make the process large. Serf does not support this.
    pub ballast: usize,
    /// How long it may hang before its sentinel, a helper process, kills it. Only GMS has one.
    pub hang_timeout: Option<Duration>,
}

/// The paths of the programs that run members.
#[derive(Clone, Debug)]
pub struct Tools {
    /// `gms-bench` itself.
    pub bench: PathBuf,
    /// Where the drivers of the other crates are.
    pub drivers: Option<PathBuf>,
}

impl Tools {
    /// Returns the command line of one member of `system`. Without `seeds`, it starts a new
    /// cluster.
    ///
    /// # Errors
    ///
    /// The system's driver was not built.
    pub fn member(
        &self,
        system: &System,
        burden: Burden,
        me: SocketAddr,
        name: &str,
        size: usize,
        seeds: &[SocketAddr],
    ) -> Result<Vec<OsString>, Failure> {
        let seeds = seeds.iter().map(ToString::to_string);
        let driver_args = [me.to_string(), size.to_string(), burden.ballast.to_string()].map(OsString::from);
        let mut words: Vec<OsString> = match system {
            // Ballast and hang timeouts need the sentinel, which the small driver lacks.
            System::Gms(tuning)
                if burden == Burden::default()
                    && let Some(driver) = self.plain_driver(tuning.carrier) =>
            {
                let recipients = tuning.recipients.map(u64::from);
                let settings = [Some(tuning.member_timeout_ms), tuning.heartbeat_interval_ms, recipients];
                let settings = settings.map(|it| it.map_or_else(|| "-".into(), |it| it.to_string().into()));
                [driver.into()].into_iter().chain(settings).chain(driver_args).collect()
            }
            System::Gms(tuning) => {
                let mut words: Vec<OsString> =
                    vec![self.bench.clone().into(), "member".into(), "--warnings".into()];
                words.extend([me.to_string().into(), "--transport".into(), tuning.carrier.name().into()]);
                words.push("--member-timeout".into());
                words.push(format!("{}ms", tuning.member_timeout_ms).into());
                words.extend(["--ballast".into(), burden.ballast.to_string().into()]);
                if let Some(time) = burden.hang_timeout {
                    words.extend(["--hang-timeout".into(), format!("{}ms", time.as_millis()).into()]);
                }
                if let Some(ms) = tuning.heartbeat_interval_ms {
                    words.extend([OsString::from("--heartbeat-interval"), format!("{ms}ms").into()]);
                }
                if let Some(recipients) = tuning.recipients {
                    words.extend([OsString::from("--heartbeat-recipients"), recipients.to_string().into()]);
                }
                words
            }
            System::Program(_) => return Err(Failure::fault("gms run has no driver: start it from --gms")),
            System::Peer(Peer::Serf) => return Ok(serf(me, name, seeds)),
            System::Peer(peer) => {
                let drivers = self.drivers.as_ref().ok_or_else(|| {
                    Failure::fault(format!("there is no driver of {}: it was not built", peer.name()))
                })?;
                [drivers.join(peer.name()).into()].into_iter().chain(driver_args).collect()
            }
        };
        words.extend(seeds.map(OsString::from));
        Ok(words)
    }

    /// The small program that embeds GMS as the other drivers embed their crates, if it is built.
    pub fn plain_driver(&self, carrier: Carrier) -> Option<PathBuf> {
        Some(self.drivers.as_ref()?.join(format!("gms-{}", carrier.name()))).filter(|path| path.exists())
    }
}

/// Returns the command line of a serf agent. Serf has no driver, so its log supplies its member
/// list.
fn serf(me: SocketAddr, name: &str, seeds: impl Iterator<Item = String>) -> Vec<OsString> {
    let words =
        ["serf", "agent", "-profile", "lan", "-log-level", "info", "-encrypt", SERF_KEY, "-node", name];
    let mut words: Vec<OsString> = words.into_iter().map(OsString::from).collect();
    let rpc = SocketAddr::new(me.ip(), me.port() + 10_000);
    words.extend(["-bind".into(), me.to_string().into(), "-rpc-addr".into(), rpc.to_string().into()]);
    words.extend(seeds.flat_map(|seed| [OsString::from("-retry-join"), seed.into()]));
    words
}
