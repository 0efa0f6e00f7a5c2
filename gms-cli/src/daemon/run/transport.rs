//! Opens the transport that the flags name, UDP with TCP or QUIC, and reloads its keys or certificates.

use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use gms_core::{Builder, EventStream, Gms, StartError, Transport};
use gms_net::accounts::{Accounts, Operators};
use gms_quic::{BindError, Certificates, Identity, QuicTransport, TlsError, TlsFiles, TlsPart};
use gms_udp::{Keys, Protection, UdpTransport};

use super::access;
use crate::args::{RunArgs, TransportName};
use crate::daemon::guard::Watches;
use crate::exit::Failure;

/// A transport that is open.
pub(super) enum Opened {
    /// UDP and TCP.
    Udp(UdpTransport),
    /// QUIC.
    Quic(QuicTransport),
}

impl Opened {
    /// Opens what the flags name, for the doctor. It only asks questions, so it takes any user's answers.
    pub(super) async fn open(args: &RunArgs, bind: SocketAddr) -> Result<Self, Failure> {
        Self::open_sharing(args, bind, Accounts::new(Operators::Everyone, |_| None), None).await
    }

    /// Opens what the flags name, for a member. Shares with `watches` each connection by whose close a peer
    /// detects its death.
    pub(super) async fn open_sharing(
        args: &RunArgs,
        bind: SocketAddr,
        accounts: Accounts,
        watches: Option<Arc<Watches>>,
    ) -> Result<Self, Failure> {
        let bind = bind.to_string();
        match args.transport {
            TransportName::Udp => {
                // A key file opts in with a line `insecure`, even if that is its only one.
                let insecure = args.insecure || args.key.is_some();
                let mut builder =
                    UdpTransport::builder().spare_sockets(true).insecure(insecure).accounts(accounts);
                if let Some(file) = &args.key {
                    builder = builder.keys(crate::files::read_keys(file)?);
                }
                if let Some(watches) = watches {
                    builder = builder.share_watches(move |connection| watches.keep(connection));
                }
                let bound = builder.bind(&bind).await.map_err(|error| match error {
                    gms_udp::BindError::UsersUnknown => access::users_unknown(args.transport),
                    _ => bind_failure(&error, matches!(error, gms_udp::BindError::InUse { .. })),
                })?;
                if let Some(file) = &args.key {
                    log_keys(file, &bound.keys());
                }
                Ok(Self::Udp(bound))
            }
            TransportName::Quic => {
                let mut builder =
                    QuicTransport::builder(&args.cluster).identity(identity(args)).spare_sockets(true);
                builder = builder.insecure(args.insecure).accounts(accounts);
                if let Some(timeout) = super::settings::member_timeout(args) {
                    builder = builder.member_timeout(timeout);
                }
                if let Some(watches) = watches {
                    builder = builder.share_watches(move |connection| watches.keep(connection));
                }
                match builder.bind(&bind).await {
                    Ok(transport) => Ok(Self::Quic(transport)),
                    Err(BindError::Tls(error)) => Err(Failure::usage(explain_tls_error(&error))),
                    Err(BindError::UsersUnknown) => Err(access::users_unknown(args.transport)),
                    Err(error) => Err(bind_failure(&error, matches!(error, BindError::InUse { .. }))),
                }
            }
        }
    }

    pub(super) fn keys(&self) -> Option<Keys> {
        match self {
            Self::Udp(transport) => Some(transport.keys()),
            Self::Quic(_) => None,
        }
    }

    /// The keys or certificates that SIGHUP reloads.
    pub(super) fn secrets(&self, args: &RunArgs) -> Option<Secrets> {
        match self {
            Self::Udp(transport) => args.key.clone().map(|file| Secrets::Keys(file, transport.keys())),
            Self::Quic(_) if access::is_open(args) => None,
            Self::Quic(transport) => Some(Secrets::Certificates(transport.certificates())),
        }
    }

    /// Duplicates of its sockets. While they are open, the port stays bound, so peers get no
    /// "connection refused" as proof that this process has died.
    pub(super) fn take_spare_sockets(&mut self) -> Vec<OwnedFd> {
        match self {
            Self::Udp(transport) => transport.take_spare_sockets(),
            Self::Quic(transport) => transport.take_spare_sockets(),
        }
    }

    /// The transport alone, without a member.
    pub(super) fn into_transport(self) -> Box<dyn Transport> {
        match self {
            Self::Udp(transport) => Box::new(transport),
            Self::Quic(transport) => Box::new(transport),
        }
    }

    /// Starts the member over it.
    pub(super) async fn start(self, builder: Builder) -> Result<(Gms, EventStream), StartError> {
        match self {
            Self::Udp(transport) => builder.start(transport).await,
            Self::Quic(transport) => builder.start(transport).await,
        }
    }
}

fn bind_failure(error: &dyn std::fmt::Display, is_in_use: bool) -> Failure {
    let sentence = format!("--bind: {error}");
    if is_in_use { Failure::port_in_use(sentence) } else { Failure::fault(sentence) }
}

/// What is wrong with certificates, under the name of the flag that named the culprit.
fn explain_tls_error(error: &TlsError) -> String {
    let TlsError::File { part, file, fault } = error else { return error.to_string() };
    let flag = match part {
        TlsPart::Cert => "--tls-cert",
        TlsPart::Key => "--tls-key",
        TlsPart::Ca => "--tls-ca",
    };
    format!("{flag} {}: {fault}{}", file.display(), error.remark().unwrap_or_default())
}

fn identity(args: &RunArgs) -> Identity {
    match (&args.quic.tls_cert, &args.quic.tls_key, &args.quic.tls_ca) {
        (Some(cert), Some(key), Some(ca)) => {
            Identity::Files(TlsFiles { cert: cert.clone(), key: key.clone(), ca: ca.clone() })
        }
        _ => Identity::SelfSigned,
    }
}

/// What is read again at SIGHUP.
pub(super) enum Secrets {
    Certificates(Certificates),
    Keys(PathBuf, Keys),
}

impl Secrets {
    /// Reloads the files, and logs the result.
    pub(super) fn reload(&self) -> Result<(), String> {
        match self {
            Self::Certificates(certificates) => match certificates.reload() {
                Ok(()) => tracing::info!("certificates were read again, and are in use"),
                // The transport puts this into the status itself, and takes it out once the files are mended.
                Err(error) => tracing::error!("{}; the certificates in use stay", explain_tls_error(&error)),
            },
            Self::Keys(file, keys) => {
                let read = crate::files::read_keys(file)
                    .map_err(|error| format!("{}; the keys in use stay", error.sentence))?;
                keys.replace(read);
                log_keys(file, keys);
            }
        }
        Ok(())
    }
}

/// Says which keys are in use.
fn log_keys(file: &Path, keys: &Keys) {
    let own = access::OwnKey { file: Some(file.to_owned()), keys: Some(keys.clone()) };
    tracing::info!("{own}");
    if keys.status().own.contains(&Protection::Insecure) {
        tracing::warn!(
            "members without a key are accepted until the line `insecure` is removed from {}",
            file.display()
        );
    }
}
