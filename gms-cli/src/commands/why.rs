//! `gms why`: what happened to a member or a job.

use gms_api::client::{Error, ErrorKind};

use super::roles::job_failure;
use crate::args::WhyArgs;
use crate::exit::{Code, Failure};
use crate::render::{job_story_text, show, story_text};
use crate::{output, remote};

pub(crate) fn command(args: &WhyArgs) -> Result<Code, Failure> {
    let (asked, name) = (remote::reader(&args.at)?, &args.member);
    let job = || {
        let story = asked.ask(async |client| client.explain_role(name).await)?;
        Ok::<_, Error>(show(&story, args.json, job_story_text))
    };
    let text = if args.role {
        job().map_err(job_failure)?
    } else {
        match asked.ask(async |client| client.explain(name).await) {
            Ok(story) => show(&story, args.json, story_text),
            Err(no_member) if is_unknown(&no_member) => job().map_err(|no_job| {
                Failure::fault(format!("{}; {}", no_member.kind, job_failure(no_job).sentence))
            })?,
            Err(error) => return Err(error.into()),
        }
    };
    output::line(&text)?;
    Ok(Code::Success)
}

fn is_unknown(error: &Error) -> bool {
    matches!(&error.kind, ErrorKind::Refused(problem) if problem.status == 404)
}
