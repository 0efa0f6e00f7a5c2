//! `gms suspect`: has the coordinator check a member.

use crate::args::SuspectArgs;
use crate::exit::{Code, Failure};
use crate::{output, remote};

pub(crate) fn command(args: &SuspectArgs) -> Result<Code, Failure> {
    remote::writer(&args.at, &args.secret)?
        .ask(async |client| client.suspect(&args.member, &args.reason).await)?;
    output::line(&format!("accused {}: its coordinator looks at it now (see gms events)", args.member))?;
    Ok(Code::Success)
}
