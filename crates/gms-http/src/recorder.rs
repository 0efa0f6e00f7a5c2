//! Turns a member's events into those of the API, and keeps them for its readers.
//!
//! The core's events name members by id. The recorder adds names, changes to jobs and this host's load. It
//! stores the result in the `backlog`, for live readers, and in the `archive`, for `gms why` and
//! `gms history`.

use std::any::Any;
use std::borrow::Cow;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::thread::JoinHandle;
use std::time::{Duration, SystemTime};

use gms_api::convert::{self, Names, Removals};
use gms_api::{Event, EventKind, Vitals};
use gms_core::diagnosis::JoinCause;
use gms_core::event::{Event as Core, ViewChange};
use gms_core::seeds::Mode;
use gms_core::view::View;
use gms_core::{EventStream, Gms, StampedEvent, clock};
use tokio::sync::oneshot;

use crate::archive::{Archive, Tracker};
use crate::backlog::{self, Backlog, EventReader};
use crate::member_list::MemberList;
use crate::options::Options;
use crate::runs::RunKeeper;

/// Events that a reader can catch up with.
const BACKLOG_EVENTS: usize = 1024;
/// How long the history file may take for the last events.
const FLUSH_MAX: Duration = Duration::from_millis(500);

/// Feeds `/v1/events`, `/v1/history` and `/v1/explain`.
#[derive(Debug)]
pub struct Recorder {
    pub(crate) gms: Gms,
    pub(crate) backlog: Backlog,
    pub(crate) archive: Archive,
    runs: RunKeeper,
    /// Keeps the state of the routes alive in `gms`.
    pub(crate) app: OnceLock<Arc<dyn Any + Send + Sync>>,
    names: Names,
    /// The view of the last event, which the next one is compared with.
    view: Option<Arc<View>>,
    /// Its members, if it is large.
    members: Option<MemberList>,
    /// The last view before a rejoin, until the next view is described.
    former_view: Option<Arc<View>>,
    /// The evidence of the last event, if that was a view.
    removals: Removals,
    absences: Tracker,
    load: LoadMeter,
}

impl Recorder {
    /// Continues the history of `options`.
    pub fn new(gms: &Gms, options: &Options) -> Self {
        let mut names = Names::default();
        gms.view().inspect(|view| names.learn_view(view));
        let origin = backlog::origin(&gms.me().name, getrandom::u64().unwrap_or_else(|_| clock::unix_us()));
        let backlog = Backlog::new(&gms.me().name, BACKLOG_EVENTS, origin);
        gms.view().inspect(|view| backlog.learn_names(view.records().map(|it| it.name.as_str())));
        Self {
            gms: gms.clone(),
            backlog,
            archive: options.archive.clone(),
            runs: RunKeeper::new(Arc::new(gms.clone()), &gms.me(), options.runs.clone())
                .with_archive(options.archive.clone()),
            app: OnceLock::new(),
            names,
            view: None,
            members: None,
            former_view: None,
            removals: Removals::default(),
            absences: Tracker::default(),
            load: LoadMeter::default(),
        }
    }

    /// Returns the keeper of this member's runs.
    pub fn runs(&self) -> RunKeeper {
        self.runs.clone()
    }

    /// Follows the events that are recorded from now on.
    pub fn reader(&self) -> EventReader {
        self.backlog.reader()
    }

    /// Records that the process has started, and returns that event.
    pub fn started(&self, at: SystemTime, http: Option<SocketAddr>, socket: Option<&Path>) -> Event {
        let me = self.gms.me();
        let event = convert::event(at, &me.name, convert::started(&me, http, socket));
        self.archive.remember(&event);
        event
    }

