//! Runs the early warning of member 0 on a virtual clock. The heartbeat interval is 200 ms.

use super::*;
use crate::testing::*;

struct Observer {
    facts: Facts,
    warning: EarlyWarning,
    out: Outbox,
    ms: u64,
    /// The flags in the peers' headers.
    flags: Flags,
    wake_ups: usize,
}

impl Observer {
    /// Starts in a view whose members were all heard at time 0.
    fn new(view: View) -> Self {
        let mut facts = Facts::of(view, 0);
        (1..u8::try_from(facts.view.len()).unwrap()).for_each(|n| facts.hears(0, n, 1));
        let (warning, out, flags) = Default::default();
        Self { facts, warning, out, ms: 0, flags, wake_ups: 0 }
    }

    fn hears(&mut self, n: u8) {
        let head = Head { flags: self.flags, ..head(n, 0, &self.facts.view, self.ms + 1) };
        let contact = self.facts.contacts.hear(&head, at(self.ms));
        self.warning.handle_contact(&self.facts, &contact, &mut self.out);
    }

    /// Runs until `end`, while `alive` send heartbeats and respond. Returns what member 0 did.
    fn run(&mut self, end: u64, alive: &[u8]) -> String {
        let mut log = Vec::new();
        while self.ms < end {
            self.ms += 1;
            self.facts.now = at(self.ms);
            match self.ms % 200 {
                0 => alive.iter().for_each(|n| self.hears(*n)),
                150 => self.warning.plan(&self.facts),
                _ => {}
            }
            self.wake_ups += usize::from(self.warning.poll_timeout().is_some_and(|at| at <= self.facts.now));
            self.warning.handle_timeout(&self.facts, &mut self.out);
            while let Some(action) = self.out.pop() {
                match action {
                    Action::Datagram { to, .. } => {
                        log.push(format!("{} ask {}", self.ms, self.facts.view.name_of(&to)));
                        alive.iter().filter(|n| id(**n) == to).for_each(|n| self.hears(*n));
                    }
                    Action::Output(Output::Event(event)) => log.push(format!("{} {event}", self.ms)),
                    other => panic!("{other:?}"),
                }
            }
        }
        log.join(", ")
    }
}

#[test]
//= docs/protocol.md#fd-36
fn a_lost_peer_is_quiet_until_heard() {
    let mut m0 = Observer::new(view_of(3));
    assert_eq!(
        m0.run(900, &[2]),
        "220 ask m1, 240 ask m1, 240 ask m2, 260 ask m1, 280 ask m1, 300 m1 is quiet"
    );
    assert_eq!(m0.run(2_000, &[1, 2]), "1000 m1 is heard again");
}

#[test]
fn punctual_peers_cost_no_packet_or_timer() {
    for isolated in [false, true] {
        let mut m0 = Observer::new(view_of(4));
        m0.flags.isolated = isolated;
        assert_eq!((m0.run(2_000, &[2, 1, 3]).as_str(), m0.wake_ups), ("", 0));
    }
}

#[test]
fn a_lost_heartbeat_costs_one_request() {
    let mut m0 = Observer::new(view_of(3));
    m0.run(200, &[2]);
    assert_eq!(m0.run(2_000, &[1, 2]), "220 ask m1");
}

#[test]
fn overloaded_peers_get_few_requests() {
    let (mut m0, all) = (Observer::new(view_with(32, 3, timing())), Vec::from_iter(1..32));
    let mut requests = 0;
    // For 200 intervals, all peers but the witness stall until just before the warning.
    while m0.ms < 40_000 {
        requests += m0.run(m0.ms + 290, &[1]).matches("ask").count();
        all.iter().for_each(|n| m0.hears(*n));
    }
    assert!(requests < 200 * 31 / 2, "{requests}");
    m0.run(42_000, &all);
    assert!(m0.run(43_000, &all[1..]).ends_with("42300 m1 is quiet"));
}

#[test]
fn a_hung_peer_is_quiet() {
    let mut m0 = Observer::new(view_of(2));
    m0.flags.sick = true;
    assert!(m0.run(1_000, &[1]).ends_with("300 m1 is quiet"));
}

