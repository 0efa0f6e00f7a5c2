//! [`Builder`] collects and validates a member's settings, opens its files, and starts its thread.
//!
//! The *seeds* are both the addresses through which members join and the cluster's voting members.
//! The thread runs the *driver*, the member's event loop.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::config::{self, Config, ConfigError, TimingOverrides};
use crate::diagnosis::{Advice, DefaultDirReport, founding};
use crate::engine::Setup;
use crate::member::checks::CheckResult;
use crate::member::services::{NamedService, first_tags};
use crate::member::{Endpoint, MemberId, RecordFault, is_name, tags};
use crate::membership::replicas::{ReplicaSetup, Reunite, VOTERS_DEFAULT, VOTERS_MAX, members_only_name};
use crate::model::token::Token;
use crate::runtime::address::advertise::{self, Advertise};
use crate::runtime::address::host_name::{FollowedName, HostName};
use crate::runtime::address::network::Network;
use crate::runtime::address::resolve::{self, LocalAddresses, Lookup, Resolver};
use crate::runtime::alarm;
use crate::runtime::drain_file::{self, DrainFile};
use crate::runtime::driver::{Driver, random};
use crate::runtime::errors::StartError;
use crate::runtime::handle::Gms;
use crate::runtime::roles::token_file::TokenFile;
use crate::runtime::state_dir::default::{self, DefaultDir};
use crate::runtime::state_dir::{self, Opener, StateDir};
use crate::runtime::streams::events::{CAPACITY_DEFAULT, EventStream};
use crate::runtime::trace::{TraceSink, Tracer};
use crate::seeds::founders::Founders;
use crate::seeds::join::{Join, parse_join};
use crate::seeds::{SeedList, SeedName};
use crate::transport::Transport;

/// How long to wait for the transport to close after the event loop has panicked.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// The longest lag of trusted DNS. Each start of a cluster waits that long.
const DNS_LAG_MAX: Duration = Duration::from_hours(1);
/// A placeholder for the member's address until the transport is known.
const NOWHERE: Endpoint = Endpoint::single(SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 1));

/// Configures and starts a member.
///
/// Create one with [`Gms::builder`], name the seeds with [`join`](Self::join), and call
/// [`start`](Self::start). The [crate documentation](crate) has an example.
#[derive(Debug)]
#[must_use = "a member runs once it is started"]
pub struct Builder {
    setup: Setup,
    seeds: Vec<String>,
    services: Vec<NamedService>,
    seat: Option<String>,
    voters: Option<u8>,
    trust_dns: Option<Duration>,
    reunite: Option<Reunite>,
    members_only: bool,
    member_timeout: Option<Duration>,
    state_dir: Option<PathBuf>,
    durable_schedules: Option<bool>,
    /// The folder for default directories.
    state_home: Option<PathBuf>,
    state_label: Option<String>,
    token_file: Option<PathBuf>,
    advertise: Option<Advertise>,
    network: Option<Network>,
    host_name: Option<HostName>,
    prefers_ipv4: bool,
    raises_seed_priority: bool,
    event_capacity: usize,
    trace: Tracer,
}

impl Gms {
    /// Creates a builder for a member of the named cluster.
    pub fn builder(cluster: impl Into<String>) -> Builder {
        Builder::new(cluster.into())
    }
}

impl Builder {
    fn new(cluster: String) -> Self {
        Self {
            setup: Setup::new(Config::new(cluster), NOWHERE),
            seeds: Vec::new(),
            services: Vec::new(),
            seat: None,
            voters: None,
            trust_dns: None,
            reunite: None,
            members_only: false,
            member_timeout: None,
            state_dir: None,
            durable_schedules: None,
            state_home: None,
            state_label: None,
            token_file: None,
            advertise: None,
            network: None,
            host_name: None,
            prefers_ipv4: false,
            raises_seed_priority: false,
            event_capacity: CAPACITY_DEFAULT,
            trace: Tracer::default(),
        }
    }

    /// Sets the member's name, which must be unique among running members.
    ///
    /// Defaults to `member-` followed by the start of its id.
    pub fn name(mut self, name: impl Into<String>) -> Self {
        self.setup.name = Some(name.into());
        self
    }