    /// Converts an event, and adds what this process knows about it.
    ///
    /// Pass the result to [`Recorder::record`] before describing the next event. A view's event leaves out two
    /// costly parts, which the recorder keeps until then. `record` adds the members of a large view to the JSON.
    /// The *evidence*, which says why members were removed, is added only for readers that want it: by the
    /// backlog, or by [`Recorder::with_evidence`] for a caller that prints the JSON itself.
    pub fn describe(&mut self, stamped: &StampedEvent) -> Event {
        self.names.learn_event(&stamped.event);
        self.archive.follow_refusals(&stamped.event);
        self.absences.follow(stamped, &self.gms, &self.archive);
        self.removals = Removals::default();
        if let Core::ViewInstalled(change) = &stamped.event {
            self.archive.follow_members(change, &stamped.me);
            self.backlog.learn_names(change.joined.iter().map(|it| it.name.as_str()));
        }
        // This event comes before its view's, and a script may react to it at once.
        if let Core::Joined { view } | Core::Rejoined { view } = &stamped.event {
            self.backlog.learn_names(view.records().map(|it| it.name.as_str()));
        }
        let mut kind = match &stamped.event {
            Core::ViewInstalled(change) => self.describe_view(change),
            other => convert::event_kind(other, &self.names),
        };
        match &mut kind {
            // It has missed views, so the next one has none to be compared with.
            EventKind::Rejoined(_) => self.former_view = self.view.take(),
            EventKind::ViewInstalled { changes, .. } => {
                if let Core::ViewInstalled(change) = &stamped.event {
                    let before = self.view.replace(Arc::clone(&change.view));
                    let former = self.former_view.take();
                    if let Some(former) = &former {
                        changes.gone.retain(|name| !has_followed(name, former, &change.view));
                    }
                    convert::add_departed_services(changes, before.as_deref().or(former.as_deref()));
                    changes.retagged = convert::retagged(before.as_deref(), &change.view);
                    convert::add_drains(changes, before.as_deref(), &change.view);
                    changes.jobs =
                        convert::job_changes(before.as_deref(), change, &convert::stamp(stamped.at));
                }
            }
            EventKind::Waiting { .. } | EventKind::SeedMisfit(_) => self.add_cause(&stamped.event, &mut kind),
            EventKind::MemberSuspected { note, .. } => note.clone_from(&stamped.note),
            EventKind::Paused { vitals, .. }
            | EventKind::Isolated { vitals, .. }
            | EventKind::Excluded { vitals, .. } => *vitals = Some(self.load.read(&self.gms)),
            _ => {}
        }
        convert::event(stamped.at, &stamped.me, kind)
    }

    /// Replaces the advice on a join that fails. The member knows more than its event, such as its own settings.
    fn add_cause(&self, event: &Core, kind: &mut EventKind) {
        let own = self.gms.own_settings();
        match (event, kind) {
            (Core::SeedMisfit { seed, answer }, EventKind::SeedMisfit(row)) => {
                row.advice = Some(gms_core::diagnosis::misfit(seed, answer, &own));
            }
            (
                Core::Waiting { search, refusal },
                EventKind::Waiting { seeds, refusal: text, advice, routine, .. },
            ) => {
                *seeds = convert::seed_replies(search, &own);
                let peers = self.gms.peer_report();
                if peers.clues.is_udp_blocked || peers.advertise_hint.is_some() {
                    *routine = None;
                }
                let Some((cause, why)) = self.gms.why_outside(search, refusal.as_ref()) else {
                    return;
                };
                // The sentence shows a refusal in place of the advice.
                match (text, cause) {
                    (Some(text), JoinCause::Refused(_)) => text.clone_from(&why),
                    (Some(text), _) if routine.is_none() => *text = format!("{text}; {why}"),
                    _ => {}
                }
                *advice = why;
            }
            _ => {}
        }
    }

    fn describe_view(&mut self, change: &ViewChange) -> EventKind {
        let before = self.view.as_deref().zip(self.members.take());
        let kind = convert::brief_view(change);
        // The view is so large that its event lists no members. `record` adds them from this cache.
        if matches!(&kind, EventKind::ViewInstalled { view, .. } if view.members.is_empty()) {
            self.members = Some(MemberList::after(before, change));
        }
        self.removals = Removals::of(change, &self.names);
        kind
    }

