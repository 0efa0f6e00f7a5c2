//! `gms leave`: makes a member leave and end.

use std::time::Duration;

use gms_api::client::Client;

use crate::args::{At, LeaveArgs};
use crate::exit::{Code, Failure};
use crate::{output, remote};

/// The largest leave timeout.
const LEAVE_TAKES_MAX: Duration = Duration::from_secs(3600);

pub(crate) fn command(args: &LeaveArgs) -> Result<Code, Failure> {
    let at = At { timeout: args.at.timeout.max(LEAVE_TAKES_MAX), ..args.at.clone() };
    remote::writer(&at, &args.secret)?.ask(Client::leave)?;
    output::line("left")?;
    Ok(Code::Success)
}