    /// Adds seeds, each as `HOST:PORT`, `IP:PORT` or `[IPV6]:PORT`. The port defaults to 7790.
    /// One entry may list several with commas, as `--join` does.
    ///
    /// Give every member the same list, of three or five seeds. The first start needs all of them, and
    /// then the cluster works while a majority does. Beyond loopback, a member without seeds, or
    /// with one or two, starts a cluster only if [`voters`](Self::voters) confirms that number.
    ///
    /// With `any:` before the first entry, as in `any:web`, the member is a *replica*. The entries
    /// then only lead to other replicas, and the cluster chooses its [voters](Self::voters). It
    /// starts after [`Gms::bootstrap`], or by itself with [`trust_dns`](Self::trust_dns).
    pub fn join<S: Into<String>>(mut self, seeds: impl IntoIterator<Item = S>) -> Self {
        self.seeds.extend(seeds.into_iter().map(Into::into));
        self
    }

    /// Adds seeds like [`join`](Self::join), each as a [`SocketAddr`].
    pub fn join_addrs(self, seeds: impl IntoIterator<Item = SocketAddr>) -> Self {
        self.join(seeds.into_iter().map(|seed| seed.to_string()))
    }

    /// Lets a member without a state directory keep its state below `folder`, if that is possible.
    pub fn state_home(mut self, folder: PathBuf) -> Self {
        self.state_home = Some(folder);
        self
    }

    /// Tells members beyond loopback apart that have one [`state_home`](Self::state_home), cluster, name and list of seeds.
    pub fn state_label(mut self, label: String) -> Self {
        self.state_label = Some(label);
        self
    }

    /// Sets how many voters a cluster of [replicas](Self::join) keeps: 1, 3, 5 or 7. Defaults to 3.
    ///
    /// The largest value among the members holds. With 0, this member never votes, which suits one
    /// that may get a seed's former address. With fixed seeds, 1 or 2 says that there are no more.
    pub const fn voters(mut self, voters: u8) -> Self {
        self.voters = Some(voters);
        self
    }

    /// Lets [replicas](Self::join) start a cluster without [`Gms::bootstrap`]. Set it on all of them.
    ///
    /// You vouch that each DNS answer lists all replicas, as they were at most `lag` ago (up to an
    /// hour). **If DNS omits a running majority that new replicas can't reach, two clusters act.**
    pub const fn trust_dns(mut self, lag: Duration) -> Self {
        self.trust_dns = Some(lag);
        self
    }

    /// Sets when two clusters of [replicas](Self::join) that meet become one. Give all the same value.
    ///
    /// Defaults to [`Reunite::Auto`], or with [`members_only`](Self::members_only) to [`Reunite::Always`].
    pub const fn reunite(mut self, when: Reunite) -> Self {
        self.reunite = Some(when);
        self
    }

    /// Makes [replicas](Self::join) keep only a member list. Their cluster starts by itself, and
    /// heals after any loss. Each side of a partition has its own list.
    ///
    /// So roles, shards and locks fail, and no [lease](Gms::lease) is valid. The member keeps only drains in
    /// its [state directory](Self::state_dir), and never joins members without this setting.
    /// Choose a cluster name that no other site with your key has.
    ///
    /// # Examples
    ///
    /// ```
    /// # async fn run(transport: impl gms_core::Transport) -> Result<(), gms_core::StartError> {
    /// let builder = gms_core::Gms::builder("shop").join(["any:web"]).members_only(true);
    /// let (gms, _events) = builder.start(transport).await?;
    /// let changes = gms.watch_members().keep_last();
    /// # Ok(())
    /// # }
    /// ```
    pub const fn members_only(mut self, only: bool) -> Self {
        self.members_only = only;
        self
    }

    /// Sets how long a member may be silent before the others check it.
    ///
    /// Defaults to the cluster's value, or to 5 s in a new cluster. A cluster rejects a member that
    /// sets a different value, unless it is [members-only](Self::members_only). This overrides the
    /// value in [`Builder::timing`].
    pub const fn member_timeout(mut self, timeout: Duration) -> Self {
        self.member_timeout = Some(timeout);
        self
    }

    /// Overrides individual timing values.
    ///
    /// The others come from the cluster, or derive from the member timeout.
    pub fn timing(mut self, timing: TimingOverrides) -> Self {
        self.setup.config.timing = timing;
        self
    }

