//! Values of flags: addresses, durations and tags, each with a sentence that says what is wrong with a bad one.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use gms_core::address::HostName;
use gms_core::config::{CrashDetection, HeartbeatRecipients};
use gms_core::member::{is_name, tags};
use gms_core::replicas::VOTERS_MAX;
use gms_core::roles::ADDRESS_BYTES_MAX;
use gms_core::seeds::{DEFAULT_PORT, Join, SeedError, SeedName, parse_join};
use gms_core::{Advertise, Network};
use gms_text::{excerpt, list};
use tracing_subscriber::filter::{LevelFilter, Targets};

/// Parses `5s`, `250ms`, `1m 30s`. Refuses `5M`, which is five months.
pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    crate::schedule::months(text).map_or_else(|| duration_or_months(text), Err)
}

fn duration_or_months(text: &str) -> Result<Duration, String> {
    humantime::parse_duration(text).map_err(|_| String::from("not a duration: write it like 5s, 250ms or 1m"))
}

/// Parses a duration above zero.
pub(crate) fn some_time(text: &str) -> Result<Duration, String> {
    let time = duration(text)?;
    if time < Duration::from_millis(1) { Err("choose at least 1ms".into()) } else { Ok(time) }
}

/// A duration, or `None` for a feature that is off. The alias keeps clap from unwrapping the option.
pub(crate) type OrOff = Option<Duration>;

/// Whether the text is a word for switching something off. `0` is not, because releases read it as a duration.
pub(super) fn is_off(text: &str) -> bool {
    ["off", "false", "no", "never", "none"].iter().any(|word| text.eq_ignore_ascii_case(word))
}

/// Makes a parser of durations take such a word too.
pub(super) fn or_off(
    parse: fn(&str) -> Result<Duration, String>,
) -> impl Fn(&str) -> Result<OrOff, String> + Clone {
    move |text| if is_off(text) { Ok(None) } else { parse(text).map(Some) }
}

/// Parses how far DNS may lag behind.
pub(super) fn dns_lag(text: &str) -> Result<Duration, String> {
    if text.trim() == "0" {
        return Err("0 would turn it on: write off, or 0s if DNS is never out of date".into());
    }
    duration(text)
}

/// Refuses a word for a switch as the name of a file that `gms` creates.
pub(super) fn new_file(path: PathBuf) -> Result<PathBuf, String> {
    let is_switch =
        |word: &str| ["true", "yes", "on", "1", "0"].iter().any(|it| word.eq_ignore_ascii_case(it));
    match path.to_str() {
        Some(word) if is_off(word) || is_switch(word) => {
            Err(format!("it takes a path, and is no switch: leave the setting out, or write ./{word}"))
        }
        _ => Ok(path),
    }
}

/// The same for a folder. People number those of several members.
pub(super) fn new_folder(path: PathBuf) -> Result<PathBuf, String> {
    if matches!(path.to_str(), Some("0" | "1")) { Ok(path) } else { new_file(path) }
}

/// Parses a duration, or a number of seconds as `flock` takes it.
pub(crate) fn seconds_or_duration(text: &str) -> Result<Duration, String> {
    let seconds = text.parse().ok().and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    seconds.map_or_else(|| duration(text), Ok)
}

/// A shorter pause is normal on a busy machine.
const HANG_TIMEOUT_MIN: Duration = Duration::from_millis(100);

/// Parses how long a process may hang.
pub(crate) fn hang_timeout(text: &str) -> Result<Duration, String> {
    let time = duration(text)?;
    if time < HANG_TIMEOUT_MIN {
        return Err(String::from("a healthy process may pause for that long: choose at least 100ms"));
    }
    Ok(time)
}

/// Parses an amount of memory: `0`, `512MiB`, `2GiB`.
pub(crate) fn size(text: &str) -> Result<usize, String> {
    let (number, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len()));
    let shift = match unit {
        "" if number == "0" => Some(0),
        "MiB" => Some(20),
        "GiB" => Some(30),
        _ => None,
    };
    let size = number.parse::<usize>().ok().zip(shift);
    size.and_then(|(number, shift)| number.checked_mul(1 << shift))
        .ok_or_else(|| String::from("not an amount of memory: write it like 512MiB or 2GiB"))
}

/// How long certificates may be valid.
const VALID_MIN: Duration = Duration::from_mins(1);
const VALID_MAX: Duration = Duration::from_hours(36_500 * 24);

