//! Words what a new list of voters waits for. The log, status, the doctor and `gms config check` share them.

use super::Advice;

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