    /// Adds a tag that other members can read in the view.
    ///
    /// The start fails if a key has two values, or if a filter would read the tag as several, like `a=1,b=2`.
    pub fn tag(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.setup.tags.push((key.into(), value.into()));
        self
    }

    /// Keeps this member from [serving](Gms::watch_serving) until you report a pass with
    /// [`Gms::set_health`]. That takes one of its tags.
    pub fn reports_health(mut self) -> Self {
        self.setup.tags.extend(CheckResult::Unchecked.tags());
        self
    }

    /// Adds a service of this host. [`Gms::watch_serving`] finds it by the tag `service`.
    ///
    /// Each has its own health and drain. The member's [health](Gms::set_health) counts too, unless it has the tag `service`.
    /// A member has at most [`SERVICES_MAX`](crate::member::SERVICES_MAX), which take one of its tags for every three to ten.
    ///
    /// ```
    /// use gms_core::{Gms, NamedService};
    ///
    /// let builder = Gms::builder("shop")
    ///     .service(NamedService::new("web").port(8080).reports_health())
    ///     .service(NamedService::new("metrics").port(9100));
    /// ```
    pub fn service(mut self, service: NamedService) -> Self {
        self.services.push(service);
        self
    }

    /// Names this member's vote: the entry of the seed list that leads to it.
    ///
    /// A seed needs this only if it can't reach itself under that name, as behind NAT.
    ///
    /// The entry must be in the list, with one exception for members that share their settings. With
    /// a [state directory](Self::state_dir), a member may name a host after itself, such as
    /// `gms-3.gms` for the member `gms-3`. It then has no vote until that entry is added.
    pub fn seat(mut self, name: impl Into<String>) -> Self {
        self.seat = Some(name.into());
        self
    }

    /// Names this member's entry of the seed list like [`seat`](Self::seat), as a [`SocketAddr`].
    pub fn seat_addr(self, addr: SocketAddr) -> Self {
        self.seat(addr.to_string())
    }

    /// Stores the largest known fencing token in this file.
    ///
    /// Use it if all members may restart with their clocks set back, as on hosts without a battery
    /// clock.
    pub fn token_file(mut self, path: impl Into<PathBuf>) -> Self {
        self.token_file = Some(path.into());
        self
    }

    /// Stores the cluster's seed list, timing, tokens and schedules in this directory, which is
    /// created if it is missing.
    ///
    /// A stored list wins over [`join`](Self::join), so [`Gms::step_seeds`] needs no restarts. Each
    /// member needs its own directory, on a disk that outlasts a reboot. It makes schedules
    /// [durable](Self::durable_schedules).
    pub fn state_dir(mut self, path: impl Into<PathBuf>) -> Self {
        self.setup.stores_seeds = true;
        self.state_dir = Some(path.into());
        self
    }

    /// Sets whether schedules survive a restart of every member and a power cut. This needs a
    /// [state directory](Self::state_dir), and is the default with one.
    ///
    /// It takes effect once a majority of the voters enables it. Each scheduled run then waits
    /// until a majority has synced it.
    pub const fn durable_schedules(mut self, durable: bool) -> Self {
        self.durable_schedules = Some(durable);
        self
    }

    /// Tells the other members who can command this one. It restricts nothing by itself.
    pub const fn access(mut self, access: crate::member::Access) -> Self {
        self.setup.access = Some(access);
        self
    }

    /// Reads the seed list in the [state directory](Self::state_dir), even while a member uses it.
    ///
    /// # Errors
    ///
    /// Fails if the list is unreadable or damaged, or belongs to another cluster.
    pub fn stored_seeds(&self) -> Result<Option<SeedList>, StartError> {
        self.in_state_dir(state_dir::read).map(Option::flatten)
    }

