//! Finds a Python interpreter, and prepares a test cluster's folder for scripts that use the GMS
//! client package, `gms_client`.

use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;

use super::{Failure, Folder};

/// The command that runs a script in a folder that [`Python::install`] has prepared.
pub(crate) const PYTHON: &str = "./python";
const PACKAGE: &str = "gms_client";

/// An interpreter, and the package under test.
#[derive(Clone, Debug)]
pub struct Python {
    interpreter: String,
    package: PathBuf,
}

impl Python {
    /// Finds an interpreter that can import `modules`.
    ///
    /// `source` is the folder that contains `gms_client`. The default is the one in this checkout.
    ///
    /// # Errors
    ///
    /// The package or the interpreter is missing.
    pub fn find(source: Option<&Path>, modules: &[&str]) -> Result<Self, Failure> {
        let checkout = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../clients/python/src"));
        let package = source.unwrap_or(checkout).join(PACKAGE);
        let package = package.canonicalize().map_err(|error| {
            Failure::Usage(format!("{}: {error}: name its parent with --python-client", package.display()))
        })?;
        // Ask for the real executable: `python3` may be a version manager's slow wrapper.
        let script = format!("import {}; print(sys.executable)", [&["sys"], modules].concat().join(","));
        let ask =
            |name| Command::new(name).args(["-c", &script]).output().ok().filter(|it| it.status.success());
        // Only the system's interpreter sees the system's packages.
        let found = ["python3", "/usr/bin/python3"].into_iter().find_map(ask);
        let found = found.ok_or_else(|| Failure::Usage("Python is missing: install python3".into()))?;
        Ok(Self { interpreter: String::from_utf8_lossy(&found.stdout).trim().into(), package })
    }

    /// Puts the interpreter, the package and `worker.py` into the folder.
    pub(crate) fn install(&self, folder: &Folder) -> Result<(), Failure> {
        let dir = folder.path();
        // Use a script, because a symlinked interpreter would not find its virtual environment.
        std::fs::write(dir.join(PYTHON), format!("#!/bin/sh\nexec '{}' \"$@\"\n", self.interpreter))
            .and_then(|()| std::fs::set_permissions(dir.join(PYTHON), PermissionsExt::from_mode(0o755)))
            .and_then(|()| symlink(&self.package, dir.join(PACKAGE)))
            .and_then(|()| std::fs::write(dir.join("worker.py"), include_str!("worker.py")))
            .map_err(|error| Failure::fault(format!("Python can't be set up in {}: {error}", dir.display())))
    }
}
