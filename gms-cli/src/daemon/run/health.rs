//! Runs the checks of this host's services, and publishes their results.
//!
//! The member's own check and each named service's have a thread of their own, so none delays another. One task publishes
//! all results, and applies reloads and new tags. So the late result of a replaced check never counts.

mod budget;
mod plan;

use std::io;
use std::net::IpAddr;
use std::time::Duration;

use gms_api::convert::warning;
use gms_core::followers::Service;
use gms_core::member::{CheckResult, RESULT_TAGS, ShortForm, TAGS_MAX, named_service};
use gms_core::{CommandError, Gms, clock};
use gms_http::daemon::Remarks;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinHandle;

use crate::args::RunArgs;
use crate::args::services::ServiceSettings;
use crate::daemon::jobs::{Check, Checker, Port, Subject};
use crate::exit::{Failure, no_thread};

use budget::Budget;
use plan::Plan;
pub(crate) use plan::check_services;
pub(super) use plan::{Wishes, add_services};

const NOT_WATCHED: &str = "port_not_watched";
const NO_ROOM: &str = "the member's tags leave no room for the result";

/// The running checks.
pub(super) struct Checks {
    pub(super) reloader: Reloader,
    stop: oneshot::Sender<()>,
    task: JoinHandle<()>,
}

/// Gives the member other named services.
#[derive(Clone)]
pub(super) struct Reloader(mpsc::UnboundedSender<Message>);

enum Message {
    Result {
        check: u64,
        result: CheckResult,
        report: String,
    },
    /// Why a port can't be watched, or that it can again.
    Unwatched {
        check: u64,
        why: Option<String>,
    },
    Reload(Vec<ServiceSettings>, oneshot::Sender<Result<(), String>>),
}

impl Checks {
    pub(super) fn start(gms: &Gms, args: &RunArgs, remarks: watch::Sender<Remarks>) -> Result<Self, Failure> {
        let (sender, messages) = mpsc::unbounded_channel();
        let mut publisher = Publisher {
            gms: gms.clone(),
            sender: sender.clone(),
            remarks,
            wishes: Wishes::new(args),
            ip: gms.me().endpoint.addr.ip(),
            short_form: ShortForm::new(&args.member.tag),
            running: Vec::new(),
            started: 0,
            budget: Budget::new(clock::now()),
        };
        publisher.running = publisher.start_new().map_err(no_thread)?;
        let (stop, stopped) = oneshot::channel();
        Ok(Self { reloader: Reloader(sender), stop, task: tokio::spawn(publisher.run(messages, stopped)) })
    }

    /// Kills the checks that still run.
    pub(super) async fn stop(self) {
        drop(self.stop);
        let _ = self.task.await;
    }
}

impl Reloader {
    /// Blocks until the member has the `services`. After an error, it still has the old ones.
    pub(super) fn reload(&self, services: Vec<ServiceSettings>) -> Result<(), String> {
        let (reply, result) = oneshot::channel();
        drop(self.0.send(Message::Reload(services, reply)));
        result.blocking_recv().unwrap_or_else(|_| Err(CommandError::Stopped.to_string()))
    }
}

struct Publisher {
    gms: Gms,
    sender: mpsc::UnboundedSender<Message>,
    remarks: watch::Sender<Remarks>,
    wishes: Wishes,
    ip: IpAddr,
    short_form: ShortForm,
    running: Vec<Running>,
    /// How many checks were started, which numbers them.
    started: u64,
    budget: Budget,
}

struct Running {
    number: u64,
    plan: Plan,
    checker: Checker,
    result: CheckResult,
    published: CheckResult,
    /// What its failed check has said.
    report: String,
    /// Why its port can't be watched.
    unwatched: Option<String>,
}

impl Running {
    /// Returns how long its result must wait, if that is not published yet.
    fn wait(&self, budget: &Budget) -> Option<Duration> {
        (self.result != self.published)
            .then(|| budget.wait(clock::now(), self.published == CheckResult::Passing))
    }
}

impl Publisher {
    async fn run(mut self, messages: mpsc::UnboundedReceiver<Message>, stopped: oneshot::Receiver<()>) {
        tokio::select! {
            () = self.follow(messages) => {}
            _ = stopped => {}
        }
        for running in &mut self.running {
            running.checker.stop().await;
        }
    }

    async fn follow(&mut self, mut messages: mpsc::UnboundedReceiver<Message>) {
        let mut views = self.gms.watch_view();
        loop {
            let wait = self.running.iter().filter_map(|it| it.wait(&self.budget)).min();
            // A timer would round up to the next millisecond.
            let due = async {
                if let Some(wait) = wait.filter(|it| !it.is_zero()) {
                    tokio::time::sleep(wait).await;
                }
            };
            // All results that have come go into one view.
            tokio::select! {
                biased;
                Some(message) = messages.recv() => self.handle(message).await,
                () = due, if wait.is_some() => self.publish().await,
                Ok(()) = views.changed() => self.follow_own_record().await,
                else => return,
            }
        }
    }

