//! The services of a host, which its one member carries.
//!
//! A record has room for one service: the tags `service`, `port` and `gms.health`, and its drain. That is the
//! *short form*. Each further service is *named* in reserved tags, which members of every release pass on:
//!
//! ```text
//! gms.services = web:8080:p- redis:6379:fd worker::u-
//! ```
//!
//! Each word has a name, a port, the check's result and `d` for a drain. The last two have a fixed width, so a
//! result or a drain always fits.
//!
//! Followers never read those tags. They get an *entry*: the record as it would be if its member had only that
//! service, in the short form. So one serving rule covers both forms.

use std::net::SocketAddr;
use std::sync::Arc;

use super::checks::{CheckResult, RESULT_TAGS};
use super::{Member, TAG_VALUE_BYTES_MAX, TAGS_MAX, Tag};

/// Most named services of one member.
pub const SERVICES_MAX: usize = 24;
/// Longest name of a service, in bytes.
const NAME_BYTES_MAX: usize = 32;

/// The tag with the name of a service.
pub const SERVICE_TAG: &str = "service";
const PORT_TAG: &str = "port";
/// The first tag with named services. The next ones end in `.2`, `.3` and so on.
const NAMED_TAG: &str = "gms.services";

/// One of the services on a member's host, for [`Builder::service`](crate::Builder::service).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NamedService {
    pub(crate) name: String,
    pub(crate) port: Option<u16>,
    /// The result of its own checks.
    pub(crate) check: CheckResult,
    /// The result that counts instead, because of the check of its host.
    overruled: Option<CheckResult>,
    pub(crate) drains: bool,
}

/// What the tags `service` and `port` of a member say.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ShortForm {
    /// The name of the service.
    pub name: Option<String>,
    /// Its port, if that is valid.
    pub port: Option<u16>,
}

impl ShortForm {
    /// Reads a member's tags.
    pub fn new(tags: &[Tag]) -> Self {
        Self { name: service_in(tags).filter(|name| !name.is_empty()).map(String::from), port: port_in(tags) }
    }

    /// Whether it has both a name and a port.
    pub const fn is_whole(&self) -> bool {
        self.name.is_some() && self.port.is_some()
    }
}

fn port_in(tags: &[Tag]) -> Option<u16> {
    let (_, port) = tags.iter().rfind(|(key, _)| key == PORT_TAG)?;
    port.parse().ok().filter(|port| *port != 0)
}

/// Why a member can't have a service.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ServiceFault {
    /// The name is empty, too long, or has another sign.
    #[error("a service's name has 1 to 32 ASCII letters, digits, - or _, and begins with a letter or digit")]
    Name,
    /// The port is 0.
    #[error("a service's port is a number from 1 to 65535")]
    Port,
    /// Two services have one name. The tag `service` names one too.
    #[error(
        "two services have the same name, or one has that of the tag `service`: remove one, and note that only a restart or `gms tag remove` drops a tag"
    )]
    Twice,
    /// There are more than [`SERVICES_MAX`].
    #[error("a member has at most 24 services: leave some out")]
    TooMany,
    /// The member has too many tags beside its services.
    #[error(
        "a member has at most 16 tags, and its services take one for every three to ten: leave some tags out"
    )]
    NoRoom,
    /// A tag has a key in which the services travel.
    #[error("the tags that begin with gms.services are reserved: use another key")]
    ReservedTag,
    /// The member has no service of that name.
    #[error("this member has no service of that name")]
    Unknown,
}

impl NamedService {
    /// Creates a service that serves as long as its member does.
    ///
    /// The name has 1 to 32 ASCII letters, digits, `-` or `_`, and begins with a letter or digit.
    pub fn new(name: impl Into<String>) -> Self {
        Self { name: name.into(), port: None, check: CheckResult::Passing, overruled: None, drains: false }
    }

    /// Sets the port, which followers get in the tag `port` and from [`Member::service_addr`].
    #[must_use]
    pub const fn port(mut self, port: u16) -> Self {
        self.port = Some(port);
        self
    }

    /// Keeps the service from serving until you report a pass with
    /// [`Gms::set_service_health`](crate::Gms::set_service_health).
    #[must_use]
    pub const fn reports_health(mut self) -> Self {
        self.check = CheckResult::Unchecked;
        self
    }

    /// Returns the name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Whether this service was drained by itself. A drain of its member does not count.
    pub const fn drains(&self) -> bool {
        self.drains
    }

