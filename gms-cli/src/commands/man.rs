//! `gms man`: writes the manual pages.

use crate::args;
use crate::exit::{Code, Failure};

pub(crate) fn command(folder: &std::path::Path) -> Result<Code, Failure> {
    clap_mangen::generate_to(args::command(), folder).map_err(|error| {
        Failure::fault(format!("{} can't be written ({error}): name a folder that exists", folder.display()))
    })?;
    Ok(Code::Success)
}
