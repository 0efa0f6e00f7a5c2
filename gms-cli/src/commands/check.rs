//! `gms check`: checks a member, and prints the verdict.

use gms_api::Verdict;

use crate::args::CheckArgs;
use crate::exit::{Code, Failure};
use crate::{output, remote};

pub(crate) fn command(args: &CheckArgs) -> Result<Code, Failure> {
    let member = remote::writer(&args.at, &args.secret)?;
    let verdict = member.ask(async |client| client.check(&args.member).await)?.verdict;
    output::line(&format!("{}: {verdict}", args.member))?;
    Ok(if verdict == Verdict::Alive { Code::Success } else { Code::Fault })
}
