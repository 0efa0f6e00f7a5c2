//! The addresses that the seeds' names had last, so that a member can restart while DNS is silent.
//!
//! Each line of the file has a name and its address, and ends in `self` if that was the member's
//! own. The addresses are only hints, so a damaged line is skipped. A replica has a line for each
//! voter of its last view, under the name of its personal seat.

use std::fmt;
use std::net::SocketAddr;
use std::path::Path;

use gms_text::durable;

use super::strangers;
use crate::model::small_map::SmallMap;
use crate::seeds::SeedName;
use crate::view::View;

/// The last address of each name, and whether it was this member's.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(in crate::runtime) struct LastAddresses(SmallMap<SeedName, (SocketAddr, bool)>);

impl LastAddresses {
    pub(super) fn parse(text: &str) -> Self {
        let entry = |line: &str| {
            let mut words = line.split_whitespace();
            let (name, addr) = (SeedName::parse(words.next()?).ok()?, words.next()?.parse().ok()?);
            Some((name, (addr, words.next() == Some("self"))))
        };
        Self(text.lines().filter_map(entry).collect())
    }

    /// Replaces `file`, unless none of its lines is as GMS writes them.
    pub(super) fn store(&self, file: &Path) {
        let is_own_line = |line: &str| Self::parse(line).to_string().strip_suffix('\n') == Some(line);
        if strangers::is_strange(file, |text| text.lines().any(is_own_line)) {
            tracing::warn!(target: "gms::stored_seeds", "{} is damaged or another program's: move it away, or this member can't restart while DNS is silent", file.display());
        } else {
            // They are only hints, and the other writes report a failing disk.
            let _ = durable::replace(file, self.to_string());
        }
    }

    /// Records the addresses that a member at `own` has `found`, and forgets all but these `names`.
    /// Returns whether anything has changed.
    pub(in crate::runtime) fn update(
        &mut self,
        names: &[SeedName],
        found: &[(SeedName, SocketAddr)],
        own: SocketAddr,
    ) -> bool {
        let before = self.clone();
        self.0.retain(|name, _| name.is_personal() || names.contains(name));
        self.0.extend(found.iter().map(|(name, addr)| (name.clone(), (*addr, *addr == own))));
        *self != before
    }

    /// Records where the personal seats of `view` are, and forgets all others. Returns whether
    /// anything has changed.
    pub(in crate::runtime) fn set_voters(&mut self, view: &View, own: SocketAddr) -> bool {
        let before = self.clone();
        self.0.retain(|name, _| !name.is_personal() || view.seeds().seat(name).is_some());
        for (seat, voter) in view.seeds().names().iter().zip(view.voters_by_seat()) {
            if seat.is_personal()
                && let Some(voter) = voter
            {
                self.0.insert(seat.clone(), (voter.endpoint.addr, voter.endpoint.addr == own));
            }
        }
        *self != before
    }

    /// Where the personal seats of other replicas were.
    pub(in crate::runtime) fn other_voters(&self) -> Vec<(SeedName, SocketAddr)> {
        let others = self.0.iter().filter(|(name, (_, was_own))| name.is_personal() && !was_own);
        others.map(|(name, (addr, _))| (name.clone(), *addr)).collect()
    }

    /// The last address of this seed.
    pub(in crate::runtime) fn of(&self, name: &SeedName) -> Option<SocketAddr> {
        self.0.get(name).map(|(addr, _)| *addr)
    }

    /// The names and addresses that a member at `own` may use. A host that has inherited a seed's
    /// address must not take itself for that seed.
    //= docs/protocol.md#st-18
    pub(in crate::runtime) fn usable_at(&self, own: SocketAddr) -> Vec<(SeedName, SocketAddr)> {
        let usable = self.0.iter().filter(|(_, (addr, was_own))| *addr != own || *was_own);
        usable.map(|(name, (addr, _))| (name.clone(), *addr)).collect()
    }
}

impl fmt::Display for LastAddresses {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|(name, (addr, is_own))| {
            writeln!(f, "{name} {addr}{}", if *is_own { " self" } else { "" })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::state_dir::ADDRESSES_FILE;

    #[test]
    fn a_released_file_keeps_its_addresses() {
        let release = gms_lab::in_repository("testing/released/7a35d0b");
        let last =
            LastAddresses::parse(&std::fs::read_to_string(format!("{release}/{ADDRESSES_FILE}")).unwrap());
        let seeds = [1, 2, 3].map(|n| {
            let name = SeedName::parse(&format!("s{n}:7790")).unwrap();
            (name, SocketAddr::from(([127, 0, 0, n], 7790)))
        });
        // The first seed wrote the file.
        assert_eq!(last.usable_at(seeds[0].1), seeds);
        assert_eq!(last.usable_at(seeds[2].1), seeds[..2]);
    }

    #[test]
    fn a_released_replica_keeps_its_voters() {
        let dir = gms_lab::in_repository("testing/released/1b17bb2/replicas/m0");
        let last = LastAddresses::parse(&std::fs::read_to_string(format!("{dir}/{ADDRESSES_FILE}")).unwrap());
        let mut ports: Vec<_> = last.other_voters().iter().map(|(_, addr)| addr.port()).collect();
        ports.sort_unstable();
        assert_eq!(ports, [11002, 11003]);
    }

    #[test]
    //= docs/protocol.md#st-18
    fn an_inherited_address_gives_no_seat() {
        let text = "a:1 10.0.0.1:1 self\nb:1 [fd00::2]:1\n";
        let last = LastAddresses::parse(&format!("{text}c:1 10.0.\n\0\n"));
        assert_eq!(last.to_string(), text);
        assert_eq!(last.usable_at("10.0.0.1:1".parse().unwrap()).len(), 2);
        assert_eq!(last.usable_at("[fd00::2]:1".parse().unwrap()).len(), 1);
    }
}