    /// Returns who must take part in founding a cluster, by the settings and the disk of a voter bound to `bound`.
    ///
    /// # Errors
    ///
    /// Says what to do if its list is too short to found one.
    pub fn founders(&self, bound: SocketAddr) -> Result<Founders, Advice> {
        if !matches!(self.stored_seeds(), Ok(None)) {
            return Ok(Founders::Majority);
        }
        let Ok((mut setup, _)) = self.complete_setup() else { return Ok(Founders::All) };
        setup.is_local = Some(setup.config.is_local(bound));
        let join = &setup.config.seeds;
        if setup.founders() == Founders::None && setup.replica.is_none() && !setup.never_votes {
            return Err(founding::few_voters(join.len()));
        }
        // Without seeds, no stored list counts, so the disk is left alone.
        let dir = if join.is_empty() { None } else { self.default_dir(&setup, bound) };
        let has_worked = dir.and_then(DefaultDir::stored_seeds).is_some_and(|it| it.has_names_of(join));
        Ok(if has_worked { Founders::Majority } else { Founders::All })
    }

    fn in_state_dir<T>(
        &self,
        act: impl FnOnce(&Path, &str, bool) -> io::Result<T>,
    ) -> Result<Option<T>, StartError> {
        let (Some(dir), false) = (&self.state_dir, self.members_only) else { return Ok(None) };
        let is_replica = matches!(parse_join(&self.seeds), Ok(Join::Any(_)));
        let result = act(dir, &self.setup.config.cluster_name, is_replica);
        result.map(Some).map_err(|error| StartError::StateDir { path: dir.display().to_string(), error })
    }

    /// Sets how long the member tries to join before it stops. By default it never gives up.
    pub const fn join_timeout(mut self, timeout: Duration) -> Self {
        self.setup.config.join_timeout = Some(timeout);
        self
    }

    /// Sets how long [`Gms::leave`] waits for the cluster to confirm. Defaults to the member
    /// timeout. A replica hands over its vote first, and gets up to three timeouts within 8 s.
    pub const fn leave_timeout(mut self, timeout: Duration) -> Self {
        self.setup.config.leave_timeout = Some(timeout);
        self
    }

    /// Sets whether the member joins again, with a new id, after the cluster removes it. Defaults
    /// to `true`.
    pub const fn rejoin(mut self, rejoin: bool) -> Self {
        self.setup.rejoin = rejoin;
        self
    }

    /// Sets the address at which other members reach this one.
    ///
    /// Defaults to the transport's address. If that is a wildcard, a seed uses its listed address,
    /// and any other member the interface towards the first seed. Failing that, it uses the default
    /// route. Without one, the only seed takes any interface that is up, and other members wait on
    /// loopback. It follows an address that comes late or changes, by joining again under a new id.
    pub const fn advertise(mut self, advertise: Advertise) -> Self {
        self.advertise = Some(advertise);
        self
    }

    /// Advertises this host's address on an interface or a subnet, so that all hosts can share one
    /// setting. A fixed address from [`advertise`](Self::advertise) wins over it.
    ///
    /// The start fails if the host has no address there. On a wildcard, the member follows when
    /// that address changes.
    pub fn advertise_on(mut self, network: Network) -> Self {
        self.network = Some(network);
        self
    }

    /// Advertises the address of a host name, and follows it. Set no other address to advertise.
    pub fn advertise_name(mut self, name: HostName) -> Self {
        self.host_name = Some(name);
        self
    }

    /// Sets whether IPv4 wins for a seed whose name has both kinds of address. Defaults to `false`,
    /// which leaves the choice to the system.
    ///
    /// Use it with a transport on `[::]` while other members listen on `0.0.0.0`.
    pub const fn prefer_ipv4(mut self, prefer: bool) -> Self {
        self.prefers_ipv4 = prefer;
        self
    }

    /// Sets whether a seed raises its threads' priority once more than 16 members are in its
    /// cluster, or wait to join. Over QUIC, it does so from the start. Defaults to `false`.
    ///
    /// Use it if the seeds' hosts can be busy: while the seeds stall, all members lose their
    /// leases. The threads of GMS and of its transport then keep the nice value -20, unless theirs
    /// was not 0. The application's threads stay as they are. A thread or process that a trace sink
    /// or log subscriber starts from one of ours inherits the value.
    ///
    /// This needs Linux, and `CAP_SYS_NICE` or systemd's `LimitNICE=-20`. Under a tighter limit,
    /// the seed takes what it may, and logs a warning once its cluster has more than 128 members.
    pub const fn raise_seed_priority(mut self, raise: bool) -> Self {
        self.raises_seed_priority = raise;
        self
    }

