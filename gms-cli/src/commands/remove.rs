//! `gms remove`: removes a member without a check.

use crate::args::RemoveArgs;
use crate::exit::{Code, Failure};
use crate::{output, remote};

pub(crate) fn command(args: &RemoveArgs) -> Result<Code, Failure> {
    remote::writer(&args.at, &args.secret)?
        .ask(async |client| client.remove(&args.member, &args.reason).await)?;
    output::line(&format!("removal of {} is under way (see gms events)", args.member))?;
    output::complain(&format!(
        "{} will join again as a new member, unless it runs with --no-rejoin; to stop it for good, end its process or use \
         gms leave there",
        args.member
    ));
    Ok(Code::Success)
}
