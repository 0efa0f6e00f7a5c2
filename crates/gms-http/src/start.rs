//! The entry points, which put recorder, routes and server together.

use std::net::{SocketAddr, TcpListener, ToSocketAddrs};
use std::os::unix::net::UnixListener;
use std::sync::{Arc, OnceLock, Weak};
use std::thread::JoinHandle;

use axum::Router;
use gms_core::{EventStream, Gms};
use gms_net::accounts::{Accounts, Entrance, Operators};
use nix::unistd::User;

use crate::app::{Access, App, Extras, Limits, Surveys, Writes};
use crate::caller::blindness;
use crate::claims::{Claims, Proofs};
use crate::error::Error;
use crate::lookups::Lookups;
use crate::options::Options;
use crate::recorder::Recorder;
use crate::routes;
use crate::server::listener::Kind;
use crate::server::{Server, Serving};

/// Serves the API at `address` until the returned [`Server`] is dropped.
///
/// The server has its own thread, so it answers while your application is busy. Anyone who reaches
/// it may read. On loopback, root and your program's user give commands, and other users take locks and their
/// own roles. Elsewhere, all writes need a [secret](Options::secret).
///
/// Pass the `events` that the member was started with, so that the history is complete.
/// [`Gms::events`] gives you another stream. The server holds a clone of `gms`.
///
/// # Errors
///
/// Fails if the address can't be bound, or if no thread can be started.
pub fn serve(
    gms: &Gms,
    events: EventStream,
    address: impl ToSocketAddrs,
    options: Options,
) -> Result<Server, Error> {
    let listener = TcpListener::bind(address).map_err(Error::Listen)?;
    let (app, recorder) = recording(gms, events, listener.local_addr().ok(), &options)?;
    let mut server = listen(listener, app, options)?;
    server.recorder = Some(recorder);
    Ok(server)
}

/// Returns the API as a router, to mount in your own axum application.
///
/// ```
/// # fn example(gms: gms_core::Gms, events: gms_core::EventStream) -> Result<(), gms_http::Error> {
/// let api = gms_http::router(&gms, events, gms_http::Options::new())?;
/// let app: axum::Router = axum::Router::new().nest("/gms", api); // gms status --at HOST:PORT/gms
/// # Ok(())
/// # }
/// ```
///
/// The router can't know who reaches your server, so it refuses writes unless it has a
/// [secret](Options::secret). TLS and limits on connections are your server's job. So is checking
/// `Host`, without which a web page can read from a server on loopback.
///
/// Event streams end when the member stops, so leave the cluster before you wait for a graceful
/// shutdown. A history file may miss the last events if your program exits at once.
///
/// # Errors
///
/// Fails if no thread can be started.
pub fn router<S>(gms: &Gms, events: EventStream, options: Options) -> Result<Router<S>, Error> {
    let (app, _) = recording(gms, events, None, &options)?;
    Ok(routes::mountable(app, Access::new(None, options.secret), &Limits::default()).with_state(()))
}

/// Like [`serve`], for a caller that feeds the recorder itself. The socket's server comes last.
pub fn serve_recorded(
    recorder: &Recorder,
    port: Option<TcpListener>,
    socket: Option<UnixListener>,
    options: Options,
    extras: Extras,
) -> Result<Vec<Serving>, Error> {
    let app = shared(app(recorder, extras));
    // A member without listeners still answers the others.
    recorder.app.get_or_init(|| Arc::clone(&app) as _);
    let secret = options.secret.clone();
    let server = port.map(|port| listen(port, Arc::clone(&app), options)).transpose()?;
    let port = server.as_ref().map(|server| server.local_addr().port());
    let mut all = Vec::from_iter(server.map(|server| server.serving));
    if let Some(socket) = socket {
        // With a secret, commands work at the port.
        if secret.is_none() || port.is_none() {
            warn_if_blind(Entrance::Socket, &app);
        }
        // The file's permissions guard the socket. No browser reaches it, so any `Host` will do.
        let access = Access { writes: Writes::Anyone, secret, is_local: false, port };
        let limits = Limits::of(&access);
        let router = routes::standalone(app, access, &limits);
        all.push(Serving::start(socket.into(), Kind::Unix, router, limits).map_err(Error::Start)?);
    }
    Ok(all)
}

fn recording(
    gms: &Gms,
    events: EventStream,
    http: Option<SocketAddr>,
    options: &Options,
) -> Result<(Arc<App>, JoinHandle<()>), Error> {
    let recorder = Recorder::new(gms, options);
    let name_of = |uid: u32| Some(User::from_uid(uid.into()).ok()??.name);
    let accounts = Accounts::new(Operators::Own, name_of);
    let app = app(&recorder, Extras { accounts, ..Extras::default() });
    let (wanted, thread) = recorder.spawn(events, http).map_err(Error::Start)?;
    Ok((shared(App { _recording: Some(wanted), ..app }), thread))
}

/// Lets the other members' surveys reach the app for as long as it lives.
fn shared(app: App) -> Arc<App> {
    let app = Arc::new(app);
    app.runs.surveyed.get_or_init(|| Arc::downgrade(&app) as Weak<App>);
    app
}

fn app(recorder: &Recorder, extras: Extras) -> App {
    App {
        control: Arc::new(recorder.gms.clone()),
        lookups: Lookups::default(),
        cluster: recorder.gms.cluster_name().into(),
        backlog: recorder.backlog.clone(),
        archive: recorder.archive.clone(),
        runs: recorder.runs(),
        surveys: Surveys::default(),
        extras,
        claims: Claims::default(),
        proofs: Proofs::default(),
        https: OnceLock::new(),
        _recording: None,
    }
}

fn listen(listener: TcpListener, app: Arc<App>, options: Options) -> Result<Server, Error> {
    let addr = listener.local_addr().map_err(Error::Listen)?;
    //= docs/protocol.md#wr-24
    if !addr.ip().to_canonical().is_loopback() {
        // Clients may come through a tunnel that drops large packets silently. The members'
        // transports set the same limit.
        crate::platform::cap_segments(&listener, 1024);
    }
    let access = Access::new(Some(addr), options.secret);
    let limits = Limits::of(&access);
    if matches!(access.writes, Writes::Nobody) {
        tracing::warn!(target: "gms::http", %addr, "the http interface is open beyond loopback without --http-secret: it refuses writes");
    }
    if matches!(access.writes, Writes::Anyone) {
        warn_if_blind(Entrance::Port, &app);
    }
    if let Some(identity) = &options.identity {
        app.https.get_or_init(|| identity.clone());
    }
    let router = routes::standalone(app, access, &limits);
    Server::start(listener, options.identity, router, limits).map_err(Error::Start)
}

fn warn_if_blind(at: Entrance, app: &App) {
    if let Some((what, step)) = blindness(at, app.extras.accounts.operators()) {
        let step = if app.extras.config.is_some() { step } else { "give it Options::secret" };
        tracing::warn!(target: "gms::http", "{what}: {step}");
    }
}
