//! Carries a worker's requests to its members, and answers them as the HTTP server and the runtime
//! do.
//!
//! A worker, a host's cron daemon, may run a job only while it holds the job's lock. So it keeps
//! renewing its request for that lock, the *claim*, or all claims at once in a *session*. Session
//! renewals and requests to watch a claim are long polls, which wait until a claim changes.
//!
//! Requests over HTTP can be lost, delayed and reordered. Those to a member in the worker's own
//! process always arrive.

use std::time::Duration;

use gms_core::engine::roles::{ClaimCall, ClaimRelease, SessionId};
use gms_core::roles::{ClaimId, ClaimRequest, StoppedTurn};
use gms_core::{ClaimError, Timestamp, Token};
use gms_worker::{Answer, Call, Input, Obstacle, Reason, Renewal, Renewed, Request, Status};

use crate::draws::Situation;
use crate::jobs::Server;
use crate::network::Host;
use crate::scenario::Via;

use super::{News, WORKER_CLAIMS, WantedRole, WorkerItem, World};

/// The least time that a message takes between a worker and a member.
const TRANSIT: Duration = Duration::from_micros(50);

type Reply = Result<Answer, Obstacle>;

/// Makes a worker's id for a claim or a session unique among all workers, for use at the member.
const fn global(number: usize, id: u64) -> u64 {
    WORKER_CLAIMS.0 | ((number as u64) << 32) | id
}

/// The inverse of `global`: returns the worker's number and its own id for the claim.
const fn local(id: ClaimId) -> (usize, ClaimId) {
    (((id.0 - WORKER_CLAIMS.0) >> 32) as usize, ClaimId(id.0 as u32 as u64))
}

fn unavailable() -> Reply {
    Err(Obstacle::new(Reason::Unavailable, "the member does not answer"))
}

impl World {
    pub(super) fn send_request(&mut self, number: usize, request: Request) {
        let daemon = self.daemon(number);
        let (to, id) = (daemon.members[request.member], request.id);
        daemon.unanswered.insert(id);
        let mut opens = None;
        if let Call::Open(_, job, report) = &request.call {
            let task = &daemon.tasks[job];
            let options = task.options().report(report.clone().unwrap_or_default());
            opens = Some(Box::new((task.role.clone(), options)));
        }
        if daemon.via != Via::OwnMember {
            let (host, refused_until) =
                (self.truth.clients[number].host, self.truth.clients[number].refused_until);
            // Renewals and long polls keep their connections busy, so any other call needs a new one.
            let has_connection =
                matches!(request.call, Call::Renew(..) | Call::RenewAll(_) | Call::Watch(..));
            let is_refused = to == host && self.now < refused_until && !has_connection;
            let loss = self.job_host(host).entry_loss;
            if is_refused || (matches!(request.call, Call::Propose(..)) && self.rng.f64() < loss) {
                return self.tell_worker(number, Input::Answer(id, unavailable()));
            }
            let timeout = WorkerItem::Input(Input::Answer(id, unavailable()));
            self.plan_for(self.now + request.timeout, number, timeout);
        }
        self.convey(number, to, WorkerItem::Call(to, request, opens));
    }

    /// Sends a message between a worker and the member on a host. Delayed ones overtake each other.
    fn convey(&mut self, number: usize, host: Host, item: WorkerItem) {
        let client = &self.truth.clients[number];
        if self.truth.jobs.daemons[&number].via == Via::OwnMember {
            self.plan_for(self.now + TRANSIT, number, item);
        } else if self.now >= client.cut_until
            && (host == client.host || self.net.passes_both_ways(host, client.host))
        {
            let arrives = self.now + TRANSIT + client.delay.mul_f64(self.rng.f64());
            self.plan_for(arrives, number, item);
        }
    }

    fn reply(&mut self, number: usize, from: Host, id: u64, answer: Reply) {
        self.convey(number, from, WorkerItem::Input(Input::Answer(id, answer)));
    }

    fn server(&mut self, number: usize, host: Host) -> &mut Server {
        self.daemon(number).servers.entry(host).or_default()
    }

    fn status(&self, number: usize, state: News) -> Result<Status, Obstacle> {
        let mut status = Status::from(state?);
        if let Some(turn) = &mut status.turn
            && self.truth.clients[number].job.as_ref().is_some_and(|job| job.ignores_cluster_time)
        {
            turn.cluster_time_ms = None;
        }
        Ok(status)
    }