    /// Checks the name and the port.
    ///
    /// # Errors
    ///
    /// Says which of them is invalid.
    pub fn check(&self) -> Result<(), ServiceFault> {
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
        // A name is an argument of commands, so it must not look like a flag.
        let begins_well = self.name.starts_with(|c: char| c.is_ascii_alphanumeric());
        if !begins_well || self.name.len() > NAME_BYTES_MAX || !self.name.chars().all(is_allowed) {
            return Err(ServiceFault::Name);
        }
        if self.port == Some(0) { Err(ServiceFault::Port) } else { Ok(()) }
    }

    fn word(&self, host: CheckResult) -> String {
        let port = self.port.map_or_default(|port| port.to_string());
        let check = char::from(self.check.letter(host));
        let drain = if self.drains { 'd' } else { '-' };
        format!("{}:{port}:{check}{drain}", self.name)
    }

    /// Another host wrote the word. What this build can't read must not serve.
    fn from_word(word: &str) -> Option<Self> {
        let mut parts = word.split(':');
        let name = parts.next()?.to_owned();
        let port = match parts.next()? {
            "" => None,
            number => Some(number.parse().ok()?),
        };
        let [check, drain] = *parts.next()?.as_bytes().first_chunk()?;
        let (check, counted) = CheckResult::of_letter(check);
        let overruled = (counted != check).then_some(counted);
        let service = Self { name, port, check, overruled, drains: drain != b'-' };
        service.check().is_ok().then_some(service)
    }

    /// Returns the tags of this service's entry, given those of its member.
    pub fn entry_tags(&self, tags: &[Tag]) -> Vec<Tag> {
        let is_of_short_form =
            |key: &str| [SERVICE_TAG, PORT_TAG].contains(&key) || RESULT_TAGS.contains(&key);
        let of_host = tags.iter().filter(|(key, _)| !is_services_tag(key) && !is_of_short_form(key));
        let mut entry = Vec::from_iter(of_host.cloned());
        entry.push((SERVICE_TAG.into(), self.name.clone()));
        entry.extend(self.port.map(|port| (PORT_TAG.into(), port.to_string())));
        entry.extend(self.overruled.unwrap_or(self.check).tags());
        entry
    }

    /// Returns this service's entry, without the member's roles.
    pub fn entry(&self, member: &Member) -> Member {
        // A list of members has an entry for each service, and a member may ask for thousands of roles.
        let host = member.with_requests(Vec::new(), member.extensions.clone());
        Member { tags: self.entry_tags(&member.tags), drains: member.drains || self.drains, ..host }
    }
}

