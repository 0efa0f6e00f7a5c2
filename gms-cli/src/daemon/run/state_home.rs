//! Finds the folder for default directories, and tells the members of one host apart there.
//!
//! `HOME` may be missing, as under systemd, or another user's, as under sudo. The account's own home then takes
//! its place. Both a home and the database of accounts may be on a server that is down, so no lookup waits long.

use std::path::PathBuf;
use std::sync::LazyLock;
use std::time::Duration;

use gms_core::Builder;
use gms_core::seeds::DEFAULT_PORT;
use nix::unistd::{User, geteuid};

use crate::args::{Place, RunArgs};

const BELOW_HOME: &str = ".local/state/gms";
/// How long to wait for the owner of `HOME`. If it hangs, the member's start waits for it once more.
const OWNER_TIMEOUT: Duration = Duration::from_secs(1);
const ACCOUNT_TIMEOUT: Duration = Duration::from_secs(5);

static FOLDER: LazyLock<PathBuf> = LazyLock::new(find_folder);

/// Lets a member without `--state-dir` keep its state in a default directory.
pub(super) fn add_to(builder: Builder, args: &RunArgs) -> Builder {
    // Such a member is a new one at each start, as in a test.
    let is_anonymous =
        matches!(&args.bind, Some(Place::At(it)) if it.addr.ip().is_loopback() && it.addr.port() == 0);
    if args.member.state_dir.is_some() || args.is_replica() || is_anonymous {
        return builder;
    }
    let builder = builder.state_home(FOLDER.clone());
    // One `--join` and one name mean one member. Without `--join`, each port is a cluster of its own.
    if args.join.is_empty() { builder.state_label(port_as_given(args).to_string()) } else { builder }
}

/// Returns the port of `--bind`. Its address is no label, because DHCP or a new container may change that.
fn port_as_given(args: &RunArgs) -> u16 {
    match &args.bind {
        None => DEFAULT_PORT,
        Some(Place::At(bind)) => bind.addr.port(),
        Some(Place::On(network)) => network.port().unwrap_or(DEFAULT_PORT),
    }
}

/// Follows the XDG Base Directory Specification.
fn find_folder() -> PathBuf {
    if let Some(state_home) = variable("XDG_STATE_HOME") {
        return state_home.join("gms");
    }
    let given = variable("HOME").map(|home| home.join(BELOW_HOME));
    if let Some(folder) = given.as_ref().filter(|folder| !is_foreign(folder.to_path_buf())) {
        return folder.clone();
    }
    // Container engines give `/` to a user without an account. If that is no use, status says why.
    let of_account = account_home().map(|home| home.join(BELOW_HOME));
    of_account.or(given).unwrap_or_else(|| PathBuf::from("/").join(BELOW_HOME))
}

fn variable(name: &str) -> Option<PathBuf> {
    std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute())
}

fn is_foreign(folder: PathBuf) -> bool {
    let is_own =
        gms_text::unless_it_hangs(OWNER_TIMEOUT, "", move || Ok(gms_text::is_in_own_folder(&folder)));
    matches!(is_own, Ok(false))
}

fn account_home() -> Option<PathBuf> {
    let account = gms_text::unless_it_hangs(ACCOUNT_TIMEOUT, "", || Ok(User::from_uid(geteuid())?));
    account.ok()?.map(|user| user.dir).filter(|home| home.is_absolute())
}
