//! The tests of `deploy`, run against this build in containers.

use std::io::{Write as _, stderr};
use std::process::Command;

#[test]
fn the_deployment_files_pass_their_tests() {
    let probe = ["-c", "import sys, unittest; sys.exit(sys.version_info < (3, 9))"];
    if !Command::new("python3").args(probe).output().is_ok_and(|output| output.status.success()) {
        drop(writeln!(stderr(), "skipped the deployment files: needs python3, 3.9 or newer"));
        return;
    }
    let program = std::env::var_os("GMS_TEST_PROGRAM").unwrap_or_else(|| env!("CARGO_BIN_EXE_gms").into());
    // Each step has its own deadline. The tests themselves say what they skip.
    let status = Command::new("python3")
        .args(["-B", concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy/tests/run.py")])
        .env("GMS_TEST_PROGRAM", program)
        .status();
    assert!(status.unwrap().success());
}
