//! Identifies the sender of an HTTP request, and decides whether it is an *operator*, who may give commands.
//!
//! With `--operators GROUP`, that takes the HTTP secret, or a connection to the Unix socket from root, the
//! member's user or that group. Without the flag, every sender counts as one.

use std::net::SocketAddr;
use std::os::fd::AsFd as _;
use std::sync::Arc;

use axum::http::StatusCode;
use axum::http::request::Parts;

use crate::accounts::Accounts;
use crate::app::App;
use crate::connection::ConnectionState;
use crate::peer::Peer;
use crate::problem::Problem;
use crate::runs::Party;

/// The sender of a request.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Caller {
    /// Its user, if it came to the socket.
    pub(crate) uid: Option<u32>,
    /// Its process, if it came to the socket from a PID namespace that the member sees.
    pub(crate) pid: Option<i32>,
    /// Its address, if it came to a port of ours.
    pub(crate) address: Option<SocketAddr>,
    pub(crate) has_secret: bool,
    pub(crate) is_operator: bool,
}

impl Caller {
    pub(crate) fn of(accounts: &Accounts, head: &Parts, has_secret: bool) -> Self {
        let socket = head.extensions.get::<Arc<Peer>>().map(|peer| &peer.socket);
        // The kernel noted these at the connect, so the process can't have become another since.
        let user = socket.and_then(|socket| socket.peer_cred().ok());
        let has_operator_rights = |group: u32| {
            socket.zip(user).is_some_and(|(socket, user)| {
                let is_root_or_own_user = [0, rustix::process::geteuid().as_raw()].contains(&user.uid());
                is_root_or_own_user
                    || user.gid() == group
                    || (accounts.peer_groups)(socket.as_fd()).is_ok_and(|groups| groups.contains(&group))
            })
        };
        Self {
            uid: user.map(|user| user.uid()),
            pid: user.and_then(|user| user.pid()).filter(|pid| *pid > 0),
            address: head.extensions.get::<ConnectionState>().and_then(|connection| connection.address),
            has_secret,
            is_operator: has_secret
                || accounts.operators.as_ref().is_none_or(|(_, group)| has_operator_rights(*group)),
        }
    }

    /// The identity under which it owns jobs. A user has the same name on all hosts, but often another
    /// number.
    pub(crate) async fn party(&self, app: &App) -> Party {
        match self.uid {
            _ if self.is_operator => Party::Operator,
            Some(uid) => {
                Party::User(app.extras.accounts.name_of(uid).await.unwrap_or_else(|| uid.to_string()))
            }
            None => Party::Anyone,
        }
    }

    /// Tells it how to become an operator.
    pub(crate) fn refuse(&self, app: &App) -> Problem {
        let group = app.extras.accounts.operators.as_ref().map_or("", |(name, _)| name);
        let join = format!("use sudo, or join the group {group} and log in again");
        let detail = match (self.uid, app.extras.config.as_ref().and_then(|it| it.socket.as_ref())) {
            (Some(_), _) => format!("only operators may do this: {join}"),
            (None, Some(socket)) => format!(
                "only operators may do this, and the port can't tell who asks: add --at unix:{socket}. If you are no \
                 operator, also {join}. A browser needs a member with --http-secret"
            ),
            (None, None) => "only operators may do this, and the port can't tell who asks: start the member \
                             with --socket or --http-secret, and use that"
                .into(),
        };
        Problem::new(StatusCode::FORBIDDEN, detail).with_code("operators_only")
    }
}
