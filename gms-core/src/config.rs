//! Settings: the meaning, unit, default and bounds of each.
//!
//! Each setting also says what happens when it is too small or too large, and what Geode calls it.
//!
//! [`Timing`] belongs to the cluster: it is fixed at bootstrap and replicated in the view.
//! [`Config`] belongs to one member. The *seeds* are the addresses of the voters.
//!
//! Members form a ring, in which each is the *watcher* of the next. A watcher checks a silent
//! member and then reports it to the *coordinator*, the leader, which makes a *final check* before
//! the removal. This design comes from Apache Geode. *Proof of death* is evidence that the process
//! is gone, such as the kernel closing its connections. It spares the wait for a timeout.

use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::member::is_name;
use crate::seeds::{SeedList, SeedName};

/// The largest supported cluster. Further joiners wait for room, unless they are seeds.
pub const MEMBERS_MAX: usize = 1024;

/// Shortest member timeout: below it, scheduling noise of a loaded machine looks like death.
pub const MEMBER_TIMEOUT_MIN: Duration = Duration::from_millis(100);
/// Longest member timeout.
pub const MEMBER_TIMEOUT_MAX: Duration = Duration::from_mins(10);

/// The cluster's timing. By default, all durations derive from the member timeout (T).
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Timing {
    /// How long a member may be silent before its watcher sends it a heartbeat request.
    ///
    /// Defaults to 5 s, and ranges from 100 ms to 10 min. If it is too small, pauses and packet
    /// loss cause checks and cost members their quorum. If it is too large, lost hosts stay in the
    /// view longer. Geode calls it `member-timeout`.
    pub member_timeout: Duration,
    /// The time between heartbeats. Defaults to T/5, and is at most T/2.
    ///
    /// A short interval costs traffic. With a long one, a single lost datagram matters.
    /// Geode derives it as `member-timeout` / 2 (`GMSHealthMonitor.LOGICAL_INTERVAL`).
    pub heartbeat_interval: Duration,
    /// How long a watcher's check (four heartbeat requests) or the coordinator's final check lasts.
    ///
    /// Always T/4. With less, a loaded peer couldn't respond in time. With more, lost hosts would
    /// stay longer. Geode uses `member-timeout`.
    pub check_timeout: Duration,
    /// The minimum wait for a sign of life after a refused connection.
    ///
    /// It protects a live member whose port is closed for a moment, as when a firewall reloads.
    /// Defaults to 10 ms, and is at most `check_timeout`. The wait grows to four smoothed round
    /// trips if those are longer, and proof of death ends it. Geode has no counterpart.
    pub refused_grace: Duration,
    /// Which members get heartbeats. Geode sends them to the coordinator and to
    /// `geode.heartbeat-recipients` neighbours, by default 2.
    pub heartbeat_recipients: HeartbeatRecipients,
    /// Whether refused connections count as proof of death. Defaults to `fast`. Geode has no such
    /// setting: its final check retries a refused connection for `member-timeout`.
    pub crash_detection: CrashDetection,
}

impl Default for Timing {
    fn default() -> Self {
        Self::from_member_timeout(Duration::from_secs(5))
    }
}

impl Timing {
    /// The timing that derives from `member_timeout` alone.
    pub fn from_member_timeout(member_timeout: Duration) -> Self {
        Self {
            member_timeout,
            heartbeat_interval: member_timeout / 5,
            check_timeout: member_timeout / 4,
            refused_grace: Duration::from_millis(10).min(member_timeout / 4),
            heartbeat_recipients: HeartbeatRecipients::Auto,
            crash_detection: CrashDetection::Fast,
        }
    }

    /// Returns how long a member must be silent before it is removed without proof of death: T +
    /// `check_timeout`, which the protocol calls R.
    pub fn removal_silence(&self) -> Duration {
        self.member_timeout + self.check_timeout
    }

    /// Returns two heartbeat intervals. Members often fail together, so while one is being checked,
    /// this much silence is enough to check another.
    pub fn short_silence(&self) -> Duration {
        self.heartbeat_interval * 2
    }

