//! A minimal cluster of three engines, for tests with more jobs than a scenario can describe.
//!
//! Every message takes one tick, and disk writes always succeed. Each host has a client that offers
//! to run every job. The cluster picks one as the job's owner, which runs it on request. The
//! harness counts the bytes sent, and can block one host's TCP streams.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

use gms_core::config::Config;
use gms_core::engine::roles::ClaimCall;
use gms_core::engine::{Engine, Input, Output, Setup, Update};
use gms_core::evidence::ProbeOutcome;
use gms_core::member::Endpoint;
use gms_core::protocol::codec;
use gms_core::protocol::message::{DATAGRAM_BYTES_MAX, Message};
use gms_core::roles::{ClaimId, ClaimRequest, ClientTurn, Order, Outcome, Planner, Step};
use gms_core::transport::{Destination, ReplyHandle};
use gms_core::{MemberId, RoleOptions, Timestamp, Token, View};
use gms_sim::network::{Host, address};

use crate::cluster::seed_list;

/// The member timeout.
const T: Duration = Duration::from_secs(5);
/// How long each message takes.
const TICK: Duration = Duration::from_millis(5);
const FIRST_MS: u64 = 1_800_000_000_000;

#[derive(Default)]
pub(super) struct Site {
    now: Timestamp,
    engines: Vec<Engine>,
    jobs: u64,
    mail: VecDeque<(Host, Input)>,
    /// By host and job that it owns: the fencing token, and the state machine that plans the runs.
    turns: BTreeMap<(Host, u64), (Token, Planner)>,
    renew_at: Timestamp,
    /// The host to and from which no stream works.
    pub(super) without_streams: Option<Host>,
    /// The bytes sent so far, without heartbeats and other plain datagrams.
    pub(super) bytes: usize,
}

fn name(job: u64) -> String {
    format!("job-{job:04}")
}

impl Site {
    /// Forms a cluster, and runs it until `owner` has all jobs and is idle.
    pub(super) fn start(jobs: u64, owner: Host) -> Self {
        let mut site = Self { now: Timestamp::from_millis(1_000), ..Self::default() };
        for host in 0..3 {
            let mut config = Config::new("test");
            (config.seeds, config.timing.member_timeout) = (seed_list(&[0, 1, 2]), Some(T));
            let mut setup = Setup::new(config, Endpoint::single(address(host, 0)));
            setup.stores_seeds = true;
            setup.durable_schedules = true;
            let id = MemberId::from_bytes([host as u8 + 1; 16]);
            let mut engine = Engine::new(site.now, setup, id, host as u64).expect("valid settings");
            engine.handle(site.now, Input::Update(Update::WallClock(site.unix_ms() * 1_000)));
            site.engines.push(engine);
        }
        site.wait(|site| site.engines.iter().all(|engine| engine.node().lease().is_some()));
        for host in [owner, (owner + 1) % 3, (owner + 2) % 3] {
            for job in 0..jobs {
                let request =
                    ClaimRequest::role(name(job)).options(RoleOptions::new().schedule("0 3 1 1 * UTC"));
                site.engines[host].open_claim(site.now, ClaimId(job), request).expect("there is room");
            }
            site.wait(|site| site.turns.len() as u64 == jobs);
        }
        site.jobs = jobs;
        site.settle();
        assert!(site.view().has_durable_schedules());
        site
    }

    fn view(&self) -> &View {
        self.engines[0].node().view().expect("in a view")
    }

    /// For each job, the fencing token of `host`'s turn, if it owns the job.
    pub(super) fn turns_of(&self, host: Host) -> Vec<Option<Token>> {
        (0..self.jobs).map(|job| self.engines[host].node().turn(&name(job))).collect()
    }

    /// Has these jobs run at once, and waits for their results.
    pub(super) fn run(&mut self, jobs: impl Iterator<Item = u64> + Clone) {
        let success = |site: &Self, job| site.view().role_mark(&name(job))?.progress?.succeeded_ms;
        let ordered_ms = self.unix_ms();
        for job in jobs.clone() {
            self.engines[0].order(self.now, &name(job), Order::Run).expect("the job is idle");
        }
        self.wait(|site| jobs.clone().all(|job| success(site, job) >= Some(ordered_ms)));
        self.settle();
    }

    /// Waits until all have had the same view for a while.
    fn settle(&mut self) {
        loop {
            let (number, end) = (self.view().number(), self.now + TICK * 8);
            let has_it =
                |it: &Engine, site: &Self| it.node().view().is_some_and(|view| view.id() == site.view().id());
            self.wait(|site| site.now >= end && site.engines.iter().all(|it| has_it(it, site)));
            if self.view().number() == number {
                let first = self.engines[0].node().view();
                return assert!(self.engines.iter().all(|it| it.node().view() == first));
            }
        }
    }

    fn unix_ms(&self) -> u64 {
        FIRST_MS + self.now.as_nanos() / 1_000_000
    }

