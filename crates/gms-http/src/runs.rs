//! Collects the results and output of scheduled jobs' runs from the members that have them.
//!
//! Output is too large to replicate. So each member stores the runs of its own host, and sends the others a
//! [`Question`] when a user asks. The HTTP interface's other requests between members use the same channel.
//!
//! A *role* is a job's internal name.

mod definitions;
mod folder;
mod inbound;
mod owners;
mod register;
mod removals;
mod store;
mod unfinished;
mod vacancies;

use std::fmt;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use async_trait::async_trait;
use axum::http::StatusCode;
use gms_api::convert::{Farewell, SMALL_CLUSTER, Vacancies};
use gms_api::{OutputRequest, PastRun, RunOutput, Runs};
use gms_core::member::{Member, MemberId};
use gms_core::roles::label;
use gms_core::view::View;
use gms_core::{AskError, Gms};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::archive::Archive;
use crate::control::Control;
use crate::problem::Problem;
use owners::{Ownership, has_operators};
use register::Register;
pub(crate) use register::{Party, Registration};
pub(crate) use store::Store;
pub(crate) use unfinished::{add_lost, add_missed};

/// How long a host of the job may take to answer.
const ANSWER_MAX: Duration = Duration::from_secs(2);
/// In a small cluster, the other members are asked too: they may have had the job before. An older
/// one without an HTTP interface never answers.
const NON_HOST_ANSWER_MAX: Duration = Duration::from_millis(500);
/// The most members asked for one request. Any client may list runs, so the cost must be bounded.
const ASKED_MAX: usize = 64;
/// The most concurrent lookups of which user a job belongs to.
const CLAIMS_ASKING_MAX: usize = 8;

/// What one member asks another. The answer is JSON too.
#[derive(Serialize, Deserialize)]
#[serde(tag = "ask", rename_all = "snake_case")]
pub(crate) enum Question {
    /// The member's health report, for `gms status`.
    Report,
    /// All reports, from the member that collects them in a large cluster.
    Survey,
    /// Whether the member can open a TCP connection to the one that asks.
    ConnectBack,
    /// An operator at the member `at` has given up a member that had failed.
    Removed {
        member: String,
        at: String,
    },
    /// Which services the member knows to have lost their last instance. The one that asks tells its own first.
    Vacancies {
        vacancies: Vacancies,
        /// Set if the one that asks is about to go.
        farewell: Option<Farewell>,
    },
    Runs {
        role: String,
    },
    Output {
        role: String,
        id: String,
        #[serde(default)]
        from: u64,
        /// Whether the member that asks shows it only to operators. An embedded one has no other way to say so.
        #[serde(default)]
        is_guarded: bool,
    },
    /// The job's commands. The answer is null if the member that asks is not allowed to see them.
    Definitions {
        role: String,
        /// As for `Output`.
        #[serde(default)]
        is_guarded: bool,
    },
    /// Which users these jobs belong to. Each name may come with its owner at the member that asks.
    Owners {
        names: Vec<(String, Option<String>)>,
    },
}

impl Question {
    pub(crate) fn bytes(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("all keys are text")
    }
}

/// Answers other members' requests for health reports.
#[async_trait]
pub(crate) trait Surveyed: Send + Sync {
    /// This member's report. A member whose loop is stuck has none.
    async fn report(&self) -> Option<Vec<u8>>;
    /// This member's last collection of reports, or nothing if that is too old.
    fn share_survey(self: Arc<Self>) -> Vec<u8>;
}

/// A member's access to the runs of the whole cluster.
#[derive(Clone)]
pub struct RunKeeper {
    archive: Archive,
    pub(crate) control: Arc<dyn Control>,
    pub(crate) name: String,
    pub(crate) store: Store,
    /// Whether this member tells its clients apart by user. Only `--operators everyone` turns that off.
    is_guarded: bool,
    /// Which user has asked to run each job here.
    register: Arc<Register>,
    /// Limits the concurrent questions about which user a job belongs to.
    asking: Arc<Semaphore>,
    /// The commands of this host's jobs.
    catalog: definitions::Catalog,
    /// The last test of whether other members can connect to this one.
    inbound: Arc<inbound::LastTest>,
    /// The source of health reports, once there is one.
    pub(crate) surveyed: Arc<OnceLock<Weak<dyn Surveyed>>>,
}

impl RunKeeper {
    pub(crate) fn new(control: Arc<dyn Control>, me: &Member, store: Store) -> Self {
        let (name, asking) = (me.name.clone(), Arc::new(Semaphore::new(CLAIMS_ASKING_MAX)));
        Self {
            archive: Archive::default(),
            control,
            name,
            store,
            is_guarded: me.access().is_none() || has_operators(me),
            register: Arc::default(),
            asking,
            catalog: definitions::Catalog::default(),
            inbound: Arc::default(),
            surveyed: Arc::default(),
        }
    }

