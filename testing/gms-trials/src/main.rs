//! The program `gms-trials`.

use std::process::ExitCode;

fn main() -> ExitCode {
    gms_trials::main()
}