    async fn handle(&mut self, message: Message) {
        match message {
            Message::Result { check, result, report } => {
                if let Some(running) = self.running.iter_mut().find(|it| it.number == check) {
                    (running.result, running.report) = (result, report);
                }
                self.show_failing();
            }
            Message::Unwatched { check, why } => self.note_unwatched(check, why),
            Message::Reload(services, reply) => drop(reply.send(self.reload(services).await)),
        }
    }

    /// Publishes the results that need not wait.
    async fn publish(&mut self) {
        let is_due = |it: &&mut Running| it.wait(&self.budget).is_some_and(|wait| wait.is_zero());
        let (named, own): (Vec<_>, Vec<_>) =
            self.running.iter_mut().filter(is_due).partition(|it| it.plan.named.is_some());
        self.budget.spend(clock::now());
        // A member that is joining or cut off accepts a result for later. A busy one may refuse it for now.
        let results = Vec::from_iter(named.iter().filter_map(|it| Some((it.plan.named.clone()?, it.result))));
        if !results.is_empty() && self.gms.report_services(results).await != Err(CommandError::NotNow) {
            named.into_iter().for_each(|it| it.published = it.result);
        }
        let Some(own) = own.into_iter().next() else { return };
        let outcome = publish_own(&self.gms, own.result).await;
        if outcome != Err(CommandError::NotNow) {
            own.published = own.result;
        }
        if matches!(outcome, Err(CommandError::Record(_))) {
            let check = own.number;
            self.note_unwatched(check, Some(NO_ROOM.into()));
        }
    }

    /// The member's address may change, and `gms tag` may change the short form.
    async fn follow_own_record(&mut self) {
        let view = self.gms.view();
        let Some(me) = view.as_ref().and_then(|view| view.member(&self.gms.me().id)) else { return };
        let (ip, short_form) = (me.endpoint.addr.ip(), ShortForm::new(&me.tags));
        let mut has_new_room = false;
        if let Some(own) = self.running.iter_mut().find(|it| it.plan.named.is_none()) {
            has_new_room = own.unwatched.as_deref() == Some(NO_ROOM) && me.tags.len() < TAGS_MAX;
            // A new port resets the result, even if the old one is back before a view shows that.
            if Service::of_check(me) == Service::Unchecked {
                own.published = CheckResult::Unchecked;
            }
        }
        if ip == self.ip && short_form == self.short_form && !has_new_room {
            return;
        }
        (self.ip, self.short_form) = (ip, short_form);
        match self.start_new() {
            Ok(new) => self.replace_by(new).await,
            Err(error) => tracing::error!("the checks keep their old address: {}", no_thread(error).sentence),
        }
    }

    async fn reload(&mut self, services: Vec<ServiceSettings>) -> Result<(), String> {
        let old = std::mem::replace(&mut self.wishes.named, services);
        let declare = async {
            // If the member refuses, these end as they are dropped, and the old checks go on.
            let new = self.start_new().map_err(|error| no_thread(error).sentence)?;
            self.gms.set_services(self.wishes.declared()).await.map_err(|error| error.to_string())?;
            Ok(new)
        };
        let declared: Result<_, String> = declare.await;
        let new = declared.inspect_err(|_| self.wishes.named = old)?;
        self.replace_by(new).await;
        Ok(())
    }

    /// Ends the checks that the `new` ones replace, and those without a plan.
    async fn replace_by(&mut self, new: Vec<Running>) {
        let plans = self.wishes.plans(self.ip, &self.short_form);
        let is_old =
            |it: &mut Running| !plans.contains(&it.plan) || new.iter().any(|new| new.plan == it.plan);
        let old = Vec::from_iter(self.running.extract_if(.., is_old));
        self.running.extend(new);
        self.show_failing();
        self.show_unwatched();
        for mut old in old {
            old.checker.stop().await;
            // The short form is gone, and nothing else would take its result back.
            if old.plan.named.is_none() && plans.iter().all(|it| it.named.is_some()) {
                let _ = self.gms.change_tags(Vec::new(), RESULT_TAGS.map(String::from).into()).await;
            }
        }
    }

    /// Starts the checks for new plans. A port that could not be watched gets another try.
    fn start_new(&mut self) -> io::Result<Vec<Running>> {
        let mut plans = self.wishes.plans(self.ip, &self.short_form);
        plans.retain(|plan| self.running.iter().all(|it| it.plan != *plan || it.unwatched.is_some()));
        plans.into_iter().map(|plan| self.start(plan)).collect()
    }

