//! A test fixture that runs one member's health monitor on a virtual clock.
//!
//! A test feeds it messages from other members, which are known by number. The fixture logs each
//! resulting action as a line of text, such as `1000 ask m2`, for the test to compare.
//!
//! An *accusation* reports a member as a suspect, and a *verifier* tests a suspect for the
//! coordinator. A *probe* is a request on a new connection. A *watch connection* stays open to the
//! next member in the ring, to notice its crash.

use std::ops::{Deref, DerefMut};

use crate::facts::contacts::Contact;
use crate::health::{Health, VerdictInForce};
use crate::io::ProbeId;
use crate::model::proof::WatchReport;
use crate::testing::*;
use crate::view::reach;

/// Origin of every test's clock.
const START: Timestamp = Timestamp::from_millis(100_000);

/// One member's health monitor. The member timeout is 1 s, the heartbeat interval 200 ms and the
/// check timeout 250 ms. A removal needs 1250 ms of silence.
pub(crate) struct Fixture {
    pub(crate) health: Health,
    facts: Facts,
    pub(crate) out: Outbox,
    /// Every action so far, in order.
    pub(crate) actions: Vec<Action>,
    lines: Vec<String>,
    watches: Vec<String>,
    /// The newest probe, until it has an outcome.
    connecting: Option<ProbeId>,
    /// The last sequence number that each member has used.
    numbers: [u64; 64],
}

impl Deref for Fixture {
    type Target = Facts;

    fn deref(&self) -> &Facts {
        &self.facts
    }
}

impl DerefMut for Fixture {
    fn deref_mut(&mut self) -> &mut Facts {
        &mut self.facts
    }
}

impl Fixture {
    /// Member `me` in a view of `len` members. The first nine are voters (they hold seats).
    pub(crate) fn new(len: u8, me: u8) -> Self {
        let seats = len.min(u8::try_from(SEEDS_MAX).expect("few seeds"));
        Self::in_view(view_with(len, seats, timing()), me)
    }

    /// Member `me` in this view, just installed.
    pub(crate) fn in_view(view: View, me: u8) -> Self {
        let mut test = Self {
            health: Health::new(7),
            facts: Facts::since(START, view, me),
            out: Outbox::default(),
            actions: Vec::new(),
            lines: Vec::new(),
            watches: Vec::new(),
            connecting: None,
            numbers: [0; 64],
        };
        test.with(|health, facts, out| health.handle_view_installed(facts, out));
        test
    }

    /// Calls the monitor with the current time and view, and logs its actions.
    pub(crate) fn with<R>(&mut self, call: impl FnOnce(&mut Health, &Facts, &mut Outbox) -> R) -> R {
        let result = call(&mut self.health, &self.facts, &mut self.out);
        self.collect();
        result
    }

    /// Lets `ms` pass while `alive` send heartbeats, as the node's loop would.
    pub(crate) fn pass(&mut self, ms: u64, alive: &[u8]) {
        let end = self.now + Duration::from_millis(ms);
        let mut heartbeat_at = self.now;
        loop {
            self.settle();
            let due = self.health.poll_timeout().map_or(Timestamp::FAR_FUTURE, |(at, _)| at);
            self.now = due.min(heartbeat_at).min(end).max(self.now);
            if self.now >= heartbeat_at {
                for n in alive {
                    self.hears(*n);
                }
                heartbeat_at = heartbeat_at + Duration::from_millis(200);
            }
            if self.now >= end {
                self.settle();
                return;
            }
        }
    }

    /// The same as [`Self::pass`], for setting a test up.
    pub(crate) fn after(mut self, ms: u64, alive: &[u8]) -> Self {
        self.pass(ms, alive);
        self
    }

    /// Lets `ms` pass, but leaves the timers of the last millisecond unhandled, so that the test
    /// can deliver an input first.
    pub(crate) fn pass_up_to(&mut self, ms: u64, alive: &[u8]) {
        self.pass(ms - 1, alive);
        self.now = self.now + Duration::from_millis(1);
    }

