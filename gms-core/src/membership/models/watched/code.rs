//! Encodes a state of the removal model, so that the checker can merge equivalent states.
//!
//! The encoding keeps ages instead of times, and only as far as they can affect a decision.
//!
//! The "victim" is the member that the others try to remove. An ack ("echo") supports its lease for
//! `lapse` ticks. A voter ("holder") grants a removal vote ("fence") after `silence` ticks.

use super::{Flaw, Setting, TICK, World, at, numbered};
use crate::facts::contacts::Shown;
use crate::membership::models::digest_of;
use crate::testing::*;

impl World {
    /// Puts everything that matters for the future into one number. It has ages instead of times,
    /// and no age above the span after which it makes no difference.
    pub(in crate::membership::models) fn encode(&mut self, setting: &Setting) {
        let age = |tick: u64, cap: u64| (self.tick - tick).min(cap);
        let mut codes: Vec<Vec<u64>> = setting.others().map(|who| self.code_of(setting, who)).collect();
        if setting.changes.is_empty() && setting.flaw != Flaw::OneGrant {
            // It makes no difference which of the others is in which state.
            codes.sort_unstable();
        }
        let victim = &self.peers[setting.victim];
        let decided: Vec<_> = self.decided.iter().map(|d| d.map(|d| age(d, setting.lapse))).collect();
        let is_pending = victim.acceptor.accepted().is_some();
        let spent = setting.is_bounded.then(|| (self.tick, self.spoken(), self.answered));
        self.code = digest_of(&(codes, victim.view, is_pending, decided, spent));
    }

    fn code_of(&self, setting: &Setting, who: usize) -> Vec<u64> {
        let peer = &self.peers[who];
        let now = at(self.tick);
        let ticks = |age: Duration, cap: u64| {
            u64::try_from(age.as_millis() / TICK.as_millis()).expect("few").min(cap)
        };
        let lapse = setting.lapse;
        let victim = id(numbered(setting.victim));
        let mut code = vec![
            u64::try_from(peer.view).expect("few views"),
            u64::from(peer.acceptor.accepted().is_some()),
            u64::from(setting.is_holder(who, peer.view)),
            peer.grants_from.saturating_sub(self.tick),
        ];
        if let Some(record) = peer.contacts.get(&victim) {
            let is_withheld = peer.fences.withholds_ack(&victim);
            let echo = record.clone().take_ack(now);
            let sent = echo.map(|e| peer.sent[usize::try_from(e.number).expect("few datagrams") - 1]);
            code.push(sent.map_or(lapse + 1, |sent| (self.tick - sent).min(lapse)));
            if setting.skips_deaf {
                let is_deaf = record.is_deaf(setting.views[0].timing());
                code.extend([is_deaf, record.real_last_contact().is_some()].map(u64::from));
            }
            if setting.asks {
                let received = echo.map(|e| Duration::from_micros(u64::from(e.age_us)));
                let echoed = record.newest_acked().map(|t| now.since(t));
                for age in [Some(record.silence(now)), received, echoed] {
                    code.push(age.map_or(setting.silence, |age| ticks(age, setting.silence)));
                }
                code.extend([record.newest_view().0, u64::from(is_withheld && echo.is_some())]);
            }
        }
        code.push(u64::from(peer.fences.oldest_grant().is_some()));
        code.push(u64::from(!peer.fences.is_empty()));
        let heard = self.peers[setting.victim].contacts.get(&id(numbered(who)));
        for shown in shown(setting) {
            let sent = heard.and_then(|r| r.acked(|s| s == shown));
            code.push(sent.map_or(lapse, |sent| ticks(now.since(sent), lapse)));
        }
        for flight in [&peer.from_victim, &peer.to_victim] {
            code.push(flight.as_ref().map_or(0, |f| {
                let age = f.sent.map_or(lapse, |sent| (self.tick - sent).min(lapse));
                1 + digest_of(&(f.head.view, f.head.accepted, f.head.flags, age)) % (u64::MAX - 1)
            }));
        }
        code
    }
}

/// Returns each pair of installed view and accepted change that a message header can report.
fn shown(setting: &Setting) -> impl Iterator<Item = Shown> {
    setting.views.iter().enumerate().flat_map(|(number, view)| {
        let tag = setting.views.get(number + 1).map(|next| next.digest().tag());
        let shown = |accepted| Shown { view: view.id(), accepted };
        [Some(shown(None)), tag.map(|tag| shown(Some(tag)))].into_iter().flatten()
    })
}