    /// Sets how far an [`EventStream`] may fall behind before it loses events. Defaults to 1024.
    pub const fn event_capacity(mut self, events: usize) -> Self {
        self.event_capacity = events;
        self
    }

    /// Sends every protocol step to `sink`.
    pub fn trace(mut self, sink: Box<dyn TraceSink>) -> Self {
        self.trace = Tracer(Some(sink));
        self
    }

    /// Validates the settings without starting the member. [`Builder::start`] does this too.
    ///
    /// # Errors
    ///
    /// Returns the error for the first invalid setting.
    pub fn check(&self) -> Result<(), StartError> {
        self.complete_setup()?.0.record(MemberId::from_bytes([0; 16])).map(drop).map_err(StartError::of)
    }

    /// Starts the member on its own thread, and returns its handle and events.
    ///
    /// The member joins in the background. Use [`Gms::joined`] to wait for that.
    ///
    /// To choose the transport at run time, pass a `Box<dyn Transport>`.
    ///
    /// # Errors
    ///
    /// Fails if a setting is invalid, a file is unusable, or the thread can't start. The
    /// transport is then closed.
    pub async fn start(self, transport: impl Transport) -> Result<(Gms, EventStream), StartError> {
        let transport: Arc<dyn Transport> = Arc::new(transport);
        let (ready, started) = oneshot::channel();
        let on_thread = Arc::clone(&transport);
        let thread = std::thread::Builder::new().name("gms-driver".into());
        let spawned = thread.spawn(move || self.run(on_thread, ready));
        let result = match spawned {
            Ok(_detached) => {
                started.await.unwrap_or_else(|_| Err(io::Error::other("the thread died").into()))
            }
            Err(error) => Err(error.into()),
        };
        if result.is_err() {
            transport.close().await;
        }
        result
    }

    /// Runs the member on the current thread until it stops.
    fn run(
        self,
        transport: Arc<dyn Transport>,
        ready: oneshot::Sender<Result<(Gms, EventStream), StartError>>,
    ) {
        alarm::start();
        let io = transport.hand_over_io();
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let has_sockets = io.is_some() || transport.needs_io_driver();
        if has_sockets {
            runtime.enable_io();
        }
        let kept = Arc::clone(&transport);
        let prepared = runtime.enable_time().build().map_err(Into::into).and_then(|runtime| {
            let (driver, gms, events) = runtime.block_on(async { self.prepare(transport) })?;
            Ok((runtime, driver, gms, events))
        });
        match prepared {
            Ok((runtime, driver, gms, events)) => {
                // If the caller is gone, the handle is dropped here and the member leaves.
                let _ = ready.send(Ok((gms, events)));
                if let Some(io) = io {
                    runtime.spawn(io);
                }
                // Spawn the driver as a task, so that it runs right after the socket reader,
                // without a system call in between.
                if let Err(error) = runtime.block_on(runtime.spawn(driver.run(has_sockets))) {
                    // The driver panicked. Close the port, so that peers see a crash.
                    runtime.block_on(async { timeout(CLOSE_TIMEOUT, kept.close()).await.ok() });
                    resume_unwind(error.into_panic());
                }
            }
            Err(error) => {
                // Drop the I/O future first, because dropping the transport waits for it.
                drop(io);
                let _ = ready.send(Err(error));
            }
        }
    }

