//! Follows the cluster's member list over HTTP, through restarts and network partitions.
//!
//! A list is *current* if the member that gives it has contact with a majority, and *stale* otherwise. A
//! watch reads from one address while that has a current list, and then tries the next.
//!
//! The watch rejects two kinds of list that would mislead its caller:
//!
//! - A list that is older than the last one, because the next address lags behind. Each list has a *token*, a
//!   number that grows with every change that the cluster agrees on.
//! - An incomplete list from a cluster that is *forming* again after an outage, while its members rejoin.
//!
//! A *serving* list has only the members that should get requests.
//!
//! A list's *version* is a hash of its members and its warning. It shows that a list differs, even
//! by a peer that only this member finds quiet. Unlike tokens, versions have no order.

use std::collections::BTreeSet;
use std::time::Duration;

use gms_core::followers::PARTIAL;
use gms_core::member::tags;
use tokio::time::Instant;

use super::changes::ChangeSignal;
use super::{Client, Error, ErrorKind};
use crate::members::{FORMING, list_or_stale};
use crate::{Member, MemberList, Service, ServingQuery, routes};

/// How long an address may take at first, if there are others. Each timeout doubles it.
const FIRST_TIMEOUT: Duration = Duration::from_secs(1);

/// The member list as it changes, from [`Client::watch_members`] or [`Client::watch_serving`].
#[derive(Debug)]
pub struct MemberWatch {
    /// One for each address. The first is in use.
    clients: Vec<Client>,
    /// How long one address may take now.
    timeout: Duration,
    /// Wakes the watch when the list may have changed. `None` before the first list is read.
    signal: Option<ChangeSignal>,
    last: Option<LastList>,
    /// Whether the last reading failed. The next list is then returned even if it is unchanged.
    has_failed: bool,
    accepts_stale: bool,
    /// A serving list's filter. `None` follows all members.
    serving_tags: Option<Vec<(String, String)>>,
    /// The members that the watch lists for a member that has restarted behind a cut.
    kept: Vec<Member>,
}

/// The last list that the watch accepted.
#[derive(Debug)]
struct LastList {
    list: MemberList,
    /// When the watch last read a current list.
    confirmed_at: Instant,
}

impl Client {
    /// Follows the member list, at whichever of this client's addresses has a current one.
    ///
    /// ```no_run
    /// # async fn follow(client: gms_api::client::Client) {
    /// let mut lists = client.watch_members();
    /// loop {
    ///     match lists.next().await {
    ///         Ok(list) => println!("{} members", list.members.len()),
    ///         Err(why) => eprintln!("keeping the last list: {why}"),
    ///     }
    /// }
    /// # }
    /// ```
    pub fn watch_members(&self) -> MemberWatch {
        MemberWatch {
            clients: self.split(),
            timeout: FIRST_TIMEOUT,
            signal: None,
            last: None,
            has_failed: false,
            accepts_stale: false,
            serving_tags: None,
            kept: Vec::new(),
        }
    }

    /// Follows the members that have all these tags, and should get requests now.
    ///
    /// The member does the filtering. Each reading fails if a tag has a comma, or a key has two values.
    /// The watch also gives [stale lists](MemberWatch::with_stale).
    pub fn watch_serving(&self, tags: &[(&str, &str)]) -> MemberWatch {
        let tags = tags.iter().map(|&(key, value)| (key.to_owned(), value.to_owned())).collect();
        MemberWatch { serving_tags: Some(tags), ..self.watch_members().with_stale() }
    }

    async fn serving(&self, query: ServingQuery) -> Result<MemberList, Error> {
        self.call(routes::SERVING, "", query).await.map_err(|error| {
            let ErrorKind::Refused(problem) = error.kind else { return error };
            if problem.code.as_deref() == Some("list_unknown") {
                return self.error(ErrorKind::NotCurrent(problem.reason.unwrap_or(problem.detail)));
            }
            self.error(ErrorKind::Refused(problem))
        })
    }
}

impl MemberWatch {
    /// While no address has a current list, gives the [stale](MemberList::stale) one of a member that
    /// lacks a majority. That member still flags peers that go quiet. The list is never older than your last list.
    ///
    /// A stale list that has changed may come first, before the watch tries the remaining addresses.
    #[must_use]
    pub fn with_stale(self) -> Self {
        Self { accepts_stale: true, ..self }
    }

