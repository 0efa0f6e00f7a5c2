//! The state that all HTTP handlers share ([`App`]), and each listener's write access and resource limits.

mod survey;

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use gms_core::CommandError;
use gms_core::engine::roles::CLAIMS_MAX;
use gms_core::event::{Status, Warning};
use gms_net::accounts::Accounts;
use tokio::sync::{oneshot, watch};

use crate::archive::Archive;
use crate::backlog::Backlog;
use crate::claims::{Claims, Proofs, open_files_max};
use crate::control::Control;
use crate::lookups::Lookups;
use crate::problem::Problem;
use crate::runs::RunKeeper;
use crate::secret::Secret;
use crate::tls::Identity;
pub(crate) use survey::{Age, Surveys};

/// The largest request body: a reason is a sentence.
pub(crate) const BODY_BYTES_MAX: usize = 16 << 10;
/// The limit for the few large bodies: a client's list of all shards that it owns, or a run's output.
pub(crate) const TURNS_BYTES_MAX: usize = 1 << 20;
/// How long the protocol's loop may take to answer.
const LOOP_ANSWERS_IN: Duration = Duration::from_secs(2);

/// One member, as all listeners serve it.
pub(crate) struct App {
    pub(crate) control: Arc<dyn Control>,
    pub(crate) lookups: Lookups,
    pub(crate) cluster: String,
    pub(crate) backlog: Backlog,
    pub(crate) archive: Archive,
    pub(crate) runs: RunKeeper,
    pub(crate) surveys: Surveys,
    pub(crate) claims: Claims,
    pub(crate) proofs: Proofs,
    pub(crate) extras: Extras,
    /// The certificate, once a listener serves one.
    pub(crate) https: OnceLock<Identity>,
    /// Dropping this ends the thread that records events, if there is one.
    pub(crate) _recording: Option<oneshot::Sender<()>>,
}

impl App {
    pub(crate) async fn status(&self) -> Result<Status, Problem> {
        let control = Arc::clone(&self.control);
        in_time(self.lookups.run(async move { control.status().await })).await
    }

    pub(crate) async fn pool_status(&self, service: &str) -> Result<Status, Problem> {
        let control = Arc::clone(&self.control);
        let service = service.to_owned();
        in_time(self.lookups.run(async move { control.pool_status(service).await })).await
    }

    pub(crate) async fn warnings(&self) -> Result<Vec<Warning>, Problem> {
        let control = Arc::clone(&self.control);
        in_time(self.lookups.run(async move { control.warnings().await })).await
    }
}

/// Waits for the protocol's loop, with a timeout.
pub(crate) async fn in_time<T>(asked: impl Future<Output = Result<T, CommandError>>) -> Result<T, Problem> {
    Ok(tokio::time::timeout(LOOP_ANSWERS_IN, asked).await.map_err(|_| Problem::stuck())??)
}

/// What only `gms run` knows of its member.
#[derive(Debug, Default)]
pub struct Extras {
    /// Its flags.
    pub config: Option<gms_api::Config>,
    /// Its cluster keys, if its transport has any.
    pub keys: Option<Box<dyn KeySource>>,
    /// Its operators, and the users of its host.
    pub accounts: Accounts,
    /// Whether it watches the port in its tags.
    pub watches_port: bool,
    /// What it adds to the view.
    pub remarks: Option<watch::Receiver<Remarks>>,
}

/// The warnings and notes that the program `gms` adds to its member's, such as a failed reload.
#[derive(Clone, Debug, Default)]
pub struct Remarks {
    /// What needs an operator.
    pub warnings: Vec<gms_api::Warning>,
    /// What is worth knowing.
    pub notes: Vec<gms_api::Warning>,
    /// Whether a reload has begun, and may still change the services.
    pub is_reloading: bool,
    /// The services whose checks fail now, whether or not a view shows that. Each has a report, which may hold secrets.
    pub failing: Vec<(String, String)>,
}

/// Tells which cluster keys a transport uses, by their fingerprints.
pub trait KeySource: std::fmt::Debug + Send + Sync {
    /// The keys that it accepts. It sends with the first.
    fn own(&self) -> Vec<String>;
    /// The key under which it last heard each address.
    fn heard(&self) -> Vec<(SocketAddr, String)>;
}

/// What the clients of one listener may do.
#[derive(Clone)]
pub(crate) struct Access {
    pub(crate) writes: Writes,
    /// Its holders are operators, also where writes don't need it. A client that fails over must keep its
    /// rights.
    pub(crate) secret: Option<Secret>,
    /// Whether the listener is on loopback.
    pub(crate) is_local: bool,
    /// Its port, unless the routes are mounted in another server.
    pub(crate) port: Option<u16>,
}

impl Access {
    /// An unknown address counts as public.
    pub(crate) fn new(addr: Option<SocketAddr>, secret: Option<Secret>) -> Self {
        let is_local = addr.is_some_and(|addr| addr.ip().to_canonical().is_loopback());
        let without = if is_local { Writes::Anyone } else { Writes::Nobody };
        Self {
            writes: secret.clone().map_or(without, Writes::Bearer),
            secret,
            is_local,
            port: addr.map(|addr| addr.port()),
        }
    }
}

/// Who may write at all. Of these, only operators give commands.
///
/// A secret or an address beyond loopback also stops root. Such a port may be behind a relay that runs as root,
/// such as the forwarder of a container's port.
#[derive(Clone, Debug)]
pub(crate) enum Writes {
    /// Every program that reaches the listener.
    Anyone,
    /// Clients that send this secret.
    Bearer(Secret),
    Nobody,
}

/// What the clients of one listener may use up.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    /// Connections at once. One more closes the least useful one.
    pub(crate) connections: usize,
    /// How many of them may have shown neither the secret nor the id of a claim.
    pub(crate) strangers: usize,
    /// Readers of events at once: few enough that they never fill the connections.
    pub(crate) event_readers: usize,
    /// How long a request's head, its body, and the wait for the next one may take each.
    pub(crate) request_takes: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self { connections: 128, strangers: 256, event_readers: 64, request_takes: Duration::from_secs(5) }
    }
}

impl Limits {
    /// Sizes the limits. Each *claim*, a client's request for a job or lock, may need a connection. A
    /// listener gets at most a quarter of the file limit, so two of them and the watched clients leave a
    /// quarter free.
    pub(crate) fn of(access: &Access) -> Self {
        let usual = Self::default();
        let wanted = if matches!(access.writes, Writes::Nobody) { usual.strangers } else { CLAIMS_MAX };
        let is_public = !access.is_local && !matches!(access.writes, Writes::Anyone);
        let strangers = if is_public { usual.strangers } else { wanted };
        Self { strangers, connections: (open_files_max() / 4).clamp(usual.connections, wanted), ..usual }
    }
}
