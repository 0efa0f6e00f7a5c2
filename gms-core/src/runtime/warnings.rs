//! Collects the [`Warning`]s of a member. Nothing here changes what the member does.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use crate::config::MEMBERS_MAX;
use crate::event::{SharedSeedName, Status, Warning};
use crate::member::Member;
use crate::memo::durable::Storage;
use crate::message::DatagramBody;
use crate::roles::appearance;
use crate::seeds::{SeedList, SeedName};
use crate::time::Timestamp;
use crate::token::Token;
use crate::view::{Having, View};

/// Most warnings of one kind.
pub(super) const KIND_MAX: usize = 16;
/// How long a process must keep asking. A single look, such as that of `gms doctor`, is no mistake.
const ASKS_FOR: Duration = Duration::from_secs(1);
/// A process is forgotten when it has not asked for this long, or for the member timeout if that is longer.
const SILENT_FOR: Duration = Duration::from_secs(3);
/// Member timeouts after which a handover is stuck: by default, longer than `gms lead` gives a program to stop.
const HANDOVER_TIMEOUTS: u32 = 3;

/// A process that asks for this cluster with other seeds.
#[derive(Debug)]
struct Stranger {
    since: Timestamp,
    until: Timestamp,
    /// Set once it has kept asking.
    warning: Option<Warning>,
}

/// What the loop has seen.
#[derive(Debug, Default)]
pub(super) struct Warnings {
    strangers: BTreeMap<SocketAddr, Stranger>,
    shared_names: Vec<Warning>,
    wrong_clocks: Vec<Warning>,
    /// Since when each turn has been asked to end.
    handovers: BTreeMap<(String, Token), Timestamp>,
    /// The oldest view for whose sync runs wait, and since when.
    unsynced: Option<(Token, Timestamp)>,
}

impl Warnings {
    /// Notes who asks for the cluster of `view` with a list that does not fit.
    pub(super) fn handle_datagram(
        &mut self,
        now: Timestamp,
        view: &View,
        from: SocketAddr,
        body: &DatagramBody,
    ) {
        let DatagramBody::FindCoordinator { cluster_name, seeds, .. } = body else { return };
        self.strangers.retain(|_, stranger| now < stranger.until);
        if cluster_name != view.cluster_name() || fits(seeds, view.seeds()) || !seeds.is_plausible() {
            self.strangers.remove(&from);
            return;
        }
        if self.strangers.len() == KIND_MAX && !self.strangers.contains_key(&from) {
            return;
        }
        let stranger =
            self.strangers.entry(from).or_insert(Stranger { since: now, until: now, warning: None });
        stranger.until = now + SILENT_FOR.max(view.timing().member_timeout);
        if now.since(stranger.since) >= ASKS_FOR {
            let warning = Warning::OtherSeeds { address: from, seeds: seeds.clone() };
            if stranger.warning.is_none() {
                log(&warning);
            }
            stranger.warning = Some(warning);
        }
    }

    /// Takes all names that are shared at this moment.
    pub(super) fn set_shared_names(&mut self, names: Vec<SharedSeedName>) {
        let warnings: Vec<Warning> = names.into_iter().map(Warning::SharedSeedName).collect();
        warnings.iter().filter(|warning| !self.shared_names.contains(warning)).for_each(log);
        self.shared_names = warnings;
    }

    /// Notes which owners a new view asks to hand over, and whose clocks it calls wrong.
    pub(super) fn handle_view(&mut self, now: Timestamp, view: &View) {
        let needed = view.token_to_sync().map(|token| (token, now));
        self.unsynced =
            [self.unsynced, needed].into_iter().flatten().find(|(token, _)| *token > view.safe_revision());
        let known = std::mem::take(&mut self.handovers);
        for role in view.handovers() {
            let turn = (role.name.clone(), view.turn_token(role));
            let since = known.get(&turn).copied().unwrap_or(now);
            self.handovers.insert(turn, since);
        }
        let wrong = view.records_having(Having::ClockError).filter_map(|m| {
            let ahead_ms = m.clock_error_ms()?;
            Some(Warning::WrongClock { member: m.name.clone(), ahead_ms })
        });
        let wrong: Vec<Warning> = wrong.take(KIND_MAX).collect();
        wrong.iter().filter(|warning| !self.wrong_clocks.contains(warning)).for_each(log);
        self.wrong_clocks = wrong;
    }

    pub(super) fn list(&self, now: Timestamp, status: &Status) -> Vec<Warning> {
        let strangers = self.strangers.values().filter(|stranger| now < stranger.until);
        let mut warnings = self.shared_names.clone();
        warnings.extend(strangers.filter_map(|stranger| stranger.warning.clone()));
        if let Some(view) = status.view.as_deref().filter(|_| !status.is_stale()) {
            warnings.extend((view.len() >= MEMBERS_MAX).then_some(Warning::ClusterFull));
            warnings.extend_from_slice(&self.wrong_clocks);
            warnings.extend(self.stuck_handovers(now, view).take(KIND_MAX));
            if status.rest_left.is_zero() && view.is_restoring_schedules() {
                let vacant = seeds_where(view, |_| false);
                warnings.extend((!vacant.is_empty()).then_some(Warning::SchedulesWait(vacant)));
            }
            if let Some((token, _)) =
                self.unsynced.filter(|(_, since)| now.since(*since) >= view.timing().member_timeout)
            {
                warnings.push(Warning::SchedulesNotStored(seeds_where(view, |it| {
                    Storage::of(it).synced < token
                })));
            }
        }
        warnings
    }

    fn stuck_handovers(&self, now: Timestamp, view: &View) -> impl Iterator<Item = Warning> {
        let patience = view.timing().member_timeout * HANDOVER_TIMEOUTS;
        let overdue = self.handovers.iter().filter(move |(_, since)| now.since(**since) >= patience);
        overdue.filter_map(move |((name, token), since)| {
            let role = view.role(name).filter(|role| view.turn_token(role) == *token)?;
            Some(Warning::StuckHandover {
                role: name.clone(),
                owner: view.name_of(&role.member()?),
                to: role.to.map(|to| view.name_of(&to)),
                waited: now.since(*since),
            })
        })
    }
}

/// The seats that are vacant, or whose holders `lag`.
fn seeds_where(view: &View, lag: impl Fn(&Member) -> bool) -> Vec<SeedName> {
    let seats = view.seeds().names().iter().zip(view.holders());
    seats.filter(|(_, holder)| holder.is_none_or(&lag)).map(|(name, _)| name.clone()).collect()
}

/// Whether a process with one list can join a cluster with the other. A single seed may go by any of its names.
fn fits(one: &SeedList, other: &SeedList) -> bool {
    one.is_near(other) || one.len() == 1 && other.len() == 1
}

pub(super) fn similar_roles(view: &View) -> impl Iterator<Item = Warning> {
    let mut seen = BTreeMap::new();
    let similar = view.each_role().filter(|role| role.member().is_some()).filter_map(move |role| {
        let twin = seen.insert(appearance(&role.name), &role.name)?;
        Some(Warning::SimilarRoles(twin.clone(), role.name.clone()))
    });
    similar.take(KIND_MAX)
}

pub(super) fn log(warning: &Warning) {
    tracing::warn!(target: "gms::warning", "{warning}: {}", warning.advice());
}
