//! Runs the early warning of one member on a virtual clock. The heartbeat interval is 200 ms.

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
    crashes: usize,
}

impl Observer {
    /// Starts in a view whose members were all heard at time 0.
    fn new(view: View) -> Self {
        Self::of(view, 0)
    }

    fn of(view: View, me: u8) -> Self {
        let mut facts = Facts::of(view, me);
        (0..u8::try_from(facts.view.len()).unwrap()).filter(|n| *n != me).for_each(|n| facts.hears(0, n, 1));
        let (warning, out, flags) = Default::default();
        Self { facts, warning, out, ms: 0, flags, wake_ups: 0, crashes: 0 }
    }

    fn hears(&mut self, n: u8) {
        // A peer that never acked would look deaf, and get link tests.
        let record = self.facts.contacts.get_mut(&id(n));
        let ack = record.map(|record| Ack { number: record.next_number(at(self.ms)), age_us: 0 });
        let header = Header { flags: self.flags, ack, ..header(n, 0, &self.facts.view, self.ms + 1) };
        let contact = self.facts.contacts.hear(&header, at(self.ms));
        self.warning.handle_contact(&self.facts, &contact, &mut self.out);
    }

    fn gets_list(&mut self, voter: u8, round: u64, members: &[u8]) {
        let list = lists::encode(&self.facts.view, round, &members.iter().map(|n| id(*n)).collect());
        self.warning.handle_quiet(&self.facts, id(voter), &list, &mut self.out);
    }