    fn start(&mut self, plan: Plan) -> io::Result<Running> {
        self.started += 1;
        let check = self.started;
        // An edit keeps the verdict, but a result for the old port says nothing about the new one.
        let port_of = |plan: &Plan| plan.address.map(|it| it.port());
        let former =
            self.running.iter().find(|it| it.plan.named == plan.named && port_of(&it.plan) == port_of(&plan));
        let result = former.map_or(CheckResult::Unchecked, |it| it.result);
        let published =
            former.filter(|it| it.unwatched.is_none()).map_or(CheckResult::Unchecked, |it| it.published);
        let sender = self.sender.clone();
        let unwatched = move |why| drop(sender.send(Message::Unwatched { check, why }));
        let watched = plan.address.filter(|_| plan.watches_port);
        let port =
            watched.map(|address| Port::watch(address, plan.health.health_interval, unwatched.clone()));
        let port = port.and_then(|port| port.map_err(|why| unwatched(Some(why))).ok());
        let mut running = Running {
            number: check,
            plan,
            checker: Checker::default(),
            result,
            published,
            report: String::new(),
            unwatched: None,
        };
        let plan = &running.plan;
        if port.is_none() && !plan.health.has_check() {
            return Ok(Running { result: CheckResult::Passing, ..running });
        }
        let sender = self.sender.clone();
        let is_healthy = (result != CheckResult::Unchecked).then_some(result == CheckResult::Passing);
        let what = Check { args: plan.health.clone(), address: plan.address, port };
        running.checker = Checker::spawn(subject(&self.gms, plan), what, is_healthy, move |verdict| {
            let report = verdict.as_ref().err().map_or_default(|it| it.report());
            let result = verdict.map_or_else(|it| CheckResult::Failing(it.closed), |()| CheckResult::Passing);
            drop(sender.send(Message::Result { check, result, report }));
        })?;
        Ok(running)
    }

    fn note_unwatched(&mut self, check: u64, why: Option<String>) {
        let Some(running) = self.running.iter_mut().find(|it| it.number == check) else { return };
        running.unwatched = why;
        self.show_unwatched();
    }

    /// Without a majority, no view shows the results.
    fn show_failing(&self) {
        let failing = self.running.iter().filter(|it| matches!(it.result, CheckResult::Failing(_)));
        let name = |it: &Running| it.plan.service.clone().unwrap_or_else(|| "the host".into());
        let failing = failing.map(|it| (name(it), it.report.clone())).collect();
        self.remarks.send_modify(|remarks| remarks.failing = failing);
    }

    fn show_unwatched(&self) {
        let note = |it: &Running| {
            let service = it.plan.service.as_deref()?;
            let what = format!("The port of {service} can't be watched, because {}.", it.unwatched.as_ref()?);
            let check = if it.plan.health.has_check() {
                ""
            } else {
                "give it a health check, so that its death is noticed; then "
            };
            let mut note = warning(NOT_WATCHED, &what, &format!("{check}set watch_port = false for it"));
            note.about.push(service.into());
            Some(note)
        };
        self.remarks.send_modify(|Remarks { notes, .. }| {
            notes.retain(|it| it.kind != NOT_WATCHED);
            notes.extend(self.running.iter().filter_map(note));
        });
    }
}

/// Publishes the member's own result. If its tags leave no room for the cause, that is left out.
async fn publish_own(gms: &Gms, result: CheckResult) -> Result<(), CommandError> {
    let details = RESULT_TAGS[1..].iter().map(|key| (*key).into()).collect();
    match gms.change_tags(result.tags(), details).await {
        Err(CommandError::Record(_)) => gms.set_health(result == CheckResult::Passing).await,
        outcome => outcome.map(drop),
    }
}

/// Describes a check for the log.
fn subject(gms: &Gms, plan: &Plan) -> Subject {
    let service = plan.named.clone();
    let checked = service.as_ref().map_or_else(|| "this member".into(), |name| format!("the service {name}"));
    let of_service = service.as_ref().map_or_default(|name| format!(" of {name}"));
    let member = gms.clone();
    Subject {
        name: gms.me().name.clone(),
        is_job: false,
        may_be_down: Box::new(move || drains(&member, service.as_deref())),
        passing: if plan.health.has_check() {
            format!("the health check{of_service} passes")
        } else {
            format!("the port{of_service} is open")
        },
        failing: format!("{checked} is marked as failing"),
        still_failing: format!("{checked} is still marked as failing"),
    }
}

fn drains(gms: &Gms, service: Option<&str>) -> bool {
    let view = gms.view();
    let Some(me) = view.as_ref().and_then(|view| view.member(&gms.me().id)) else { return false };
    me.drains || service.and_then(|name| named_service(&me.tags, name)).is_some_and(|it| it.drains())
}
