//! Why another process can't be talked to, and what helps.

use gms_core::transport::Misfit;

use super::access;
use crate::args::RunArgs;

/// What to say of that process, and what to do.
pub(super) fn explain(args: &RunArgs, misfit: Misfit) -> (String, &'static str) {
    let next = match misfit {
        Misfit::Key if access::is_open(args) => {
            return (
                "needs a key, and gms doctor was given none".into(),
                "add --key with the cluster's key file, or the member's settings, such as --config /etc/gms/gms.toml",
            );
        }
        Misfit::Certificate if access::is_open(args) => {
            let next = "add --tls-cert, --tls-key and --tls-ca";
            return ("needs a certificate, and gms doctor was given none".into(), next);
        }
        Misfit::Key => "give both the same key file (--key), and send SIGHUP to members that run",
        Misfit::Certificate => "have both certificates signed by the same CA, for the same --cluster",
        Misfit::Transport => "give both the same --transport",
        _ => "give both the same --cluster",
    };
    (misfit.to_string(), next)
}
