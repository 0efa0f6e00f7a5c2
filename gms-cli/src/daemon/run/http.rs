//! Sets up the member's HTTP interface from the flags of `gms run`. The crate `gms-http` serves the routes.

use std::io::ErrorKind;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::os::unix::net::UnixListener;
use std::time::Duration;

use gms_api::Config;
use gms_api::client::Client;
use gms_api::convert::variant_name;
use gms_core::member::Member;
use gms_core::seeds::{Join, parse_join};
use gms_http::daemon::{Extras, KeySource, Recorder, Remarks, Serving, serve_recorded};
use gms_http::{Error, Options};
use gms_net::accounts::Accounts;
use gms_udp::Keys;
use tokio::sync::watch;

use super::operators;
use crate::args::{HttpAddr, OutsideArgs, RunArgs};
use crate::exit::Failure;
use crate::files::read_secret;
use crate::network;

/// How long the program at a busy port may take to say that it is a member.
const NEIGHBOUR_ANSWERS_IN: Duration = Duration::from_secs(2);

/// An open port that nobody serves yet.
pub(super) struct Port {
    listener: TcpListener,
    /// Where it is.
    pub(super) addr: SocketAddr,
}

/// Reads the secret and the certificate.
pub(super) fn options(args: &OutsideArgs) -> Result<Options, Failure> {
    let mut options = Options::new();
    if let Some(file) = &args.http_secret {
        options = options.secret(&read_secret(file)?)?;
    }
    match (&args.http_cert, &args.http_key) {
        (Some(cert), Some(key)) => Ok(options.tls(cert, key)?),
        _ => Ok(options),
    }
}

/// Opens the port before the member starts, so that a busy one ends everything before it began.
pub(super) fn listen(args: &OutsideArgs) -> Result<Option<Port>, Failure> {
    let HttpAddr::At(addr) = args.http else { return Ok(None) };
    let listener = TcpListener::bind(network::supported(addr))
        .and_then(|listener| Ok((listener.local_addr()?, listener)));
    match listener {
        Ok((addr, listener)) => Ok(Some(Port { listener, addr })),
        Err(error) if error.kind() == ErrorKind::AddrInUse => Err(Failure::port_in_use(format!(
            "--http {addr} is in use: choose another port, 0 to pick one, or off for no HTTP interface"
        ))),
        Err(error) => Err(Failure::fault(match error.kind() {
            ErrorKind::AddrNotAvailable => {
                format!(
                    "--http {addr} is no address of this machine: choose one that is, such as {}",
                    network::default_http()
                )
            }
            _ => format!("--http {addr} can't be opened ({error}): choose another address, or off"),
        })),
    }
}

/// Explains a busy port better, if a member of this host answers there.
pub(super) async fn blame_neighbour(args: &OutsideArgs, has_job: bool) -> Option<Failure> {
    let HttpAddr::At(addr) = args.http else { return None };
    let mut at = addr;
    if at.ip().is_unspecified() {
        at.set_ip(if at.is_ipv4() { Ipv4Addr::LOCALHOST.into() } else { Ipv6Addr::LOCALHOST.into() });
    }
    let client = Client::new(&at.to_string()).with_timeout(NEIGHBOUR_ANSWERS_IN);
    let view = client.view().await.ok()?;
    let name = &view.me;
    let advice = if has_job {
        format!(
            ", and one member serves all jobs of a host\n  \
             For several jobs, start `gms run` once, and each job with `gms lead NAME --at {at} -- PROGRAM`.\n  \
             A second member needs its own --name, --bind and --http."
        )
    } else {
        let config = client.config().await.unwrap_or_default();
        let (seeds, own) = if matches!(parse_join(&config.join), Ok(Join::Any(_))) {
            (format!("any:{}", config.addr), Some(&config.addr))
        } else {
            let seeds = view.seeds.iter().map(|seed| seed.name.as_str()).collect::<Vec<_>>().join(",");
            (seeds, view.members.iter().find(|it| it.name == *name).map(|it| &it.addr))
        };
        let ip = own.and_then(|addr| addr.rsplit_once(':')).map_or("0.0.0.0", |(ip, _)| ip);
        format!(
            "\n  A second member on this host needs its own name and ports. To join the first, add:\n    \
             --name NAME --bind {ip}:0 --http off --join {seeds}"
        )
    };
    Some(Failure::fault(format!("--http {addr} is in use by the member {name}{advice}")))
}