    /// Lets time pass until member `n` is a suspect. Returns how many milliseconds that took.
    pub(crate) fn until_suspected(&mut self, n: u8, alive: &[u8]) -> u128 {
        let start = self.ms();
        while !self.health.is_suspect(&id(n)) {
            self.pass(50, alive);
        }
        self.ms() - start
    }

    /// This member's process is paused for `ms`, and notices that.
    pub(crate) fn pauses(&mut self, ms: u64) {
        let pause = Duration::from_millis(ms);
        self.now = self.now + pause;
        self.facts.contacts.handle_pause(self.facts.now, pause);
        self.with(|health, facts, _| health.handle_pause(facts, pause));
    }

    /// Handles all timers that are due. Panics if one stays due.
    pub(crate) fn settle(&mut self) {
        for _ in 0..10 {
            match self.health.poll_timeout() {
                Some((at, _)) if at <= self.now => self.with(|h, facts, out| h.handle_timeout(facts, out)),
                _ => return,
            }
        }
        panic!("a deadline stays due: {:?}", self.health.poll_timeout());
    }

    /// A plain heartbeat of member `n`.
    pub(crate) fn hears(&mut self, n: u8) -> Contact {
        self.hears_with(n, Answers::Nothing, Flags::default(), None)
    }

    /// Member `n` answers the newest request to it.
    pub(crate) fn answers(&mut self, n: u8) {
        self.hears_with(n, Answers::Request(self.request_to(n)), Flags::default(), None);
    }

    /// Member `n` acks a datagram that is sent to it now.
    pub(crate) fn acks(&mut self, n: u8) {
        let number = self.sends(n);
        self.hears_with(n, Answers::Nothing, Flags::default(), Some(number));
    }

    /// A heartbeat of member `n` gets lost.
    pub(crate) fn loses(&mut self, n: u8) {
        self.numbers[usize::from(n)] += 1;
    }

    /// Delivers a heartbeat from member `n` that acks our datagram with the number `ack`.
    pub(crate) fn hears_with(&mut self, n: u8, answers: Answers, flags: Flags, ack: Option<u64>) -> Contact {
        self.numbers[usize::from(n)] += 1;
        let header = Header {
            sender: id(n).short(),
            view: self.view.id(),
            flags,
            number: self.numbers[usize::from(n)],
            ack: ack.map(|number| Ack { number, age_us: 0 }),
            ..Header::default()
        };
        let index = self.view.place(&id(n)).expect("a member");
        let contact = self.facts.contacts.handle_datagram(index, &header, answers, self.facts.now);
        self.with(|health, facts, out| health.handle_contact(facts, contact, out));
        contact
    }

    /// Records a datagram to member `n` as sent now. Returns its number, for a later ack.
    pub(crate) fn sends(&mut self, n: u8) -> u64 {
        self.facts.contacts.send(n, self.facts.now)
    }

    /// Member `by` accuses `accused` of silence.
    pub(crate) fn hears_accusation(&mut self, by: u8, accusation: u64, accused: &[u8], flags: Flags) {
        self.hears_with(by, Answers::Nothing, flags, None);
        let requests: Vec<_> = accused.iter().map(|n| request(*n, Reason::Silent, None)).collect();
        self.with(|h, s, out| {
            h.handle_suspect_members(s, id(by), flags, AccusationId(accusation), &requests, out);
        });
    }

    /// Member `by` sends an accusation with this one entry.
    pub(crate) fn hears_request(&mut self, by: u8, accusation: u64, entry: SuspectRequest) {
        let (flags, accusation) = (Flags::default(), AccusationId(accusation));
        self.with(|h, s, out| h.handle_suspect_members(s, id(by), flags, accusation, &[entry], out));
    }

    /// Ends the newest probe with `outcome`.
    pub(crate) fn probe_brings(&mut self, outcome: ProbeOutcome) {
        let probe = self.newest(pick!(Action::Output(Output::StartProbe { probe, .. }) => *probe));
        self.connecting = None;
        assert!(self.with(|h, facts, out| h.handle_probe_done(facts, probe, outcome, out)));
    }

    /// Whether a probe runs.
    pub(crate) fn is_connecting(&self) -> bool {
        self.connecting.is_some()
    }