/// Whether named services travel in the tag with this key.
pub fn is_services_tag(key: &str) -> bool {
    key.strip_prefix(NAMED_TAG).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

fn words(tags: &[Tag]) -> impl Iterator<Item = &str> {
    tags.iter().filter(|(key, _)| is_services_tag(key)).flat_map(|(_, value)| value.split(' '))
}

/// Returns the named services in a member's tags.
pub fn named_services(tags: &[Tag]) -> Vec<NamedService> {
    words(tags).filter_map(NamedService::from_word).collect()
}

/// Returns one of them.
pub fn named_service(tags: &[Tag], name: &str) -> Option<NamedService> {
    let has_name = |word: &&str| word.split(':').next() == Some(name);
    words(tags).filter(has_name).find_map(NamedService::from_word)
}

/// Whether a member has this service, in the short form or named.
pub fn has_service(member: &Member, name: &str) -> bool {
    member.tag(SERVICE_TAG) == Some(name) || named_service(&member.tags, name).is_some()
}

/// Returns the name of the service that a pool's tags ask for.
pub fn service_in(pool: &[Tag]) -> Option<&str> {
    pool.iter().rfind(|(key, _)| key == SERVICE_TAG).map(|(_, name)| name.as_str())
}

/// Returns the entry of `member` in the pool with these tags, if it is in that pool.
//= docs/protocol.md#fd-45
pub fn entry_in(member: &Arc<Member>, pool: &[Tag]) -> Option<Arc<Member>> {
    if let Some(service) = service_in(pool).and_then(|name| named_service(&member.tags, name)) {
        let entry = service.entry(member);
        return entry.has_tags(pool).then(|| Arc::new(Member { roles: member.roles.clone(), ..entry }));
    }
    if !member.has_tags(pool) {
        return None;
    }
    let mut entry = Arc::clone(member);
    // With these tags, each change of a named service would wake this pool's followers.
    if words(&member.tags).next().is_some() {
        Arc::make_mut(&mut entry).tags.retain(|(key, _)| !is_services_tag(key));
    }
    Some(entry)
}

/// Returns `tags` with `services` in place of the named services that they have.
//= docs/protocol.md#fd-45
#[cfg_attr(
    not(any(test, feature = "runtime")),
    expect(dead_code, reason = "only the runtime declares services")
)]
pub(crate) fn with_services(tags: &[Tag], services: &[NamedService]) -> Result<Vec<Tag>, ServiceFault> {
    if services.len() > SERVICES_MAX {
        return Err(ServiceFault::TooMany);
    }
    // With the tag `service`, the member's check is that of one service. Without it, it is the host's.
    let has_short_form = ShortForm::new(tags).name.is_some();
    let host = if has_short_form { CheckResult::Passing } else { CheckResult::in_tags(tags) };
    let mut values: Vec<String> = Vec::new();
    for (index, service) in services.iter().enumerate() {
        service.check()?;
        let is_repeated = services[..index].iter().any(|earlier| earlier.name == service.name);
        if is_repeated || service_in(tags) == Some(service.name()) {
            return Err(ServiceFault::Twice);
        }
        let word = service.word(host);
        match values.last_mut().filter(|value| value.len() + 1 + word.len() <= TAG_VALUE_BYTES_MAX) {
            Some(value) => value.extend([" ", &word]),
            None => values.push(word),
        }
    }
    let mut all = Vec::from_iter(tags.iter().filter(|(key, _)| !is_services_tag(key)).cloned());
    if !values.is_empty() && all.len() + values.len() > TAGS_MAX {
        return Err(ServiceFault::NoRoom);
    }
    let keys = std::iter::once(NAMED_TAG.to_owned()).chain((2..).map(|n| format!("{NAMED_TAG}.{n}")));
    all.extend(keys.zip(values));
    Ok(all)
}

/// Returns the tags with which a member starts, given its `own`.
#[cfg(feature = "runtime")]
pub(crate) fn first_tags(own: &[Tag], services: &[NamedService]) -> Result<Vec<Tag>, ServiceFault> {
    if own.iter().any(|(key, _)| is_services_tag(key)) {
        return Err(ServiceFault::ReservedTag);
    }
    // Without room for this tag, a missing first result looks like a failure.
    let needed = Vec::from_iter(own.iter().filter(|(key, _)| key != super::checks::UNCHECKED_TAG).cloned());
    let all = with_services(own, services).ok().filter(|all| all.len() <= TAGS_MAX);
    all.map_or_else(|| with_services(&needed, services), Ok)
}

impl Member {
    /// Returns the address of the service: this member's IP address, with the port in its tag `port`.
    ///
    /// In a [serving list](crate::Gms::watch_serving), that is the port of the service that you asked for.
    pub fn service_addr(&self) -> Option<SocketAddr> {
        Some(SocketAddr::new(self.endpoint.addr.ip(), port_in(&self.tags)?))
    }

