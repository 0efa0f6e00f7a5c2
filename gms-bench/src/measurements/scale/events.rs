//! Converts the events of `gms run --json` into tallies, for `gms-bench scale`.
//!
//! A *tally* says how many members a member sees, and which it has just removed. The benchmark's
//! own member programs print tallies directly. For `gms run`, five events matter:
//!
//! - `view_installed`: the member has a new member list.
//! - `isolated` and `connected`: it has lost or regained contact with a majority of the voters.
//! - `excluded`: it is no longer in the cluster.
//! - `member_quiet`: it has an early warning of a peer.

use std::time::UNIX_EPOCH;

use serde::Deserialize;
use serde::de::IgnoredAny;

use super::tally::Tally;
use crate::harness::nanos;

/// The fields of an event that a tally needs. `members` is only counted, because parsing every name
/// would take CPU time from the cluster.
#[derive(Deserialize, Default)]
#[serde(default)]
struct Event<'a> {
    at: &'a str,
    event: &'a str,
    me: &'a str,
    member: Option<&'a str>,
    coordinator: Option<&'a str>,
    members: Vec<IgnoredAny>,
    left: Vec<&'a str>,
    crashed: Vec<&'a str>,
    expelled: Vec<&'a str>,
    gone: Vec<&'a str>,
}

/// Converts the events of one member. Members are named after their ports.
#[derive(Debug, Default)]
pub(super) struct Follower {
    last: Tally,
}

impl Follower {
    /// Parses one event. Returns the new tally, or `None` if the event does not affect it.
    ///
    /// `booted` is the Unix time of the machine's boot in nanoseconds, for converting to the boot
    /// clock.
    pub(super) fn read(
        &mut self,
        line: &str,
        booted: u64,
    ) -> Result<Option<&Tally>, Box<dyn std::error::Error>> {
        let event: Event<'_> = serde_json::from_str(line)?;
        let at =
            nanos(humantime::parse_rfc3339(event.at)?.duration_since(UNIX_EPOCH)?).saturating_sub(booted);
        let mut next = Tally { at, me: event.me.parse()?, gone: Vec::new(), quiet: None, ..self.last };
        match event.event {
            "view_installed" => {
                next.gone = [event.left, event.crashed, event.expelled, event.gone]
                    .into_iter()
                    .flatten()
                    .map(str::parse)
                    .collect::<Result<_, _>>()?;
                next.size = event.members.len();
                next.coordinator = event.coordinator.map(str::parse).transpose()?;
            }
            "member_quiet" => next.quiet = event.member.map(str::parse).transpose()?,
            "isolated" => next.isolated = true,
            "connected" => next.isolated = false,
            "excluded" => (next.size, next.gone, next.isolated) = (0, vec![next.me], false),
            _ => return Ok(None),
        }
        self.last = next;
        Ok(Some(&self.last))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn views_warnings_and_lost_leases_become_tallies() {
        let mut follower = Follower::default();
        let mut read = |rest: &str| {
            let line = format!(r#"{{"at":"1970-01-01T00:00:03Z","me":"7","event":{rest}}}"#);
            follower.read(&line, 1_000_000_000).unwrap().cloned()
        };
        let view = read(
            r#""view_installed","members":["5","7"],"coordinator":"5","left":["4"],"crashed":["6"],"gone":["8"]"#,
        );
        let expected = Tally {
            at: 2_000_000_000,
            me: 7,
            size: 2,
            gone: vec![4, 6, 8],
            coordinator: Some(5),
            isolated: false,
            quiet: None,
        };
        assert_eq!(view.as_ref(), Some(&expected));
        assert_eq!(read(r#""lease_started""#), None);
        let warned = Tally { gone: Vec::new(), quiet: Some(5), ..expected };
        assert_eq!(read(r#""member_quiet","member":"5""#), Some(warned));
        assert_eq!(read(r#""isolated""#), Some(Tally { gone: Vec::new(), isolated: true, ..expected }));
        assert_eq!(read(r#""connected""#), Some(Tally { gone: Vec::new(), ..expected }));
    }
}
