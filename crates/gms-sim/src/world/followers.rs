//! Feeds each process's member list as the runtime does, and plays the load balancers that follow one.
//!
//! A simulated follower acts like `gms members --serving --watch`. It is a program of its own, so it
//! outlives its member. It tells the member its last list, and keeps that list while it gets no other.

use std::collections::BTreeSet;

use gms_core::engine::{Input, Update};
use gms_core::event::State;
use gms_core::followers::service_key;
use gms_core::member::ClusterId;

use crate::network::{Host, host_of};

use super::World;

/// A program that follows the serving list of the member on its host.
#[derive(Debug, Default)]
pub(crate) struct Follower {
    /// The hosts to which it sends requests.
    pub(crate) hosts: BTreeSet<Host>,
    /// Whether its member gave it a list when it last asked.
    pub(crate) is_answered: bool,
    /// The tags of its pool.
    tags: Vec<(String, String)>,
    /// The service keys and the cluster of its list.
    listed: Vec<u32>,
    cluster: Option<ClusterId>,
}

impl World {
    /// Starts a follower of all members on `host`.
    #[doc(hidden)]
    pub fn follow_list_on(&mut self, host: Host) {
        self.follow_pool_on(host, Vec::new());
    }

    /// Starts a follower of the members with these tags on `host`, in place of any other.
    pub(crate) fn follow_pool_on(&mut self, host: Host, tags: Vec<(String, String)>) {
        let index = self.process_on(host).expect("a member runs there");
        self.followers.insert(host, Follower { tags, ..Follower::default() });
        self.greet_follower(index);
        self.answer_follower(index);
    }

    /// The hosts to which the follower on `host` sends requests.
    #[doc(hidden)]
    pub fn serving_on(&self, host: Host) -> &BTreeSet<Host> {
        &self.follower(host).hosts
    }

    pub(crate) fn follower(&self, host: Host) -> &Follower {
        self.followers.get(&host).expect("a follower runs there")
    }

    /// Tells a process if its host has a follower.
    pub(super) fn greet_follower(&mut self, index: usize) {
        let process = &mut self.processes[index];
        if self.followers.contains_key(&process.host) {
            process.engine.handle(process.clock.local(self.now), Input::Update(Update::Followed(true)));
        }
    }

    /// Publishes a process's list. Call it after its outputs, which say why members went.
    pub(super) fn publish_list(&mut self, index: usize) {
        let process = &mut self.processes[index];
        let state = process.engine.state();
        let view = if state == State::Excluded { None } else { process.engine.node().view() };
        let has_changed =
            process.list.take(process.clock.local(self.now), view, state, process.engine.node().shown());
        // A follower that got no list asks again, because the answer may depend on the time.
        if self.followers.get(&process.host).is_some_and(|it| has_changed || !it.is_answered) {
            self.answer_follower(index);
        }
    }

    fn answer_follower(&mut self, index: usize) {
        let process = &self.processes[index];
        let Some(follower) = self.followers.get_mut(&process.host) else { return };
        follower.is_answered = false;
        let cluster = process.view().map(|view| view.cluster());
        let has_list = match process.engine.state() {
            State::Member => true,
            State::Isolated => cluster == follower.cluster,
            _ => false,
        };
        if !has_list {
            return;
        }
        let now = process.clock.local(self.now);
        let Some(mut choice) = process.list.choose(now, &follower.tags, &follower.listed) else { return };
        process.list.spare_follower(&process.member.id, &follower.tags, &follower.listed, &mut choice);
        if choice.is_awaited {
            return;
        }
        let addresses = choice.members.iter().filter_map(|it| host_of(it.endpoint.addr));
        follower.hosts = addresses.map(|(host, _)| host).collect();
        follower.listed = choice.members.iter().map(|it| service_key(it)).collect();
        follower.cluster = cluster;
        follower.is_answered = true;
    }
}