    fn prepare(self, transport: Arc<dyn Transport>) -> Result<(Driver, Gms, EventStream), StartError> {
        let (mut setup, hosts) = self.complete_setup()?;
        let state_dir = self.in_state_dir(|dir, cluster, is_replica| {
            let mut dir = StateDir::open(dir, cluster, is_replica)?;
            if let Some(replica) = &mut setup.replica {
                replica.seat = dir.seat_or(replica.seat.clone())?;
            }
            Ok(dir)
        })?;
        let configured = setup.config.seeds.clone();
        let lookup = if self.prefers_ipv4 { resolve::ipv4_first_lookup() } else { resolve::system_lookup() };
        let bound = transport.endpoint();
        let seeds = state_dir.as_ref().and_then(|dir| dir.stored.as_ref()).unwrap_or(&configured).names();
        let seeds: Vec<_> = seeds.iter().filter(|seed| !seed.is_personal()).chain(&hosts).cloned().collect();
        // On a wildcard address, the member advertises the interface that leads to the seeds.
        let may_move =
            self.host_name.is_some() || (self.advertise.is_none() && bound.addr.ip().is_unspecified());
        let last_addresses = state_dir.as_ref().map(|dir| dir.last_addresses.clone());
        let last_of = |name: &SeedName| last_addresses.as_ref()?.of(name);
        let mut found = if may_move { resolve::resolve_once(&seeds, &lookup, last_of) } else { Vec::new() };
        if found.is_empty() && !hosts.is_empty() {
            found.extend(last_addresses.iter().flat_map(|last| last.other_voters()).map(|(_, addr)| addr));
        }
        let network = if self.advertise.is_none() { self.network.clone() } else { None };
        let may_guess = may_move && network.is_none() && self.host_name.is_none();
        let guess = if may_guess { advertise::guess(bound, seeds.len(), &found) } else { None };
        let named =
            self.host_name.clone().map(|it| FollowedName::start(it, resolve::system_lookup(), bound, &found));
        let (own_name, named_endpoint) = named.transpose()?.unzip();
        setup.endpoint = match (named_endpoint, &network) {
            (Some(endpoint), _) => endpoint,
            (None, Some(network)) => advertise::on_network(bound, network, &found)?[0],
            (None, None) => guess.unwrap_or_else(|| advertise::choose(bound, self.advertise, &found)),
        };
        let is_binding = hosts.is_empty() && state_dir.is_some();
        if let Some(dir) = state_dir.as_ref().filter(|_| is_binding) {
            self.in_state_dir(|_, _, _| check_join(dir, &configured, setup.endpoint.addr, &lookup))?;
        }
        setup.is_local = Some(setup.config.is_local(bound.addr) || transport.is_in_memory());
        let loaded = self.load_state(state_dir, bound.addr, &lookup, &mut setup);
        let tokens = self.token_file.map(open_token_file).transpose()?;
        setup.stored_token = tokens.as_ref().map_or(Token::NONE, TokenFile::newest);
        let here = LocalAddresses {
            bound: bound.addr,
            advertised: setup.endpoint.addr,
            seat: setup.config.seat.clone(),
        };
        let resolver = Resolver::new(here, lookup);
        let (mut driver, gms, events) =
            Driver::new(setup, transport, resolver, tokens, self.event_capacity, self.trace)?;
        driver.may_move = may_move;
        driver.drain_file = loaded.drain_file;
        driver.default_dir = loaded.default_dir;
        driver.own_name = own_name;
        if guess.is_none() {
            driver.make_home();
        }
        driver.network = network;
        driver.last_addresses = last_addresses;
        driver.priority.is_wanted = self.raises_seed_priority;
        let (configured, queue) = (is_binding.then_some(&configured), gms.parts().1);
        driver.state_writer =
            loaded.dir.map(|(opener, dir)| dir.start(configured, opener, queue.clone())).transpose()?;
        if !hosts.is_empty() {
            driver.look_for_replicas(self.prefers_ipv4, queue.clone());
        }
        Ok((driver, gms, events))
    }

    /// Returns how to open a directory that takes the place of `dir`.
    fn opener(&self, dir: &StateDir, setup: &Setup, lookup: &Lookup) -> Opener {
        let path = dir.path().to_owned();
        let Config { cluster_name, seeds, .. } = setup.config.clone();
        let (is_replica, own, lookup) = (setup.replica.is_some(), setup.endpoint.addr, Arc::clone(lookup));
        Box::new(move || {
            let dir = StateDir::open(&path, &cluster_name, is_replica)?;
            if !is_replica {
                check_join(&dir, &seeds, own, &lookup)?;
            }
            Ok(dir)
        })
    }

    /// Gives `setup` what is stored, in the default directory if there is no state directory.
    fn load_state(
        &self,
        opened: Option<StateDir>,
        bound: SocketAddr,
        lookup: &Lookup,
        setup: &mut Setup,
    ) -> LoadedState {
        let loaded = match self.default_dir(setup, bound) {
            Some(dir) => load_default_dir(dir, setup),
            None => self.load_state_dir(opened, lookup, setup),
        };
        if let Some((_, dir)) = &loaded.dir {
            setup.stored_seeds.clone_from(&dir.stored);
            setup.stored_snapshot.clone_from(&dir.snapshot);
        }
        loaded
    }

