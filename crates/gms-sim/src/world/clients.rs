//! Drives the simulated clients, and carries their messages to and from members.
//!
//! A client is a program outside the cluster that takes a distributed lock (`role`) through its
//! host's member. It renews its request, the *claim*, four times per member timeout. Each grant, or
//! *turn*, comes with a secret. With that, a client that loses its member can release at any other.
//!
//! Releases are delayed, repeated and forged on purpose. None of that may give a lock two holders.

use std::time::Duration;

use gms_core::engine::roles::{ClaimCall, ClaimRelease};
use gms_core::roles::{ClaimId, Owner, StoppedTurn, TurnSecret};
use gms_core::{ClaimError, Timestamp, Token};

use crate::client::{Client, Takes};
use crate::clock::{Clock, DRIFT_PPM_MAX};
use crate::network::Host;
use crate::scenario::Fault;

use super::{Item, News, World};

/// The least time that a message takes between a client and its member.
const TRANSIT: Duration = Duration::from_micros(50);
/// One release in this many is repeated much later, as by a proxy that retries.
const REPEATED_EACH: u32 = 4;

/// What happens to one client.
#[derive(Debug)]
pub(super) enum ClientItem {
    /// It is time to renew.
    Tick,
    /// The work of a turn may be due to end.
    Finish,
    /// Its member reads a call.
    Call(ClaimId, Call),
    /// The member on this host receives the client's release by secret.
    Stopped(Host, Vec<StoppedTurn>),
    /// The client receives its claim's state. The timestamp is when it asked, by its own clock.
    News(ClaimId, Timestamp, News),
}

#[derive(Clone, Debug)]
pub(super) enum Call {
    Open,
    Renew(Timestamp, Vec<(String, Token)>),
    Release(ClaimRelease),
}

impl World {
    /// Adds a client whose clock drifts, and returns its number.
    pub(super) fn add_client(&mut self, host: Host, takes: Takes, hold: Option<Duration>) -> usize {
        let (number, mut clock) = (self.truth.clients.len(), Clock::new(self.now, 0));
        clock.set_drift(self.now, self.rng.i32(-DRIFT_PPM_MAX..=DRIFT_PPM_MAX));
        self.truth.clients.push(Client::new(number, host, takes, hold, clock));
        number
    }

    pub(super) fn start_client(&mut self, host: Host, takes: Takes, hold: Option<Duration>) {
        let number = self.add_client(host, takes, hold);
        self.plan(self.now, number, ClientItem::Tick);
    }

    /// Applies a fault to all clients on `host`.
    pub(super) fn trouble_clients(&mut self, host: Host, fault: &Fault) {
        for number in 0..self.truth.clients.len() {
            let client = &mut self.truth.clients[number];
            let (claim, mut seen) = (client.claim, None);
            match *fault {
                _ if client.host != host => {}
                Fault::KillClients { proof, .. } => {
                    client.die(self.now, &mut self.truth.work);
                    seen = proof.then_some(Call::Release(ClaimRelease::Dead));
                }
                Fault::CutClients { span, .. } => {
                    (client.cut_until, seen) = (self.now + span, Some(Call::Release(ClaimRelease::Abandoned)))
                }
                Fault::FreezeClients { span, .. } => client.frozen_until = self.now + span,
                Fault::DelayClients { by, .. } => client.delay = by,
                _ => {}
            }
            if let Some(((id, _), call)) = claim.zip(seen) {
                self.plan(self.now + TRANSIT, number, ClientItem::Call(id, call));
            }
        }
    }

    pub(super) fn happen_to_client(&mut self, number: usize, item: ClientItem) {
        let (client, t) = (&mut self.truth.clients[number], self.scenario.member_timeout);
        let (mut asks, done_at) = (false, client.done_at());
        match item {
            ClientItem::Call(id, call) => return self.serve_call(number, id, call),
            ClientItem::Stopped(host, turns) => return self.serve_stopped(host, turns),
            _ if !client.is_alive => return,
            _ if self.now < client.frozen_until => {
                let wakes = client.frozen_until;
                return self.plan(wakes, number, item);
            }
            ClientItem::News(id, sent, news) if client.claim.is_some_and(|(own, _)| own == id) => {
                let stops_at = self.now + t.mul_f64(self.rng.f64());
                match news {
                    Ok(state) => asks = client.hear((sent, self.now, stops_at), &state, &mut self.truth.work),
                    Err(why) => {
                        client.lose_claim(stops_at);
                        asks = why == ClaimError::Closed;
                    }
                }
            }
            ClientItem::News(..) | ClientItem::Finish => {}
            ClientItem::Tick => {
                self.plan(self.now + t / 4, number, ClientItem::Tick);
                self.forge_word(number);
                asks = true;
            }
        }
        for (id, role, token) in self.truth.clients[number].finish(self.now, &mut self.truth.work) {
            let call = Call::Release(ClaimRelease::Turns(vec![(role, token)]));
            if self.rng.u32(0..REPEATED_EACH) == 0 {
                let later = self.now + t.mul_f64(self.rng.f64());
                self.plan(later, number, ClientItem::Call(id, call.clone()));
            }
            self.transmit(number, ClientItem::Call(id, call));
        }
        self.say_stopped(number);
        let next = self.truth.clients[number].done_at();
        if next != done_at && next < Timestamp::FAR_FUTURE {
            self.plan(next, number, ClientItem::Finish);
        }
        if asks {
            self.open_or_renew(number);
        }
    }

