//! Caches a large cluster's member names as JSON, to make `view_installed` events cheap.
//!
//! That event lists all members of each new view. So the cached text is patched with the joins and
//! departures, and spliced into the event.

use gms_api::{Event, EventKind};
use gms_core::event::ViewChange;
use gms_core::view::View;

use crate::backlog::json;

/// The names of a view's members.
#[derive(Debug, Default)]
pub(crate) struct MemberList {
    /// Each name in quotes, and a comma.
    json: String,
    /// How many bytes each takes there.
    lengths: Vec<usize>,
}

impl MemberList {
    /// The list of a new view. `before` is the last view that had a list, and that list.
    pub(crate) fn after(before: Option<(&View, Self)>, change: &ViewChange) -> Self {
        let view = &change.view;
        // Only the list of the directly preceding view can be patched.
        let is_base = |old: &View| old.cluster() == view.cluster() && old.id().next() == view.id();
        let Some((old, mut list)) = before.filter(|(old, _)| is_base(old)) else {
            let mut list = Self::default();
            view.records().for_each(|member| list.push(&member.name));
            return list;
        };
        let mut places: Vec<usize> = change.departed().filter_map(|member| old.place(&member.id)).collect();
        places.sort_unstable();
        list.remove(&places);
        change.joined.iter().for_each(|member| list.push(&member.name));
        list
    }

    /// The JSON of the view's event, which lists no members itself. `None` for other events.
    ///
    /// An [`Event`] keeps its fields in order through a tree of values, which is slow for a thousand names.
    pub(crate) fn complete(&self, event: &Event) -> Option<String> {
        let EventKind::ViewInstalled { view: summary, changes, .. } = &event.kind else { return None };
        let [at, me, coordinator, digest] =
            [&event.at, &event.me, &summary.coordinator, &summary.digest].map(json);
        let (view, token, members) = (summary.view, summary.token, self.json.trim_end_matches(','));
        let (expelled, changes) = (format!(r#""expelled":{}"#, json(&changes.expelled)), json(changes));
        // `digest` belongs right after `expelled`, so split the changes there, without their opening brace. No text
        // can contain this key, because its quotes would be escaped.
        let (before, after) = changes[1..].split_once(&expelled).expect("it is never left out");
        Some(format!(
            r#"{{"at":{at},"event":"view_installed","me":{me},"view":{view},"token":{token},"coordinator":{coordinator},"members":[{members}],{before}{expelled},"digest":{digest}{after}"#
        ))
    }

    fn push(&mut self, name: &str) {
        let name = json(&name) + ",";
        self.lengths.push(name.len());
        self.json.push_str(&name);
    }

    /// Removes the names at `places`, which are sorted. It adds up each length only once.
    fn remove(&mut self, places: &[usize]) {
        // Work backwards. `start` is the byte offset of the name with the index `counted_from`.
        let (mut start, mut counted_from) = (self.json.len(), self.lengths.len());
        for &place in places.iter().rev() {
            start -= self.lengths[place..counted_from].iter().sum::<usize>();
            counted_from = place;
            self.json.drain(start..start + self.lengths.remove(place));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use gms_api::convert::{self, Names};
    use gms_core::event::{Event as Core, Subject};
    use gms_core::member::{Endpoint, Member, MemberId};
    use gms_core::view::Change;

    use super::*;

    fn member(n: u8) -> Arc<Member> {
        let endpoint = Endpoint::single(([127, 0, 1, n], 1).into());
        Arc::new(Member::new(MemberId::from_bytes([n; 16]), format!("n{n}"), endpoint))
    }

    fn next(view: &View, joined: std::ops::Range<u8>, left: &[u8]) -> Arc<ViewChange> {
        let (joined, left): (Vec<_>, Vec<_>) =
            (joined.map(member).collect(), left.iter().map(|n| member(*n)).collect());
        let subjects = |all: &[Arc<Member>]| all.iter().map(|it| Subject::from(&**it)).collect();
        let ids = left.iter().map(|it| it.id).collect();
        let change =
            Change { joined: joined.clone(), left: ids, ..Change::empty(view, view.coordinator().id) };
        Arc::new(ViewChange {
            view: Arc::new(view.apply(&change).unwrap()),
            joined: subjects(&joined),
            left: subjects(&left),
            crashed: Vec::new(),
            expelled: Vec::new(),
            gone: Vec::new(),
        })
    }

    #[test]
    fn a_patched_list_gives_the_whole_event() {
        let first = next(&gms_api::testing::alone().view.unwrap(), 1..140, &[]);
        let second = next(&first.view, 140..143, &[139, 1, 70]);
        let skipped = next(&second.view, 143..144, &[2]);
        let last = next(&skipped.view, 0..0, &[100]);
        let (mut names, mut before) = (Names::default(), None::<(Arc<View>, MemberList)>);
        for change in [first, second, last] {
            let event = Core::ViewInstalled(Arc::clone(&change));
            names.learn_event(&event);
            assert!(change.view.records().all(|it| names.of(&it.id) == it.name));
            let (view, list) = before.take().unzip();
            let list = MemberList::after(view.as_deref().zip(list), &change);
            let [brief, whole] = [convert::brief_view(&change), convert::event_kind(&event, &names)]
                .map(|kind| convert::event(std::time::UNIX_EPOCH, r#""members":["#, kind));
            assert_eq!(list.complete(&brief), Some(json(&whole)));
            assert_eq!(brief.sentence(), whole.sentence());
            assert_eq!(gms_api::PastView::of(&brief), gms_api::PastView::of(&whole));
            assert!(brief.sentence().contains(&format!(": {} members (", change.view.len())));
            before = Some((Arc::clone(&change.view), list));
        }
    }
}
