//! Records which user has a *claim*, a request to run a job, on each name at this member.
//!
//! Another user with a claim could be given the job, and so suppress it or change its schedule. So a job's
//! name belongs to one [`Party`]. A party of higher rank takes it from a lower one, whose claims then end.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use gms_core::member::MemberId;
use tokio::sync::{Notify, oneshot};

/// The identity of the client that makes a claim.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Party {
    /// A client whose user the kernel can't name.
    Anyone,
    /// A user of the member's host.
    User(String),
    Operator,
}

impl Party {
    pub(super) const fn rank(&self) -> u8 {
        match self {
            Self::Anyone => 0,
            Self::User(_) => 1,
            Self::Operator => 2,
        }
    }

    /// Whether this party is refused a name that `owner` has. Between equal ranks, the first claim wins.
    pub(super) fn yields_to(&self, owner: &Self) -> bool {
        self != owner && self.rank() <= owner.rank()
    }

    /// The text form, for stored runs and for messages between members.
    pub(crate) fn code(&self) -> String {
        match self {
            Self::Anyone => "anyone".into(),
            Self::User(name) => format!("user:{name}"),
            Self::Operator => "operator".into(),
        }
    }

    pub(super) fn read(code: &str) -> Option<Self> {
        match code {
            "anyone" => Some(Self::Anyone),
            "operator" => Some(Self::Operator),
            _ => code.strip_prefix("user:").map(|name| Self::User(name.into())),
        }
    }
}

impl fmt::Display for Party {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Anyone => f.write_str("a client of an unknown user"),
            Self::User(name) => write!(f, "the user {name}"),
            Self::Operator => f.write_str("an operator"),
        }
    }
}

/// Strips shard numbers. A job called `group/3` would be shard 3 of `group`, so both count under `group`.
pub(super) fn key(name: &str) -> &str {
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let mut name = name;
    while let Some((group, _)) = name.rsplit_once('/').filter(|(_, shard)| is_number(shard)) {
        name = group;
    }
    name
}

#[derive(Default)]
pub(super) struct Register {
    names: Mutex<Names>,
    /// A name has a new owner, which the other members must hear of.
    pub(super) news: Notify,
    added: Notify,
}

#[derive(Default)]
struct Names {
    all: BTreeMap<String, Name>,
    /// Numbers the claims. The numbers are the keys of `Name::jobs` and `Name::locks`.
    last_number: u64,
}

#[derive(Default)]
struct Name {
    /// The claims for a role or for shards. All have the same party.
    jobs: BTreeMap<u64, Claimant>,
    /// Locks own no name, so that different users can share one.
    locks: BTreeMap<u64, Claimant>,
    /// The members that ask for this name, and have heard of its owner here.
    told: BTreeSet<MemberId>,
}

struct Claimant {
    party: Party,
    pid: Option<i32>,
    /// Dropping this ends the claim.
    _evict_on_drop: oneshot::Sender<()>,
}

impl Name {
    fn owner(&self) -> Option<&Party> {
        self.jobs.values().next().map(|claimant| &claimant.party)
    }

    /// Ends the claims of all parties that rank below `owner`.
    fn evict_below(&mut self, name: &str, owner: &Party) {
        let before = self.jobs.len() + self.locks.len();
        for claims in [&mut self.jobs, &mut self.locks] {
            claims.retain(|_, claimant| claimant.party.rank() >= owner.rank());
        }
        if self.jobs.len() + self.locks.len() < before {
            tracing::warn!(target: "gms::http", role = name, "{owner} has claimed this job, so the claims of others end");
        }
    }
}

/// Keeps one claim registered.
pub(crate) struct Registration {
    register: Arc<Register>,
    key: String,
    number: u64,
    evicted: oneshot::Receiver<()>,
}

impl Registration {
    /// Waits until a party of higher rank has taken the name.
    pub(crate) async fn evicted(&mut self) {
        let _ = (&mut self.evicted).await;
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        let all = &mut self.register.lock().all;
        let Some(name) = all.get_mut(&self.key) else { return };
        name.jobs.remove(&self.number);
        name.locks.remove(&self.number);
        if name.jobs.is_empty() && name.locks.is_empty() {
            all.remove(&self.key);
        }
    }
}