    /// Runs until `end`, while `alive` send heartbeats and respond. Returns what the member did.
    fn run(&mut self, end: u64, alive: &[u8]) -> String {
        let mut log = Vec::new();
        while self.ms < end {
            self.ms += 1;
            self.facts.now = at(self.ms);
            match self.ms % 200 {
                0 => alive.iter().for_each(|n| self.hears(*n)),
                150 => self.warning.handle_round(&self.facts, &mut self.out),
                _ => {}
            }
            self.wake_ups += usize::from(self.warning.poll_timeout().is_some_and(|at| at <= self.facts.now));
            self.warning.handle_timeout(&self.facts, || self.crashes, &mut self.out);
            while let Some(action) = self.out.pop() {
                match action {
                    Action::Datagram { to, .. } => {
                        log.push(format!("{} ask {}", self.ms, self.facts.view.name_of(&to)));
                        alive.iter().filter(|n| id(**n) == to).for_each(|n| self.hears(*n));
                    }
                    Action::Output(Output::Event(event)) => log.push(format!("{} {event}", self.ms)),
                    Action::Note { to, body } if to == id(1) => {
                        log.push(format!("{} {}", self.ms, body.name()))
                    }
                    Action::Note { .. } => {}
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
        "220 ask m1, 230 ask m1, 230 ask m2, 240 ask m1, 250 ask m1, 260 ask m1, 270 ask m1, 280 ask m1, \
         290 ask m1, 300 m1 is quiet"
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
    // Its own heartbeats are as many.
    assert!(requests < 200 * 31, "{requests}");
    m0.run(42_000, &all);
    assert!(m0.run(43_000, &all[1..]).ends_with("42300 m1 is quiet"));
}

#[test]
fn a_sick_peer_is_quiet() {
    let mut m0 = Observer::new(view_of(2));
    m0.flags.sick = true;
    assert!(m0.run(1_000, &[1]).ends_with("300 m1 is quiet"));
}

#[test]
fn a_cut_off_observer_warns_of_nobody() {
    let mut m0 = Observer::new(view_of(3));
    assert!(!m0.run(1_900, &[]).contains("quiet"));
    assert!(m0.run(3_000, &[2]).ends_with("2290 ask m1, 2300 m1 is quiet"));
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
    assert!(m0.run(300, &[2]).ends_with("300 m1 is quiet"));
}

#[test]
fn the_observers_own_delays_do_not_count() {
    let mut m0 = Observer::new(view_of(3));
    m0.run(290, &[2]);
    m0.ms = 329;
    assert_eq!(m0.run(335, &[2]), "330 ask m1");
    m0.ms = 1_000;
    m0.warning.handle_pause(m0.facts.at(1_000), &mut m0.out);
    assert!(m0.run(2_000, &[2]).ends_with("1290 ask m1, 1300 m1 is quiet"));
}

#[test]
fn the_last_request_gets_two_round_trips() {
    let mut m0 = Observer::new(view_of(2));
    let ack = ack(m0.facts.contacts.send(1, at(0)));
    m0.facts.contacts.hear(&Header { ack, ..header(1, 0, &m0.facts.view, 2) }, at(50));
    assert!(m0.run(1_000, &[]).ends_with("340 ask m1, 440 m1 is quiet"));
}

#[test]
fn an_unheard_peer_gets_one_more_interval() {
    let mut m0 = Observer::new(view_of(3));
    m0.facts = Facts::of(view_of(3), 0);
    assert!(m0.run(1_200, &[2]).ends_with("500 m1 is quiet"));
}

#[test]
fn an_outage_costs_one_request_for_each_peer() {
    let mut m0 = Observer::new(view_with(32, 3, timing()));
    assert_eq!(m0.run(2_000, &[]).matches("ask").count(), 31 + 7);
}

#[test]
fn the_last_request_follows_a_witness() {
    let mut m0 = Observer::new(view_of(3));
    m0.run(295, &[]);
    m0.hears(2);
    assert_eq!(m0.run(1_000, &[1, 2]), "300 ask m1");
}

#[test]
fn a_large_view_waits_instead_of_asking() {
    let mut m9 = Observer::of(large_view(129, 3, 3), 9);
    assert_eq!(m9.run(1_000, &[0, 1, 2, 11, 12]), "");
}

/// The members that send heartbeats to m9 in a [`sparse_view`].
const SENDERS: &[u8] = &[0, 1, 2, 10, 11, 12];

/// Forty members, with three voters.
fn sparse_view() -> View {
    view_with(40, 3, timing())
}

#[test]
//= docs/protocol.md#fd-38
fn most_voters_must_list_a_member() {
    let mut m9 = Observer::of(sparse_view(), 9);
    m9.gets_list(0, 5, &[9, 30]);
    m9.gets_list(20, 5, &[30]);
    assert_eq!(m9.run(10, SENDERS), "");
    m9.gets_list(1, 5, &[9, 30, 31]);
    m9.gets_list(1, 4, &[]);
    assert_eq!(m9.run(2_000, SENDERS), "11 m30 is quiet, 1150 m30 is heard again");
}

#[test]
fn a_list_of_another_view_is_dropped() {
    let mut m9 = Observer::of(sparse_view(), 9);
    let replaced =
        changed(&m9.facts.view, |it| (it.left, it.joined) = (vec![id(20)], vec![member(50).into()]));
    let shifted = lists::encode(&replaced, 1, &[id(30)].into());
    let too_long = QuietList { bits: vec![255; 6], ..lists::encode(&m9.facts.view, 2, &[].into()) };
    for list in [shifted, too_long] {
        (0..3).for_each(|voter| m9.warning.handle_quiet(&m9.facts, id(voter), &list, &mut m9.out));
    }
    assert_eq!(m9.run(500, SENDERS), "");
}

#[test]
fn a_message_outweighs_the_lists() {
    let mut m9 = Observer::of(sparse_view(), 9);
    (0..3).for_each(|voter| m9.gets_list(voter, 1, &[10]));
    assert_eq!(m9.run(900, SENDERS), "1 m10 is quiet, 200 m10 is heard again");
}

#[test]
fn a_voter_repeats_its_list_until_it_is_empty() {
    let (mut m0, all) = (Observer::new(sparse_view()), Vec::from_iter(1..40));
    m0.run(299, &all[..38]);
    assert_eq!(m0.run(900, &all[..38]), "300 Quiet, 340 Quiet, 380 Quiet, 580 Quiet, 780 Quiet");
    assert_eq!(m0.run(3_000, &all), "980 Quiet, 1020 Quiet, 1060 Quiet, 1100 Quiet");
}

#[test]
fn a_large_view_is_delivered_before_anybody_is_asked() {
    let (mut m0, alive) = (Observer::new(large_view(131, 3, 3)), Vec::from_iter(2..130));
    m0.run(200, &alive);
    m0.facts.view = Arc::new(changed(&m0.facts.view, |change| change.left = vec![id(130)]));
    m0.facts.contacts.install(&m0.facts.view, at(200));
    m0.warning.handle_view_installed(&m0.facts, &mut m0.out);
    assert_eq!((m0.run(340, &alive).as_str(), m0.wake_ups), ("340 ask m1", 1));
}

#[test]
//= docs/protocol.md#fd-36
fn many_crashes_get_time_for_their_removal() {
    for (crashes, first_list) in [(9, "300 Quiet"), (10, "700 Quiet")] {
        let mut m0 = Observer { crashes, ..Observer::new(large_view(130, 3, 3)) };
        let log = m0.run(1_000, &Vec::from_iter((1..130).filter(|n| *n != 2)));
        assert_eq!(log.split(", ").find(|it| it.ends_with("Quiet")), Some(first_list), "{log}");
    }
}

#[test]
//= docs/protocol.md#fd-38
fn a_voter_sends_at_most_eight_lists_until_the_removal() {
    let log = Observer::new(sparse_view()).run(1_250, &Vec::from_iter(1..39));
    let lists = log.split(", ").filter(|it| !it.contains(" m")).count();
    assert!((3..=8).contains(&lists), "{log}");
}

/// Returns a followed member that has polled all peers, and has then heard only `alive` for a while.
fn poller(alive: &[u8]) -> Observer {
    let mut m9 = Observer::of(sparse_view(), 9);
    m9.facts.contacts.expect(Some(SENDERS.iter().map(|n| usize::from(*n)).collect()), at(0));
    m9.warning.is_followed = true;
    m9.run(1_000, alive);
    m9
}

#[test]
//= docs/protocol.md#fd-39
fn a_quiet_peer_is_asked_once_per_interval() {
    let alive = Vec::from_iter((0..39).filter(|n| *n != 9));
    let mut m9 = poller(&alive);
    assert_eq!(m9.run(1_600, &alive), "1150 ask m39, 1350 ask m39, 1550 ask m39");
    // A view causes an early round.
    m9.warning.handle_round(&m9.facts, &mut m9.out);
    assert_eq!(m9.run(1_700, &alive), "");
}

#[test]
fn overload_keeps_quiet_peers_to_the_polls() {
    let alive = Vec::from_iter((0..39).filter(|n| *n != 9));
    let mut m9 = poller(SENDERS);
    // The others come back, fall silent and come back again, which exhausts the budget.
    m9.run(1_200, &alive);
    m9.run(2_400, SENDERS);
    m9.run(2_600, &alive);
    assert_eq!(m9.run(3_200, &alive).matches("ask m39").count(), 1);
}

#[test]
//= docs/protocol.md#fd-38
fn no_list_goes_to_a_member_that_is_silent_or_just_back() {
    let mut m0 = Observer::new(sparse_view());
    let while_silent = m0.run(999, &Vec::from_iter(2..39));
    assert!(!while_silent.contains("Quiet"), "{while_silent}");
    // Only m1 returns. It would be warned of m39, which may be on its own side of a healing cut.
    let alive = Vec::from_iter(1..39);
    let just_back = m0.run(1_200, &alive);
    assert!(!just_back.contains("Quiet"), "{just_back}");
    let later = m0.run(2_000, &alive);
    assert!(later.contains("Quiet"), "{later}");
}

#[test]
fn a_pending_list_delays_no_warning() {
    let mut m0 = Observer::new(sparse_view());
    m0.run(600, &Vec::from_iter(1..39));
    let alive = Vec::from_iter(1..38);
    m0.run(850, &alive);
    // The list with m39 is due again at 980.
    assert_eq!(m0.warning.poll_timeout(), Some(at(860)));
    assert_eq!(m0.run(860, &alive), "860 ask m38");
}
