//! `gms completions`: a completion script for a shell.

use crate::exit::{Code, Failure};
use crate::{args, output};

pub(crate) fn command(shell: clap_complete::Shell) -> Result<Code, Failure> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut args::command(), "gms", &mut script);
    output::stdout(&script)?;
    Ok(Code::Success)
}
