//! `gms recover`: restarts a cluster that has permanently lost most of its *seeds*, the fixed voters in
//! `--join`.
//!
//! If those still run, two clusters result. So without `--lost`, the command only shows what it would need.

use gms_api::client::Client;
use gms_api::{AnswerKind, Seed, Seeds};
use gms_core::seeds::{RecoveryRefusal, SeedChangeRefusal};

use super::seeds::names;
use crate::args::RecoverArgs;
use crate::exit::{Code, Failure};
use crate::render::{Paint, seeds_table};
use crate::{output, printable, remote};

pub(crate) fn command(args: &RecoverArgs) -> Result<Code, Failure> {
    let member = remote::writer(&args.at, &args.secret)?;
    let before = member.ask(Client::seeds)?;
    let view = member.ask(Client::view)?;
    if view.members_only {
        return Err(Failure::fault(SeedChangeRefusal::MembersOnly.to_string()));
    }
    let chooses_voters_automatically = view.voters.is_some();
    if chooses_voters_automatically {
        return Err(Failure::fault(RecoveryRefusal::Automatic.to_string()));
    }
    let before = printable::copy(&before).unwrap_or(before);
    if args.lost.is_empty() {
        output::line(&seeds_table(&before, Paint(output::colour())))?;
        output::line(&preview(&before))?;
        return Ok(Code::Success);
    }
    member.ask(async |client| client.recover(&args.lost).await)?;
    let left: Vec<String> = names(&before).into_iter().filter(|name| !args.lost.contains(name)).collect();
    let few = if left.len() < 3 { format!(", and add --voters {}", left.len()) } else { String::new() };
    output::line(&format!(
        "The members that are left start a new cluster with the seeds {list}. Follow it with `gms events`.\n\n\
         Now change --join to {list} at every member{few}.\n\
         Never start these with the old list again, or they may start a second cluster: {}",
        args.lost.join(", "),
        list = left.join(","),
    ))?;
    Ok(Code::Success)
}

/// Says whether a recovery is needed, and if so, which seeds to pass to `--lost`.
fn preview(seeds: &Seeds) -> String {
    let (rows, needed) = (&seeds.seeds, seeds.needed);
    let is_silent = |seed: &&Seed| {
        matches!(seed.kind(), Some(AnswerKind::Silent | AnswerKind::Refused | AnswerKind::Unresolved))
    };
    let silent: Vec<&str> = rows.iter().filter(is_silent).map(|seed| seed.name.as_str()).collect();
    // A first start waits for all voters, although a majority is up.
    let is_free = |seed: &Seed| seed.waits == Some(true);
    let is_stuck = !silent.is_empty() && rows.iter().all(|seed| is_free(seed) || is_silent(&seed));
    if rows.len() - silent.len() >= needed && !is_stuck {
        return String::from(
            "\nA majority of the voters is up: there is nothing to recover. If some have just died, ask again in a few seconds.",
        );
    }
    if silent.len() == rows.len() {
        return String::from(
            "\nNo voter is up. Start a process under the name of one of them, and the cluster recovers by itself.",
        );
    }
    let silent = silent.join(",");
    format!(
        "\nNothing was changed. If these seeds are permanently off, and can't come back behind a broken network, run:\n  \
         gms recover --lost {silent}"
    )
}

#[cfg(test)]
mod tests {
    use gms_api::testing::sample;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_seed_with_another_key_is_not_lost() {
        let advice = |third| {
            let seeds =
                json!([{ "name": "a", "reachable": true }, { "name": "b", "answer_kind": "silent" }, third]);
            preview(&sample(json!({ "needed": 2, "seeds": seeds })))
        };
        assert!(advice(json!({ "name": "c", "answer_kind": "refused" })).ends_with("--lost b,c"));
        assert!(advice(json!({ "name": "c", "answer_kind": "other_key" })).contains("nothing to recover"));
    }

    #[test]
    fn a_first_start_may_lack_a_seed_although_most_are_up() {
        let advice = |waits| {
            let up = |name| json!({ "name": name, "answer_kind": "running", "waits": waits });
            let seeds = json!([up("a"), up("b"), { "name": "c", "answer_kind": "silent" }]);
            preview(&sample(json!({ "needed": 2, "seeds": seeds })))
        };
        assert!(advice(true).ends_with("--lost c"));
        assert!(advice(false).contains("nothing to recover"));
    }
}