    /// Keeps a run of the member's own process, and returns it with its id.
    pub fn keep(&self, role: &str, reported: RunOutput) -> PastRun {
        self.keep_for(&Party::Operator, role, reported)
    }

    pub(crate) fn keep_for(&self, party: &Party, role: &str, reported: RunOutput) -> PastRun {
        let RunOutput { mut run, output, truncated, offset, .. } = reported;
        run.claimant = self.is_guarded.then(|| party.code());
        (run.id, run.member) = (format!("{}-{}-{}", run.slot_ms, run.token, run.attempt), self.name.clone());
        // Rebuild the record, so that our limits also apply to output from a client.
        let written = std::mem::take(&mut run.output_bytes);
        let mut kept = RunOutput::new(run, output.as_bytes());
        (kept.run.output_bytes, kept.truncated) = (written, kept.truncated || truncated);
        kept.offset = offset;
        let run = kept.run.clone();
        self.store.keep(role, kept);
        if let Some(view) = self.control.view().filter(|view| !view.is_restoring_schedules()) {
            self.store.drop_dead(|job| view.is_job(job));
        }
        run
    }

    /// Fetches the newest run that `is_wanted`, if its host answers.
    pub async fn find(&self, role: &str, is_wanted: impl Fn(&PastRun) -> bool) -> Option<RunOutput> {
        let run = self.list(role).await.ok()?.runs.into_iter().find(is_wanted)?;
        self.output(role, &(&run).into()).await.ok()
    }

    /// Answers the other members until `gms` stops. It holds no handle, which would keep the member alive.
    pub fn answer(&self, gms: &Gms) -> impl Future<Output = ()> + use<> {
        let (me, store, mut questions) = (self.name.clone(), self.store.clone(), gms.questions());
        let (register, views, is_guarded) = (Arc::clone(&self.register), gms.watch_view(), self.is_guarded);
        let (archive, catalog, surveyed) =
            (self.archive.clone(), self.catalog.clone(), Arc::clone(&self.surveyed));
        async move {
            while let Some(question) = questions.recv().await {
                let view = views.borrow().clone();
                // Output and commands go only to members that keep them from other users.
                let may_read = !is_guarded
                    || view.is_some_and(|view| view.member(&question.from).is_some_and(has_operators));
                let app = surveyed.get().and_then(Weak::upgrade);
                let answer = match serde_json::from_slice(&question.bytes) {
                    Ok(Question::Report) => {
                        tokio::spawn(async move {
                            let report =
                                if let Some(app) = app { app.report().await } else { Some(Vec::new()) };
                            report.map(|it| question.answer(it))
                        });
                        continue;
                    }
                    Ok(Question::ConnectBack) => {
                        tokio::spawn(inbound::connect_back(views.borrow().clone(), me.clone(), question));
                        continue;
                    }
                    Ok(Question::Survey) => Ok(app.map(Surveyed::share_survey).unwrap_or_default()),
                    Ok(Question::Runs { role }) => serde_json::to_vec(&store.list(&role)),
                    Ok(Question::Output { role, id, from, is_guarded }) => {
                        let kept = store.output(&role, &id, from);
                        let may_read = may_read || is_guarded;
                        serde_json::to_vec(&kept.map(|kept| if may_read { kept } else { withheld(kept) }))
                    }
                    Ok(Question::Definitions { role, is_guarded }) => {
                        serde_json::to_vec(&(may_read || is_guarded).then(|| catalog.of(&role)))
                    }
                    Ok(Question::Owners { names }) => {
                        let answer = |(name, theirs): &(String, Option<String>)| {
                            if let Some(theirs) = theirs.as_deref().and_then(Party::read) {
                                register.hear(name, &theirs);
                            }
                            Ownership::of(&register, &store, name)
                        };
                        serde_json::to_vec(&names.iter().map(answer).collect::<Vec<_>>())
                    }
                    Ok(Question::Removed { member, at }) => {
                        serde_json::to_vec(&removals::hear(&archive, &member, &at))
                    }
                    Ok(Question::Vacancies { vacancies, farewell }) => {
                        serde_json::to_vec(&vacancies::hear(&archive, question.from, &vacancies, farewell))
                    }
                    // A later release asks for something else.
                    Err(_) => continue,
                };
                let _ = question.answer(answer.expect("all keys are text"));
            }
        }
    }

