//! Validates the flags of `gms run`, and turns them into the library's [`Builder`] for a member.

use std::net::SocketAddr;
use std::time::Duration;

use gms_core::config::TimingOverrides;
use gms_core::diagnosis::Advice;
use gms_core::seeds::{Founders, SeedList};
use gms_core::{Builder, Gms, StartError};

use super::{access, binding, health, operators, state_home};
use crate::args::{Advertised, ProfileName, RunArgs, TransportName};
use crate::daemon::executable;
use crate::exit::{Failure, config_sentence, no_thread};

/// Refuses what is out of bounds, before anything is opened.
pub(super) fn validate(args: &RunArgs) -> Result<(), Failure> {
    check_bounds(args)?;
    access::validate(args)?;
    check_hook_writers(args)?;
    hook_mistake(args).map_or(Ok(()), |why| Err(Failure::usage(why)))
}

/// Refuses a program of `--on-event` that every user may write.
pub(crate) fn check_hook_writers(args: &RunArgs) -> Result<(), Failure> {
    let checked = args.outside.on_event.as_deref().map_or(Ok(()), executable::check_writers);
    checked.map_err(|why| Failure::usage(format!("--on-event {why}")))
}

/// Why the program of `--on-event` can't start.
pub(crate) fn hook_mistake(args: &RunArgs) -> Option<String> {
    let why = executable::check(args.outside.on_event.as_deref()?).err()?;
    Some(format!("--on-event {why}"))
}

/// Refuses what is out of bounds or contradictory on any machine.
pub(crate) fn check_bounds(args: &RunArgs) -> Result<(), Failure> {
    if args.sentinel.no_sentinel && args.sentinel.hang_timeout.is_some() {
        return Err(Failure::usage("--hang-timeout needs the sentinel: leave --no-sentinel out"));
    }
    // clap refuses these halves on the command line, but not in a file.
    let tls_files = [&args.quic.tls_cert, &args.quic.tls_key, &args.quic.tls_ca];
    if matches!(tls_files.into_iter().flatten().count(), 1 | 2) {
        return Err(Failure::usage(
            "no certificate would be checked: set all of tls_cert, tls_key and tls_ca, or none",
        ));
    }
    if args.outside.http_cert.is_some() != args.outside.http_key.is_some() {
        return Err(Failure::usage("HTTPS would be off: set both http_cert and http_key, or neither"));
    }
    if args.key.is_some() && args.transport == TransportName::Quic {
        return Err(Failure::usage(
            "--key needs --transport udp: over quic, members have certificates (see `gms certs`)",
        ));
    }
    if args.member.members_only && args.is_replica() && args.cluster == "default" {
        return Err(Failure::usage(
            "--members-only merges all clusters with the same key and name: give --cluster a name other than \"default\"",
        ));
    }
    builder(args)?.check().map_err(start_failure)
}

/// Why the member can't start; settings have the names of their flags.
pub(super) fn start_failure(error: StartError) -> Failure {
    match error {
        StartError::Config(error) => Failure::usage(config_sentence(&error)),
        StartError::System(error) => Failure::usage(no_thread(error).sentence),
        _ => Failure::usage(error.to_string()),
    }
}

