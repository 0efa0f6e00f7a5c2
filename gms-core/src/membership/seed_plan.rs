//! Plans the steps from the current seed list to the one that an operator wants.
//!
//! Each seed has a seat, worth one vote, so the list may change by only one entry at a time. The
//! plan removes unwanted dead seeds, adds the new ones, and then removes the rest. A member is
//! offered its seat before the seat is added, so that it can vote as soon as the quorum grows.
//!
//! Each step follows from the current view alone, so an interruption leaves nothing to clean up.
//! [`next_list`] keeps each step safe, even if another operator changes the list meanwhile.

use std::net::SocketAddr;

use crate::facts::Facts;
use crate::member::Member;
use crate::model::token::Token;
use crate::seeds::quorum;
use crate::seeds::{SEEDS_MAX, SeedChange, SeedChangeRefusal, SeedList, SeedName, SeedProgress};

use super::seed_change::next_list;
use super::stored_seeds;

/// What an operator wants.
#[derive(Debug)]
pub struct Target {
    /// The list to reach.
    pub seeds: SeedList,
    /// The resolved addresses of the new seeds.
    pub addresses: Vec<(SeedName, SocketAddr)>,
    /// Seeds that are down. The operator promises that they won't start with an old list.
    pub confirmed: Vec<SeedName>,
}

/// Returns the next step towards `target`. Errors that may pass by themselves become `Waiting`.
//= docs/protocol.md#st-15
pub(crate) fn next_step(facts: &Facts, target: &Target) -> Result<SeedProgress, SeedChangeRefusal> {
    use SeedChangeRefusal::{Absent, NoMajority, Unstored};
    match plan(facts, target) {
        Err(rejection @ (Absent(_) | NoMajority { .. } | Unstored(_))) => {
            Ok(SeedProgress::Waiting(rejection))
        }
        result => result,
    }
}

fn plan(facts: &Facts, target: &Target) -> Result<SeedProgress, SeedChangeRefusal> {
    let view = &facts.view;
    if target.seeds.is_empty() {
        return Err(SeedChangeRefusal::Length);
    }
    if target.seeds.has_personal_seat() {
        return super::replicas::conversion::next_step(facts, &target.confirmed);
    }
    if view.seeds().has_names_of(&target.seeds) {
        let behind = stored_seeds::behind(view);
        // A member that has always been alone writes no list to disk (its stamp is `NONE`), so
        // don't wait for it to do so.
        let is_alone = view.len() == 1 && facts.me.stored_stamp() == Some(Token::NONE);
        return if behind.is_empty() || is_alone {
            Ok(SeedProgress::Done)
        } else {
            Err(SeedChangeRefusal::Unstored(behind))
        };
    }
    let diskless: Vec<String> =
        view.records().filter(|m| !m.stores_seeds()).map(|m| m.name.clone()).collect();
    if !diskless.is_empty() {
        return Err(SeedChangeRefusal::NoStateDir(diskless));
    }
    let new = new_seeds(facts, target)?;
    let is_up =
        |voter: Option<&Member>| voter.is_some_and(|m| facts.is_me(&m.id) || facts.is_heard_lately(&m.id));
    // Check the final quorum first. Stopping halfway could leave a list that survives fewer
    // failures than either the old or the new one.
    let seeds = target.seeds.len();
    let up = target.seeds.names().iter().filter(|name| is_up(member_at(facts, target, name))).count();
    if !quorum::is_majority(up, seeds) {
        return Err(SeedChangeRefusal::NoMajority { up, seeds });
    }
    // A voter is "renamed" if the target lists the same member under another name. It must then
    // give up its old seat before it takes the new one.
    let is_renamed =
        |voter: Option<&Member>| voter.is_some_and(|m| new.iter().any(|(_, new)| new.id == m.id));
    let seats = view.seeds().names().iter().zip(view.voters_by_seat());
    let surplus = seats.filter(|(name, _)| target.seeds.seat(name).is_none());
    // Remove vacant seats first, then those of silent voters, then those of renamed voters.
    let leaving = surplus.min_by_key(|(_, voter)| (is_up(*voter), voter.is_some(), !is_renamed(*voter)));
    // Prefer adding to removing, since more seeds survive more failures. But remove an unwanted
    // dead seed first: it raises the quorum and never votes.
    let may_add =
        view.seats() < SEEDS_MAX && (view.seats() == 1 || leaving.is_none_or(|(_, voter)| is_up(voter)));
    let coming = new.iter().find(|(_, member)| may_add && !view.is_voter(&member.id));
    let change = match (coming, leaving) {
        (Some((name, member)), _) if member.seat.as_ref() != Some(name) => {
            return Ok(SeedProgress::Offering(member.id, name.clone()));
        }
        (Some((name, _)), _) => SeedChange::Add(name.clone()),
        (None, Some((name, _))) if view.seats() > 1 => SeedChange::Remove(name.clone()),
        // All that is left is another name for the only seed.
        (None, _) => {
            return Err(SeedChangeRefusal::SameMember(
                view.seeds().names()[0].clone(),
                target.seeds.names()[0].clone(),
            ));
        }
    };
    next_list(facts, &change, &target.confirmed)?;
    Ok(SeedProgress::Changing(change))
}

/// The seeds to add, each with its member. All must be there before the first step, so that a typo
/// changes nothing.
fn new_seeds<'a>(
    facts: &'a Facts,
    target: &Target,
) -> Result<Vec<(SeedName, &'a Member)>, SeedChangeRefusal> {
    let is_new = |name: &SeedName| facts.view.seeds().seat(name).is_none();
    let mut found: Vec<(SeedName, &Member)> = Vec::new();
    let mut absent = Vec::new();
    for name in target.seeds.names() {
        let Some(member) = member_at(facts, target, name) else {
            absent.extend(is_new(name).then(|| name.clone()));
            continue;
        };
        if let Some((other, _)) = found.iter().find(|(_, other)| other.id == member.id) {
            return Err(SeedChangeRefusal::SameMember(other.clone(), name.clone()));
        }
        found.push((name.clone(), member));
    }
    found.retain(|(name, _)| is_new(name));
    if absent.is_empty() { Ok(found) } else { Err(SeedChangeRefusal::Absent(absent)) }
}

/// Returns the member that has the seat `name`, or else the only one at that name's addresses.
fn member_at<'a>(facts: &'a Facts, target: &Target, name: &SeedName) -> Option<&'a Member> {
    let addresses = || target.addresses.iter().filter(|(of, _)| of == name).map(|(_, addr)| *addr);
    let own = facts.me.endpoint.addr;
    // Many systems resolve their own host name to loopback.
    let is_own_host = |addr: SocketAddr| {
        name.address().is_none()
            && addr.ip().is_loopback()
            && !own.ip().is_loopback()
            && addr.port() == own.port()
    };
    let seated = facts.view.records().find(|m| m.seat.as_ref() == Some(name));
    seated.or_else(|| {
        let mut members = facts.view.records().filter(|m| {
            addresses().any(|addr| addr == m.endpoint.addr || facts.is_me(&m.id) && is_own_host(addr))
        });
        let first = members.next();
        // A name that resolves to several members is ambiguous.
        if members.next().is_none() { first } else { None }
    })
}

#[cfg(test)]
mod tests;