    /// Gives `setup` the drains in the state directory. A members-only cluster has them without an `opened` one.
    fn load_state_dir(&self, opened: Option<StateDir>, lookup: &Lookup, setup: &mut Setup) -> LoadedState {
        let Some(path) = &self.state_dir else { return LoadedState::default() };
        let create = |dir: &Path| std::fs::create_dir_all(dir);
        // If this fails, the answer to a drain says so.
        let _ = create(path);
        LoadedState {
            drain_file: DrainFile::restore(path, &drain_file::open(path), create, setup),
            dir: opened.map(|dir| (self.opener(&dir, setup, lookup), dir)),
            default_dir: DefaultDirReport::default(),
        }
    }

    /// Returns the default directory of a member bound to `bound`, if it has one.
    //= docs/protocol.md#st-27
    fn default_dir(&self, setup: &Setup, bound: SocketAddr) -> Option<DefaultDir> {
        // The advertised address would not do: it is loopback too while a host has no network yet.
        let is_on_loopback = bound.ip().is_loopback();
        let is_trial = is_on_loopback && !setup.config.seeds.is_empty();
        // A replica's name changes with each start, and its rules count on real directories.
        if self.state_dir.is_some() || is_trial || setup.replica.is_some() {
            return None;
        }
        let (home, name) = (self.state_home.as_ref()?, setup.name.as_ref()?);
        if is_on_loopback {
            // A trial must not share its state with the host's real member, nor take that over.
            let dir = DefaultDir::new(home, &setup.config, name, Some(&bound.to_string()));
            return Some(dir.without_takeover());
        }
        Some(DefaultDir::new(home, &setup.config, name, self.state_label.as_deref()))
    }

    /// Parses and validates the settings. The result still has the placeholder address. Also returns
    /// the hosts of `any:`.
    fn complete_setup(&self) -> Result<(Setup, Vec<SeedName>), StartError> {
        let (join, mut setup) = (parse_join(&self.seeds)?, self.setup.clone());
        if tags::check(&setup.tags).is_err() {
            let name = setup.name.unwrap_or_default();
            return Err(StartError::Member { name, fault: RecordFault::AmbiguousTags });
        }
        let config = &mut setup.config;
        config.seat = self.seat.as_deref().map(SeedName::parse_given).transpose()?;
        config.timing.member_timeout = self.member_timeout.or(config.timing.member_timeout);
        let hosts = match join {
            Join::Seeds(seeds) => {
                let of_replicas = [
                    ("members-only", self.members_only),
                    ("voters", self.voters.is_some_and(|voters| voters > 2)),
                    ("trust-dns", self.trust_dns.is_some()),
                    ("reunite", self.reunite.is_some()),
                ];
                refuse_any(&of_replicas, ConfigError::OnlyForReplicas)?;
                setup.never_votes = self.voters == Some(0);
                if let Some(voters @ (1 | 2)) = self.voters {
                    if usize::from(voters) != seeds.len().max(1) {
                        return Err(ConfigError::VotersOfJoin(voters).into());
                    }
                    config.allows_few_voters = true;
                }
                if setup.never_votes && (seeds.is_empty() || config.seat.is_some()) {
                    return Err(ConfigError::SeedWithoutVote.into());
                }
                config.seeds = seeds;
                config.validate_for(setup.name.as_deref().unwrap_or_default(), setup.stores_seeds)?;
                Vec::new()
            }
            Join::Any(hosts) => {
                Config { seat: None, ..config.clone() }.validate()?;
                setup.replica = Some(self.replica_setup(hosts.clone())?);
                hosts
            }
        };
        self.check_mode()?;
        setup.tags = first_tags(&self.setup.tags, &self.services).map_err(|fault| StartError::Member {
            name: setup.name.clone().unwrap_or_default(),
            fault: fault.into(),
        })?;
        setup.stores_seeds &= !self.members_only;
        setup.durable_schedules = self.durable_schedules.unwrap_or(setup.stores_seeds);
        if setup.durable_schedules && !setup.stores_seeds {
            return Err(ConfigError::NoStateDir.into());
        }
        Ok((setup, hosts))
    }