    /// The newest watch connection ends.
    pub(crate) fn watch_ends(&mut self, end: impl Into<WatchReport>) {
        let watch = self.newest(pick!(Action::Output(Output::StartWatch { watch, .. }) => *watch));
        self.with(|h, facts, out| h.handle_watch_ended(facts, watch, end.into(), out));
    }

    /// Delivers an ICMP error for a datagram to member `n`.
    pub(crate) fn finds_nobody_at(&mut self, n: u8) {
        self.with(|h, facts, out| h.handle_unreachable(facts, addr(n), out));
    }

    /// Verifier `by` reports on `suspect`.
    pub(crate) fn hears_finding(&mut self, by: u8, suspect: u8, finding: Finding) {
        let check = self.newest_to(None, pick!(DatagramBody::VerifyRequest { check, .. } => *check));
        self.with(|h, facts, out| h.handle_verify_reply(facts, id(by), check, id(suspect), finding, out));
    }

    /// Installs the view that is left when `gone` leave.
    pub(crate) fn installs_without(&mut self, gone: &[u8]) {
        let left: Vec<MemberId> = gone.iter().map(|n| id(*n)).collect();
        let heir = self.view.voters().find(|m| !left.contains(&m.id)).map_or(self.me.id, |m| m.id);
        self.installs(&Change { left, ..Change::empty(&self.view, heir) });
    }

    /// Installs a view that adds `joiner`.
    pub(crate) fn installs_with(&mut self, joiner: u8) {
        let joined = vec![member(joiner).into()];
        self.installs(&Change { joined, ..Change::empty(&self.view, self.view.coordinator().id) });
    }

    fn installs(&mut self, change: &Change) {
        let Facts { now, me, view, contacts, .. } = &mut self.facts;
        *view = view.apply(change).expect("members").into();
        contacts.install(view, *now);
        contacts.expect(reach::senders(view, view.place(&me.id).expect("a member")), *now);
        self.with(|health, facts, out| health.handle_view_installed(facts, out));
    }

    /// Takes the lines logged since the last call. Each starts with the milliseconds since `START`.
    pub(crate) fn lines(&mut self) -> Vec<String> {
        std::mem::take(&mut self.lines)
    }

    /// Takes the lines about opened and closed watch connections. They are logged separately,
    /// because they only show which member is watched.
    pub(crate) fn watches(&mut self) -> Vec<String> {
        std::mem::take(&mut self.watches)
    }

    /// The lines since the last call that contain `word`.
    pub(crate) fn lines_with(&mut self, word: &str) -> Vec<String> {
        self.lines().into_iter().filter(|line| line.contains(word)).collect()
    }

    /// Milliseconds since the test began.
    pub(crate) fn ms(&self) -> u128 {
        self.now.since(START).as_millis()
    }

    /// The verdict that stands against member `n`.
    pub(crate) fn verdict(&self, n: u8) -> Option<Verdict> {
        self.health.verdict(&id(n)).map(|in_force| in_force.evidence.verdict)
    }

    /// Id of the newest request sent to member `n`.
    pub(crate) fn request_to(&self, n: u8) -> RequestId {
        self.newest_to(Some(n), pick!(DatagramBody::HeartbeatRequest { request, .. } => *request))
    }

    /// Id of the newest accusation made.
    pub(crate) fn accusation(&self) -> AccusationId {
        self.newest_to(None, pick!(DatagramBody::SuspectMembers { accusation, .. } => *accusation))
    }

    /// What `pick` finds in the newest action that it matches.
    #[track_caller]
    pub(crate) fn newest<T>(&self, pick: impl Fn(&Action) -> Option<T>) -> T {
        self.actions.iter().rev().find_map(pick).expect("such an action")
    }

    /// The same for the datagrams to member `n`, or to anybody.
    #[track_caller]
    pub(crate) fn newest_to<T>(&self, n: Option<u8>, pick: impl Fn(&DatagramBody) -> Option<T>) -> T {
        self.newest(|action| match action {
            Action::Datagram { to, body } if n.is_none_or(|n| *to == id(n)) => pick(body),
            _ => None,
        })
    }

