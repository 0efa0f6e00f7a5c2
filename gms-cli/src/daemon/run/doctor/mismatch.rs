//! `gms doctor`: names the setting in which a process that it has asked differs, in the member's own words.

use gms_core::diagnosis::{Mismatch, OwnSettings};
use gms_core::event::SeedAnswer;
use gms_core::transport::SendFailure;

use super::ask::{Heard, Question, is_automatic};
use super::{Finding, Grade, access};
use crate::args::{RunArgs, TransportName};

fn own_settings(args: &RunArgs) -> OwnSettings {
    let transport = if args.transport == TransportName::Quic { "quic" } else { "udp" };
    OwnSettings {
        cluster: Some((args.cluster.clone(), args.member.members_only)),
        transport: Some(transport.into()),
        ..OwnSettings::default()
    }
}

/// Returns the difference that keeps the two from talking at all, or from sharing a cluster.
pub(super) fn of_process(args: &RunArgs, heard: &Heard) -> Option<Mismatch> {
    let answer = match (heard.failure, &heard.info) {
        (Some(SendFailure::Misfit(misfit)), _) => SeedAnswer::Misfit(misfit),
        (_, Some(info)) if info.cluster_name != args.cluster_in_messages() => {
            SeedAnswer::OtherCluster(info.cluster_name.clone())
        }
        _ => return None,
    };
    Mismatch::of(&own_settings(args), &answer)
}

/// The same for an entry of `--join`, whose list of voters must also be at most one change from this member's.
pub(super) fn of_seed(args: &RunArgs, question: &Question, heard: &Heard) -> Option<Mismatch> {
    of_process(args, heard).or_else(|| {
        let theirs = &heard.info.as_ref()?.seeds;
        if question.is_from_replica() || theirs.is_near(&question.seeds) {
            None
        } else if is_automatic(theirs) {
            Some(Mismatch::JoinKind { is_replica: true })
        } else {
            Some(Mismatch::List(theirs.to_string()))
        }
    })
}

/// Words a difference. `is_alone` says that no member with peers runs on this host.
pub(super) fn finding(args: &RunArgs, is_alone: bool, about: String, mismatch: &Mismatch) -> Finding {
    // The doctor is often run without the member's flags.
    let lacks_flags = access::is_open(args) && !args.insecure;
    let (what, next) = match mismatch {
        Mismatch::Key if lacks_flags => (
            "needs a key, and gms doctor was given none".into(),
            "add --key with the cluster's key file, or the member's settings, such as --config /etc/gms/gms.toml".into(),
        ),
        Mismatch::Certificate if lacks_flags => (
            "needs a certificate, and gms doctor was given none".into(),
            "add --tls-cert, --tls-key and --tls-ca".into(),
        ),
        _ => (mismatch.to_string(), mismatch.step(&OwnSettings { is_alone, ..own_settings(args) })),
    };
    Finding::new(Grade::Problem, about, what, next)
}