/// What the interface learns from this program, and not from the member.
pub(super) fn extras(
    config: Config,
    keys: Option<Keys>,
    accounts: Accounts,
    remarks: watch::Receiver<Remarks>,
) -> Extras {
    let keys = keys.map(|keys| Box::new(UdpKeys(keys)) as _);
    Extras { config: Some(config), keys, accounts, remarks: Some(remarks), ..Extras::default() }
}

/// Serves the member on the open port and socket.
pub(super) fn serve(
    port: Option<Port>,
    socket: Option<UnixListener>,
    recorder: &Recorder,
    options: Options,
    extras: Extras,
) -> Result<Vec<Serving>, Failure> {
    Ok(serve_recorded(recorder, port.map(|port| port.listener), socket, options, extras)?)
}

/// The flags as `GET /v1/config` shows them.
pub(super) fn config(args: &RunArgs, bind: SocketAddr, me: &Member) -> Config {
    let file = |path: &Option<std::path::PathBuf>| path.as_ref().map(|path| path.display().to_string());
    let mut config = Config::default();
    config.cluster = args.cluster.clone();
    config.name = me.name.clone();
    config.bind = bind.to_string();
    config.addr = me.endpoint.addr.to_string();
    config.join = args.join.clone();
    config.voters = args.member.voters;
    config.trust_dns_ms = args.member.trust_dns.map(Into::into);
    config.reunite = args.member.reunite.map(|when| variant_name(when).into());
    config.members_only = args.member.members_only;
    config.transport = variant_name(args.transport).into();
    config.insecure = args.insecure;
    config.seat = args.member.seat.clone();
    config.tags = args.member.tag.iter().cloned().collect();
    config.join_timeout_ms = args.member.join_timeout.map(Into::into);
    config.leave_timeout_ms = args.member.leave_timeout.map(Into::into);
    config.rejoin = !args.member.no_rejoin;
    if let HttpAddr::At(addr) = args.outside.http {
        config.http = Some(addr.to_string());
    }
    config.socket = file(&args.outside.socket);
    config.operators = Some(operators::named(&args.outside).unwrap_or_default().into());
    config.key = file(&args.key);
    config.tls_cert = file(&args.quic.tls_cert);
    config.tls_key = file(&args.quic.tls_key);
    config.working_dir = file(&std::env::current_dir().ok());
    config.tls_ca = file(&args.quic.tls_ca);
    config.token_file = file(&args.member.token_file);
    config.state_dir = file(&args.member.state_dir);
    config.durable_schedules = Some(args.wants_durable_schedules());
    config.has_health_check = args.service.health().has_check().then_some(true);
    config.http_secret = file(&args.outside.http_secret);
    config.http_cert = file(&args.outside.http_cert);
    config.on_event = file(&args.outside.on_event);
    config.trace = file(&args.outside.trace);
    config.history_file = file(&args.history_file());
    config
}

#[derive(Debug)]
struct UdpKeys(Keys);

impl KeySource for UdpKeys {
    fn own(&self) -> Vec<String> {
        self.0.status().own.iter().map(ToString::to_string).collect()
    }

    fn heard(&self) -> Vec<(SocketAddr, String)> {
        self.0.status().heard.iter().map(|(addr, key)| (*addr, key.to_string())).collect()
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        match error {
            Error::Certificate(..) => Self::usage(format!("--http-cert {error}")),
            Error::Key(..) | Error::ExposedKey(..) => Self::usage(format!("--http-key {error}")),
            Error::History(..) => Self::fault(format!("--history-file {error}")),
            _ => Self::fault(error.to_string()),
        }
    }
}