#[test]
fn a_cut_off_observer_warns_of_nobody() {
    let mut m0 = Observer::new(view_of(3));
    assert!(m0.run(1_900, &[]).ends_with("280 ask m2"));
    assert!(m0.run(3_000, &[2]).ends_with("2280 ask m1, 2300 m1 is quiet"));
}

#[test]
fn a_peer_on_this_host_is_no_witness() {
    let remote = |n| Member { endpoint: Endpoint::single(([192, 0, 2, n], 1).into()), ..member(n) };
    let local = Member { endpoint: Endpoint::single((addr(0).ip(), 1).into()), ..member(1) };
    let view =
        changed(&view_of(1), |change| change.joined = [local, remote(2), remote(3)].map(Arc::new).into());
    assert!(!Observer::new(view.clone()).run(1_000, &[1]).contains("quiet"));
    assert!(Observer::new(view).run(1_000, &[1, 2]).ends_with("300 m3 is quiet"));
}

#[test]
fn a_lost_witness_delays_no_warning() {
    let mut m0 = Observer::new(view_of(4));
    m0.run(200, &[2, 3]);
    assert!(m0.run(300, &[2]).ends_with("280 ask m2, 280 ask m3, 300 m1 is quiet"));
}

#[test]
fn the_observers_own_delays_do_not_count() {
    let mut m0 = Observer::new(view_of(3));
    m0.run(290, &[2]);
    m0.ms = 329;
    assert_eq!(m0.run(340, &[2]), "330 ask m1");
    m0.ms = 1_000;
    m0.warning.handle_pause(m0.facts.at(1_000), &mut m0.out);
    assert!(m0.run(2_000, &[2]).ends_with("1280 ask m1, 1300 m1 is quiet"));
}

#[test]
fn the_last_request_gets_two_round_trips() {
    let mut m0 = Observer::new(view_of(2));
    let echo = ack(m0.facts.contacts.send(1, at(0)));
    m0.facts.contacts.hear(&Head { echo, ..head(1, 0, &m0.facts.view, 2) }, at(50));
    assert!(m0.run(1_000, &[]).ends_with("330 ask m1, 430 m1 is quiet"));
}

#[test]
fn a_distant_peer_that_becomes_close_keeps_the_earlier_deadline() {
    for (view_at, warning) in [(100, "400 m1 is quiet"), (500, "700 m1 is quiet"), (610, "700 m1 is quiet")] {
        let mut m0 = Observer::new(view_of(3));
        m0.facts.contacts.at_mut(1).set_distant(true, at(0));
        assert_eq!(m0.run(view_at, &[2]), "");
        m0.facts.contacts.at_mut(1).set_distant(false, at(view_at));
        m0.warning.handle_view_installed(&m0.facts, &mut m0.out);
        let log = m0.run(1_000, &[2]);
        assert!(log.ends_with(warning), "after a view at {view_at} ms: {log}");
    }
}

#[test]
fn an_unheard_peer_gets_one_more_interval() {
    for (view_at, warning) in [(100, "500 m1 is quiet"), (500, "800 m1 is quiet"), (810, "900 m1 is quiet")] {
        let mut m0 = Observer::new(view_of(3));
        m0.facts = Facts::of(view_of(3), 0);
        m0.facts.contacts.at_mut(1).set_distant(true, at(0));
        assert_eq!(m0.run(view_at, &[2]), "");
        m0.facts.contacts.at_mut(1).set_distant(false, at(view_at));
        m0.warning.handle_view_installed(&m0.facts, &mut m0.out);
        let log = m0.run(1_200, &[2]);
        assert!(log.ends_with(warning), "after a view at {view_at} ms: {log}");
    }
}

#[test]
fn a_large_view_waits_instead_of_asking() {
    let mut m0 = Observer::new(large_view(129, 3, 3));
    assert_eq!(m0.run(1_000, &Vec::from_iter(2..129)), "700 m1 is quiet");
    m0.facts.contacts.expect(Some(vec![2]), at(1_000));
    m0.warning.handle_view_installed(&m0.facts, &mut m0.out);
    assert_eq!(m0.run(2_000, &[2]), "1001 m1 is heard again");
}
