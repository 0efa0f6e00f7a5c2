//! Finds out which user a job's name belongs to across the cluster, so that no other user can take the job.
//!
//! Here the *owner* is that user (a [`Party`]), and a *claim* is a client's request to run the job. The
//! replicated state names no users, so the members ask each other. The owner is the highest-ranking party
//! with a claim, or else the party of the job's newest run. What a member's own process asks for is an operator's.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use axum::http::StatusCode;
use futures_util::future::join_all;
use gms_core::ClaimError;
use gms_core::event::State;
use gms_core::member::{Access, Member, MemberId};
use gms_core::roles::{JobRecord, label};
use gms_core::view::View;
use serde::{Deserialize, Serialize};

use super::register::{Party, Registration, key};
use super::{ASKED_MAX, Question, RunKeeper};
use crate::problem::Problem;

/// Clients wait a few seconds for a claim, and there may be two rounds of questions.
const ANSWER_MAX: Duration = Duration::from_secs(1);
/// How soon a member notices that another has begun to ask for one of its names.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// The most names in one request to another member. They fit even at their maximum length.
const NAMES_AT_ONCE: usize = 256;

/// What one member knows of a name's owner, as [codes](Party::code).
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Ownership {
    /// Who claims it there.
    claims: Option<String>,
    /// The token and the claimant of the newest run that it keeps.
    ran: Option<(u64, String)>,
}

pub(super) fn has_operators(member: &Member) -> bool {
    member.access() == Some(Access::Operators)
}

impl RunKeeper {
    /// Counts a role of the member's own process as an operator's, until the result is dropped.
    pub fn own_role(&self, name: &str) -> impl Send + use<> {
        self.register.add(name, false, Party::Operator, None).ok()
    }

    /// Registers a claim, unless its name is another party's job.
    pub(crate) async fn admit(
        &self,
        name: &str,
        is_lock: bool,
        party: Party,
        pid: Option<i32>,
    ) -> Result<Registration, Problem> {
        // Ask other members about a lock only if a job has the same name, which is rare.
        let is_plain_lock = || is_lock && !self.control.view().is_some_and(|view| view.is_job(name));
        if party != Party::Operator
            && !is_plain_lock()
            && let Some(owner) = self.owner(name).await?.filter(|owner| party.yields_to(owner))
        {
            return Err(foreign_job_error(name, &owner));
        }
        self.register.add(name, is_lock, party, pid).map_err(|owner| foreign_job_error(name, &owner))
    }

    /// Lets a client that is no operator add a run only to its own job.
    pub(crate) async fn check_keeper(&self, name: &str, party: &Party, token: u64) -> Result<(), Problem> {
        let refuse = |detail| Err(Problem::new(StatusCode::FORBIDDEN, detail).with_code("foreign_job"));
        match self.owner(name).await? {
            Some(owner) if owner != *party => Err(foreign_job_error(name, &owner)),
            None => refuse(format!("only a candidate for {} may add a run: claim it first", label(name))),
            // A run with a fencing token from the future would count as the newest, and hide the real one.
            Some(_) if self.control.view().is_some_and(|view| token > view.token().0) => {
                refuse(format!("no turn has had the token {token}: send that of the run's turn"))
            }
            Some(_) => Ok(()),
        }
    }

    /// Whether this process of `party` is a candidate for the job.
    pub(crate) fn has_candidate(&self, name: &str, party: &Party, pid: i32) -> bool {
        self.register.has_candidate(name, party, pid)
    }

    /// Who claims the job, or else who had its newest run.
    async fn owner(&self, name: &str) -> Result<Option<Party>, Problem> {
        if let Some(owner) = self.register.owner(name) {
            return Ok(Some(owner));
        }
        // Refuse while the others can't be asked: an unchecked claim could win the job once contact returns.
        let view = match (self.control.state(), self.control.view()) {
            (State::Member | State::Resting | State::Leaving, Some(view)) => view,
            (State::Joining, _) => return Err(ClaimError::Starting.into()),
            _ => return Err(ClaimError::NoMajority.into()),
        };
        if view.records().flat_map(Member::own_roles).any(|role| key(role) == key(name)) {
            return Ok(Some(Party::Operator));
        }
        // First round: ask the members that want to run the job for their live claims.
        let wants_job = |member: &&Member| member.roles.iter().any(|request| key(&request.role) == key(name));
        let (hosts, mut others): (Vec<_>, Vec<_>) = self.peers(&view).partition(wants_job);
        let mut answers = self.ask_about(name, &hosts).await;
        let claims = answers.iter().flatten().filter_map(|it| Party::read(it.claims.as_ref()?));
        if let Some(owner) = claims.max_by_key(Party::rank) {
            return Ok(Some(owner));
        }
        // No claim was found. Keep the failures: a silent member may have one, so the result must be an error.
        answers.retain(Result::is_err);
        // `gms jobs forget` drops the job's replicated state, and so frees the name although its runs are
        // kept.
        let has_run =
            |record: &JobRecord| record.progress.is_some_and(|it| it.last.is_some() || it.running.is_some());
        let ran = view.job_records().find(|(job, record)| key(job) == key(name) && has_run(record));
        if let Some((job, record)) = ran {
            // Second round: ask for the newest run, starting with the host that had it.
            others.extend(hosts);
            others.sort_by_key(|member| record.ran_on.as_ref() != Some(&member.name));
            answers.extend(self.ask_about(job, &others).await);
            answers.push(Ok(Ownership::of(&self.register, &self.store, job)));
        }
        let answers: Vec<_> = answers.into_iter().collect::<Result<_, _>>()?;
        // Fencing tokens only grow, so the highest marks the newest run.
        Ok(answers.into_iter().filter_map(|it| it.ran).max().and_then(|(_, code)| Party::read(&code)))
    }