    /// How often a request that got no answer is repeated on a stream.
    pub fn retry_interval(&self) -> Duration {
        self.heartbeat_interval
    }

    /// Returns how often a process outside a cluster polls the seeds: normally every T/20. A
    /// response stays valid for T/4, so it outlasts several lost polls.
    pub(crate) fn request_interval(&self) -> Duration {
        (self.member_timeout / 20).clamp(Duration::from_millis(10), Duration::from_secs(1))
    }

    /// Returns how long a healthy member may take to react or retry. It is at least T/5, because
    /// faster heartbeats don't speed up hosts or networks.
    pub(crate) fn reaction_time(&self) -> Duration {
        self.heartbeat_interval.max(self.member_timeout / 5)
    }

    /// Checks bounds and relations.
    ///
    /// # Errors
    ///
    /// The first setting that is out of bounds, with its value and the bounds.
    pub fn validate(&self) -> Result<(), ConfigError> {
        let Self {
            member_timeout: t,
            heartbeat_interval,
            check_timeout,
            refused_grace,
            heartbeat_recipients,
            crash_detection: CrashDetection::Fast | CrashDetection::Strict,
        } = self;
        let t = *t;
        let ms = Duration::from_millis(1);
        within("member-timeout", t, MEMBER_TIMEOUT_MIN, MEMBER_TIMEOUT_MAX, plain)?;
        within("heartbeat-interval", *heartbeat_interval, 5 * ms, t / 2, plain)?;
        within("check-timeout", *check_timeout, 10 * ms, t, plain)?;
        within("refused-grace", *refused_grace, ms, *check_timeout, plain)?;
        if let HeartbeatRecipients::Predecessors(n) = heartbeat_recipients {
            within("heartbeat-recipients", *n, 1, 32, |n| n.to_string())?;
        }
        Ok(())
    }
}

/// Timing values that a user set explicitly.
///
/// The seed that bootstraps a cluster fills in the rest: from the other bootstrapping seeds, then
/// from the last cluster, then from the defaults. A joiner adopts the cluster's values, and is
/// rejected if it sets different ones. A members-only cluster admits it, and changes to those values
/// once all members set them.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct TimingOverrides {
    /// See [`Timing::member_timeout`].
    pub member_timeout: Option<Duration>,
    /// See [`Timing::heartbeat_interval`].
    pub heartbeat_interval: Option<Duration>,
    /// See [`Timing::refused_grace`].
    pub refused_grace: Option<Duration>,
    /// See [`Timing::heartbeat_recipients`].
    pub heartbeat_recipients: Option<HeartbeatRecipients>,
    /// See [`Timing::crash_detection`].
    pub crash_detection: Option<CrashDetection>,
}

impl TimingOverrides {
    /// The whole timing: what is set here, the rest derived from the member timeout.
    ///
    /// # Errors
    ///
    /// As [`Timing::validate`].
    pub fn resolve(&self) -> Result<Timing, ConfigError> {
        let derived = self.member_timeout.map_or_default(Timing::from_member_timeout);
        let timing = Timing {
            heartbeat_interval: self.heartbeat_interval.unwrap_or(derived.heartbeat_interval),
            refused_grace: self.refused_grace.unwrap_or(derived.refused_grace),
            heartbeat_recipients: self.heartbeat_recipients.unwrap_or(derived.heartbeat_recipients),
            crash_detection: self.crash_detection.unwrap_or(derived.crash_detection),
            ..derived
        };
        timing.validate()?;
        Ok(timing)
    }

