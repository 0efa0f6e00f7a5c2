//! Collects other members' health reports, a *survey*, for `gms status` and `/metrics`.
//!
//! Some problems, such as a full disk, are known only where they occur. A member takes one survey at a time,
//! and all waiting requests share it. That is enough in a small cluster. In a large one, a thousand scraped
//! members would still overload the voters, which every survey asks. So they fetch the survey from one
//! non-voter, the *collector*, which renews it every few seconds while there is demand. If that fails, a
//! member takes its own survey, and reuses it for scrapes: the larger the cluster, the longer.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use gms_api::convert::{SMALL_CLUSTER, Survey};
use gms_core::event::Status;
use gms_core::member::MemberId;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use super::App;
use crate::problem::Problem;
use crate::runs::{Question, Surveyed};

/// The pause between two surveys. Anyone may ask for status, so it must not cause questions without bound.
const PAUSE: Duration = Duration::from_millis(50);
/// The age at which the collector renews its survey. It hands it out until twice that age.
const RENEW_AFTER: Duration = Duration::from_secs(3);
/// How long the collector may take. It never waits for a survey.
const COLLECTOR_MAX: Duration = Duration::from_millis(200);
/// How long a scrape reuses a survey if there is no collector, for each member of a large cluster.
/// All members together then take at most four surveys a second.
const REUSE_PER_MEMBER: Duration = Duration::from_millis(250);
/// The same for a member's own report, whose cost grows with the cluster.
const REPORT_PER_MEMBER: Duration = Duration::from_millis(2);

/// A member's last survey and its last report.
#[derive(Default)]
pub(crate) struct Surveys {
    /// Held during a survey.
    in_progress: tokio::sync::Mutex<()>,
    /// The last survey, and when it ended.
    last: Mutex<Option<(Instant, Arc<Survey>)>>,
    /// This member's own encoded report, and until when it may be reused.
    report: tokio::sync::Mutex<Option<(Instant, Vec<u8>)>>,
}

impl Surveys {
    fn last(&self) -> Option<(Instant, Arc<Survey>)> {
        self.last.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn younger_than(&self, age: Duration) -> Option<Arc<Survey>> {
        self.last().filter(|(ended, _)| ended.elapsed() < age).map(|(_, survey)| survey)
    }
}

/// How old a survey may be in a large cluster.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Age {
    /// Take a new survey, as for an operator who is about to stop a host.
    New,
    /// Accept the collector's survey, which is a few seconds old.
    Seconds,
    /// Also accept this member's own last survey, unless it is a voter. That suits metrics, because alerts
    /// also read the voters' metrics, which are fresh.
    Minutes,
}

impl App {
    /// Returns the others' reports, and learns from them which services are missing.
    pub(crate) async fn survey(self: &Arc<Self>, age: Age) -> Result<Arc<Survey>, Problem> {
        let survey = self.find_survey(age).await?;
        self.archive.with_services(|catalog, now_ms| catalog.hear(survey.vacancies(), now_ms));
        Ok(survey)
    }

    async fn find_survey(self: &Arc<Self>, age: Age) -> Result<Arc<Survey>, Problem> {
        let status = self.status().await?;
        if age != Age::New && status.members.len() > SMALL_CLUSTER && !status.is_stale() {
            if let Some(collector) = Survey::collector(&status)
                && let Ok(survey) = self.runs.ask(collector, &Question::Survey, COLLECTOR_MAX).await
            {
                return Ok(Arc::new(survey));
            }
            let reused = self.surveys.younger_than(REUSE_PER_MEMBER * status.members.len() as u32);
            // A member without a seat is no voter.
            if let (Age::Minutes, None, Some(survey)) = (age, &status.me.seat, reused) {
                return Ok(survey);
            }
        }
        // In a task, so that a reader who hangs up can't skip the pause.
        tokio::spawn(Arc::clone(self).take_survey(status)).await.map_err(|_| Problem::stuck())
    }

    async fn take_survey(self: Arc<Self>, status: Status) -> Arc<Survey> {
        let (wanted_at, (mut survey, asked)) = (Instant::now(), Survey::start(&status));
        drop(status);
        let _guard = self.surveys.in_progress.lock().await;
        match self.surveys.last() {
            // Another request finished a survey while this one waited for the lock.
            Some((ended, survey)) if ended >= wanted_at => return survey,
            Some((ended, _)) => sleep_until(ended + PAUSE).await,
            None => {}
        }
        let asking = asked.into_iter().map(|(member, time)| Arc::clone(&self).ask_for_report(member, time));
        for (member, reply) in JoinSet::from_iter(asking).join_all().await {
            survey.add(member, reply.as_deref());
        }
        let survey = Arc::new(survey);
        *self.surveys.last.lock().unwrap_or_else(PoisonError::into_inner) =
            Some((Instant::now(), Arc::clone(&survey)));
        survey
    }

    async fn ask_for_report(
        self: Arc<Self>,
        member: MemberId,
        time: Duration,
    ) -> (MemberId, Option<Vec<u8>>) {
        (member, self.control.ask(member, Question::Report.bytes(), time).await.ok())
    }
}

#[async_trait]
impl Surveyed for App {
    async fn report(&self) -> Option<Vec<u8>> {
        let mut last = self.surveys.report.lock().await;
        if last.as_ref().is_none_or(|(until, _)| *until <= Instant::now()) {
            let local = self.local_state().await.ok()?;
            let lasts = REPORT_PER_MEMBER * local.status.members.len() as u32;
            *last = Some((Instant::now() + lasts, local.reply()));
        }
        last.as_ref().map(|(_, reply)| reply.clone())
    }

    fn share_survey(self: Arc<Self>) -> Vec<u8> {
        let survey = self.surveys.younger_than(RENEW_AFTER * 2);
        if self.surveys.younger_than(RENEW_AFTER).is_none() && self.surveys.in_progress.try_lock().is_ok() {
            tokio::spawn(async move { self.survey(Age::New).await.is_ok() });
        }
        // A collector without a majority asks no member. Its survey would make the cluster look healthy.
        let survey = survey.filter(|survey| !survey.is_empty());
        survey.and_then(|survey| serde_json::to_vec(&*survey).ok()).unwrap_or_default()
    }
}
