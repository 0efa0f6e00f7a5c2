//! `gms key`: which member uses which key.

use gms_api::client::Client;

use crate::args::{KeyArgs, KeyCommand};
use crate::exit::{Code, Failure};
use crate::render::{keys_table, show};
use crate::{output, remote};

pub(crate) fn command(args: &KeyArgs) -> Result<Code, Failure> {
    let KeyCommand::Status(args) = &args.command;
    let keys = remote::reader(&args.at)?.ask(Client::keys)?;
    output::line(&show(&keys, args.json, keys_table))?;
    Ok(Code::Success)
}