    /// Returns the overrides that reproduce `timing`: its member timeout and every non-default
    /// value.
    pub(crate) fn of(timing: &Timing) -> Self {
        fn unless<T: PartialEq>(value: T, derived: T) -> Option<T> {
            (value != derived).then_some(value)
        }
        let derived = Timing::from_member_timeout(timing.member_timeout);
        Self {
            member_timeout: Some(timing.member_timeout),
            heartbeat_interval: unless(timing.heartbeat_interval, derived.heartbeat_interval),
            refused_grace: unless(timing.refused_grace, derived.refused_grace),
            heartbeat_recipients: unless(timing.heartbeat_recipients, derived.heartbeat_recipients),
            crash_detection: unless(timing.crash_detection, derived.crash_detection),
        }
    }

    /// Fills the unset values from `other`.
    pub(crate) fn or(&self, other: &Self) -> Self {
        Self {
            member_timeout: self.member_timeout.or(other.member_timeout),
            heartbeat_interval: self.heartbeat_interval.or(other.heartbeat_interval),
            refused_grace: self.refused_grace.or(other.refused_grace),
            heartbeat_recipients: self.heartbeat_recipients.or(other.heartbeat_recipients),
            crash_detection: self.crash_detection.or(other.crash_detection),
        }
    }

    /// Returns the first value set here that differs from the cluster's.
    //= docs/protocol.md#vw-11
    pub fn conflict(&self, cluster: &Timing) -> Option<TimingConflict> {
        let (own_crash, own_recipients) = (self.crash_detection, self.heartbeat_recipients);
        let settings = [
            ("member-timeout", self.member_timeout.map(plain), plain(cluster.member_timeout)),
            ("heartbeat-interval", self.heartbeat_interval.map(plain), plain(cluster.heartbeat_interval)),
            ("refused-grace", self.refused_grace.map(plain), plain(cluster.refused_grace)),
            ("crash-detection", own_crash.map(|v| v.to_string()), cluster.crash_detection.to_string()),
            (
                "heartbeat-recipients",
                own_recipients.map(|v| v.to_string()),
                cluster.heartbeat_recipients.to_string(),
            ),
        ];
        settings.into_iter().find_map(|(knob, own, cluster)| {
            let joiner = own.filter(|own| *own != cluster)?;
            Some(TimingConflict { knob: knob.to_owned(), joiner, cluster })
        })
    }
}

/// A timing value on which a joiner and the cluster disagree.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, thiserror::Error)]
#[error(
    "{knob} is {cluster} at the member that was asked, but {joiner} at the joiner: give all members the same value"
)]
pub struct TimingConflict {
    /// The setting's name as a flag.
    pub knob: String,
    /// What the joiner set.
    pub joiner: String,
    /// The cluster's value.
    pub cluster: String,
}

/// One member's startup settings.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Config {
    /// The cluster's name, at most 64 bytes. A member joins only a cluster of the same name.
    pub cluster_name: String,
    /// Timing values set explicitly; see [`TimingOverrides`].
    pub timing: TimingOverrides,
    /// The seed list that the process was started with, the same at every member. Host names in it
    /// are resolved by [`Command::SeedAddresses`](crate::engine::Command), since that is I/O.
    /// Empty: this process is the only seed.
    pub seeds: SeedList,
    /// The entry of `seeds` that names this process, and so gives it a vote. Needed only if the
    /// process can't reach itself under that name, as behind NAT.
    pub seat: Option<SeedName>,
    /// How long to try joining before failing with each seed's last response. Default: forever.
    pub join_timeout: Option<Duration>,
    /// How long a leaver waits for the view without it. Default: T.
    pub leave_timeout: Option<Duration>,
    /// Whether members stagger their heartbeats after each view. Default: yes.
    ///
    /// Some transports notice a crash only when a datagram hits the closed port. If members send at
    /// different times, one of them hits it sooner. The cost is that each heartbeat wakes its
    /// receiver separately. The runtime sets this to suit the transport.
    pub take_turns: bool,
    /// Whether `seeds` may start its first cluster with fewer than three entries. Default: no.
    ///
    /// A short list is often a mistake, which would start a second cluster. If the member and all
    /// seeds are on loopback, it needs no such permission.
    pub allows_few_voters: bool,
}

