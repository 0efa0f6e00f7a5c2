//! Sends a command without `--at` to the member that its settings describe.
//!
//! A host may run several members, and `gms leave` at the default port would stop the wrong one. So `http` and
//! `socket`, from the variables or from `gms.toml`, become the default of `--at`.
//!
//! The file then chooses where a command goes, and which file it sends there as the secret. So a stranger's file
//! is refused if it names a member, and ignored otherwise. A command that has `--at` or `GMS_AT` gets nothing from
//! here, and so no secret.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use clap::{ArgMatches, Command};
use gms_text::permissions::{Access, check_access};

use super::settings::{self, Settings};
use super::{HttpAddr, environment, is_default, short_names, values};
use crate::exit::Failure;
use crate::{network, package};

/// The settings of a member that say how to reach it.
const DESCRIBING: [&str; 3] = ["http", "socket", "http-cert"];

/// What the variables and the file say.
struct Described {
    settings: Settings,
    file: Option<PathBuf>,
}

/// `root` with the defaults that lead to that member. `read` has the settings that `gms lock` has read already.
///
/// The second value says whether the settings have named an address.
pub(super) fn aim(root: Command, args: &[OsString], read: &Settings) -> Result<(Command, bool), Failure> {
    let file = settings::named_file().inspect(|file| settings::trust(file)).or_else(settings::usual_file);
    let has_variable = DESCRIBING.iter().any(|flag| environment::is_set(short_names::variable(flag)));
    let is_lock = args.get(1).is_some_and(|name| name == "lock");
    let has_settings = file.is_some() || has_variable || *read != Settings::default();
    if !has_settings {
        return Ok((root, false));
    }
    if is_lock && read.has("at") {
        return Ok((root, true));
    }
    // The final parse reports any mistake.
    let Ok(matches) = root.clone().try_get_matches_from(args) else { return Ok((root, false)) };
    if !is_default(&matches, "at") {
        return Ok((root, false));
    }
    let with_step = |failure: Failure| {
        let sentence = format!("{}\n  Or name the member with --at.", failure.sentence);
        Failure { sentence, ..failure }
    };
    let settings = match &file {
        Some(file) if !is_lock => Settings::read_if_used(file, names_member).map_err(with_step)?,
        _ => read.clone(),
    };
    let described = Described { settings, file };
    let at = described.address(has_own_secret(&matches))?;
    let is_named = at.is_some();
    // The member's secret is of no use to a user who can't read it, and the package's socket needs none.
    let is_readable = |file: &String| check_access(Path::new(file), Access::READ_OK).is_ok();
    let secret = described.settings.value("http-secret").filter(is_readable);
    let defaults = [("at", at), ("http_secret", secret), ("http_ca", described.settings.value("http-ca"))];
    Ok((with_defaults(root, &defaults), is_named))
}

/// Whether the address would come from these settings. A variable wins over the same setting.
pub(super) fn names_member(settings: &Settings) -> bool {
    let counts = |flag: &&str| settings.has(flag) && !environment::is_set(short_names::variable(flag));
    settings.has("at") || DESCRIBING.iter().any(counts)
}

impl Described {
    fn value(&self, flag: &str) -> Option<String> {
        let variable = std::env::var(short_names::variable(flag)).ok().filter(|it| !it.is_empty());
        variable.or_else(|| self.settings.value(flag))
    }

    /// Returns `None` if the settings leave the default.
    fn address(&self, has_own_secret: bool) -> Result<Option<String>, Failure> {
        let http = self.value("http");
        let socket = self.value("socket").or_else(|| self.is_packaged().then(|| package::SOCKET.into()));
        let is_https = self.value("http-cert").is_some();
        if http.is_none() && socket.is_none() {
            let default_port = || is_https.then(|| format!("https://{}", network::default_http()));
            return Ok(self.settings.value("at").or_else(default_port));
        }
        let http = http.unwrap_or_else(|| network::default_http().into());
        // The file's values have been checked.
        let listens = http.parse().map_err(|why| Failure::usage(format!("GMS_HTTP is {why}")))?;
        let port = match listens {
            HttpAddr::At(addr) if addr.port() != 0 => Some(network::http_address(addr, is_https)),
            _ => None,
        };
        let socket = socket.map(|path| path.trim_start_matches("unix:").to_owned());
        // The socket needs neither a secret nor a CA. But it ignores a secret, which may be this user's only right.
        let prefers_port = has_own_secret
            || socket.as_ref().is_none_or(|path| check_access(Path::new(path), Access::WRITE_OK).is_err());
        let socket = socket.and_then(|path| socket_address(Path::new(&path)));
        let address = if prefers_port { port.or(socket) } else { socket.or(port) };
        address.or_else(|| self.settings.value("at")).map(Some).ok_or_else(|| {
            let source = match &self.file {
                Some(file) if !environment::is_set("GMS_HTTP") => format!("http in {}", file.display()),
                _ => "the member's --http or GMS_HTTP".into(),
            };
            Failure::usage(format!(
                "{source} is {http}, so this command can't find that member: name it with --at, or give it a \
                 fixed port or a socket"
            ))
        })
    }

    /// The package's unit gives its member a socket, which the file does not show.
    fn is_packaged(&self) -> bool {
        let file = self.file.as_ref().and_then(|file| file.canonicalize().ok());
        package::unit_file().is_some()
            && file.is_some()
            && file == Path::new(package::SETTINGS).canonicalize().ok()
    }
}

/// Returns the socket as `--at` spells it, unless that would split or refuse the path.
pub(crate) fn socket_address(path: &Path) -> Option<String> {
    let path = path.to_str().filter(|path| path.len() <= crate::platform::SOCKET_PATH_MAX)?;
    let address = format!("unix:{path}");
    values::at(&address).ok().filter(|parsed| *parsed == address && !path.contains(','))
}

/// Whether the command line or a variable names a secret.
fn has_own_secret(matches: &ArgMatches) -> bool {
    match matches.subcommand() {
        Some((_, inner)) => has_own_secret(inner),
        None => matches.ids().any(|id| id == "http_secret") && !is_default(matches, "http_secret"),
    }
}

fn with_defaults(command: Command, defaults: &[(&str, Option<String>)]) -> Command {
    command
        .mut_args(|arg| match defaults.iter().find(|(id, _)| arg.get_id() == id) {
            Some((_, Some(value))) => arg.default_value(value.clone()),
            _ => arg,
        })
        .mut_subcommands(|inner| with_defaults(inner, defaults))
}