/// Parses how long a certificate is valid.
pub(crate) fn validity(text: &str) -> Result<Duration, String> {
    // Certificates do last for months.
    let time = duration_or_months(text)?;
    if (VALID_MIN..=VALID_MAX).contains(&time) {
        Ok(time)
    } else {
        Err(String::from("certificates are valid for 1m to 36500d (100 years): choose a time in between"))
    }
}

/// Parses `auto`, `all` or a number; whether that is in bounds, the configuration says.
pub(crate) fn heartbeat_recipients(text: &str) -> Result<HeartbeatRecipients, String> {
    match text {
        "auto" => Ok(HeartbeatRecipients::Auto),
        "all" => Ok(HeartbeatRecipients::All),
        _ => text.parse().map(HeartbeatRecipients::Predecessors).map_err(|_| {
            String::from(
                "write auto, all, or to how many members before it in the ring a member sends, such as 3",
            )
        }),
    }
}

/// Parses `fast` or `strict`.
pub(crate) fn crash_detection(text: &str) -> Result<CrashDetection, String> {
    match text {
        "fast" => Ok(CrashDetection::Fast),
        "strict" => Ok(CrashDetection::Strict),
        _ => Err(String::from("write fast or strict")),
    }
}

/// Parses `info` or `gms=debug,warn`. A word that is no level would otherwise name a target, and silence all others.
pub(crate) fn log(text: &str) -> Result<Targets, String> {
    let text = list(text).collect::<Vec<_>>().join(",");
    for part in text.split(',') {
        let level = part.rsplit_once('=').map_or(part, |(_, level)| level);
        if level.is_empty() || level.parse::<LevelFilter>().is_err() {
            return Err(format!(
                "{level:?} is no level: write off, error, warn, info, debug or trace, or TARGET=LEVEL,…"
            ));
        }
    }
    text.parse().map_err(|error| format!("{error}: write a level, such as info, or TARGET=LEVEL,…"))
}

/// A time that a user names.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Moment {
    /// With its date.
    Exact(jiff::Timestamp),
    /// On whatever day fits best.
    OfDay(jiff::civil::Time),
}

/// Parses `2026-01-31T14:05:30Z` or `14:05:30`.
pub(crate) fn moment(text: &str) -> Result<Moment, String> {
    let exact = text.parse().map(Moment::Exact);
    exact.or_else(|_| text.parse().map(Moment::OfDay)).map_err(|_| {
        String::from(
            "not a time: write it like 14:05:30 or 2026-01-31T14:05:30Z, as events and `gms history` show it",
        )
    })
}

/// Checks a list of a member's tags.
pub(super) fn tag_setting(text: &str) -> Result<String, String> {
    tags::parse_setting(text).map(|_| text.into()).map_err(|why| excerpt(&why))
}

/// Checks a list of tags to look for.
pub(super) fn tag_filter(text: &str) -> Result<String, String> {
    // An unset variable must not select all members.
    let checked =
        if text.is_empty() { tags::parse_one(text).map(drop) } else { tags::parse_filter(text).map(drop) };
    checked.map(|()| text.into()).map_err(|why| excerpt(&why))
}

/// Parses one `KEY=VALUE`. Refuses what `--tag` takes for a list.
pub(super) fn tag(text: &str) -> Result<(String, String), String> {
    if tags::parse_setting(text).is_ok_and(|tags| tags.len() > 1) {
        return Err("in --tag, a comma ends a tag: give each tag its own argument".into());
    }
    tags::parse_one(text).map_err(|why| excerpt(&why))
}

/// Parses the name of a role.
pub(crate) fn role(text: &str) -> Result<String, String> {
    if is_name(text) {
        Ok(text.to_owned())
    } else {
        Err(String::from("a role has 1 to 64 bytes and no control characters"))
    }
}

/// Parses the address that a role's owner publishes.
pub(crate) fn published(text: &str) -> Result<String, String> {
    if (1..=ADDRESS_BYTES_MAX).contains(&text.len()) && !text.contains(char::is_control) {
        Ok(text.to_owned())
    } else {
        Err(format!("an address has 1 to {ADDRESS_BYTES_MAX} bytes and no control characters"))
    }
}