impl Register {
    /// Adds a claim, or returns the owner to which it must yield.
    pub(super) fn add(
        self: &Arc<Self>,
        name: &str,
        is_lock: bool,
        party: Party,
        pid: Option<i32>,
    ) -> Result<Registration, Party> {
        let mut names = self.lock();
        names.last_number += 1;
        let number = names.last_number;
        let (_evict_on_drop, evicted) = oneshot::channel();
        let entry = names.all.entry(key(name).into()).or_default();
        if let Some(owner) = entry.owner().filter(|owner| party.yields_to(owner)) {
            return Err(owner.clone());
        }
        // The name gets a new owner, of which no other member has heard.
        if !is_lock && entry.owner() != Some(&party) {
            entry.evict_below(name, &party);
            entry.told.clear();
            self.news.notify_one();
        }
        self.added.notify_one();
        let claims = if is_lock { &mut entry.locks } else { &mut entry.jobs };
        claims.insert(number, Claimant { party, pid, _evict_on_drop });
        Ok(Registration { register: Arc::clone(self), key: key(name).into(), number, evicted })
    }

    pub(super) fn owner(&self, name: &str) -> Option<Party> {
        self.lock().all.get(key(name))?.owner().cloned()
    }

    /// Waits until any claim is registered.
    pub(super) async fn occupied(&self) {
        while self.lock().all.is_empty() {
            self.added.notified().await;
        }
    }

    /// Whether this process of `party` is a candidate for the job.
    pub(super) fn has_candidate(&self, name: &str, party: &Party, pid: i32) -> bool {
        let is_it = |claimant: &Claimant| claimant.party == *party && claimant.pid == Some(pid);
        self.lock().all.get(key(name)).is_some_and(|name| name.jobs.values().any(is_it))
    }

    /// Learns the name's owner at another member, and ends the local claims of lower rank.
    pub(super) fn hear(&self, name: &str, owner: &Party) {
        self.lock().all.get_mut(key(name)).into_iter().for_each(|entry| entry.evict_below(name, owner));
    }

    /// Takes the members that ask for each name. Returns what each of them has not heard yet.
    pub(super) fn untold(
        &self,
        asking: &BTreeMap<&str, BTreeSet<MemberId>>,
    ) -> BTreeMap<MemberId, Vec<(String, Party)>> {
        let (mut untold, nobody) = (BTreeMap::<_, Vec<_>>::new(), BTreeSet::new());
        for (name, entry) in &mut self.lock().all {
            let members = asking.get(name.as_str()).unwrap_or(&nobody);
            entry.told.retain(|member| members.contains(member));
            let Some(owner) = entry.owner() else { continue };
            for member in members.difference(&entry.told) {
                untold.entry(*member).or_default().push((name.clone(), owner.clone()));
            }
        }
        untold
    }

    /// Records that `member` has heard of `owner`, unless the owner has changed since.
    pub(super) fn note_told(&self, name: &str, owner: &Party, member: MemberId) {
        if let Some(entry) = self.lock().all.get_mut(name).filter(|entry| entry.owner() == Some(owner)) {
            entry.told.insert(member);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Names> {
        self.names.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn a_name_goes_to_the_higher_rank_and_else_to_the_first() {
        let (register, user) = (Arc::new(Register::default()), |name: &str| Party::User(name.into()));
        let add = |name, is_lock, party| register.add(name, is_lock, party, None);
        let is_evicted = |it: &mut Registration| it.evicted().now_or_never().is_some();
        let mut lock = add("a", true, Party::Anyone).unwrap();
        let mut shards = add("a", false, Party::Anyone).unwrap();
        let mut first = add("a/3", false, user("x")).unwrap();
        assert!(is_evicted(&mut lock) && is_evicted(&mut shards));
        for (is_lock, party) in [(false, user("y")), (true, user("y")), (true, Party::Anyone)] {
            assert_eq!(add("a", is_lock, party).err(), Some(user("x")));
        }
        let _operators_lock = add("a", true, Party::Operator).unwrap();
        register.hear("a", &user("y"));
        assert!(add("a", false, user("x")).is_ok() && !is_evicted(&mut first));
        register.hear("a", &Party::Operator);
        assert!(is_evicted(&mut first) && register.owner("a").is_none());
    }
}
