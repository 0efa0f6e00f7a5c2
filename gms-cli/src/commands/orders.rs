//! The commands that send a member one request: `tag`, `leave`, `suspect`, `check` and `remove`.

use std::time::Duration;

use gms_api::client::Client;
use gms_api::{TagsRequest, Verdict};

use crate::args::{At, CheckArgs, LeaveArgs, RemoveArgs, SuspectArgs, TagArgs, TagCommand};
use crate::exit::{Code, Failure};
use crate::render::{tags_text, words};
use crate::{output, remote};

/// `gms tag`: changes a member's tags.
pub(crate) fn tag(args: &TagArgs) -> Result<Code, Failure> {
    let mut change = TagsRequest::default();
    let member = match &args.command {
        TagCommand::Set { tags, at, secret } => {
            crate::args::lists::check_tags(tags)?;
            change.set.extend(tags.iter().cloned());
            remote::writer(at, secret)?
        }
        TagCommand::Remove { keys, at, secret } => {
            change.remove.clone_from(keys);
            remote::writer(at, secret)?
        }
    };
    let answer = member.ask(async |client| client.change_tags(change.clone()).await)?;
    output::one_line(&format!("tags of {}: {}", answer.member, tags_text(&answer.tags, "none")))?;
    output::complain(
        "a restart undoes this: to make it last, also change the member's --tag, or tag in its gms.toml",
    );
    Ok(Code::Success)
}

/// A member that leaves lets its scheduled runs finish, however long they take.
const LEAVE_TAKES_MAX: Duration = Duration::from_hours(7 * 24);

/// `gms leave`: makes a member leave and end.
pub(crate) fn leave(args: &LeaveArgs) -> Result<Code, Failure> {
    let at = At { timeout: args.at.timeout.max(LEAVE_TAKES_MAX), ..args.at.clone() };
    remote::writer(&at, &args.secret)?.ask(Client::leave)?;
    output::line("left")?;
    Ok(Code::Success)
}

/// `gms suspect`: has the coordinator check a member.
pub(crate) fn suspect(args: &SuspectArgs) -> Result<Code, Failure> {
    remote::writer(&args.at, &args.secret)?
        .ask(async |client| client.suspect(&args.member, &args.reason).await)?;
    output::line(&format!("accused {}: its coordinator looks at it now (see gms events)", args.member))?;
    Ok(Code::Success)
}

/// `gms check`: checks a member, and prints the verdict.
pub(crate) fn check(args: &CheckArgs) -> Result<Code, Failure> {
    let member = remote::writer(&args.at, &args.secret)?;
    let verdict = member.ask(async |client| client.check(&args.member).await)?.verdict;
    output::line(&format!("{}: {verdict}", args.member))?;
    Ok(if verdict == Verdict::Alive { Code::Success } else { Code::Fault })
}

/// `gms remove`: removes a member without a check, or gives up a failed member or a missing service.
pub(crate) fn remove(args: &RemoveArgs) -> Result<Code, Failure> {
    let answer = remote::writer(&args.at, &args.secret)?
        .ask(async |client| client.remove(&args.member, &args.reason).await)?;
    if answer.was_service == Some(true) {
        output::one_line(&format!("gms status no longer misses the service {}", args.member))?;
        if answer.untold.is_none() {
            return Ok(Code::Success);
        }
    }
    // `untold` is set if the member had already failed. It lists the peers that did not confirm forgetting it.
    if let Some(untold) = answer.untold {
        output::one_line(&format!("{} had failed, and gms status no longer misses it", args.member))?;
        output::line(
            "but if its address is a seed, gms status reports a missing voter: see gms seeds set --help",
        )?;
        if !untold.is_empty() {
            output::complain(&format!(
                "{} did not confirm, and may miss it for an hour",
                words::names(&untold)
            ));
        }
        return Ok(Code::Success);
    }
    output::line(&format!("removal of {} is under way (see gms events)", args.member))?;
    output::complain(&format!(
        "{} will join again as a new member, unless it runs with --no-rejoin; to stop it permanently, end its process or use \
         gms leave there",
        args.member
    ));
    Ok(Code::Success)
}