    /// Releases stopped turns by their secrets, at the client's own member or at the next if that
    /// is down. A random member gets a copy much later.
    fn say_stopped(&mut self, number: usize) {
        let client = &mut self.truth.clients[number];
        let (own, turns, hosts) = (client.host, std::mem::take(&mut client.stopped), self.scenario.members);
        if turns.is_empty() {
            return;
        }
        let host = if self.resident(own).is_some() { own } else { (own + 1) % hosts };
        self.transmit(number, ClientItem::Stopped(host, turns.clone()));
        let later = self.now + self.scenario.member_timeout.mul_f64(self.rng.f64() * 4.0);
        let other = self.rng.usize(0..hosts);
        self.plan(later, number, ClientItem::Stopped(other, turns));
    }

    /// Tries to free a blocked role with a forged release, which has the last turn's token but a
    /// wrong secret.
    fn forge_word(&mut self, number: usize) {
        let (host, name) = (self.truth.clients[number].host, self.truth.clients[number].name());
        let role = self.resident(host).and_then(|index| self.processes[index].view()?.role(name));
        if role.is_some_and(|role| role.owner == Owner::Blocked)
            && let Some(last) = self.truth.work.iter().rfind(|work| work.role == name)
        {
            let guess = TurnSecret::from_hex(&format!("{number:032x}")).expect("it has 32 digits");
            self.serve_stopped(host, vec![StoppedTurn::new(name, last.token, guess)]);
        }
    }

    fn serve_stopped(&mut self, host: Host, turns: Vec<StoppedTurn>) {
        let Some(index) = self.resident(host) else { return };
        let process = &mut self.processes[index];
        if !process.is_held(self.now) {
            process.engine.release_by_secret(process.clock.local(self.now), turns);
            self.timeout(index);
        }
    }

    fn open_or_renew(&mut self, number: usize) {
        let client = &mut self.truth.clients[number];
        let (id, call) = match client.claim {
            Some((id, _)) => (id, Call::Renew(client.clock.local(self.now), client.turns())),
            None => {
                let id = ClaimId(self.claimants.len() as u64);
                self.claimants.push(number);
                client.claim = Some((id, 0));
                (id, Call::Open)
            }
        };
        self.transmit(number, ClientItem::Call(id, call));
    }

    /// Lets the client's member answer a call. A dead member answers nothing, so its client works
    /// until its deadline.
    fn serve_call(&mut self, number: usize, id: ClaimId, call: Call) {
        let client = &self.truth.clients[number];
        let Some(index) = self.resident(client.host) else { return };
        let process = &mut self.processes[index];
        if process.is_held(self.now) {
            let again = self.now + self.scenario.member_timeout / 10;
            return self.plan(again, number, ClientItem::Call(id, call));
        }
        let (now, engine) = (process.clock.local(self.now), &mut process.engine);
        let mut answer = None;
        match call {
            Call::Open => {
                let opened = engine.open_claim(now, id, client.request(id));
                answer = opened.err().map(|why| (Timestamp::ZERO, Err(why)));
            }
            Call::Renew(sent, turns) => {
                answer = Some((sent, engine.call_claim(now, id, ClaimCall::Renew(turns))))
            }
            Call::Release(how) => drop(engine.release_claim(id, how)),
        }
        if let Some((sent, news)) = answer {
            self.transmit(number, ClientItem::News(id, sent, news));
        }
        self.timeout(index);
    }

    /// Sends a claim's new state to its client.
    pub(super) fn tell_client(&mut self, id: ClaimId, state: News) {
        self.transmit(self.claimants[id.0 as usize], ClientItem::News(id, Timestamp::ZERO, state));
    }

    /// Sends a message in either direction. Delayed ones overtake each other.
    fn transmit(&mut self, number: usize, item: ClientItem) {
        let client = &self.truth.clients[number];
        if self.now >= client.cut_until {
            let arrives = self.now + TRANSIT + client.delay.mul_f64(self.rng.f64());
            self.plan(arrives, number, item);
        }
    }

    fn plan(&mut self, at: Timestamp, client: usize, item: ClientItem) {
        self.queue.push(at, Item::Client { client, item: Box::new(item) });
    }
}
