//! Runs the checks of this host's services, and publishes their results.
//!
//! The member's own check (`--health-cmd`) and each named service's have a thread of their own, so none delays another.
//! One task publishes all results and applies reloads. So the late result of a replaced check never counts.

use std::time::Duration;

use gms_api::convert::HEALTH_TAG;
use gms_core::member::{TAGS_MAX, named_service};
use gms_core::{Builder, CommandError, Gms};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;

use crate::args::services::ServiceSettings;
use crate::args::{HealthArgs, RunArgs};
use crate::daemon::jobs::{Checker, Subject};
use crate::exit::{Failure, no_thread};

/// The pause after the member has refused a result.
const RETRY: Duration = Duration::from_millis(100);

/// Makes each service with a check join as unchecked, so that an untested one gets no traffic. That
/// also keeps a place among the tags.
pub(super) fn add_services(builder: Builder, args: &RunArgs) -> Result<Builder, Failure> {
    let builder = args.services().into_iter().fold(builder, |builder, it| builder.service(it.service));
    let tags = &args.member.tag;
    if args.service.check().is_none() {
        Ok(builder)
    } else if tags.iter().any(|(key, _)| key == HEALTH_TAG) {
        Err(Failure::usage(format!("--tag sets {HEALTH_TAG}, which the health check sets: remove that tag")))
    } else if tags.len() >= TAGS_MAX {
        Err(Failure::usage(format!(
            "--tag leaves no room for the health check's tag: give at most {} tags",
            TAGS_MAX - 1
        )))
    } else if tags.len() + 1 == TAGS_MAX {
        // No room is left to tell a missing result from a failure.
        Ok(builder.tag(HEALTH_TAG, "failing"))
    } else {
        Ok(builder.reports_health())
    }
}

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
    Result { check: u64, passes: bool },
    Reload(Vec<ServiceSettings>, oneshot::Sender<Result<(), String>>),
}

impl Checks {
    pub(super) fn start(gms: &Gms, args: &RunArgs) -> Result<Self, Failure> {
        let (sender, messages) = mpsc::unbounded_channel();
        let mut publisher =
            Publisher { gms: gms.clone(), sender: sender.clone(), running: Vec::new(), started: 0 };
        if let Some((_, health)) = args.service.check() {
            let own = publisher.start(None, health).map_err(no_thread)?;
            publisher.running.extend(own);
        }
        let named = publisher.start_new(&args.services()).map_err(no_thread)?;
        publisher.running.extend(named);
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
    running: Vec<Running>,
    /// How many checks were started, which numbers them.
    started: u64,
}

struct Running {
    number: u64,
    /// `None` for the member's own check.
    settings: Option<ServiceSettings>,
    checker: Checker,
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
        while let Some(message) = messages.recv().await {
            match message {
                Message::Result { check, passes } => self.publish(check, passes).await,
                Message::Reload(services, reply) => drop(reply.send(self.reload(&services).await)),
            }
        }
    }

    async fn publish(&self, check: u64, passes: bool) {
        let Some(running) = self.running.iter().find(|it| it.number == check) else { return };
        loop {
            let published = match &running.settings {
                Some(settings) => self.gms.set_service_health(settings.service.name(), passes).await,
                None => self.gms.set_health(passes).await,
            };
            // A member that is joining or cut off accepts the result for later. A busy one may refuse it.
            if published != Err(CommandError::NotNow) {
                return;
            }
            tokio::time::sleep(RETRY).await;
        }
    }

    async fn reload(&mut self, services: &[ServiceSettings]) -> Result<(), String> {
        // If the member refuses, these end as they are dropped, and the old checks go on.
        let new = self.start_new(services).map_err(|error| no_thread(error).sentence)?;
        let declared = services.iter().map(|it| it.service.clone()).collect();
        self.gms.set_services(declared).await.map_err(|error| error.to_string())?;
        let is_replaced = |it: &mut Running| it.settings.as_ref().is_some_and(|it| !services.contains(it));
        let replaced = Vec::from_iter(self.running.extract_if(.., is_replaced));
        self.running.extend(new);
        for mut old in replaced {
            old.checker.stop().await;
        }
        Ok(())
    }

    /// Starts the checks of those `services` that have none with the same settings.
    fn start_new(&mut self, services: &[ServiceSettings]) -> std::io::Result<Vec<Running>> {
        let mut new = Vec::new();
        for settings in services {
            if self.running.iter().all(|it| it.settings.as_ref() != Some(settings)) {
                new.extend(self.start(Some(settings.clone()), settings.health.clone())?);
            }
        }
        Ok(new)
    }

    fn start(
        &mut self,
        settings: Option<ServiceSettings>,
        health: HealthArgs,
    ) -> std::io::Result<Option<Running>> {
        let Some(command) = health.health_cmd.clone() else { return Ok(None) };
        self.started += 1;
        let number = self.started;
        let sender = self.sender.clone();
        let tell = move |result: Result<(), String>| {
            drop(sender.send(Message::Result { check: number, passes: result.is_ok() }));
        };
        let subject = subject(&self.gms, settings.as_ref().map(|it| it.service.name().to_owned()));
        let checker = Checker::spawn(subject, command, health, tell)?;
        Ok(Some(Running { number, settings, checker }))
    }
}

/// Describes the check of a named `service`, or else that of the member.
fn subject(gms: &Gms, service: Option<String>) -> Subject {
    let checked = service.as_ref().map_or_else(|| "this member".into(), |name| format!("the service {name}"));
    let of_service = service.as_ref().map_or_default(|name| format!(" of {name}"));
    let member = gms.clone();
    Subject {
        name: gms.me().name.clone(),
        is_job: false,
        may_be_down: Box::new(move || drains(&member, service.as_deref())),
        passing: format!("the health check{of_service} passes"),
        failing: format!("{checked} is marked as failing"),
        still_failing: format!("{checked} is still marked as failing"),
    }
}

fn drains(gms: &Gms, service: Option<&str>) -> bool {
    let view = gms.view();
    let Some(me) = view.as_ref().and_then(|view| view.member(&gms.me().id)) else { return false };
    me.drains || service.and_then(|name| named_service(&me.tags, name)).is_some_and(|it| it.drains())
}