    fn collect(&mut self) {
        for action in self.out.drain() {
            let is_watch =
                matches!(action, Action::Output(Output::StartWatch { .. } | Output::StopWatch { .. }));
            let lines = if is_watch { &mut self.watches } else { &mut self.lines };
            lines.push(format!("{} {}", self.facts.now.since(START).as_millis(), line(&action)));
            if let Action::Output(Output::StartProbe { probe, .. }) = action {
                self.connecting = Some(probe);
            }
            self.actions.push(action);
        }
    }
}

/// Builds the entry for member `n` in an accusation.
pub(crate) fn request(n: u8, reason: Reason, replaced_by: Option<u8>) -> SuspectRequest {
    let silent_for = Duration::from_millis(1250);
    SuspectRequest { member: id(n), reason, silent_for, replaced_by: replaced_by.map(id) }
}

fn name(id: &MemberId) -> String {
    format!("m{}", id.as_bytes()[0])
}

fn names(requests: &[SuspectRequest]) -> String {
    requests.iter().map(|r| name(&r.member)).collect::<Vec<_>>().join("+")
}

/// An action in a few words, with the random ids left out.
fn line(action: &Action) -> String {
    match action {
        Action::Datagram { to, body } => match body {
            DatagramBody::Heartbeat { answers: Answers::Nothing } => format!("heartbeat to {}", name(to)),
            DatagramBody::Heartbeat { answers: Answers::Request(_) } => format!("answer to {}", name(to)),
            DatagramBody::Heartbeat { answers: Answers::Accusation(a) } => {
                format!("got {} to {}", a.0, name(to))
            }
            DatagramBody::HeartbeatRequest { target, .. } => {
                assert_eq!(target, to);
                format!("ask {}", name(to))
            }
            DatagramBody::SuspectMembers { requests, .. } => {
                format!("accuse {} to {}", names(requests), name(to))
            }
            DatagramBody::FinalCheckPassed { member } => format!("passed {} to {}", name(member), name(to)),
            DatagramBody::VerifyRequest { suspect, .. } => {
                format!("verify {} to {}", name(suspect), name(to))
            }
            DatagramBody::VerifyReply { suspect, finding, .. } => {
                format!("{} is {finding} to {}", name(suspect), name(to))
            }
            other => format!("{other:?}"),
        },
        Action::Frame { to, body: FrameBody::SuspectMembers { requests, .. }, .. } => {
            format!("frame {} to {}", names(requests), name(to))
        }
        Action::Output(Output::StartProbe { target, .. }) => {
            assert_eq!(target.address, addr(target.request.target.as_bytes()[0]));
            format!("connect {}", name(&target.request.target))
        }
        Action::Output(Output::StopProbe { .. }) => String::from("stop connect"),
        Action::Output(Output::StartWatch { address, .. }) => {
            let named = (0..64).find(|n| addr(*n) == *address).expect("the address of a member");
            format!("watch m{named}")
        }
        Action::Output(Output::StopWatch { .. }) => String::from("stop watch"),
        Action::Output(Output::Event(event)) => event_line(event),
        Action::Output(Output::CommandDone { result, .. }) => format!("done {result:?}"),
        other => format!("{other:?}"),
    }
}

fn event_line(event: &Event) -> String {
    match event {
        Event::MemberSuspected { member, by, reason, .. } => {
            format!("! {} suspected by {}: {reason}", member.name, by.name)
        }
        Event::FinalCheckStarted { member, reason } => format!("! {} checked: {reason}", member.name),
        Event::FinalCheckPassed { member, .. } => format!("! {} passed", member.name),
        Event::FinalCheckFailed { member, verdict, .. } => format!("! {} {verdict}", member.name),
        Event::MemberCleared { member, by } => format!("! {} cleared by {}", member.name, by.name),
        Event::LinkDegraded(link) => format!("! link to {} bad", link.member.name),
        Event::LinkRecovered(link) => format!("! link to {} good", link.member.name),
        other => format!("! {other:?}"),
    }
}

impl Health {
    /// The verdict of this member that stands against `id`.
    pub(super) fn verdict(&self, id: &MemberId) -> Option<&VerdictInForce> {
        self.verdicts().find(|(member, _)| *member == id).map(|(_, verdict)| verdict)
    }
}
