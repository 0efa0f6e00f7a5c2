//! Words what the founders of a cluster wait for. The log, status, the doctor and `gms config check` share them.

use crate::seeds::{SeedList, SeedName};

use super::Advice;
use super::addresses::{named, open_port};

/// Says that a new `--join` with this many entries founds no cluster, and what to do.
pub(crate) fn few_voters(entries: usize) -> Advice {
    let what = match entries {
        0 => "there is no --join, and a new cluster needs three voters",
        // A running member without `--join` has itself as the one entry.
        1 => "this member lists no other voter, and a new cluster needs three",
        _ => "--join names two voters, and a new cluster needs three",
    };
    // The second step would turn a half-right list into a second cluster, so it comes last.
    let all = if entries > 1 { "these two are all" } else { "this host is the only voter" };
    let flag = if entries > 1 { "--voters 2 on both" } else { "--voters 1" };
    Advice::new(what, format!("list the three voters in --join; only if {all}, add {flag}"))
}

/// Adds to the `step` for missing voters what to do if one of them stays away.
pub fn first_start_step(step: &str) -> String {
    format!("{step}; if one is gone for good, list another in --join on all, or see gms recover --help")
}

/// Says that these voters stay out for another cluster. Only they know whether that still answers.
pub(crate) fn voters_stay_out(voters: &[&SeedName]) -> Advice {
    let voters = named(voters);
    Advice::new(
        format!("a cluster with other voters keeps {voters} out, so this list could run jobs twice"),
        format!("follow gms status at {voters}; if that names another --join, use it here too"),
    )
}

/// Says that these `members` of a cluster with the list `theirs` still run, although they reach no majority.
pub(crate) fn old_members_run(members: &[&SeedName], own: &SeedList, theirs: &SeedList) -> Advice {
    let members = named(members);
    Advice::new(
        format!("a cluster with other voters still runs at {members}, and its majority may only be cut off"),
        format!(
            "if that cluster is retired, stop gms there or restart it with `--join {own}`; if not, restart this member \
             with `--join {theirs}`"
        ),
    )
}

/// Says that these processes have shown another cluster, and then fallen silent.
pub(crate) fn rivals_are_silent(rivals: &[&SeedName]) -> Advice {
    Advice::new(
        format!(
            "the last answer from {} showed a cluster with other voters, which may go on behind a cut",
            named(rivals)
        ),
        "repair the network, or start those hosts; only if that cluster is off for good, restart this member",
    )
}

/// Says that these entries of a new list answer, but have a reason of their own to wait.
pub(crate) fn voters_abstain(voters: &[&SeedName]) -> Advice {
    Advice::new(
        format!("a first start needs all voters, but no vote comes from {}", named(voters)),
        "see gms status there",
    )
}

/// Says that these voters of a new list answer this one, but miss another.
pub(crate) fn voters_are_parted(voters: &[&SeedName]) -> Advice {
    let port = voters.first().map_or_default(|it| it.host_and_port().1);
    Advice::new(
        format!(
            "a first start needs all voters to reach each other, and some are out of reach for {}",
            named(voters)
        ),
        format!("{} between those hosts; gms status there names the voter that is missed", open_port(port)),
    )
}
