//! `gms drain`: makes a member hand its roles over.

use gms_api::client::Client;

use crate::args::DrainArgs;
use crate::exit::{Code, Failure};
use crate::{output, remote};

pub(crate) fn command(args: &DrainArgs) -> Result<Code, Failure> {
    let name = remote::writer(&args.at, &args.secret)?.ask(Client::drain)?.member;
    output::one_line(&format!(
        "{name} hands its roles over and gets no new ones; gms roles shows who has them"
    ))?;
    Ok(Code::Success)
}