/// Parses a seed.
pub(crate) fn seed(text: &str) -> Result<String, String> {
    match SeedName::parse(text) {
        Ok(name) => Ok(name.to_string()),
        Err(SeedError::Malformed { why, .. }) => {
            Err(format!("{why}: {}", why.cure().unwrap_or("write HOST:PORT, such as 10.0.0.1:7790")))
        }
        Err(error) => Err(error.to_string()),
    }
}

/// The value of `--bind`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Place {
    /// This address.
    At(BindAddr),
    /// This host's address on an interface or a subnet.
    On(Network),
}

/// The value of `--advertise`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Advertised {
    /// This address.
    At(Advertise),
    /// This host's address on an interface or a subnet. A short host name parses as this too.
    On(Network),
    /// The address of a host name.
    Named(HostName),
}

impl Advertised {
    /// Returns the host name that this stands for on this host. An interface of that name wins.
    pub(crate) fn host_name(&self) -> Option<HostName> {
        match self {
            Self::At(_) => None,
            Self::On(network) => HostName::in_place_of(network),
            Self::Named(name) => Some(name.clone()),
        }
    }
}

/// Parses an IP address without a port. IPv6 may have its brackets.
fn ip(text: &str) -> Option<IpAddr> {
    text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(text).parse().ok()
}

/// The address in `--bind`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct BindAddr {
    pub(crate) addr: SocketAddr,
    /// Whether the user wrote the port. If not, a replica takes the one in `--join`.
    pub(crate) has_port: bool,
}

/// Parses `IP`, `IP:PORT`, an interface or a subnet.
pub(crate) fn bind(text: &str) -> Result<Place, String> {
    if let Some(ip) = ip(text) {
        return Ok(Place::At(BindAddr { addr: SocketAddr::new(ip, DEFAULT_PORT), has_port: false }));
    }
    let address = text.parse().map(|addr| Place::At(BindAddr { addr, has_port: true }));
    address.or_else(|_| text.parse().map(Place::On)).map_err(|_| {
        String::from("not an address: write IP:PORT, an interface or a subnet, such as 0.0.0.0:7790, eth1 or 10.0.0.0/24; a port is at most 65535, and port 0 picks one")
    })
}

/// Parses `IP`, `IP:PORT`, a host name, an interface or a subnet, where other members reach this one.
pub(crate) fn advertise(text: &str) -> Result<Advertised, String> {
    const SYNTAX: &str = "write IP or IP:PORT, a host name, an interface or a subnet, such as 10.0.0.1, web1.example.org, eth1 or 10.0.0.0/24";
    let parsed = if let Some(ip) = ip(text) {
        Some(Advertise { ip, port: None })
    } else {
        text.parse::<SocketAddr>().ok().map(|addr| Advertise { ip: addr.ip(), port: Some(addr.port()) })
    };
    if let Some(address) =
        parsed.filter(|a| !a.ip.is_unspecified() && !a.ip.is_multicast() && a.port != Some(0))
    {
        return Ok(Advertised::At(address));
    }
    if let Some(network) = text.parse::<Network>().ok().filter(|network| network.port() != Some(0)) {
        return Ok(Advertised::On(network));
    }
    HostName::parse(text).map(Advertised::Named).map_err(|error| match error {
        SeedError::Malformed { why, .. } if let Some(cure) = why.cure() => format!("{why}: {cure}"),
        _ => format!("not an address that others can send to: {SYNTAX}"),
    })
}

const HTTP_PORT: u16 = 7780;

/// Where the HTTP interface listens.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum HttpAddr {
    /// Nowhere.
    Off,
    /// There.
    At(SocketAddr),
}

impl FromStr for HttpAddr {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text == "off" {
            return Ok(Self::Off);
        }
        if let Some(ip) = ip(text) {
            return Ok(Self::At(SocketAddr::new(ip, HTTP_PORT)));
        }
        text.parse()
            .map(Self::At)
            .map_err(|_| String::from("not an address: write IP:PORT, such as 127.0.0.1:7780, or off"))
    }
}

/// Parses the permissions of a file.
pub(crate) fn mode(text: &str) -> Result<u32, String> {
    let mode = u32::from_str_radix(text, 8).ok().filter(|mode| *mode <= 0o777);
    mode.ok_or_else(|| String::from("not a mode: write three octal digits, such as 660"))
}