    /// Keeps the event that was described last, and sends it to the readers. Returns its JSON.
    pub fn record(&self, event: &Event) -> String {
        let json = self.members.as_ref().and_then(|members| members.complete(event));
        let json = json.unwrap_or_else(|| backlog::json(event));
        if !matches!(event.kind, EventKind::MemberQuiet { .. } | EventKind::MemberHeard { .. }) {
            self.archive.remember_with(event, &self.removals);
        }
        self.backlog.push_json(event, &json, self.removals.clone());
        json
    }

    /// Adds the field `removals` to the JSON that was recorded last, if that event has any.
    pub fn with_evidence<'a>(&self, json: &'a str) -> Cow<'a, str> {
        self.removals.fill_json(json)
    }

    /// Ends the readers' streams, and waits for the history file.
    pub fn close(&self, timeout: Duration) {
        self.backlog.close();
        self.archive.flush(timeout);
        self.runs.store.flush(timeout);
    }

    /// Records on a thread, until the member stops or the sender is dropped.
    pub(crate) fn spawn(
        mut self,
        events: EventStream,
        http: Option<SocketAddr>,
    ) -> std::io::Result<(oneshot::Sender<()>, JoinHandle<()>)> {
        let mut events = events.peek_quiet();
        let (stop_on_drop, mut stopped) = oneshot::channel();
        let mut start = Some(clock::wall());
        let answer = self.runs.answer(&self.gms);
        let work = async move {
            tokio::spawn(answer);
            tokio::spawn(self.runs().compare_owners());
            tokio::spawn(self.runs().learn_vacancies(self.gms.watch_view()));
            while let Some(stamped) = tokio::select! {
                biased;
                next = events.next_stamped() => next,
                _ = &mut stopped => None,
            } {
                // A member alone has joined before this call, and must not seem to join before its start.
                if let Some(start) = start.take() {
                    self.started(start.min(stamped.at - Duration::from_micros(1)), http, None);
                }
                let event = self.describe(&stamped);
                self.record(&event);
            }
            self.close(FLUSH_MAX);
        };
        Ok((stop_on_drop, crate::thread::spawn("gms-recorder", Box::pin(work))?))
    }
}

/// Whether a replica is in both views at one address. Replicas take new ids whenever they change
/// clusters, but the API's events go by names, so such a member is not gone.
fn has_followed(name: &str, former: &View, view: &View) -> bool {
    let [old, new] = [former, view].map(|view| view.by_name(name).map(|it| it.endpoint.addr));
    view.seeds().mode() == Mode::Automatic && new.is_some() && old == new
}

/// Measures the load on this process and its machine.
#[derive(Debug, Default)]
struct LoadMeter {
    /// How many datagrams the receive buffer had dropped at the last reading.
    overflows: u64,
}

impl LoadMeter {
    fn read(&mut self, gms: &Gms) -> Vitals {
        let overflows = gms.stats().transport.receive_overflows;
        let mut vitals = Vitals::default();
        vitals.cpu_pressure = cpu_pressure();
        vitals.datagrams_lost = overflows.saturating_sub(std::mem::replace(&mut self.overflows, overflows));
        vitals
    }
}

/// The share of the last ten seconds in which somebody waited for a CPU, where the system tells.
fn cpu_pressure() -> Option<f64> {
    share(&std::fs::read_to_string("/proc/pressure/cpu").ok()?)
}

fn share(pressure: &str) -> Option<f64> {
    let some = pressure.lines().find_map(|line| line.strip_prefix("some "))?;
    let percent: f64 = some.split(' ').find_map(|field| field.strip_prefix("avg10="))?.parse().ok()?;
    // From percent to a fraction with four decimals.
    Some((percent * 100.0).round() / 1e4)
}

#[cfg(test)]
mod tests {
    use super::share;

    #[test]
    fn the_pressure_is_a_share() {
        let text = "some avg10=12.34 avg60=1.00 avg300=0.10 total=9\nfull avg10=0.00 avg60=0.00 avg300=0.00 total=0\n";
        assert_eq!(share(text), Some(0.1234));
        assert_eq!(share(""), None);
    }
}
