//! `gms status`: is the cluster healthy, and if not, what to do.

use gms_api::client::{Blocking, Error};
use gms_api::{Roles, View};

use super::watch::watch;
use crate::args::StatusArgs;
use crate::exit::{Code, Failure};
use crate::health::Health;
use crate::render::{health_text, show};
use crate::{output, remote};

/// All past views that a member keeps.
pub(super) const VIEWS: usize = 1024;

pub(crate) fn command(args: &StatusArgs) -> Result<Code, Failure> {
    let member = remote::reader(&args.at)?;
    if args.watch {
        return watch(args.json, || {
            let (.., mut health) = ask(&member)?;
            let text = show(&health, args.json, health_text);
            // These sentences contain times, which change all the while.
            health.problems.iter_mut().for_each(|problem| problem.what.clear());
            // Each lock and each scheduled run changes these.
            health.jobs.clear();
            health.view = 0;
            Ok((health, text))
        });
    }
    let (.., health) = ask(&member)?;
    output::line(&show(&health, args.json, health_text))?;
    Ok(health.health.code())
}

/// The member's view and roles, and what to think of them.
pub(super) fn ask(member: &Blocking) -> Result<(View, Roles, Health), Failure> {
    let answers = member.ask(async |client| {
        Ok((
            client.view().await?,
            client.seeds().await?,
            client.owners().await?,
            client.history(VIEWS, 0).await?,
        ))
    });
    let (view, seeds, roles, history) =
        answers.map_err(|error: Error| Failure { code: Code::NoAnswer, ..error.into() })?;
    let health = Health::of(&view, &seeds, &roles, &history, jiff::Timestamp::now());
    Ok((view, roles, health))
}
