//! `gms keygen`: a new key for a cluster.

use std::fs::OpenOptions;
use std::io::{ErrorKind, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use gms_udp::Key;

use crate::args::KeygenArgs;
use crate::exit::{Code, Failure};
use crate::output;

/// Only its owner may read a key.
const MODE: u32 = 0o600;

/// `gms keygen`
pub(crate) fn command(args: &KeygenArgs) -> Result<Code, Failure> {
    let key = Key::generate()
        .map_err(|error| Failure::fault(format!("the system gives no random numbers ({error})")))?;
    match &args.out {
        Some(file) => {
            write(file, &key)?;
            output::line(&format!("wrote {}", file.display()))?;
        }
        None => output::line(&key)?,
    }
    Ok(Code::Success)
}

/// Writes it to a new file: a key that was in use can't be made again.
fn write(file: &Path, key: &str) -> Result<(), Failure> {
    let created = OpenOptions::new().write(true).create_new(true).mode(MODE).open(file);
    let written = created.and_then(|mut opened| {
        writeln!(opened, "{key}")?;
        crate::files::sync(&opened, file)
    });
    written.map_err(|error| match error.kind() {
        ErrorKind::AlreadyExists => Failure::usage(format!(
            "{} exists: choose another --out, or add a key to it with `gms keygen >> {0}`",
            file.display()
        )),
        _ => Failure::fault(format!("{} can't be written ({error}): choose another --out", file.display())),
    })
}