/// The member that these flags describe.
pub(super) fn builder(args: &RunArgs) -> Result<Builder, Failure> {
    let mut builder = Gms::builder(args.cluster.clone())
        .name(name(args)?)
        .join(args.join.clone())
        // Other members with the default may listen on IPv4 alone.
        .prefer_ipv4(args.bind.is_none())
        .timing(timing(args))
        .raise_seed_priority(true)
        .access(operators::access(&args.outside))
        .members_only(args.member.members_only)
        .durable_schedules(args.wants_durable_schedules())
        .rejoin(!args.member.no_rejoin);
    builder = state_home::add_to(builder, args);
    if let Some(timeout) = args.member.leave_timeout {
        builder = builder.leave_timeout(timeout);
    }
    if let Some(timeout) = args.member.join_timeout {
        builder = builder.join_timeout(timeout);
    }
    if let Some(voters) = voters(args) {
        builder = builder.voters(voters);
    }
    if let Some(lag) = args.member.trust_dns {
        builder = builder.trust_dns(lag);
    }
    if let Some(when) = args.member.reunite {
        builder = builder.reunite(when.into());
    }
    if let Some(seat) = &args.member.seat {
        builder = builder.seat(seat.clone());
    }
    if let Some(file) = &args.member.token_file {
        builder = builder.token_file(file);
    }
    if let Some(dir) = &args.member.state_dir {
        builder = builder.state_dir(dir);
    } else if args.wants_durable_schedules() && !args.member.members_only {
        return Err(Failure::usage(
            "--durable-schedules needs --state-dir: name a directory on a disk that outlasts a reboot",
        ));
    }
    match (&args.advertise, args.advertise.as_ref().and_then(Advertised::host_name)) {
        (_, Some(name)) => builder = builder.advertise_name(name),
        (Some(Advertised::At(addr)), None) => builder = builder.advertise(*addr),
        (Some(Advertised::On(network)), None) => builder = builder.advertise_on(network.clone()),
        (Some(Advertised::Named(_)) | None, None) => {}
    }
    crate::args::lists::check_tags(&args.member.tag)?;
    for (key, value) in &args.member.tag {
        builder = builder.tag(key.clone(), value.clone());
    }
    health::add_services(builder, args)
}

/// Returns `--voters`, for which `--alone` stands if there is no `--join`.
fn voters(args: &RunArgs) -> Option<u8> {
    args.member.voters.or_else(|| (args.is_alone && args.join.is_empty()).then_some(1))
}

/// Says why a voter with these flags would found no cluster, if its `--join` is too short.
pub(super) async fn short_join(args: &RunArgs) -> Option<Advice> {
    let bound = binding::choose(args).await.ok()?;
    builder(args).ok()?.founders(bound).err()
}

/// Whether the disk of a member bound to `bound` shows that its list of voters has worked.
pub(super) fn has_worked(args: &RunArgs, bound: SocketAddr) -> bool {
    builder(args).is_ok_and(|builder| matches!(builder.founders(bound), Ok(Founders::Majority)))
}

/// The flags with the seeds that a member would use: those in its state directory, if there are any.
pub(super) fn with_stored_seeds(args: &RunArgs) -> Result<RunArgs, Failure> {
    let mut args = args.clone();
    // A replica's stored list may name no host, and it always looks where --join says.
    if let Some(seeds) = stored_seeds(&args)?
        && !args.is_replica()
    {
        args.join = seeds.names().iter().map(ToString::to_string).collect();
    }
    Ok(args)
}

/// The seeds in `--state-dir`, if it has any.
pub(crate) fn stored_seeds(args: &RunArgs) -> Result<Option<SeedList>, Failure> {
    builder(args)?.stored_seeds().map_err(|error| Failure::usage(error.to_string()))
}

/// Whether only another user may read the seeds in `--state-dir`.
pub(super) fn may_not_read_state(args: &RunArgs) -> bool {
    let error = builder(args).ok().and_then(|builder| builder.stored_seeds().err());
    matches!(error, Some(StartError::StateDir { error, .. }) if error.kind() == std::io::ErrorKind::PermissionDenied)
}

pub(super) fn name(args: &RunArgs) -> Result<String, Failure> {
    if let Some(name) = &args.name {
        return Ok(name.clone());
    }
    let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
    if host.is_empty() {
        Err(Failure::usage("this host has no name: give the member one with --name"))
    } else {
        Ok(host)
    }
}

/// The member timeout, if `--member-timeout` or `--profile` sets it.
pub(super) fn member_timeout(args: &RunArgs) -> Option<Duration> {
    args.timing.member_timeout.or_else(|| args.timing.profile.map(ProfileName::member_timeout))
}

pub(super) fn timing(args: &RunArgs) -> TimingOverrides {
    let timing = &args.timing;
    TimingOverrides {
        member_timeout: member_timeout(args),
        heartbeat_interval: timing.heartbeat_interval,
        refused_grace: timing.refused_grace,
        heartbeat_recipients: timing.heartbeat_recipients,
        crash_detection: timing.crash_detection,
    }
}
