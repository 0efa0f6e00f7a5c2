//! Finds the times in which this member lacked a majority, or was down.
//!
//! From the small side of a cut, the healthy members are the ones that go quiet. So whatever tells of
//! their silence must also tell of this member's own isolation.

use gms_api::{Event, EventKind as Kind, ExclusionCause};

use super::Memory;
use super::story::time;

/// A time in which this member had no contact with a majority of the voters.
#[derive(Debug)]
pub(super) struct Isolation<'a> {
    /// Its first sign.
    pub(super) start: &'a Event,
    /// The member's return, exclusion or restart.
    pub(super) end: Option<&'a Event>,
}

impl<'a> Isolation<'a> {
    /// Returns the events that a history shows. After an exclusion or a restart, it shows the next join instead.
    pub(super) fn events(&self) -> impl Iterator<Item = &'a Event> + use<'a> {
        let is_return = |end: &&Event| matches!(end.kind, Kind::Connected(_) | Kind::QuorumRegained(_));
        std::iter::once(self.start).chain(self.end.filter(is_return))
    }

    /// Whether the member then went on in another cluster, as a members-only replica does.
    pub(super) fn ended_in_split(&self) -> bool {
        self.end
            .is_some_and(|end| matches!(end.kind, Kind::Excluded { cause: ExclusionCause::OtherCluster, .. }))
    }

    /// Whether it shares a moment with this span of Unix times.
    pub(super) fn overlaps(&self, from_us: i64, to_us: i64) -> bool {
        let starts_before = time(self.start).is_some_and(|at| at.as_microsecond() <= to_us);
        let ends_after = self.end.and_then(time).is_none_or(|at| at.as_microsecond() > from_us);
        starts_before && ends_after
    }
}

impl Memory {
    pub(super) fn last_start(&self) -> Option<&Event> {
        self.own.iter().rfind(|event| matches!(event.kind, Kind::Started { .. })).map(|event| &**event)
    }

    /// Returns the starts of this member that followed no recorded stop, oldest first.
    pub(super) fn starts_after_crashes(&self) -> Vec<&Event> {
        let (mut starts, mut was_running) = (Vec::new(), false);
        for event in &self.own {
            if was_running && matches!(event.kind, Kind::Started { .. }) {
                starts.push(&**event);
            }
            was_running = !matches!(event.kind, Kind::Stopped { .. });
        }
        starts
    }

    /// Returns this member's isolations, oldest first. Only the last can lack its end.
    pub(super) fn isolations(&self) -> Vec<Isolation<'_>> {
        let mut all: Vec<Isolation<'_>> = Vec::new();
        for event in &self.own {
            let open = all.last_mut().filter(|it| it.end.is_none());
            match (&event.kind, open) {
                (Kind::Isolated { .. } | Kind::QuorumLost(_), None) => {
                    all.push(Isolation { start: event, end: None });
                }
                (
                    Kind::Started { .. }
                    | Kind::Connected(_)
                    | Kind::QuorumRegained(_)
                    | Kind::Excluded { .. },
                    Some(open),
                ) => open.end = Some(event),
                _ => {}
            }
        }
        all
    }
}