    pub(super) fn serve_request(
        &mut self,
        number: usize,
        host: Host,
        request: Request,
        opens: Option<WantedRole>,
    ) {
        let Some(index) = self.resident(host) else {
            return self.reply(number, host, request.id, unavailable());
        };
        (self.enter)(host);
        let arrived = self.processes[index].clock.local(self.now);
        let wait = match &request.call {
            Call::Watch(_, _, wait) => *wait,
            Call::RenewAll(renewal) => {
                if self.daemon(number).sessions.insert((host, renewal.session)) {
                    self.processes[index].engine.open_session(SessionId(global(number, renewal.session)));
                }
                renewal.wait
            }
            call => {
                let answer = match (call, opens) {
                    (Call::Open(id, ..), Some(role_request)) => {
                        self.open_for(number, index, *id, role_request)
                    }
                    _ => self.call_for(number, index, call.clone()),
                };
                self.reply(number, host, request.id, answer);
                return self.timeout(index);
            }
        };
        let ends = self.now + wait;
        self.server(number, host).waiting.push((request, arrived, ends));
        self.plan_for(ends, number, WorkerItem::Poll(host));
        self.serve_waiting(number, host);
    }

    fn open_for(&mut self, number: usize, index: usize, id: ClaimId, (role, options): WantedRole) -> Reply {
        let is_own = self.daemon(number).via == Via::OwnMember;
        let (process, claim) = (&mut self.processes[index], ClaimId(global(number, id.0)));
        let (host, now) = (process.host, process.clock.local(self.now));
        if is_own {
            process.engine.open_own_job(now, claim, role.clone(), options)?;
        } else {
            process.engine.open_claim(now, claim, ClaimRequest::role(&role).options(options))?;
        }
        let state = process.engine.call_claim(now, claim, ClaimCall::Renew(Vec::new()));
        self.server(number, host).claims.insert(id, (role, state.clone()));
        self.status(number, state).map(Answer::Status)
    }

    /// Answers a call that does not wait.
    fn call_for(&mut self, number: usize, index: usize, call: Call) -> Reply {
        let process = &mut self.processes[index];
        let (host, now, engine) = (process.host, process.clock.local(self.now), &mut process.engine);
        let daemon = self.truth.jobs.daemons.get_mut(&number).expect("only a living worker acts");
        let server = daemon.servers.entry(host).or_default();
        let claim = |id: ClaimId| ClaimId(global(number, id.0));
        match call {
            Call::Renew(id, token) => {
                let state = engine.call_claim(now, claim(id), ClaimCall::Renew(named(server, id, token)));
                return self.status(number, state).map(Answer::Status);
            }
            Call::Report(id, report) => drop(engine.call_claim(now, claim(id), ClaimCall::Report(report))?),
            Call::Propose(id, entry) => drop(engine.call_claim(now, claim(id), ClaimCall::Propose(entry))?),
            Call::Release(id, _) | Call::Close(id) if !server.claims.contains_key(&id) => {
                return Err(ClaimError::Expired.into());
            }
            Call::Release(id, token) => {
                drop(engine.release_claim(claim(id), ClaimRelease::Turns(named(server, id, Some(token)))))
            }
            Call::Close(id) => {
                server.claims.remove(&id);
                engine.release_claim(claim(id), ClaimRelease::Closed);
            }
            Call::ReleaseBySecret(role, token, secret) => {
                engine.release_by_secret(now, vec![StoppedTurn::new(role, token, secret)]);
                self.draws.note(Situation::ReleaseBySecret);
            }
            Call::Wake(session) => {
                server.woken.insert(session);
                self.plan_for(self.now, number, WorkerItem::Poll(host));
            }
            Call::Open(..) | Call::Watch(..) | Call::RenewAll(_) => {
                unreachable!("these are served elsewhere")
            }
        }
        Ok(Answer::Done)
    }

