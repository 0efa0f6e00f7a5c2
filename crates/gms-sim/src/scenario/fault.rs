//! The faults and operator actions that a scenario can inject.
//!
//! They affect processes, clocks, the network, disks, clients and jobs. In a scenario file, `do`
//! names the variant in kebab case, and its fields are the other keys. `world/faults.rs` applies
//! them.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::day::{Moment, Row};
use super::job::{JobCommand, JobLine, Via};
use super::values;
use crate::client::Takes;
use crate::network::link::share;
use crate::network::{Host, Link, Squatter, StreamMode};

/// A fault or an operator's action in a simulated scenario.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, strum::IntoStaticStr, strum::VariantNames)]
#[strum(serialize_all = "kebab-case")]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[non_exhaustive]
pub enum Fault {
    /// A process starts on a host on which none runs.
    Start {
        /// The process's host.
        host: Host,
    },
    /// SIGKILL: the process dies, and its host refuses connections.
    Crash {
        /// The process's host.
        host: Host,
    },
    /// SIGKILL and a start at once, on the same port or on another one.
    Restart {
        /// The process's host.
        host: Host,
        /// Whether the new process uses another port.
        #[serde(default)]
        elsewhere: bool,
    },
    /// SIGSTOP: the process freezes.
    Stop {
        /// The process's host.
        host: Host,
    },
    /// SIGCONT: the process resumes, and first reads everything that queued up.
    Continue {
        /// The process's host.
        host: Host,
    },
    /// The process runs only for a share of each period. A share of 1 ends the fault.
    Starve {
        /// The process's host.
        host: Host,
        /// The share, above 0 up to 1.
        #[serde(deserialize_with = "share")]
        share: f64,
        /// Length of a period.
        #[serde(with = "humantime_serde")]
        period: Duration,
    },
    /// The machine sleeps, and is off the network, for a while.
    Suspend {
        /// The host to suspend.
        host: Host,
        /// How long the host sleeps.
        #[serde(with = "humantime_serde", rename = "for")]
        span: Duration,
        /// Whether its clocks stand still meanwhile, as those of a virtual machine that is paused
        /// or moved.
        #[serde(default)]
        clock_stops: bool,
    },
    /// The process's clock runs faster (or slower, below 0) than the world's.
    Drift {
        /// The process's host.
        host: Host,
        /// The drift, in parts per million.
        ppm: i32,
    },
    /// The wall clock jumps.
    JumpWallClock {
        /// The host whose clock jumps.
        host: Host,
        /// The jump in seconds; negative for backwards.
        #[serde(deserialize_with = "values::number")]
        seconds: f64,
    },
    /// The member leaves gracefully.
    Leave {
        /// The member's host.
        host: Host,
    },
    /// An operator at one member removes another.
    Expel {
        /// The host of the member to expel.
        host: Host,
        /// The host on which the operator runs the command.
        by: Host,
    },
    /// The watchdog reports that the application hangs, or that it works again.
    Sick {
        /// The member's host.
        host: Host,
        /// Whether the application is unhealthy.
        sick: bool,
    },
    /// Nothing passes in one direction.
    Cut {
        /// The sending host.
        from: Host,
        /// The receiving host.
        to: Host,
    },
    /// Nothing passes between groups. Unlisted hosts belong to the first group.
    Partition {
        /// The hosts on each side of the partition.
        #[serde(deserialize_with = "values::groups")]
        groups: Vec<Vec<Host>>,
    },
    /// The host is off the network, silent.
    Down {
        /// The host to disconnect.
        host: Host,
    },
    /// The host is on the network again.
    Up {
        /// The host to reconnect.
        host: Host,
    },
    /// Share of packets lost everywhere.
    Loss {
        /// The share, 0 to 1.
        #[serde(deserialize_with = "share")]
        share: f64,
    },
    /// Share of packets lost on the way to and from one host.
    HostLoss {
        /// The host whose packets are lost.
        host: Host,
        /// The share of incoming packets lost, 0 to 1.
        #[serde(default, deserialize_with = "share")]
        inward: f64,
        /// The share of outgoing packets lost, 0 to 1.
        #[serde(default, deserialize_with = "share")]
        outward: f64,
    },
    /// All of a host's packets in one direction are lost, then none, in turn.
    FlipFlop {
        /// The host whose packets are lost.
        host: Host,
        /// Length of each phase; the lossy one comes first.
        #[serde(with = "humantime_serde")]
        period: Duration,
        /// The total duration of the fault.
        #[serde(with = "humantime_serde", rename = "for")]
        span: Duration,
        /// Whether outgoing packets are lost, rather than incoming ones.
        #[serde(default)]
        outward: bool,
    },
    /// Sets the link's behaviour in one direction between two hosts.
    Link {
        /// The sending host.
        from: Host,
        /// The receiving host.
        to: Host,
        /// The link's new behaviour.
        link: Link,
    },
    /// Sets the behaviour of all links that have no setting of their own.
    Links {
        /// The new default behaviour.
        link: Link,
    },
    /// Sets the behaviour of connections to and from a host.
    Streams {
        /// The host whose connections are affected.
        host: Host,
        /// The connections' new behaviour.
        mode: StreamMode,
    },
    /// A firewall starts or stops refusing connections on the host's behalf.
    Reject {
        /// The host behind the firewall.
        host: Host,
        /// `true` starts the fault, and `false` ends it.
        on: bool,
    },
    /// A stateful firewall forgets the host's *watch* connections, which then break. Members hold
    /// those open to notice each other's crashes.
    Forget {
        /// The host whose connections are affected.
        host: Host,
    },
    /// Another program takes the port of a process that is gone.
    Squat {
        /// The host whose port is taken.
        host: Host,
        /// How the other program treats connections.
        squatter: Squatter,
    },
    /// All network faults end, frozen and starved processes run again, and hung applications
    /// recover.
    Heal,
    /// A user-space proxy starts and publishes the host's port. Watchers connect again, through it.
    Proxy {
        /// The host behind the proxy.
        host: Host,
        /// Whether it keeps the source address and port, so that members can't notice it.
        #[serde(default)]
        transparent: bool,
    },
    /// The host's proxy dies: its connections close and the port refuses, while the member runs on.
    KillProxy {
        /// The host behind the proxy.
        host: Host,
    },
    /// A firewall silently drops watch connections to the host, like one that lets QUIC pass but no
    /// TCP.
    DropWatches {
        /// The host behind the firewall.
        host: Host,
        /// `true` starts the fault, and `false` ends it.
        on: bool,
    },
    /// An operator starts a process on the host with the longer seed list, and runs
    /// `gms seeds add`.
    AddSeed {
        /// The new seed.
        host: Host,
        /// The host on which the operator runs the command.
        by: Host,
    },
    /// An operator runs `gms seeds remove`.
    RemoveSeed {
        /// The seed to remove.
        host: Host,
        /// The host on which the operator runs the command.
        by: Host,
    },
    /// An operator runs `gms recover`.
    Recover {
        /// The surviving host on which the operator runs the command.
        host: Host,
        /// The seeds that the operator declares lost.
        #[serde(deserialize_with = "values::hosts")]
        lost: Vec<Host>,
    },
    /// A client starts, and takes roles or locks through a member. It survives that member's death.
    Client {
        /// The member's host.
        host: Host,
        /// What the client claims.
        #[serde(default)]
        takes: Takes,
        /// How long it works each time it becomes the owner. With `None`, it works until it has to
        /// stop.
        #[serde(default, with = "humantime_serde", skip_serializing_if = "Option::is_none")]
        hold: Option<Duration>,
    },
    /// The clients of a member die.
    KillClients {
        /// The member's host.
        host: Host,
        /// Whether the member has proof of their death, so that their roles can pass on at once.
        #[serde(default)]
        proof: bool,
    },
    /// The clients of a member stand still for a while.
    FreezeClients {
        /// The member's host.
        host: Host,
        /// How long the clients stay frozen.
        #[serde(with = "humantime_serde", rename = "for")]
        span: Duration,
    },
    /// A member sees its clients' connections close. They notice nothing, and can't reach it for a
    /// while.
    CutClients {
        /// The member's host.
        host: Host,
        /// How long the clients can't reach the member.
        #[serde(with = "humantime_serde", rename = "for")]
        span: Duration,
    },
    /// A member's workers can't open new connections to it, as when its socket file is deleted. Their
    /// renewals still pass over the old ones.
    RefuseClients {
        /// The member's host.
        host: Host,
        /// How long the workers get no new connection.
        #[serde(with = "humantime_serde", rename = "for")]
        span: Duration,
    },
    /// Each message between a member and its clients takes a random time.
    DelayClients {
        /// The member's host.
        host: Host,
        /// The maximum delay of a message.
        #[serde(with = "humantime_serde")]
        by: Duration,
    },
    /// The host has a state directory, for the processes that start from now on. At time 0, that
    /// includes the first.
    StateDir {
        /// The state directory's host.
        host: Host,
        /// How long a write takes until it is synced. A crash may lose it until then.
        #[serde(default, with = "humantime_serde")]
        sync: Duration,
    },
    /// The host's default directory lasts, for the processes without a state directory that start from now
    /// on. At time 0, that includes the first.
    DefaultDir {
        /// The host with such a disk.
        host: Host,
    },
    /// Writes to the host's state directory fail, unless their space is reserved.
    FullDisk {
        /// The state directory's host.
        host: Host,
        /// `true` starts the fault, and `false` ends it.
        on: bool,
    },
    /// The host's state directory and default directory are emptied.
    LoseStateDir {
        /// The state directory's host.
        host: Host,
    },
    /// Processes that start on the host from now on ask for durable schedules, if they have a state
    /// directory. At time 0, that includes the first.
    DurableSchedules {
        /// The host to configure.
        host: Host,
        /// Whether new processes ask for durable schedules.
        on: bool,
    },
    /// An operator runs `gms seeds set`.
    SetSeeds {
        /// The seeds that the cluster is to have.
        #[serde(deserialize_with = "values::hosts")]
        seeds: Vec<Host>,
        /// The host on which the operator runs the command.
        by: Host,
    },
    /// The running process gets another address: the next port of its host.
    ChangeAddress {
        /// The process's host.
        host: Host,
    },
    /// The host's process, and those that follow it, speak at most this wire version.
    LimitWire {
        /// The process's host.
        host: Host,
        /// The newest wire version allowed.
        version: u8,
    },
    /// Processes that start on the host from now on have this member timeout. At time 0, that
    /// includes the first.
    MemberTimeout {
        /// The host to configure.
        host: Host,
        /// The member timeout. With `None`, a joiner adopts the cluster's and a founder uses the
        /// default.
        #[serde(default, with = "humantime_serde", skip_serializing_if = "Option::is_none")]
        timeout: Option<Duration>,
    },
    /// The member's job clients are stopped, and start again with another schedule.
    Reschedule {
        /// The member's host.
        host: Host,
        /// The time between two runs.
        #[serde(with = "humantime_serde")]
        every: Duration,
    },
    /// Frames hang on the connections that the host opens, while those that others opened work.
    HangOutgoing {
        /// The host whose connections are affected.
        host: Host,
        /// `true` starts the fault, and `false` ends it.
        on: bool,
    },
    /// A host's crontab gets this line, in place of any for the same job. A running worker loads it
    /// within a quarter of the member timeout.
    Job(JobLine),
    /// A line is deleted.
    RemoveJob {
        /// The host whose crontab had it.
        host: Host,
        /// The job's number.
        #[serde(default)]
        job: u8,
    },
    /// A worker starts, and runs the host's crontab. One that runs is stopped first.
    StartWorker {
        /// The worker's host.
        host: Host,
        /// How it connects to its member.
        #[serde(default)]
        via: Via,
        /// The host of a second member that it may ask.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        fallback: Option<Host>,
    },
    /// The worker gets SIGTERM.
    StopWorker {
        /// The worker's host.
        host: Host,
    },
    /// The health checks of a host's jobs fail for a while.
    FailHealth {
        /// The jobs' host.
        host: Host,
        /// How long they fail.
        #[serde(with = "humantime_serde", rename = "for")]
        span: Duration,
    },
    /// A host's workers fail to deliver some of their reports that a run starts or has ended.
    LoseEntries {
        /// The workers' host.
        host: Host,
        /// The share that fails, 0 to 1.
        #[serde(deserialize_with = "share")]
        share: f64,
    },
    /// An operator runs a subcommand of `gms roles`, once.
    Roles {
        /// The host on which the operator runs the command.
        host: Host,
        /// The job's number.
        #[serde(default)]
        job: u8,
        /// The subcommand.
        command: JobCommand,
    },
    /// An operator drains a member, or ends that.
    Drain {
        /// The member's host.
        host: Host,
        /// Whether it drains.
        on: bool,
    },
    /// The host gets a new name. Only the workers that start on a named host report their crontab.
    NameHost {
        /// The workers' host.
        host: Host,
    },
    /// SIGTERM: the member drains, and leaves once no job needs it or its lease has ended.
    ShutDown {
        /// The member's host.
        host: Host,
    },
    /// Processes that start from now on have `--join any:`. At time 0, that includes the first.
    Replicas {
        /// Their `--voters`.
        voters: u8,
        /// Their `--trust-dns`.
        #[serde(default, with = "humantime_serde", skip_serializing_if = "Option::is_none")]
        trust_dns: Option<Duration>,
    },
    /// Sets how the replicas' name resolves. `Heal` ends all of this but the lag.
    Dns {
        /// The age of the oldest answers. The newest are half as old.
        #[serde(default, with = "humantime_serde")]
        lag: Duration,
        /// The share of lookups that fail, 0 to 1.
        #[serde(default, deserialize_with = "share")]
        fails: f64,
        /// The share of addresses that each answer lacks, 0 to 1.
        #[serde(default, deserialize_with = "share")]
        lacks: f64,
        /// The hosts that no answer has.
        #[serde(default, deserialize_with = "values::hosts", skip_serializing_if = "Vec::is_empty")]
        omits: Vec<Host>,
    },
    /// An operator empties the directories of all replicas that are off, and runs `gms bootstrap`.
    Bootstrap {
        /// The host on which the operator runs the command.
        host: Host,
    },
    /// An operator runs `gms seeds set auto`.
    AutoSeeds {
        /// The host on which the operator runs the command.
        by: Host,
    },
    /// The replicas' lookups take time, until `Heal`. Each answer shows what DNS held when it was asked.
    SlowLookups {
        /// How long each lookup takes that starts from now on.
        #[serde(with = "humantime_serde")]
        take: Duration,
    },
    /// All writes to the host's state directory fail, even to reserved space.
    BrokenDisk {
        /// The state directory's host.
        host: Host,
        /// `true` starts the fault, and `false` ends it.
        on: bool,
    },
    /// The next process that reaches a certain moment is killed, and stays off.
    CrashOn {
        /// The moment.
        moment: Moment,
        /// How long the process outlives it.
        #[serde(default, with = "humantime_serde")]
        after: Duration,
        /// The other hosts whose processes restart, or start, at the same instant.
        #[serde(default, deserialize_with = "values::hosts")]
        restarts: Vec<Host>,
    },
    /// Makes the scenario a *day*, whatever this step's time. After the other faults, a healed majority
    /// must make progress. Then each such step times one fault in the repaired cluster.
    Stopwatch {
        /// The fault to time. With `None`, it is any that fits the cluster.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        row: Option<Row>,
    },
    /// An operator runs `gms bootstrap` without looking, which may start a second cluster.
    FalseBootstrap {
        /// The host on which the operator runs the command.
        host: Host,
    },
    /// All replicas have `--members-only`, whatever this step's time.
    MembersOnly,
    /// Processes that start on the host from now on have this `--join`.
    Join {
        /// The host to configure.
        host: Host,
        /// The hosts that it lists. They need not exist.
        #[serde(deserialize_with = "values::hosts")]
        list: Vec<Host>,
        /// Whether it lists their host names instead of their IP addresses.
        #[serde(default)]
        names: bool,
    },
    /// Processes that start on the host from now on are meant for a second cluster, with the same name and key.
    Neighbour {
        /// The host to hand over.
        host: Host,
        /// Whether they have another member name, as when a new machine gets the address.
        #[serde(default)]
        renamed: bool,
    },
}
