//! From flags to the member's configuration.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::Duration;

use gms_core::config::{ConfigError, TimingOverrides};
use gms_core::member::Member;
use gms_core::{Builder, Gms, StartError};
use serde_json::{Value, json};

use super::access;
use crate::args::{HttpAddr, ProfileName, RunArgs, TransportName};
use crate::event_json::{millis, variant_name};
use crate::exit::Failure;

/// Refuses what is out of bounds, before anything is opened.
pub(super) fn validate(args: &RunArgs) -> Result<(), Failure> {
    check_bounds(args)?;
    access::validate(args)?;
    if args.transport == TransportName::Udp && args.quic.tls_cert.is_some() {
        return Err(Failure::usage(
            "--tls-cert needs --transport quic: over udp, members have a key (--key) instead of certificates; add that flag, \
             or leave the certificates out",
        ));
    }
    if args.sentinel.no_sentinel && args.sentinel.hang_timeout.is_some() {
        return Err(Failure::usage("--hang-timeout needs the sentinel: leave --no-sentinel out"));
    }
    match &args.outside.on_event {
        Some(program) if !is_runnable(program) => Err(Failure::usage(format!(
            "--on-event {} can't be run: name an executable file",
            program.display()
        ))),
        _ => Ok(()),
    }
}

/// Refuses what is out of bounds on any machine.
pub(crate) fn check_bounds(args: &RunArgs) -> Result<(), Failure> {
    builder(args)?.check().map_err(|error| Failure::usage(start_sentence(&error)))
}

/// Whether there is such a program, where the system looks for it.
pub(super) fn is_runnable(program: &Path) -> bool {
    let is_executable =
        |file: &Path| file.metadata().is_ok_and(|it| it.is_file() && it.permissions().mode() & 0o111 != 0);
    if program.components().count() > 1 {
        return is_executable(program);
    }
    // Without the variable the system has a list of its own.
    std::env::var_os("PATH")
        .is_none_or(|dirs| std::env::split_paths(&dirs).any(|dir| is_executable(&dir.join(program))))
}

/// Why the member can't start; settings have the names of their flags.
pub(super) fn start_sentence(error: &StartError) -> String {
    match error {
        StartError::Config(error) => config_sentence(error),
        _ => error.to_string(),
    }
}

/// What is out of bounds, with the name of its flag.
pub(crate) fn config_sentence(error: &ConfigError) -> String {
    match error {
        ConfigError::ClusterName(_) => error.to_string(),
        _ => format!("--{error}"),
    }
}

/// The member that these flags describe.
pub(super) fn builder(args: &RunArgs) -> Result<Builder, Failure> {
    let mut builder = Gms::builder(args.cluster.clone())
        .name(name(args)?)
        .join(args.join.clone())
        .timing(timing(args))
        .rejoin(!args.member.no_rejoin);
    if let Some(timeout) = args.member.leave_timeout {
        builder = builder.leave_timeout(timeout);
    }
    if let Some(timeout) = args.member.join_timeout {
        builder = builder.join_timeout(timeout);
    }
    if let Some(seat) = &args.member.seat {
        builder = builder.seat(seat.clone());
    }
    if let Some(file) = &args.member.token_file {
        builder = builder.token_file(file);
    }
    if let Some(addr) = args.advertise {
        builder = builder.advertise(addr);
    }
    for (key, value) in &args.member.tag {
        builder = builder.tag(key.clone(), value.clone());
    }
    Ok(builder)
}

fn name(args: &RunArgs) -> Result<String, Failure> {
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

/// T, where the flags say it.
pub(super) fn member_timeout(args: &RunArgs) -> Option<Duration> {
    args.timing.member_timeout.or_else(|| args.timing.profile.map(ProfileName::member_timeout))
}

fn timing(args: &RunArgs) -> TimingOverrides {
    let timing = &args.timing;
    TimingOverrides {
        member_timeout: member_timeout(args),
        heartbeat_interval: timing.heartbeat_interval,
        refused_grace: timing.refused_grace,
        heartbeat_recipients: timing.heartbeat_recipients,
        crash_detection: timing.crash_detection,
    }
}

/// The configuration as `GET /v1/config` shows it; the token's place is shown, the token is not.
pub(super) fn json(args: &RunArgs, me: &Member) -> Value {
    let time = |duration: Option<Duration>| duration.map(millis);
    let file = |path: &Option<std::path::PathBuf>| path.as_ref().map(|p| p.display().to_string());
    json!({
        "cluster": args.cluster,
        "name": me.name,
        "bind": access::bind(args).to_string(),
        "addr": me.endpoint.addr.to_string(),
        "join": args.join,
        "transport": variant_name(args.transport),
        "key": file(&args.key),
        "insecure": args.insecure,
        "tls_cert": file(&args.quic.tls_cert),
        "tls_ca": file(&args.quic.tls_ca),
        "seat": args.member.seat,
        "tags": args.member.tag.iter().map(|(k, v)| (k.clone(), v.clone().into())).collect::<serde_json::Map<_, _>>(),
        "join_timeout_ms": time(args.member.join_timeout),
        "leave_timeout_ms": time(args.member.leave_timeout),
        "rejoin": !args.member.no_rejoin,
        "token_file": file(&args.member.token_file),
        "http": match args.outside.http {
            HttpAddr::Off => Value::Null,
            HttpAddr::At(addr) => addr.to_string().into(),
        },
        "http_secret": file(&args.outside.http_secret),
        // The former name of `http_secret`.
        "http_token": file(&args.outside.http_secret),
        "http_cert": file(&args.outside.http_cert),
        "on_event": file(&args.outside.on_event),
        "trace": file(&args.outside.trace),
        "history_file": file(&args.outside.history_file),
    })
}
