//! Flags for the transport, shared by `gms run` and `gms demo`, and the flags of `gms certs`.

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::BoolishValueParser;
use clap::{Args, Subcommand, ValueEnum};

use super::client::At;
use super::values;

/// Transports.
#[derive(ValueEnum, Clone, Copy, PartialEq, Eq, Debug, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub(crate) enum TransportName {
    /// UDP and TCP, encrypted with `--key`
    Udp,
    /// QUIC, encrypted, with certificates
    Quic,
}

/// Encryption and certificates.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Encryption (with --transport quic)")]
pub(crate) struct QuicArgs {
    /// Certificates of the CAs that members must be signed by (PEM)
    ///
    /// Without certificates, the member listens on this host only, unless you add `--insecure`.
    #[arg(long, env = "GMS_TLS_CA", value_name = "FILE", requires = "tls_cert", hide_short_help = true)]
    pub(crate) tls_ca: Option<PathBuf>,
    /// Certificate of this member (PEM)
    #[arg(
        long,
        env = "GMS_TLS_CERT",
        value_name = "FILE",
        requires = "tls_key",
        requires = "tls_ca",
        hide_short_help = true
    )]
    pub(crate) tls_cert: Option<PathBuf>,
    /// Private key of this member (PEM)
    #[arg(long, env = "GMS_TLS_KEY", value_name = "FILE", requires = "tls_cert", hide_short_help = true)]
    pub(crate) tls_key: Option<PathBuf>,
}

const EXAMPLES: &str = "\
Examples:
  gms certs ca --out certs
  gms certs member a --cluster orders --ca certs --out certs
  gms run --name a --cluster orders --transport quic \\
    --tls-ca certs/ca.pem --tls-cert certs/a.pem --tls-key certs/a.key";

/// Arguments of `gms certs`.
#[derive(Args, Clone, Debug)]
#[command(after_help = EXAMPLES)]
pub(crate) struct CertsArgs {
    /// What to do.
    #[command(subcommand)]
    pub(crate) what: CertsCommand,
}

/// What `gms certs` does.
#[derive(Subcommand, Clone, Debug)]
pub(crate) enum CertsCommand {
    /// Create a certificate authority (CA): ca.pem and ca.key
    ///
    /// Copy ca.pem to every member. Keep ca.key in a safe place: it can add members.
    #[command(after_help = "Example:\n  gms certs ca --out certs")]
    Ca {
        /// Directory to write to, created if missing
        #[arg(long, value_name = "DIR", default_value = ".")]
        out: PathBuf,
        /// How long the certificate is valid, 1m to 36500d
        #[arg(long, value_name = "TIME", default_value = "3650d", value_parser = values::validity)]
        valid_for: Duration,
    },
    /// Create a certificate and a key for one member: NAME.pem and NAME.key
    #[command(after_help = "Example:\n  gms certs member a --cluster orders --ca certs --out certs")]
    Member {
        /// Name of the member, as in `gms run --name`
        #[arg(value_name = "NAME")]
        name: String,
        /// Cluster that this member may join
        #[arg(long, env = "GMS_CLUSTER", value_name = "NAME", default_value = "default")]
        cluster: String,
        /// Host names and IP addresses of the member, to use the certificate for `--http-cert`, too
        #[arg(long = "host", value_name = "HOST")]
        hosts: Vec<String>,
        /// Directory with ca.pem and ca.key
        #[arg(long, value_name = "DIR", default_value = ".")]
        ca: PathBuf,
        /// Directory to write to, created if missing
        #[arg(long, value_name = "DIR", default_value = ".")]
        out: PathBuf,
        /// How long the certificate is valid, 1m to 36500d
        #[arg(long, value_name = "TIME", default_value = "365d", value_parser = values::validity)]
        valid_for: Duration,
    },
    /// Show which member uses which certificate, and when it expires
    ///
    /// Use it to follow a renewal or a change of the CA.
    #[command(after_help = "Example:\n  gms certs status --at 10.0.0.1:7780")]
    Status {
        /// Print JSON
        #[arg(long, env = "GMS_JSON", value_parser = BoolishValueParser::new())]
        json: bool,
        #[command(flatten)]
        at: At,
    },
}