    #[track_caller]
    fn wait(&mut self, holds: impl Fn(&Self) -> bool) {
        let end = self.now + T * 4;
        while !holds(self) {
            let views = self.engines.iter().map(|it| it.node().view().map(|view| view.number()));
            assert!(self.now < end, "stuck in the views {:?}", views.collect::<Vec<_>>());
            self.now = self.now + TICK;
            for (to, input) in std::mem::take(&mut self.mail) {
                self.engines[to].handle(self.now, input);
            }
            if self.now >= self.renew_at {
                self.renew_at = self.now + T / 4;
                (0..self.jobs).for_each(|job| (0..3).for_each(|host| self.renew(host, job)));
            }
            for host in 0..3 {
                self.engines[host].handle(self.now, Input::Timeout);
                self.engines[host].advance(self.now);
                while let Some(output) = self.engines[host].poll_output(self.now) {
                    self.carry(host, output);
                }
            }
        }
    }

    fn renew(&mut self, host: Host, job: u64) {
        let turns = self.turns.get(&(host, job)).map(|(token, _)| (name(job), *token)).into_iter().collect();
        let state = self.engines[host].call_claim(self.now, ClaimId(job), ClaimCall::Renew(turns));
        state.expect("the claim goes on").turns.iter().for_each(|turn| self.work(host, job, turn));
    }

    /// Each run succeeds at once.
    fn work(&mut self, host: Host, job: u64, turn: &ClientTurn) {
        let now_ms = self.unix_ms();
        let Some((_, planner)) = self.turns.get_mut(&(host, job)) else {
            self.turns.insert((host, job), (turn.token, Planner::new(turn.token, 1)));
            return self.renew(host, job);
        };
        let entry = match turn.progress.map(|it| planner.step(&it, now_ms, |_| Some(FIRST_MS * 2))) {
            Some(Step::Propose(entry)) => Some(entry),
            Some(Step::Run(_)) => planner.finish(Outcome::Exited(0)),
            _ => None,
        };
        if let Some(call) = entry.map(ClaimCall::Propose) {
            self.engines[host].call_claim(self.now, ClaimId(job), call).expect("it has the turn");
        }
    }

    fn carry(&mut self, host: Host, output: Output) {
        match output {
            Output::Send { to, datagram } => self.send(host, to, &Message::Datagram(datagram), false),
            Output::SendFrameInDatagram { to, frame } => {
                self.send(host, to.addr, &Message::Frame(*frame), false)
            }
            Output::SendNoteInDatagram { to, note } => self.send(host, to, &Message::Note(*note), false),
            Output::SendNote { to, note, .. } => self.send(host, to, &Message::Note(*note), true),
            Output::SendStream { to, frame, .. } => {
                let to = match to {
                    Destination::Address(to) => to,
                    Destination::Reply(handle) => address(handle.0 as Host, 0),
                };
                self.send(host, to, &Message::Frame(*frame), true);
            }
            // Only joiners are probed here.
            Output::StartProbe { probe, .. } => {
                self.mail.push_back((host, Input::ProbeDone { probe, outcome: ProbeOutcome::Joining }));
            }
            Output::StoreSnapshot(snapshot) => {
                self.mail.push_back((host, Input::Update(Update::SnapshotStored(Ok(snapshot.token())))))
            }
            Output::Claim(ClaimId(job), state) => {
                state.expect("the claim goes on").turns.iter().for_each(|turn| self.work(host, job, turn));
            }
            _ => {}
        }
    }

    fn send(&mut self, sender: Host, to: SocketAddr, message: &Message, on_stream: bool) {
        let to = (0..3).find(|host| address(*host, 0) == to).expect("one of the three");
        if on_stream && self.without_streams.is_some_and(|cut| cut == sender || cut == to) {
            return;
        }
        let (from, received_at, mut bytes) = (address(sender, 0), self.now + TICK, Vec::new());
        let encoded = match message {
            Message::Datagram(datagram) => codec::encode_datagram(datagram, &mut bytes),
            Message::Frame(frame) => codec::encode_frame(frame, &mut bytes),
            Message::Note(note) => codec::encode_note(note, &mut bytes),
        };
        assert!(encoded.is_ok() && (on_stream || bytes.len() <= DATAGRAM_BYTES_MAX));
        if !matches!(message, Message::Datagram(_)) {
            self.bytes += bytes.len();
        }
        let input = match codec::decode_message(&bytes).expect("it was encoded") {
            Message::Datagram(datagram) => Input::Datagram { from, received_at, datagram },
            Message::Frame(frame) if on_stream => {
                Input::Frame { from, reply: ReplyHandle(sender as u64), received_at, frame }
            }
            Message::Frame(frame) => Input::FrameInDatagram(frame),
            Message::Note(note) => Input::Note(note),
        };
        self.mail.push_back((to, input));
    }
}
