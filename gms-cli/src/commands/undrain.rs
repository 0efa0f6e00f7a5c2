//! `gms undrain`: lets a member have roles again.

use gms_api::client::Client;

use crate::args::DrainArgs;
use crate::exit::{Code, Failure};
use crate::{output, remote};

pub(crate) fn command(args: &DrainArgs) -> Result<Code, Failure> {
    let name = remote::writer(&args.at, &args.secret)?.ask(Client::undrain)?.member;
    output::one_line(&format!("{name} can have roles again"))?;
    Ok(Code::Success)
}
