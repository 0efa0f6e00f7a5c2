//! The tests of `clients/python`, run against this build.
//!
//! They are a program of their own, because their load would starve the members of other tests.

use std::io::{Write as _, stderr};
use std::process::Command;

#[test]
fn the_python_client_passes_its_tests() {
    let probe = ["-c", "import ssl, sys, unittest; sys.exit(sys.version_info < (3, 9))"];
    if !Command::new("python3").args(probe).output().is_ok_and(|output| output.status.success()) {
        drop(writeln!(stderr(), "skipped the Python client: needs python3, 3.9 or newer"));
        return;
    }
    let package = concat!(env!("CARGO_MANIFEST_DIR"), "/../clients/python");
    let program = std::env::var_os("GMS_TEST_PROGRAM").unwrap_or_else(|| env!("CARGO_BIN_EXE_gms").into());
    // Each Python test has its own deadline.
    let output = Command::new("python3")
        .arg(format!("{package}/tests/run.py"))
        .env("PYTHONPATH", format!("{package}/src"))
        .env("PYTHONDONTWRITEBYTECODE", "1")
        .env("GMS_TEST_PROGRAM", program)
        .output()
        .unwrap();
    let report = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && !report.contains("Ran 0 tests"), "{report}");
    for line in report.lines().filter(|line| line.starts_with("skipped ")) {
        drop(writeln!(stderr(), "{line}"));
    }
}