impl Config {
    /// A configuration with defaults for everything but the cluster's name.
    pub fn new(cluster_name: impl Into<String>) -> Self {
        Self {
            cluster_name: cluster_name.into(),
            timing: TimingOverrides::default(),
            seeds: SeedList::new([]).expect("no seed is not too many"),
            seat: None,
            join_timeout: None,
            leave_timeout: None,
            take_turns: true,
            allows_few_voters: false,
        }
    }

    /// Whether a member at this address and all its seeds are on loopback.
    //= docs/protocol.md#st-25
    pub(crate) fn is_local(&self, own: SocketAddr) -> bool {
        own.ip().is_loopback() && self.seeds.names().iter().all(SeedName::is_loopback)
    }

    /// Like [`validate`](Self::validate), but lets a member that stores its list name a seat that
    /// may be added later.
    ///
    /// The pods of a `StatefulSet` share one template, so each names the seat `NAME.SERVICE`, even
    /// if it is no seed. The seat is a mistake if no seed is of that service, or if the list spells
    /// that member in another way.
    //= docs/protocol.md#st-19
    pub(crate) fn validate_for(&self, member: &str, stores_seeds: bool) -> Result<(), ConfigError> {
        let is_named = |seed: &SeedName| seed.host_and_port().0.split('.').next() == Some(member);
        let service = |seed: &SeedName| {
            let (host, port) = seed.host_and_port();
            (host.split_once('.').map(|(_, domain)| domain.to_owned()), port)
        };
        let names = self.seeds.names();
        let has_sibling = |seat: &SeedName| names.iter().any(|seed| service(seed) == service(seat));
        let is_spare = stores_seeds
            && self.seat.as_ref().is_some_and(|seat| is_named(seat) && has_sibling(seat))
            && !names.iter().any(is_named);
        if is_spare { Self { seat: None, ..self.clone() }.validate() } else { self.validate() }
    }

    /// Checks bounds and relations.
    ///
    /// # Errors
    ///
    /// The first setting that is out of bounds, with its value and the bounds.
    pub fn validate(&self) -> Result<(), ConfigError> {
        let name = &self.cluster_name;
        if !is_name(name) {
            return Err(ConfigError::ClusterName(name.clone()));
        }
        if let Some(seat) = self.seat.as_ref().filter(|seat| self.seeds.seat(seat).is_none()) {
            return Err(ConfigError::Seat(seat.clone()));
        }
        let hour = Duration::from_hours(1);
        let ms = Duration::from_millis(1);
        if let Some(timeout) = self.join_timeout {
            within("join-timeout", timeout, 100 * ms, 24 * hour, plain)?;
        }
        if let Some(timeout) = self.leave_timeout {
            within("leave-timeout", timeout, 10 * ms, hour, plain)?;
        }
        self.timing.resolve().map(drop)
    }
}

/// What a members-only cluster's name ends with in views and messages.
pub(crate) const MEMBERS_ONLY_SUFFIX: &str = " (members only)";

