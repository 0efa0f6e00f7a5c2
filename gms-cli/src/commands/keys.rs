//! Commands about the keys of a cluster.

use std::fs::{File, OpenOptions, Permissions};
use std::io::{ErrorKind, Write as _};
use std::os::fd::AsFd as _;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::Path;

use gms_api::client::Client;
use gms_text::permissions;
use gms_udp::Key;

use crate::args::{KeyArgs, KeyCommand, KeygenArgs};
use crate::exit::{Code, Failure};
use crate::render::{keys_table, show};
use crate::{output, remote};

/// Only its owner may read a key.
const MODE: u32 = 0o600;

/// `gms keygen`: a new key for a cluster.
pub(crate) fn keygen(args: &KeygenArgs) -> Result<Code, Failure> {
    let key = Key::generate()
        .map_err(|error| Failure::fault(format!("the system gives no random numbers ({error})")))?;
    match &args.out {
        Some(file) => {
            write(file, &key)?;
            output::line(&format!("wrote {}", file.display()))?;
        }
        None => {
            make_stdout_private()?;
            output::line(&key)?;
        }
    }
    Ok(Code::Success)
}

/// A shell creates the file of `gms keygen > key` by its umask, which mostly lets all users read it.
fn make_stdout_private() -> Result<(), Failure> {
    let Ok(stdout) = std::io::stdout().as_fd().try_clone_to_owned().map(File::from) else { return Ok(()) };
    // A file that only a group may read keeps its mode, because the service may need that.
    let Some(about) = stdout.metadata().ok().filter(|it| it.is_file() && it.mode() & 0o006 != 0) else {
        return Ok(());
    };
    stdout.set_permissions(Permissions::from_mode(MODE)).map_err(|error| {
        Failure::fault(format!(
            "the file for the key {}, and can't be made private ({error}): use --out FILE",
            permissions::ownership(&about)
        ))
    })
}

/// Writes it to a new file: a key that was in use can't be made again.
fn write(file: &Path, key: &str) -> Result<(), Failure> {
    let created = OpenOptions::new().write(true).create_new(true).mode(MODE).open(file);
    let written = created.map_err(|error| permissions::explain(file, error)).and_then(|mut opened| {
        writeln!(opened, "{key}")?;
        gms_text::durable::sync(&opened, file)
    });
    written.map_err(|error| match error.kind() {
        ErrorKind::AlreadyExists => Failure::usage(format!(
            "{} exists: choose another --out, or add a key to it with `gms keygen >> {0}`",
            file.display()
        )),
        _ => Failure::fault(format!("{} can't be written ({error}): choose another --out", file.display())),
    })
}

/// `gms key`: which member uses which key.
pub(crate) fn key(args: &KeyArgs) -> Result<Code, Failure> {
    let KeyCommand::Status(args) = &args.command;
    let keys = remote::reader(&args.at)?.ask(Client::keys)?;
    output::line(&show(&keys, args.json, keys_table))?;
    Ok(Code::Success)
}