    pub(crate) fn has_tags(&self, tags: &[Tag]) -> bool {
        tags.iter().all(|(key, value)| self.tag(key) == Some(value))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::member::{Endpoint, MemberId};

    fn tags(text: &str) -> Vec<Tag> {
        let pairs = text.split(',').filter_map(|tag| tag.split_once('='));
        pairs.map(|(key, value)| (key.into(), value.into())).collect()
    }

    fn member(tags: Vec<Tag>) -> Arc<Member> {
        let endpoint = Endpoint::single("[fd00::1]:7790".parse().unwrap());
        Arc::new(Member { tags, ..Member::new(MemberId::from_bytes([1; 16]), "h1", endpoint) })
    }

    #[test]
    //= docs/protocol.md#fd-45
    fn an_entry_is_the_short_form_of_its_service() {
        let own = "zone=a,service=db,port=5432,gms.health=failing";
        let web = NamedService::new("web").port(8080);
        let worker = NamedService { drains: true, ..NamedService::new("worker").reports_health() };
        let host = member(with_services(&tags(own), &[web, worker]).unwrap());
        assert_eq!(host.tag(NAMED_TAG), Some("web:8080:p- worker::ud"));

        let web = entry_in(&host, &tags("service=web,zone=a")).unwrap();
        assert_eq!(web.tags, tags("zone=a,service=web,port=8080,gms.health=passing"));
        assert_eq!(web.service_addr(), "[fd00::1]:8080".parse().ok());
        assert!(!web.drains);
        let worker = entry_in(&host, &tags("service=worker")).unwrap();
        assert_eq!(worker.tags, tags("zone=a,service=worker,gms.health=failing,gms.unchecked=true"));
        assert!(worker.drains);
        for pool in ["service=db", "zone=a", ""] {
            assert_eq!(entry_in(&host, &tags(pool)).unwrap().tags, tags(own), "{pool}");
        }
        for pool in ["service=we", "service=web,port=5432", "service=db,service=web"] {
            assert_eq!(entry_in(&host, &tags(pool)), None, "{pool}");
        }
    }

    #[test]
    //= docs/protocol.md#fd-45
    fn the_check_of_a_host_counts_for_its_services() {
        let failing = NamedService { check: CheckResult::Failing(None), ..NamedService::new("api") };
        let mut services = vec![NamedService::new("web"), failing];
        for (own, words, result) in [
            (
                "gms.health=failing,gms.unchecked=true",
                "web::w- api::f-",
                "gms.health=failing,gms.unchecked=true",
            ),
            ("gms.health=failing", "web::h- api::f-", "gms.health=failing,gms.cause=host"),
            ("gms.health=failing,service=db", "web::p- api::f-", "gms.health=passing"),
            ("gms.health=failing", "web::h- api::f-", "gms.health=failing,gms.cause=host"),
            ("gms.health=passing", "web::p- api::f-", "gms.health=passing"),
        ] {
            let host = member(with_services(&tags(own), &services).unwrap());
            assert_eq!(host.tag(NAMED_TAG), Some(words));
            assert_eq!(entry_in(&host, &tags("service=web")).unwrap().tags[1..], tags(result));
            services = named_services(&host.tags);
        }
    }

    #[test]
    fn only_the_entry_in_a_pool_copies_the_roles() {
        let web = NamedService::new("web");
        let mut host = member(with_services(&[], std::slice::from_ref(&web)).unwrap());
        Arc::make_mut(&mut host).roles.push(crate::member::RoleRequest::new("backup"));
        assert!(web.entry(&host).roles.is_empty());
        assert_eq!(entry_in(&host, &tags("service=web")).unwrap().roles, host.roles);
    }

    #[test]
    fn the_most_services_fit_beside_eight_tags() {
        let longest = |n| NamedService::new(format!("{n:032}")).port(65535);
        let services = Vec::from_iter((0..=SERVICES_MAX).map(longest));
        let own = |count| Vec::from_iter((0..count).map(|n: u8| (n.to_string(), String::new())));
        let all = with_services(&own(8), &services[1..]).unwrap();
        assert_eq!(named_services(&all), services[1..]);
        assert_eq!(member(all).fault(), None);
        assert_eq!(with_services(&own(9), &services[1..]), Err(ServiceFault::NoRoom));
        assert_eq!(with_services(&[], &services), Err(ServiceFault::TooMany));
    }

    #[test]
    fn bad_services_are_refused() {
        for name in ["", "a b", "a:b", "a,b", "-a", "wéb", &"x".repeat(33)] {
            assert_eq!(with_services(&[], &[NamedService::new(name)]), Err(ServiceFault::Name), "{name}");
        }
        let web = || NamedService::new("web");
        assert_eq!(with_services(&[], &[web().port(0)]), Err(ServiceFault::Port));
        assert_eq!(with_services(&[], &[web(), web()]), Err(ServiceFault::Twice));
        assert_eq!(with_services(&tags("service=web"), &[web()]), Err(ServiceFault::Twice));
    }

    #[test]
    fn what_a_peer_has_garbled_does_not_serve() {
        let read =
            named_services(&tags("gms.services=a:1:x- b:1:p? c:1:p $(d):1:p- e:0:p- f:99999:p- g:1:p-:new"));
        let states = Vec::from_iter(read.iter().map(|it| (it.name(), it.check, it.drains)));
        let expected = [
            ("a", CheckResult::Failing(None), false),
            ("b", CheckResult::Passing, true),
            ("g", CheckResult::Passing, false),
        ];
        assert_eq!(states, expected);
    }
}