    /// Answers the waiting requests that have news, or whose time is up.
    pub(super) fn serve_waiting(&mut self, number: usize, host: Host) {
        let Some(index) = self.resident(host) else { return self.lose_server(host) };
        for (request, arrived, ends) in std::mem::take(&mut self.server(number, host).waiting) {
            let is_due = self.now >= ends;
            let answer = match &request.call {
                Call::Watch(id, version, _) => {
                    let known = self.server(number, host).claims.get(id);
                    let state = known.map_or(Err(ClaimError::Expired), |(_, state)| state.clone());
                    let is_old = state.as_ref().is_ok_and(|state| state.version <= *version);
                    (is_due || !is_old).then(|| self.status(number, state).map(Answer::Status))
                }
                Call::RenewAll(renewal) => {
                    let session = SessionId(global(number, renewal.session));
                    let is_woken = self.server(number, host).woken.remove(&renewal.session);
                    let has_news = self.processes[index].engine.clients().has_news(session);
                    (is_due || is_woken || has_news).then(|| self.renew_all(number, index, renewal, arrived))
                }
                other => unreachable!("{other:?} does not wait"),
            };
            match answer {
                Some(answer) => self.reply(number, host, request.id, answer),
                None => self.server(number, host).waiting.push((request, arrived, ends)),
            }
        }
    }

    fn renew_all(&mut self, number: usize, index: usize, asked: &Renewal, arrived: Timestamp) -> Reply {
        let (host, mut renewal) =
            (self.processes[index].host, gms_core::engine::roles::Renewal::new(arrived));
        let (server, claim) = (self.server(number, host), |id: &ClaimId| ClaimId(global(number, id.0)));
        renewal.claims =
            asked.claims.iter().map(|(id, token)| (claim(id), named(server, *id, *token))).collect();
        renewal.forget = asked.forget.iter().map(claim).collect();
        let (process, session) = (&mut self.processes[index], SessionId(global(number, asked.session)));
        let renewed = process.engine.renew_session(process.clock.local(self.now), session, renewal);
        self.timeout(index);
        let renewed = renewed.ok_or_else(|| Obstacle::new(Reason::Lapsed, "no such session"))?;
        self.draws.note(Situation::SharedRenewal);
        let claims = renewed.claims.into_iter().map(|(id, state)| (local(id).1, self.status(number, state)));
        let (valid_for, cluster_time_ms) = (renewed.valid_for, renewed.cluster_time_ms);
        Ok(Answer::Renewed(Renewed { valid_for, cluster_time_ms, claims: claims.collect() }))
    }

    /// Passes a claim's new state from a member to the worker.
    pub(in crate::world) fn pass_news(&mut self, index: usize, claim: ClaimId, state: News) {
        let ((number, id), host) = (local(claim), self.processes[index].host);
        let Some(daemon) = self.truth.jobs.daemons.get(&number) else { return };
        if daemon.via != Via::OwnMember {
            self.server(number, host).claims.entry(id).and_modify(|(_, known)| *known = state);
            return self.plan_for(self.now, number, WorkerItem::Poll(host));
        }
        if state.is_ok() {
            self.take_offers(index, claim, state.clone());
        }
        self.convey(number, host, WorkerItem::Input(Input::News(id, self.status(number, state))));
    }

    /// The member on a host is gone, and with it its connections and the worker in its process.
    pub(in crate::world) fn lose_server(&mut self, host: Host) {
        for number in self.truth.jobs.daemons.keys().copied().collect::<Vec<_>>() {
            let daemon = self.daemon(number);
            if daemon.via == Via::OwnMember && daemon.members[0] == host {
                self.end_daemon(number);
            } else if let Some(server) = daemon.servers.remove(&host) {
                for (request, ..) in server.waiting {
                    self.reply(number, host, request.id, unavailable());
                }
            }
        }
    }

    /// The member on the worker's host sees all its connections close.
    pub(super) fn hang_up(&mut self, number: usize, how: &ClaimRelease) {
        let host = self.truth.clients[number].host;
        for id in self.server(number, host).claims.keys().copied().collect::<Vec<_>>() {
            let item = WorkerItem::HangUp(host, ClaimId(global(number, id.0)), how.clone());
            self.plan_for(self.now + TRANSIT, number, item);
        }
    }

    pub(super) fn serve_hang_up(&mut self, host: Host, id: ClaimId, how: ClaimRelease) {
        if let Some(index) = self.resident(host) {
            self.processes[index].engine.release_claim(id, how);
            self.timeout(index);
        }
    }
}

/// Converts a claim's token to the list of role names and tokens that the engine expects.
fn named(server: &Server, id: ClaimId, token: Option<Token>) -> Vec<(String, Token)> {
    server.claims.get(&id).map(|(role, _)| role.clone()).zip(token).into_iter().collect()
}