    /// The other members that identify their clients.
    fn peers<'a>(&self, view: &'a View) -> impl Iterator<Item = &'a Member> {
        // An embedded member does not say whether it serves the API, and may not answer if it does not.
        let is_embedded_api = |member: &Member| member.access().is_none() && member.has_clients();
        let others = view.records().filter(|member| member.name != self.name);
        others.filter(move |member| has_operators(member) || is_embedded_api(member))
    }

    async fn ask_about(&self, name: &str, members: &[&Member]) -> Vec<Result<Ownership, Problem>> {
        // A flood of claims must not fill the other members' queues of questions.
        let _permit = self.asking.acquire().await;
        let question = Question::Owners { names: vec![(name.into(), None)] };
        let ask = async |member: &Member| {
            let answer = self.ask::<Vec<Ownership>>(member.id, &question, ANSWER_MAX).await;
            answer.ok().and_then(|mut all| all.pop()).ok_or_else(|| {
                let detail = format!("{} has not said whose job {} is: try again", member.name, label(name));
                Problem::unavailable(detail).with_code("undecided")
            })
        };
        let asking: Vec<_> = members.iter().take(ASKED_MAX).map(|member| ask(member)).collect();
        join_all(asking).await
    }

    /// Tells the members that ask for the same names who owns them here, and hears the same from them.
    ///
    /// This ends the claims that came before their job did. It never returns, and keeps the member alive.
    pub async fn compare_owners(self) {
        // The token of the last view for which all members have answered.
        let mut compared = None;
        loop {
            self.register.occupied().await;
            if tokio::time::timeout(LOOK_EVERY, self.register.news.notified()).await.is_ok() {
                compared = None;
            }
            let Some(view) = self.control.view().filter(|view| Some(view.token()) != compared) else {
                continue;
            };
            for role in view.records().flat_map(Member::own_roles) {
                self.register.hear(role, &Party::Operator);
            }
            let mut asking = BTreeMap::<_, BTreeSet<_>>::new();
            for member in self.peers(&view) {
                for request in &member.roles {
                    asking.entry(key(&request.role)).or_default().insert(member.id);
                }
            }
            let untold = self.register.untold(&asking);
            let telling: Vec<_> =
                untold.into_iter().map(|(member, names)| self.tell(member, names)).collect();
            let all_answered = join_all(telling).await.iter().all(Option::is_some);
            compared = all_answered.then(|| view.token());
        }
    }

    /// Exchanges the owners of these names with one member. Returns `None` if it does not answer.
    async fn tell(&self, member: MemberId, names: Vec<(String, Party)>) -> Option<()> {
        for some in names.chunks(NAMES_AT_ONCE) {
            let names = some.iter().map(|(name, owner)| (name.clone(), Some(owner.code()))).collect();
            let answers: Vec<Ownership> =
                self.ask(member, &Question::Owners { names }, ANSWER_MAX).await.ok()?;
            for ((name, owner), theirs) in some.iter().zip(answers) {
                self.register.note_told(name, owner, member);
                if let Some(theirs) = theirs.claims.as_deref().and_then(Party::read) {
                    self.register.hear(name, &theirs);
                }
            }
        }
        Some(())
    }
}

impl Ownership {
    pub(super) fn of(register: &super::Register, store: &super::Store, name: &str) -> Self {
        let newest = store.list(name).into_iter().max_by_key(|run| run.token);
        Self {
            claims: register.owner(name).map(|owner| owner.code()),
            ran: newest.and_then(|run| Some((run.token, run.claimant?))),
        }
    }
}

fn foreign_job_error(name: &str, owner: &Party) -> Problem {
    let name = label(name);
    let next = match owner {
        Party::Operator => "claim it as an operator",
        _ => "claim it as that user",
    };
    let detail = format!(
        "{name} is the job of {owner}: choose another name, or {next}; to give the job to another user, stop it \
         on all hosts and run gms jobs forget"
    );
    Problem::new(StatusCode::FORBIDDEN, detail).with_code("foreign_job")
}