    /// Returns the current list: at once, and then whenever it changes or an error has ended.
    ///
    /// A slow reader skips to the newest list. This method is cancel safe.
    ///
    /// # Errors
    ///
    /// Fails while no address has a current list. Keep your last one, and call this again. It paces its retries.
    pub async fn next(&mut self) -> Result<MemberList, Error> {
        loop {
            if let Some(signal) = &mut self.signal {
                signal.wait(&self.clients[0]).await;
            }
            self.signal.get_or_insert_default();
            let result = self.read_any().await;
            let had_failed = std::mem::replace(&mut self.has_failed, result.is_err());
            let mut list = result?;
            if let Some(last) = &self.last {
                complete(&mut list, &last.list, &mut self.kept);
            }
            let confirmed_at = match &self.last {
                Some(last) if list.stale => last.confirmed_at,
                _ => Instant::now(),
            };
            let has_changed = self.has_new_version(&list)
                || self.last_list().is_some_and(|last| last.forming != list.forming);
            self.last = Some(LastList { list: list.clone(), confirmed_at });
            if had_failed || has_changed {
                return Ok(list);
            }
        }
    }

    /// Tries each address once. If all fail, the same one stays in use.
    async fn read_any(&mut self) -> Result<MemberList, Error> {
        let (mut failure, mut stale) = (None, None);
        for index in 0..self.clients.len() {
            match self.read(index).await {
                Ok(list) => {
                    // Keep the first stale list as a fallback, and look for a current one. But if it has
                    // changed, return it at once, because the other addresses may take long to time out.
                    // The next reading tries the remaining addresses, unless this list changes
                    // again.
                    let is_urgent = stale.is_none() && self.has_new_version(&list);
                    if list.stale && !is_urgent {
                        stale = stale.or(Some(list));
                        continue;
                    }
                    if index > 0 {
                        self.clients.rotate_left(index);
                        (self.signal, self.timeout) = (Some(ChangeSignal::default()), FIRST_TIMEOUT);
                    }
                    return Ok(list);
                }
                // Report the first error, unless a member explains why it has no current list.
                Err(error) if failure.is_none() || matches!(error.kind, ErrorKind::NotCurrent(_)) => {
                    failure = Some(error)
                }
                Err(_) => {}
            }
        }
        stale.ok_or_else(|| failure.expect("a client has an address"))
    }

    fn last_list(&self) -> Option<&MemberList> {
        self.last.as_ref().map(|last| &last.list)
    }

    fn has_new_version(&self, list: &MemberList) -> bool {
        self.last_list().is_none_or(|last| last.version != list.version)
    }

    /// Reads the list at one address, and checks that it may replace the last one.
    async fn read(&mut self, index: usize) -> Result<MemberList, Error> {
        let mut client = self.clients[index].clone();
        if self.clients.len() > 1 && self.last.is_some() {
            // While the address in use gives stale lists, waiting for another address delays their updates.
            // So keep that wait short.
            let delays_stale_updates =
                index > 0 && !self.has_failed && self.last_list().is_some_and(|last| last.stale);
            client.timeout =
                client.timeout.min(if delays_stale_updates { FIRST_TIMEOUT } else { self.timeout });
        }
        let mut back_off = |error: &Error| {
            if let ErrorKind::TimedOut(time) = error.kind {
                self.timeout = time.saturating_mul(2);
            }
        };
        let not_current = |why| client.error(ErrorKind::NotCurrent(why));
        let last = self.last.as_ref().map(|last| &last.list);
        // The cluster whose stale list is acceptable: only that of the last list.
        let stale_of = if self.accepts_stale { last.map(|it| it.cluster_id.clone()) } else { None };
        let (list, leases_ended) = if let Some(filter) = &self.serving_tags {
            let tag = tags::write_filter(filter).map_err(|why| client.error(ErrorKind::Invalid(why)))?;
            let after = last.map(|it| it.version.clone());
            let query = ServingQuery { tag: Some(tag), after, wait_ms: Some(0), stale_of };
            // A new cluster gives no serving list until it has waited out the old cluster's leases.
            let leases_ended = true;
            (client.serving(query).await.inspect_err(&mut back_off)?, leases_ended)
        } else {
            let view = client.view().await.inspect_err(&mut back_off)?;
            let timeout = view.timing.member_timeout_ms.to_duration();
            // A lease lasts at most two member timeouts. A members-only cluster runs no jobs, and has no leases.
            // The last list may come from a cluster that was still forming, so count from its
            // reading.
            let leases_ended = view.members_only
                || self.last.as_ref().is_some_and(|last| last.confirmed_at.elapsed() / 2 > timeout);
            (list_or_stale(&view, stale_of.as_deref()).map_err(not_current)?, leases_ended)
        };
        if let Some(last) = last {
            check_successor(last, &list, leases_ended).map_err(not_current)?;
        }
        Ok(list)
    }
}

