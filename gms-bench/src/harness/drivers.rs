//! Builds `gms`, `gms-trials` and the drivers with Cargo when a benchmark needs them.
//!
//! They are not dependencies of this crate, because `cargo bench` would then compile them too.
//!
//! A *driver* is a small program in `testing/peers` that runs one member of a membership library.
//! The *peers* are the systems that GMS is compared with.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;
use std::time::Duration;

use super::{Failure, GMS, Peer, myself, tell};

/// The environment variable that names a folder of prebuilt drivers.
const PREBUILT: &str = "GMS_BENCH_PEERS";
const TRIALS: &str = "gms-trials";

/// Builds the drivers and returns their folder, or `None` if `peers` need no driver.
pub fn build(peers: &[Peer]) -> Result<Option<PathBuf>, Failure> {
    if !peers.iter().any(|peer| *peer != Peer::Serf) {
        return Ok(None);
    }
    if let Some(dir) = std::env::var_os(PREBUILT) {
        let failed = |error| Failure::Usage(format!("{PREBUILT}={}: {error}: name a folder", dir.display()));
        return std::fs::canonicalize(&dir).map(Some).map_err(failed);
    }
    // Build inside the workspace's target folder, so that `cargo clean` removes the drivers too.
    let target = target().join("peers");
    cargo_build("testing/peers", "release", &target, "--peers none")?;
    Ok(Some(target.join("release")))
}

/// Returns the build that `--gms` has named, or else [`default_gms`].
pub fn gms_or_default(named: Option<PathBuf>) -> Result<PathBuf, Failure> {
    named.map_or_else(|| default_gms(&myself()?), Ok)
}

/// Returns this checkout's `gms`, which is optimised if `bench`, the program `gms-bench`, is.
///
/// # Errors
///
/// Cargo can't build it.
pub fn default_gms(bench: &Path) -> Result<PathBuf, Failure> {
    // Cargo must not run again between two samples.
    static FOUND: OnceLock<Result<PathBuf, Failure>> = OnceLock::new();
    FOUND.get_or_init(|| if cfg!(debug_assertions) { debug_gms(bench) } else { build_gms() }).clone()
}

/// Builds `gms` as users do. Cargo runs even if the file exists, because it may be out of date.
pub fn build_gms() -> Result<PathBuf, Failure> {
    cargo_build("gms-cli", "release", &target(), "--gms")?;
    Ok(target().join("release").join(GMS))
}

/// Finds the unoptimised `gms` for tests, and warns that it is unfit for measurements.
fn debug_gms(bench: &Path) -> Result<PathBuf, Failure> {
    let mut gms = bench.with_file_name(GMS);
    // Another build would pick other features than `cargo test --workspace`, and replace the program
    // under running tests.
    if !gms.exists() {
        cargo_build("gms-cli", "dev", &target(), "--gms")?;
        gms = target().join("debug").join(GMS);
    }
    tell(&format!(
        "using the unoptimised {}, built {} ago: for figures, use cargo run --release -p gms-bench",
        gms.display(),
        age(&gms),
    ));
    Ok(gms)
}

fn age(program: &Path) -> humantime::FormattedDuration {
    let built = program.metadata().and_then(|file| file.modified()).ok();
    let age = built.and_then(|built| gms_core::clock::wall().duration_since(built).ok()).unwrap_or_default();
    humantime::format_duration(Duration::from_secs(age.as_secs()))
}

/// Returns the program `gms-trials`, which is optimised if this one is.
pub(crate) fn trials() -> Result<PathBuf, Failure> {
    let beside = myself()?.with_file_name(TRIALS);
    // `cargo run` promises the current source. A direct call may have no Cargo, as under sudo.
    if std::env::var_os("CARGO").is_none() && beside.exists() {
        tell(&format!("using {}, built {} ago", beside.display(), age(&beside)));
        return Ok(beside);
    }
    let (profile, folder) = if cfg!(debug_assertions) { ("dev", "debug") } else { ("release", "release") };
    cargo_build("testing/gms-trials", profile, &target(), "a gms-trials in the folder of gms-bench")?;
    Ok(target().join(folder).join(TRIALS))
}

/// Builds `package`. `way_out` is what to suggest if the build fails.
fn cargo_build(package: &str, profile: &str, target: &Path, way_out: &str) -> Result<(), Failure> {
    tell(&format!("building {package}; the first time takes some minutes"));
    let status = cargo()
        .args(["build", "--profile", profile, "--locked", "--quiet", "--manifest-path"])
        .arg(workspace().join(package).join("Cargo.toml"))
        .arg("--target-dir")
        .arg(target)
        .status()
        .map_err(|error| {
            Failure::fault(format!("cargo can't be run ({error}): put it on the PATH, or use {way_out}"))
        })?;
    if !status.success() {
        return Err(Failure::fault(format!("{package} could not be built: see above, or use {way_out}")));
    }
    Ok(())
}

/// Returns Cargo as a shell would start it.
pub fn cargo() -> Command {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    // `cargo run` describes this package in variables that the build script of ring watches. Cargo would
    // compile ring and all its users again, and once more in the next build from a shell.
    let is_ours = |name: &str| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_");
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_str().is_some_and(is_ours)) {
        cargo.env_remove(name);
    }
    cargo
}

fn workspace() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("this package is a folder of the workspace")
}

fn target() -> PathBuf {
    std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| workspace().join("target"), PathBuf::from)
}