    /// Refuses what contradicts `members_only`, or its absence.
    fn check_mode(&self) -> Result<(), ConfigError> {
        let name = &self.setup.config.cluster_name;
        // With the suffix in its own name, a member could bring jobs into a cluster that splits freely.
        if config::plain_name(name).is_some() || self.members_only && !is_name(&members_only_name(name)) {
            return Err(ConfigError::MembersOnlyName(name.clone()));
        }
        let conflicts = [
            ("durable-schedules", self.durable_schedules == Some(true)),
            ("trust-dns", self.trust_dns.is_some()),
            ("seat", self.seat.is_some()),
        ];
        if self.members_only { refuse_any(&conflicts, ConfigError::NotWithMembersOnly) } else { Ok(()) }
    }

    /// Validates the settings of a replica, and draws a seat.
    fn replica_setup(&self, hosts: Vec<SeedName>) -> Result<ReplicaSetup, StartError> {
        let voters = self.voters.unwrap_or(VOTERS_DEFAULT);
        if voters > VOTERS_MAX || voters != 0 && voters % 2 != 1 {
            return Err(ConfigError::Voters(voters).into());
        }
        // A fixed seed needs its seat until the cluster is converted, which takes a directory.
        if self.seat.is_some() && self.state_dir.is_none() {
            return Err(ConfigError::SeatOfReplica.into());
        }
        config::within(
            "trust-dns",
            self.trust_dns.unwrap_or_default(),
            Duration::ZERO,
            DNS_LAG_MAX,
            config::plain,
        )?;
        Ok(ReplicaSetup {
            seat: SeedName::personal(u64::from_le_bytes(random()?)),
            hosts,
            voters,
            trust_dns: self.trust_dns,
            reunite: self.reunite.unwrap_or(if self.members_only { Reunite::Always } else { Reunite::Auto }),
            members_only: self.members_only,
        })
    }
}

/// What a start has found on its disk.
#[derive(Default)]
struct LoadedState {
    dir: Option<(Opener, StateDir)>,
    drain_file: DrainFile,
    default_dir: DefaultDirReport,
}

/// Opens `dir` if it can, and gives `setup` the drains in it.
fn load_default_dir(dir: DefaultDir, setup: &mut Setup) -> LoadedState {
    let path = dir.path.display().to_string();
    let (opened, drains) = match dir.open() {
        Ok(found) => found,
        Err(error) => {
            tracing::info!(target: "gms::stored_seeds", %error, "this member keeps no state, because it can't use {path}");
            let default_dir =
                DefaultDirReport { fault: Some(format!("{path}: {error}")), resumed_from: None };
            return LoadedState { default_dir, ..LoadedState::default() };
        }
    };
    tracing::debug!(target: "gms::stored_seeds", "this member keeps its state in {path}");
    setup.has_default_dir = true;
    let has_schedules = opened.snapshot.as_ref().is_some_and(|it| it.summary().has_schedules);
    LoadedState {
        drain_file: DrainFile::restore(&dir.path, &drains, default::create, setup),
        dir: Some((Box::new(move || dir.reopen()), opened)),
        default_dir: DefaultDirReport { fault: None, resumed_from: has_schedules.then_some(path) },
    }
}

/// Refuses a `--join` that is foreign to the state directory. `own` is this member's address.
fn check_join(dir: &StateDir, join: &SeedList, own: SocketAddr, lookup: &Lookup) -> io::Result<()> {
    // A host's own name often resolves to loopback.
    let as_seen =
        |addr: SocketAddr| if addr.ip().is_loopback() && addr.port() == own.port() { own } else { addr };
    dir.check_join(join, |names| {
        let found = resolve::resolve_once(names, lookup, |name| dir.last_addresses.of(name));
        found.into_iter().map(as_seen).collect()
    })
}

fn open_token_file(path: PathBuf) -> Result<TokenFile, StartError> {
    let name = path.display().to_string();
    TokenFile::open(path).map_err(|error| StartError::TokenFile { path: name, error })
}

/// Fails with the name of the first setting that is given.
fn refuse_any(
    settings: &[(&'static str, bool)],
    error: fn(&'static str) -> ConfigError,
) -> Result<(), ConfigError> {
    settings.iter().find(|(_, is_given)| *is_given).map_or(Ok(()), |(name, _)| Err(error(name)))
}