    /// Merges the runs that this member and the others keep of the job `role`.
    pub(crate) async fn list(&self, role: &str) -> Result<Runs, Problem> {
        let (mut all, mut asking) = (Runs::default(), JoinSet::new());
        let view = self.view().await?;
        (all.role, all.runs) = (role.into(), self.store.list(role));
        if let Some(view) = &view {
            let ran_on = view.role_mark(role).and_then(|record| record.ran_on);
            let candidates: Vec<_> =
                view.candidacies(role).into_iter().map(|(member, _)| member.id).collect();
            let mut others = Vec::new();
            for member in view.members().iter().map(|it| &it.member).filter(|it| it.name != self.name) {
                let ran_last = ran_on.as_ref() == Some(&member.name);
                let is_host = ran_last || candidates.contains(&member.id);
                if is_host || view.members().len() <= SMALL_CLUSTER {
                    others.push((!ran_last, member.id, member.name.clone(), is_host));
                }
            }
            // The host of the last run sorts first, so the limit never cuts it off.
            others.sort_unstable();
            for (_, id, name, is_host) in others.into_iter().take(ASKED_MAX) {
                let (keeper, question) = (self.clone(), Question::Runs { role: role.into() });
                let time = if is_host { ANSWER_MAX } else { NON_HOST_ANSWER_MAX };
                asking.spawn(async move {
                    (name, is_host, keeper.ask::<Vec<PastRun>>(id, &question, time).await)
                });
            }
            all.down.extend(ran_on.filter(|name| view.members().iter().all(|it| it.member.name != *name)));
        }
        for (name, is_host, answer) in asking.join_all().await {
            match answer {
                Ok(runs) => all.runs.extend(runs),
                // Only the silence of one of the job's hosts is worth reporting.
                Err(_) => all.silent.extend(is_host.then_some(name)),
            }
        }
        if all.runs.is_empty()
            && view.as_ref().is_some_and(|view| view.role(role).is_none() && view.role_mark(role).is_none())
        {
            let detail = format!("there is no job {}: gms jobs lists the jobs", label(role));
            return Err(Problem::not_found(detail).with_code("unknown_role"));
        }
        unfinished::complete(view.as_deref(), &mut all);
        all.silent.sort_unstable();
        Ok(all)
    }

    pub(crate) async fn output(&self, role: &str, request: &OutputRequest) -> Result<RunOutput, Problem> {
        let OutputRequest { member: name, id, .. } = request;
        let (view, from) = (self.control.view(), request.from.unwrap_or(0));
        let mut kept = if let Some(own) = self.store.output(role, id, from) {
            Some(own)
        } else if *name == self.name {
            None
        } else {
            let member = view.iter().flat_map(|view| view.members()).find(|it| it.member.name == *name);
            let member = member.ok_or_else(|| unreachable(name, AskError::NoSuchMember))?.member.id;
            let question =
                Question::Output { role: role.into(), id: id.clone(), from, is_guarded: self.is_guarded };
            self.ask(member, &question, ANSWER_MAX).await.map_err(|error| unreachable(name, error))?
        };
        kept.iter_mut().for_each(|kept| unfinished::settle(view.as_deref(), role, &mut kept.run));
        kept.ok_or_else(|| {
            let detail = format!("{name} does not keep that run: gms jobs logs lists those there are");
            Problem::not_found(detail).with_code("unknown_run")
        })
    }

    async fn view(&self) -> Result<Option<Arc<View>>, Problem> {
        Ok(timeout(ANSWER_MAX, self.control.status()).await.map_err(|_| Problem::stuck())??.view)
    }

    pub(crate) async fn ask<T: DeserializeOwned>(
        &self,
        id: MemberId,
        question: &Question,
        time: Duration,
    ) -> Result<T, AskError> {
        // An answer that makes no sense is as good as none.
        serde_json::from_slice(&self.control.ask(id, question.bytes(), time).await?)
            .map_err(|_| AskError::TimedOut)
    }
}

/// Replaces the output with a refusal, because the member that asks would show it to all its
/// clients. A member of 0.2.0 understands no other form of refusal.
fn withheld(mut kept: RunOutput) -> RunOutput {
    let name = &kept.run.member;
    kept.output =
        format!("[{name} gives output only to members that keep it from other users: ask on {name}]\n");
    (kept.truncated, kept.offset) = (false, 0);
    kept
}

fn unreachable(name: &str, error: AskError) -> Problem {
    // The name may never have been a member's.
    let status = if matches!(error, AskError::NoSuchMember) {
        StatusCode::NOT_FOUND
    } else {
        StatusCode::GATEWAY_TIMEOUT
    };
    let why = match error {
        AskError::NoSuchMember => "it is down: try again when it is back".into(),
        error => format!("{error}: ask on that member's host"),
    };
    let detail = format!("the output is on {name}, but {why}");
    Problem::new(status, detail).with_code("host_unreachable")
}

impl fmt::Debug for RunKeeper {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Output must not reach a log.
        f.debug_struct("RunKeeper").field("name", &self.name).finish_non_exhaustive()
    }
}
