//! `gms seeds`: lists the seeds, or changes the list.
//!
//! *Seeds* are fixed addresses whose members vote. The list can safely change by only one at a time, so `set`
//! asks for one step after another. `set auto` converts to *replicas*, which choose their own voters.

use std::collections::BTreeSet;
use std::time::Duration;

use gms_api::client::Blocking;
use gms_api::client::Client;
use gms_api::{Seed, Seeds, SeedsRequest, State};
use gms_core::clock;
use gms_core::seeds::{DEFAULT_PORT, SEEDS_MAX, SeedError, SeedName};

use crate::args::{SeedsArgs, SeedsCommand, SetSeedsArgs};
use crate::exit::{Code, Failure};
use crate::render::{seeds_table, show};
use crate::{output, remote};

/// How often to ask whether a change is complete.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The argument that tells replicas to choose their own voters. Other members read it as a host name.
const AUTO: &str = "auto";

pub(crate) fn command(args: &SeedsArgs) -> Result<Code, Failure> {
    let change = match &args.command {
        Some(SeedsCommand::Add(change) | SeedsCommand::Remove(change)) => change,
        Some(SeedsCommand::Set(wanted)) => return set(wanted),
        None => {
            let member = remote::reader(&args.at)?;
            let seeds = member.ask(Client::seeds)?;
            // Only replicas report `voters`. Until one has joined, it lists the addresses that it tries, not seeds.
            if !args.json && seeds.state == State::Joining && member.ask(Client::view)?.voters.is_some() {
                output::line("This replica is in no cluster. `gms status` says what it waits for.")?;
            } else {
                output::line(&show(&seeds, args.json, seeds_table))?;
            }
            return Ok(Code::Success);
        }
    };
    let adds = matches!(args.command, Some(SeedsCommand::Add(_)));
    let mut request = SeedsRequest::default();
    request.add = adds.then(|| change.seed.clone());
    request.remove = (!adds).then(|| change.seed.clone());
    request.confirm.clone_from(&change.confirm);
    let member = remote::writer(&change.at, &change.secret)?;
    member.ask(async |client| client.change_seeds(request.clone()).await)?;
    let is_listed = |seeds: &Seeds| names(seeds).contains(&change.seed);
    let seeds = until(&member, change.at.timeout, |seeds| is_listed(seeds) == adds)?;
    output::line(&show(&seeds, false, seeds_table))?;
    let has_replicas = has_unconverted_replicas(&member);
    output::line(&show(&seeds, false, |seeds, _| what_next(seeds, has_replicas)))?;
    Ok(Code::Success)
}

fn set(args: &SetSeedsArgs) -> Result<Code, Failure> {
    let as_host = |seed: &String| if seed == AUTO { format!("{AUTO}:{DEFAULT_PORT}") } else { seed.clone() };
    let wanted: BTreeSet<String> = args.seeds.iter().map(as_host).collect();
    if wanted.len() > SEEDS_MAX {
        return Err(Failure::usage(SeedError::TooMany(wanted.len()).to_string()));
    }
    let member = remote::writer(&args.at, &args.secret)?;
    // The seeds still to add or remove. Unknown without contact, when a member may show an outdated list.
    let to_change = |seeds: &Seeds| {
        matches!(seeds.state, State::Member | State::Resting)
            .then(|| &wanted ^ &BTreeSet::from_iter(names(seeds)))
    };
    let first = member.ask(Client::seeds)?;
    let (mut last_remaining, mut votes) = (to_change(&first), votes_of_replicas(&first));
    // The timeout is for one step, so all progress restarts it.
    let mut deadline = clock::now() + args.at.timeout;
    loop {
        let step = member.ask(async |client| client.step_seeds(&args.seeds, &args.confirm).await)?;
        if !step.done {
            std::thread::sleep(POLL_INTERVAL);
        }
        let seeds = member.ask(Client::seeds)?;
        let stop = |why: &str| {
            let list = match (names(&seeds).join(","), votes_of_replicas(&seeds)) {
                (list, 0) => list,
                (list, _) if list.is_empty() => String::from("chosen by the replicas"),
                (list, _) => format!("{list}, and replicas vote too"),
            };
            Failure::fault(format!(
                "{why}\n  The voters are {list}. To go on from there, run this command again."
            ))
        };
        let Some(remaining) = to_change(&seeds) else {
            if clock::now() > deadline {
                return Err(Failure::fault(
                    "this member is joining, isolated or leaving: see `gms status`, or run this command on another member",
                ));
            }
            continue;
        };
        let before = last_remaining.replace(remaining.clone()).unwrap_or_else(|| remaining.clone());
        // Two operators with different lists would undo each other's steps for ever.
        if !remaining.is_subset(&before) {
            return Err(stop("somebody else is changing the seeds too: agree on one list"));
        }
        for seed in before.difference(&remaining) {
            output::line(&format!("{} {seed}", if wanted.contains(seed) { "added" } else { "removed" }))?;
            deadline = clock::now() + args.at.timeout;
        }
        // A replica's vote has no name to print, but each one is a step with its own time.
        if votes_of_replicas(&seeds) != votes {
            votes = votes_of_replicas(&seeds);
            deadline = clock::now() + args.at.timeout;
        }
        if step.done {
            output::line(&show(&seeds, false, seeds_table))?;
            let has_replicas = votes_of_replicas(&first) > 0 || has_unconverted_replicas(&member);
            output::line(&show(&seeds, false, |seeds, _| what_next(seeds, has_replicas)))?;
            return Ok(Code::Success);
        }
        if clock::now() > deadline {
            return Err(stop(&step.detail));
        }
    }
}

/// Whether some member still runs as a replica (`--join any:`), although the seeds are fixed.
fn has_unconverted_replicas(member: &Blocking) -> bool {
    // The change is complete, so a failed request must not fail the command.
    member.ask(Client::view).is_ok_and(|view| view.notes.iter().any(|note| note.kind == "fixed_seeds"))
}

fn what_next(seeds: &Seeds, has_replicas: bool) -> String {
    let list = names(seeds).join(",");
    if list.is_empty() {
        String::from("\nThe replicas now choose their own voters. No restart is needed.")
    } else if has_replicas {
        format!(
            "\nNow restart the members, one by one, with --join {list} and without --voters or --trust-dns"
        )
    } else if seeds.outdated.is_empty() {
        format!(
            "\nNo restart is needed. In case a host loses its state directory, give all of them --join {list}"
        )
    } else {
        format!("\nNow restart the members, one by one, with --join {list}")
    }
}

/// Whether the seed's name is a replica's random one, which means nothing to people.
fn is_vote_of_replica(seed: &Seed) -> bool {
    SeedName::parse(&seed.name).is_ok_and(|name| name.is_personal())
}

fn votes_of_replicas(seeds: &Seeds) -> usize {
    seeds.seeds.iter().filter(|seed| is_vote_of_replica(seed)).count()
}

/// The fixed seeds.
pub(super) fn names(seeds: &Seeds) -> Vec<String> {
    seeds.seeds.iter().filter(|seed| !is_vote_of_replica(seed)).map(|seed| seed.name.clone()).collect()
}

/// Polls the seeds until `done` accepts them.
fn until(member: &Blocking, patience: Duration, done: impl Fn(&Seeds) -> bool) -> Result<Seeds, Failure> {
    let deadline = clock::now() + patience;
    loop {
        let seeds = member.ask(Client::seeds)?;
        if done(&seeds) {
            return Ok(seeds);
        }
        if clock::now() > deadline {
            return Err(Failure::fault(
                "the change was not decided in time: see `gms seeds` and `gms events`, then try again",
            ));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}