/// Adds the members of the `last` list that a restarted member can't know, if they are half of it.
//= docs/protocol.md#rp-41
fn complete(list: &mut MemberList, last: &MemberList, kept: &mut Vec<Member>) {
    if list.partial.is_none() {
        return kept.clear();
    }
    let is_lacking = |old: &Member| list.members.iter().all(|it| it.name != old.name && it.addr != old.addr);
    if list.partial != last.partial {
        let is_half = last.members.iter().filter(|it| is_lacking(it)).count() * 2 >= last.members.len();
        *kept = if is_half { last.members.clone() } else { Vec::new() };
    }
    kept.retain(is_lacking);
    for member in kept {
        member.quiet = Some(true);
        member.withdraw(&Service::Quiet);
        list.members.push(member.clone());
        list.warning.get_or_insert_with(|| PARTIAL.into());
    }
}

/// Checks that `new` may replace `last`.
///
/// A *lease* is a time-limited right to run jobs. `leases_ended` says that those of any cluster before `last`
/// have expired. Leases and current lists both need contact with a majority, so those clusters give
/// no current list either. The watch takes stale lists only from the cluster of `last`. So a
/// different cluster must be a newer one. With members-only clusters, the watch just assumes that.
fn check_successor(last: &MemberList, new: &MemberList, leases_ended: bool) -> Result<(), String> {
    let is_same_cluster = last.cluster_id == new.cluster_id;
    // A newer cluster has smaller tokens if the clocks went back, and must not be refused for ever.
    let is_newer_cluster = !is_same_cluster && leases_ended;
    if new.token < last.token && !is_newer_cluster {
        return Err(format!("{} has an older list than {} had", new.me, last.me));
    }
    if new.forming && !is_same_cluster {
        let names: BTreeSet<_> = new.members.iter().map(|it| &it.name).collect();
        if !last.members.iter().all(|it| names.contains(&it.name)) {
            return Err(FORMING.into());
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::members::current_list;
    use crate::testing::sample;

    fn list(cluster: &str, token: u64, state: &str, names: &str) -> Result<MemberList, String> {
        let members: Vec<_> =
            names.chars().map(|name| json!({ "name": name, "silent_for_ms": token })).collect();
        current_list(&sample(
            json!({ "cluster_id": cluster, "token": token, "state": state, "members": members }),
        ))
    }

    fn follows(new: Result<MemberList, String>, leases_ended: bool) -> bool {
        check_successor(&list("x", 5, "member", "abc").unwrap(), &new.unwrap(), leases_ended).is_ok()
    }

    #[test]
    fn only_a_member_in_contact_has_a_list() {
        for state in ["joining", "isolated", "excluded", "leaving", "hibernating"] {
            assert!(list("x", 1, state, "a").is_err(), "{state}");
        }
    }

    #[test]
    fn only_members_change_the_version() {
        let version = |token, names| list("x", token, "member", names).unwrap().version;
        assert_eq!(version(1, "ab"), version(2, "ab"));
        assert_ne!(version(1, "ab"), version(1, "a"));
    }

    #[test]
    fn an_older_list_is_held_back() {
        assert!(follows(list("x", 5, "member", "abc"), false));
        assert!(!follows(list("x", 4, "member", "abcd"), true));
        assert!(!follows(list("y", 4, "member", "abcd"), false));
        assert!(follows(list("y", 4, "member", "abcd"), true), "the clocks went back");
    }

    #[test]
    fn a_new_cluster_waits_for_its_members() {
        assert!(!follows(list("y", 9, "resting", "ab"), true));
        assert!(follows(list("y", 9, "resting", "cab"), false));
        assert!(follows(list("y", 9, "member", "ab"), false));
        assert!(follows(list("x", 6, "resting", "ab"), false), "a death in the grace period");
    }
}