/// An invalid setting.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// A value is too small or too large.
    #[error(
        "{knob} is {value}, which is not between {min} and {max}: choose a value in between, or leave it out"
    )]
    OutOfBounds {
        /// The setting's name as a flag.
        knob: &'static str,
        /// The rejected value.
        value: String,
        /// The smallest allowed value.
        min: String,
        /// The largest allowed value.
        max: String,
    },
    /// The cluster's name is empty, too long or has control characters.
    #[error("cluster name {0:?} must have 1 to 64 bytes and no control characters: choose another")]
    ClusterName(String),
    /// [`Config::seat`] is not in the seed list, so the process would wait for that vote forever.
    #[error("seat {0} is not among the seeds: write it there in the same way, or leave the seat out")]
    Seat(SeedName),
    /// The member asks for durable schedules, and has nowhere to store them.
    #[error("durable schedules need a state directory: add --state-dir, or leave --durable-schedules out")]
    NoStateDir,
    /// The number of voters is even or too large.
    #[error("--voters is {0}: choose 1, 3, 5 or 7, or 0 for a member that never votes")]
    Voters(u8),
    /// The number of voters is not that of the fixed seeds.
    #[error(
        "--voters is {0}, but --join has another number of entries: correct it, or leave it out for three or more"
    )]
    VotersOfJoin(u8),
    /// This setting is for replicas, and the member has fixed seeds.
    #[error("--{0} is only for replicas: use --join any:HOST, or leave it out")]
    OnlyForReplicas(&'static str),
    /// A replica names a seat, and has no stored list that could contain it.
    #[error("replicas choose their own voters: leave --seat out, or list fixed seeds without `any:`")]
    SeatOfReplica,
    /// This setting contradicts `members_only`.
    #[error("--{0} does not go with --members-only, which runs no jobs and starts by itself: leave one out")]
    NotWithMembersOnly(&'static str),
    /// The cluster's name has the suffix that `members_only` adds, or no room for it.
    #[error(
        "invalid cluster name {0:?}: --members-only adds \" (members only)\", so leave that out, and use at most 49 bytes"
    )]
    MembersOnlyName(String),
    /// A member that never votes names a seat, or is its own only seed.
    #[error("a member with --voters 0 can't be a seed: name other hosts in --join, and leave --seat out")]
    SeedWithoutVote,
}

/// Returns the configured name of a members-only cluster, or `None` for any other cluster's name.
pub fn plain_name(name: &str) -> Option<&str> {
    name.strip_suffix(MEMBERS_ONLY_SUFFIX)
}

/// A duration as people write it: `0s`, where the standard library says `0ns`.
pub(crate) fn plain(duration: Duration) -> String {
    if duration.is_zero() { String::from("0s") } else { format!("{duration:?}") }
}

pub(crate) fn within<V: PartialOrd + Copy>(
    knob: &'static str,
    value: V,
    min: V,
    max: V,
    show: fn(V) -> String,
) -> Result<(), ConfigError> {
    if value < min || value > max {
        return Err(ConfigError::OutOfBounds { knob, value: show(value), min: show(min), max: show(max) });
    }
    Ok(())
}

/// Whether refused connections count as proof that a process is gone.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize, strum::Display)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "snake_case")]
pub enum CrashDetection {
    /// A member counts as dead once it has refused connections from two members. This detects a
    /// crash in milliseconds.
    #[default]
    Fast,
    /// Only silence, or another incarnation at the address, shows that a member is dead. Use this
    /// where a firewall refuses connections on a host's behalf.
    Strict,
}

/// The largest view in which, with `auto`, a member whose list is followed hears all members itself.
pub const AUTO_RECIPIENTS_VIEW_MAX: usize = 128;

/// How many ring predecessors get a member's heartbeats above 32 members, in addition to the seeds.
pub const AUTO_PREDECESSORS: u16 = 3;

/// Who gets a member's heartbeats.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub enum HeartbeatRecipients {
    /// All members in views of up to 32; in larger ones the seeds and [`AUTO_PREDECESSORS`] members
    /// before it in the ring.
    #[default]
    Auto,
    /// All members, whatever the view's size.
    All,
    /// The seeds and this number of ring predecessors (1 to 32), whatever the view's size. A larger
    /// number detects the loss of adjacent members sooner, but costs more traffic.
    Predecessors(u16),
}

impl fmt::Display for HeartbeatRecipients {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Auto => f.write_str("auto"),
            Self::All => f.write_str("all"),
            Self::Predecessors(n) => n.fmt(f),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn everything_derives_from_the_member_timeout() {
        let timing = Timing::default();
        assert_eq!(timing.member_timeout, Duration::from_secs(5));
        assert_eq!(timing.heartbeat_interval, Duration::from_secs(1));
        assert_eq!(timing.removal_silence(), Duration::from_millis(6250));
        assert_eq!(timing.validate(), Ok(()));
        for t in [MEMBER_TIMEOUT_MIN, MEMBER_TIMEOUT_MAX] {
            assert_eq!(Timing::from_member_timeout(t).validate(), Ok(()));
        }
    }

