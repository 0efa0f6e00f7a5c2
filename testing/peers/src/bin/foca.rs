//! Runs one member of the SWIM library foca over plain UDP, for comparison with GMS.
//!
//! It prints a line whenever its list of live members changes. The settings are `Config::new_lan`
//! for the cluster's size.
//!
//! Foca does no I/O, so this file has the event loop that its documentation describes. The loop
//! sends foca's packets and fires its timers in order. Each identity has a counter, so that a
//! member can rejoin after it was declared down.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};
use std::net::SocketAddr;
use std::num::NonZeroU32;
use std::time::Duration;

use foca::{
    AccumulatingRuntime, Config, Foca, Identity, NoCustomBroadcast, OwnedNotification, PostcardCodec, Timer,
};
use gms_bench_peers::{Arguments, Line, TALLIES, Tally, now};
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use serde::{Deserialize, Serialize};
use tokio::net::UdpSocket;
use tokio::time::{Instant, sleep_until};

/// How often a member announces itself to the seeds while it knows no other member.
const ANNOUNCE_AGAIN_AFTER: Duration = Duration::from_millis(300);

/// A member's identity: its address, and a counter that grows each time it rejoins.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct Id {
    addr: SocketAddr,
    life: u64,
}

impl Identity for Id {
    type Addr = SocketAddr;

    fn renew(&self) -> Option<Self> {
        Some(Self { addr: self.addr, life: self.life + 1 })
    }

    fn addr(&self) -> SocketAddr {
        self.addr
    }

    fn win_addr_conflict(&self, adversary: &Self) -> bool {
        self.life > adversary.life
    }
}

/// One member.
struct Member {
    foca: Foca<Id, PostcardCodec, StdRng, NoCustomBroadcast>,
    runtime: AccumulatingRuntime<Id>,
    timers: BinaryHeap<Reverse<(Instant, Timer<Id>)>>,
    socket: UdpSocket,
    /// The member list that was printed last.
    shown: BTreeSet<SocketAddr>,
    /// Whether to print only the member count and the removals, which is cheaper in large clusters.
    prints_tallies: bool,
}

impl Member {
    /// Sends foca's pending packets, schedules its timers, and prints any membership change.
    async fn carry_out(&mut self) -> anyhow::Result<()> {
        while let Some((to, data)) = self.runtime.to_send() {
            // A failed send is just another lost datagram.
            let _ = self.socket.send_to(&data, to.addr).await;
        }
        let begun = Instant::now();
        while let Some((delay, timer)) = self.runtime.to_schedule() {
            self.timers.push(Reverse((begun + delay, timer)));
        }
        let mut changed = false;
        let mut gone = Vec::new();
        while let Some(notification) = self.runtime.to_notify() {
            if let OwnedNotification::MemberDown(id) = &notification {
                gone.push(id.addr.port());
            }
            changed |= matches!(
                notification,
                OwnedNotification::MemberUp(_)
                    | OwnedNotification::MemberDown(_)
                    | OwnedNotification::Rename(..)
            );
        }
        if changed {
            self.show(gone)?;
        }
        Ok(())
    }

    fn show(&mut self, gone: Vec<u16>) -> anyhow::Result<()> {
        let me = self.foca.identity().addr;
        if self.prints_tallies {
            let size = self.foca.num_members() + 1;
            return Ok(Tally { at: now(), me: me.port(), size, gone, ..Tally::default() }.print()?);
        }
        let members: BTreeSet<_> = self.foca.iter_members().map(|m| m.id().addr).chain([me]).collect();
        if members != self.shown {
            Line::of(members.iter().copied()).print()?;
            self.shown = members;
        }
        Ok(())
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let Arguments { me, size, seeds } = Arguments::of_process()?;
    let size = NonZeroU32::new(size).ok_or_else(|| anyhow::anyhow!("a cluster has members"))?;
    let config = Config::new_lan(size);
    let mut buffer = vec![0; config.max_packet_size.get()];
    let rng = StdRng::seed_from_u64(now());
    let mut member = Member {
        foca: Foca::new(Id { addr: me, life: now() }, config, rng, PostcardCodec),
        runtime: AccumulatingRuntime::new(),
        timers: BinaryHeap::new(),
        socket: UdpSocket::bind(me).await?,
        shown: BTreeSet::new(),
        prints_tallies: std::env::var_os(TALLIES).is_some(),
    };
    member.show(Vec::new())?;
    let mut announce_at = Instant::now();
    loop {
        let timer_at = member.timers.peek().map(|Reverse((at, _))| *at);
        let alone = member.foca.num_members() == 0 && !seeds.is_empty();
        // Foca's documentation says that an error affects only one message, so ignore errors.
        tokio::select! {
            received = member.socket.recv_from(&mut buffer) => {
                if let Ok((length, _)) = received {
                    let _ = member.foca.handle_data(&buffer[..length], &mut member.runtime);
                }
            }
            () = sleep_until(timer_at.unwrap_or_else(Instant::now)), if timer_at.is_some() => {
                while member.timers.peek().is_some_and(|Reverse((at, _))| *at <= Instant::now()) {
                    let Some(Reverse((_, timer))) = member.timers.pop() else { break };
                    let _ = member.foca.handle_timer(timer, &mut member.runtime);
                }
            }
            () = sleep_until(announce_at), if alone => {
                announce_at = Instant::now() + ANNOUNCE_AGAIN_AFTER;
                for addr in seeds.iter().copied().filter(|seed| *seed != me) {
                    let _ = member.foca.announce(Id { addr, life: 0 }, &mut member.runtime);
                }
            }
        }
        member.carry_out().await?;
    }
}
