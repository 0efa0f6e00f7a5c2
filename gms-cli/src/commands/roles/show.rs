//! `gms jobs show`: one job, and what each of its hosts runs for it.

use crate::args::OrderArgs;
use crate::exit::{Code, Failure};
use crate::render::{job_text, json, show};
use crate::{output, remote};

pub(super) fn command(args: &OrderArgs, as_json: bool) -> Result<Code, Failure> {
    let member = remote::writer(&args.at, &args.secret)?;
    let all = member.ask(async |client| client.show_role(&args.role).await)?;
    output::line(&if as_json {
        json(&all)
    } else {
        let role = member.ask(async |client| client.role(&args.role).await)?;
        show(&(role, all.clone()), false, |(role, all), _| job_text(role, all, jiff::Timestamp::now()))
    })?;
    for name in &all.silent {
        output::warn(&format!("{name} did not answer: see gms status"));
    }
    for name in &all.withheld {
        output::warn(&format!(
            "{name} gives commands only to members that keep them from other users: ask on {name}"
        ));
    }
    Ok(if all.silent.is_empty() && all.withheld.is_empty() { Code::Success } else { Code::Fault })
}