/// Parses the addresses of running members, and joins them with commas.
pub(crate) fn at(text: &str) -> Result<String, String> {
    let one = |text: &str| match text.strip_prefix("unix:") {
        Some(path) if !path.is_empty() => Ok(text.to_owned()),
        _ => http_address(text),
    };
    // An empty list becomes one empty address, which is refused.
    Ok(gms_text::addresses(text).join(",").split(',').map(one).collect::<Result<Vec<_>, _>>()?.join(","))
}

/// Parses `HOST:PORT` of a running member's HTTP interface. `https://` in front stays there, and so does a path.
fn http_address(text: &str) -> Result<String, String> {
    let bare = text.strip_prefix("http://").unwrap_or(text).trim_end_matches('/');
    let address = bare.trim_start_matches("https://");
    let port = address
        .split_once('/')
        .map_or(address, |(host, _)| host)
        .rsplit_once(':')
        .filter(|(host, _)| !host.is_empty())
        .and_then(|(_, port)| port.parse::<u16>().ok());
    match port {
        Some(port) if port > 0 => Ok(bare.to_owned()),
        _ => Err(String::from("not an address: write HOST:PORT, such as 127.0.0.1:7780, or unix:PATH")),
    }
}

/// Parses a list of seeds.
pub(super) fn seeds(text: &str) -> Result<String, String> {
    hosts(text, seed)
}

/// The same, but keeps `auto`. Only the member knows whether that is a host.
pub(super) fn seeds_or_auto(text: &str) -> Result<String, String> {
    if text == "auto" { Ok(text.into()) } else { seeds(text) }
}

/// Parses the addresses of lost replicas, and keeps `none`.
pub(super) fn lost_replicas(text: &str) -> Result<String, String> {
    // An unset variable must not vouch for anything.
    if text.trim().is_empty() {
        return Err("it is empty: name the lost replicas' addresses, or write none".into());
    }
    hosts(text, |item| match gms_api::internal::lost_address(item) {
        Err(why) if item != "none" => Err(why.into()),
        _ => Ok(item.into()),
    })
}

/// Parses `--join`: seeds, or hosts behind `any:`.
pub(super) fn join(text: &str) -> Result<String, String> {
    hosts(text, |item| match parse_join(&[item]) {
        Ok(Join::Any(hosts)) => Ok(format!("any:{}", hosts[0])),
        Err(SeedError::NoHost) => Err("names no host: write any:HOST, without a space".into()),
        Err(SeedError::Malformed { why, .. }) if item.starts_with("any:") => {
            Err(format!("{why}: {}", why.cure().unwrap_or("write any:HOST or any:HOST:PORT")))
        }
        Err(SeedError::Malformed { why, .. }) if let Some(cure) = why.cure() => Err(format!("{why}: {cure}")),
        _ => match item.split_once([':', '+']) {
            // Other tools write `dns+HOST` or `dns:HOST`. But `dns:7790` is a host named dns.
            Some(("dns" | "dnssrv", host)) if !host.bytes().all(|it| it.is_ascii_digit()) => Err(format!(
                "stands for several processes, and a seed is one process: for identical replicas, write any:{}",
                excerpt(host.trim_start_matches('/'))
            )),
            _ => seed(item),
        },
    })
}

/// Parses the number of voters. The core refuses 2 for replicas.
pub(super) fn voters(text: &str) -> Result<u8, String> {
    let count =
        text.parse::<u8>().ok().filter(|count| *count <= 2 || (count % 2 == 1 && *count <= VOTERS_MAX));
    count.ok_or_else(|| "choose 1, 3, 5 or 7, or 0 for a member that never votes".into())
}

/// Parses each item of a list with `host`, and joins the results with commas.
fn hosts(text: &str, host: fn(&str) -> Result<String, String>) -> Result<String, String> {
    // Skipping the gaps in "$A,$B,$C" could make a member the only seed of a second cluster.
    let trimmed = text.trim();
    if trimmed.is_empty() || trimmed.split_terminator([',', ';']).any(|part| part.trim().is_empty()) {
        return Err(String::from("an entry is empty: write HOST:PORT there, or remove its separator"));
    }
    let parse = |item: &str| {
        if item != trimmed && item.parse::<u16>().is_ok() {
            return Err(format!("the port {item} has no host: write HOST:PORT"));
        }
        host(item).map_err(|why| format!("{:?} {why}", excerpt(item)))
    };
    Ok(list(text).map(parse).collect::<Result<Vec<_>, _>>()?.join(","))
}
