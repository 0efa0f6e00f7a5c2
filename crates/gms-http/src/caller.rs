//! Identifies the sender of an HTTP request, and decides whether it is an *operator*, who may give commands.
//!
//! The kernel names the user of a local caller, at the port as at the Unix socket. Operators are root, the
//! member's own user, the group of `--operators`, and the holders of the HTTP secret.

use std::net::SocketAddr;
use std::os::fd::AsFd as _;
use std::sync::Arc;

use axum::http::StatusCode;
use axum::http::request::Parts;
use gms_net::accounts::{Accounts, Entrance, Operators, socket_peer};

use crate::app::App;
use crate::connection::ConnectionState;
use crate::peer::Peer;
use crate::problem::Problem;
use crate::runs::Party;

/// The headers by which a proxy says that a request is not its own.
const RELAYED: [&str; 4] = ["forwarded", "via", "x-forwarded-for", "x-real-ip"];

/// How to give commands where the kernel names no user.
const WITHOUT_USERS: &str = "start it with --http-secret, and send that to its port; or, if you trust all \
                             local users, with --operators everyone";

/// The sender of a request.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Caller {
    /// Its user, if the kernel has named one.
    pub(crate) uid: Option<u32>,
    /// Its process, if it came to the socket from a PID namespace that the member sees.
    pub(crate) pid: Option<i32>,
    /// Its address, if it came to a port of ours.
    pub(crate) address: Option<SocketAddr>,
    pub(crate) has_secret: bool,
    pub(crate) is_operator: bool,
}

impl Caller {
    pub(crate) async fn of(accounts: &Accounts, head: &Parts, has_secret: bool) -> Self {
        let mut caller = match (head.extensions.get::<Arc<Peer>>(), head.extensions.get::<ConnectionState>())
        {
            (Some(peer), _) => Self::at_socket(accounts, peer),
            (None, Some(connection)) => Self::at_port(accounts, connection).await,
            (None, None) => Self::default(),
        };
        // A proxy may run as root, and must not lend that to its clients.
        if RELAYED.iter().any(|name| head.headers.contains_key(*name)) {
            caller = Self { address: caller.address, ..Self::default() };
        }
        caller.has_secret = has_secret;
        caller.is_operator |= has_secret || matches!(accounts.operators(), Operators::Everyone);
        caller
    }

    /// The kernel noted the user and the groups at the connect, so the process can't have become another since.
    fn at_socket(accounts: &Accounts, peer: &Peer) -> Self {
        let Ok(process) = peer.socket.peer_cred() else { return Self::default() };
        let is_in_group = || {
            let Operators::Group(group) = accounts.operators() else { return false };
            process.gid() == group.id
                || (group.groups_of_peer)(peer.socket.as_fd()).is_ok_and(|groups| groups.contains(&group.id))
        };
        let uid = socket_peer(process.uid(), process.pid());
        Self {
            uid,
            pid: process.pid().filter(|pid| *pid > 0 && pid.cast_unsigned() != std::process::id()),
            is_operator: uid.is_some_and(|uid| accounts.by_number(uid).unwrap_or_else(is_in_group)),
            ..Self::default()
        }
    }

    /// The kernel names no groups here, so those of the account database count.
    async fn at_port(accounts: &Accounts, connection: &ConnectionState) -> Self {
        let is_operator = match connection.uid {
            Some(uid) => accounts.is_operator(uid).await,
            None => false,
        };
        Self { uid: connection.uid, address: connection.address, is_operator, ..Self::default() }
    }

    /// The identity under which it owns jobs. A user has the same name on all hosts, but often another
    /// number.
    pub(crate) async fn party(&self, app: &App) -> Party {
        match self.uid {
            _ if self.is_operator => Party::Operator,
            Some(uid) => Party::User(app.extras.accounts.name(uid).await.unwrap_or_else(|| uid.to_string())),
            None => Party::Anyone,
        }
    }

    /// Says who was refused, and how to become an operator.
    pub(crate) async fn refuse(&self, app: &App) -> Problem {
        let detail = match self.uid {
            Some(uid) => {
                let name = app.extras.accounts.name(uid).await;
                let user = describe(uid, name.as_deref());
                let step = step_for_user(app);
                format!(
                    "only operators may do this, and {user} is none: {step}; if that is a proxy, use a secret instead"
                )
            }
            None => format!(
                "only operators may do this, and the member can't tell which user asks: {}",
                self.step_for_unknown(app)
            ),
        };
        Problem::new(StatusCode::FORBIDDEN, detail).with_code("operators_only")
    }

    fn step_for_unknown(&self, app: &App) -> String {
        let Some(config) = &app.extras.config else {
            return "give it Options::secret, and send that secret".into();
        };
        let came_to_socket = self.address.is_none() && config.socket.is_some();
        if came_to_socket || Entrance::Socket.why_blind().is_some() {
            return WITHOUT_USERS.into();
        }
        match &config.socket {
            Some(socket) => {
                format!(
                    "on its host, add --at unix:{socket}; through a proxy, use a member with --http-secret"
                )
            }
            None => "start it with --socket or --http-secret, and use that".into(),
        }
    }
}

/// Names a user for people.
pub(crate) fn describe(uid: u32, name: Option<&str>) -> String {
    name.map_or_else(|| format!("uid {uid}"), |name| format!("{name} (uid {uid})"))
}

fn step_for_user(app: &App) -> String {
    match (app.extras.accounts.operators(), &app.extras.config) {
        (Operators::Group(group), _) => {
            format!("use sudo, or join the group {} and log in again", group.name)
        }
        (_, Some(_)) => {
            "use sudo, or restart the member with --operators GROUP, for a group of that user".into()
        }
        (_, None) => "use sudo, or give the member Options::secret, and send that secret".into(),
    }
}

/// Returns what is wrong and what to do, if the member would refuse its own user's commands at this entrance.
pub fn blindness(at: Entrance, operators: &Operators) -> Option<(String, &'static str)> {
    if matches!(operators, Operators::Everyone) {
        return None;
    }
    let why = at.why_blind()?;
    let place = match at {
        Entrance::Port => "port",
        Entrance::Socket => "socket",
    };
    let what = format!(
        "the member can't tell which users call at its {place}, and refuses their commands, because {why}"
    );
    let step = match Entrance::Socket.why_blind() {
        Some(_) => WITHOUT_USERS,
        None => "give commands at its --socket, or start it with --http-secret",
    };
    Some((what, step))
}
