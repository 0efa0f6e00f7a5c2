//! `gms doctor`: finds the files that the member's user may not use, and the secrets that all may read.
//!
//! The answer depends on who asks, and root may use any file. So for the package's service, a thread of
//! root's doctor becomes the service's user, and lets the kernel judge.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use gms_net::accounts::Operators;
use gms_text::permissions::{Access, check_access, check_secret};
use rustix::process::geteuid;

use super::Finding;
use crate::args::RunArgs;
use crate::daemon::operators;
use crate::daemon::run::socket;
use crate::exit::Failure;
use crate::package;

/// Returns the problems that are not among the `known` findings.
///
/// `is_service` means that `args` are the settings of the package's service.
pub(super) fn look(args: &RunArgs, is_service: bool, known: &[Finding]) -> Vec<Finding> {
    let all = |args: &RunArgs| [exposed(args), denied(args)].concat();
    let as_member = if is_service {
        package::ids().and_then(|service| {
            let args = without_systemds_folders(args, service.uid);
            as_service(&service, || all(&args))
        })
    } else {
        // A member that runs may be another user's, and has opened its files.
        let is_running = known.iter().any(|it| it.about == "member");
        (!is_running).then(|| all(args))
    };
    let mut troubles = as_member.unwrap_or_else(|| exposed(args));
    troubles.extend(closed_to_operators(args));
    troubles.retain(|trouble| !known.iter().any(|it| it.what.contains(&trouble.why)));
    let finding = |Trouble { flag, file, why }| {
        Finding::failure("permissions", Failure::usage(format!("{flag} {}: {why}", file.display())))
    };
    troubles.into_iter().map(finding).collect()
}

#[derive(Clone)]
struct Trouble {
    flag: &'static str,
    file: PathBuf,
    why: String,
}

impl Trouble {
    fn of(flag: &'static str, file: &Path, checked: Result<(), impl ToString>) -> Option<Self> {
        Some(Self { flag, file: file.into(), why: checked.err()?.to_string() })
    }
}

/// Leaves out the paths in folders that systemd creates for the service, or gives to it, at its start.
fn without_systemds_folders(args: &RunArgs, service: u32) -> RunArgs {
    let is_prepared = |folder: &Path| match folder.metadata() {
        Ok(about) => folder.ends_with(package::USER) && about.uid() != service,
        Err(_) => true,
    };
    let is_systemds = |folder: &Path| {
        let parents = ["/run", "/var/lib", "/var/log"].map(|it| Some(Path::new(it)));
        parents.contains(&folder.parent()) && is_prepared(folder)
    };
    let mut args = args.clone();
    let (member, outside) = (&mut args.member, &mut args.outside);
    member.state_dir.take_if(|dir| dir.ancestors().any(is_systemds));
    for file in [&mut member.token_file, &mut outside.history_file, &mut outside.trace, &mut outside.socket] {
        file.take_if(|file| file.ancestors().skip(1).any(is_systemds));
    }
    args
}

/// Runs `check` with the rights of the package's service, if this process has them or can take them.
fn as_service<T: Send>(user: &package::Ids, check: impl FnOnce() -> T + Send) -> Option<T> {
    if geteuid().as_raw() == user.uid {
        return Some(check());
    }
    if !geteuid().is_root() || !package::has_shipped_user() {
        return None;
    }
    let as_user = || crate::platform::become_user(user.uid, user.gid, &user.groups).ok().map(|()| check());
    std::thread::scope(|scope| std::thread::Builder::new().spawn_scoped(scope, as_user).ok()?.join().ok()?)
}

fn secrets(args: &RunArgs) -> [(&'static str, &Option<PathBuf>); 4] {
    [
        ("--key", &args.key),
        ("--tls-key", &args.quic.tls_key),
        ("--http-secret", &args.outside.http_secret),
        ("--http-key", &args.outside.http_key),
    ]
}

fn exposed(args: &RunArgs) -> Vec<Trouble> {
    let check = |(flag, file): (_, &Option<PathBuf>)| {
        let file = file.as_ref()?;
        Trouble::of(flag, file, check_secret(file))
    };
    secrets(args).into_iter().filter_map(check).collect()
}

/// The files that this thread may not read or write as a member would.
fn denied(args: &RunArgs) -> Vec<Trouble> {
    let (outside, state_dir) = (&args.outside, args.member.state_dir.as_ref().filter(|dir| !dir.is_file()));
    if let Some(dir) = state_dir
        && let Some(trouble) = Trouble::of("--state-dir", dir, gms_core::check_state_dir(dir))
    {
        // Its step cures the other files in there too.
        return vec![trouble];
    }
    let certificates = [
        ("--tls-cert", &args.quic.tls_cert),
        ("--tls-ca", &args.quic.tls_ca),
        ("--http-cert", &outside.http_cert),
    ];
    let read = secrets(args).into_iter().chain(certificates);
    let read = read.map(|(flag, file)| (flag, file.clone(), Access::READ_OK));
    let (read_write, folder) = (Access::READ_OK | Access::WRITE_OK, Access::WRITE_OK | Access::EXEC_OK);
    let token_file = &args.member.token_file;
    let written = [
        ("--state-dir", state_dir.map(|dir| dir.join("runs")), read_write),
        ("--history-file", outside.history_file.clone(), read_write),
        ("--trace", outside.trace.clone(), Access::WRITE_OK),
        ("--socket", outside.socket.clone(), Access::WRITE_OK),
        ("--token-file", token_file.clone(), Access::READ_OK),
        // A new token file takes the place of the old one.
        ("--token-file", token_file.as_ref().map(|file| file.with_file_name(".")), folder),
    ];
    let check = |(flag, file, access): (_, Option<PathBuf>, _)| {
        let file = file?;
        let cure = |error| format!("{error}: give it to that user with chown, or choose another path");
        Trouble::of(flag, &file, check_access(&file, access).map_err(cure))
    };
    read.chain(written).filter_map(check).collect()
}

fn closed_to_operators(args: &RunArgs) -> Option<Trouble> {
    let path = args.outside.socket.as_ref()?;
    let accounts = operators::accounts(&args.outside).ok()?;
    let Operators::Group(group) = accounts.operators() else { return None };
    Trouble::of("--socket", path, socket::check_way(path, group))
}