    #[test]
    fn bounds_are_named_with_the_value() {
        let overrides =
            TimingOverrides { member_timeout: Some(Duration::from_millis(99)), ..Default::default() };
        let error = overrides.resolve().unwrap_err().to_string();
        assert!(error.starts_with("member-timeout is 99ms, which is not between 100ms and 600s"), "{error}");
        let overrides = TimingOverrides { member_timeout: Some(Duration::ZERO), ..Default::default() };
        let error = overrides.resolve().unwrap_err().to_string();
        assert!(error.starts_with("member-timeout is 0s, which is not between 100ms and 600s"), "{error}");
        let overrides = TimingOverrides {
            heartbeat_recipients: Some(HeartbeatRecipients::Predecessors(0)),
            ..Default::default()
        };
        let error = overrides.resolve().unwrap_err().to_string();
        assert!(error.starts_with("heartbeat-recipients is 0, which is not between 1 and 32"), "{error}");
        let overrides =
            TimingOverrides { heartbeat_interval: Some(Duration::from_secs(3)), ..Default::default() };
        let error = overrides.resolve().unwrap_err().to_string();
        assert!(error.starts_with("heartbeat-interval is 3s, which is not between 5ms and 2.5s"), "{error}");
    }

    #[test]
    fn a_joiner_that_sets_nothing_conflicts_with_nothing() {
        let cluster = Timing::from_member_timeout(Duration::from_secs(1));
        assert_eq!(TimingOverrides::default().conflict(&cluster), None);
        let same = TimingOverrides { member_timeout: Some(Duration::from_secs(1)), ..Default::default() };
        assert_eq!(same.conflict(&cluster), None);
    }

    #[test]
    fn a_joiner_with_other_timing_is_told_both_values() {
        let cluster = Timing::from_member_timeout(Duration::from_secs(1));
        let other = TimingOverrides { member_timeout: Some(Duration::from_secs(2)), ..Default::default() };
        let conflict = other.conflict(&cluster).unwrap().to_string();
        assert!(
            conflict.starts_with("member-timeout is 1s at the member that was asked, but 2s"),
            "{conflict}"
        );
        let number = HeartbeatRecipients::Predecessors(3);
        let other = TimingOverrides { heartbeat_recipients: Some(number), ..Default::default() };
        let conflict = other.conflict(&cluster).unwrap().to_string();
        assert!(
            conflict.starts_with("heartbeat-recipients is auto at the member that was asked, but 3"),
            "{conflict}"
        );
    }

    #[test]
    //= docs/protocol.md#st-19
    fn a_spare_seat_is_named_after_its_member() {
        let name = |text| SeedName::parse(text).unwrap();
        let seeds = SeedList::new([name("gms-0.gms")]).unwrap();
        for (member, seat, stores_seeds, is_valid) in [
            ("gms-3", "gms-3.gms", true, true),
            ("gms-3", "gms-3.gms", false, false),
            ("gms-3", "gms-4.gms", true, false),
            ("web1", "web1.example.com", true, false),
            ("gms-0", "gms-0.gms:7791", true, false),
        ] {
            let config = Config { seeds: seeds.clone(), seat: Some(name(seat)), ..Config::new("test") };
            assert_eq!(config.validate_for(member, stores_seeds).is_ok(), is_valid, "{member} as {seat}");
        }
    }

    #[test]
    fn a_seat_is_one_of_the_seeds() {
        let [a, b] = ["a:7790", "b:7790"].map(|name| SeedName::parse(name).unwrap());
        let with = |seat: &SeedName| Config {
            seeds: SeedList::new([a.clone()]).unwrap(),
            seat: Some(seat.clone()),
            ..Config::new("test")
        };
        assert_eq!(with(&a).validate(), Ok(()));
        assert_eq!(with(&b).validate(), Err(ConfigError::Seat(b)));
    }
}
