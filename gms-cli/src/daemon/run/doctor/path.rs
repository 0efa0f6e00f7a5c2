//! Checks the network path between this host and its cluster, for `gms doctor`.
//!
//! The doctor has the settings of a cluster member, which may or may not be running. It probes the
//! *seeds*, the addresses in `--join`, with the [`Question`] that a new member sends to find its
//! cluster. Each check adds a [`Finding`] to the report. There are two stages:
//!
//! 1. Probe from the member's IP address, but from an ephemeral port. That finds most faults, and
//!    does not disturb a running member.
//! 2. Test the member's own port, which a firewall may treat differently. The doctor binds that port
//!    if it is free, and otherwise asks the member that runs there.

use std::net::SocketAddr;

use futures_util::future::OptionFuture;
use gms_core::config::Timing;
use gms_core::diagnosis::Advice;
use gms_core::protocol::message::ClusterInfo;
use gms_core::seeds::{SeedList, SeedName};
use gms_core::transport::Transport;
use gms_core::view::View;

use super::advertised::Answers;
use super::ask::{Heard, Question, ask, ask_for_view, is_automatic};
use super::here::Here;
use super::inbound::{Inbound, let_in, unchecked};
use super::member::Running;
use super::seeds::{self, Seed};
use super::{Finding, Grade, cluster, lists, replicas, rights, settings, source, takeover};
use crate::args::RunArgs;
use crate::exit::Failure;

/// Lets the kernel choose a free port.
const EPHEMERAL_PORT: u16 = 0;

/// Runs both stages, and then checks who may command the cluster. Returns the findings in report order.
pub(super) async fn look(args: &RunArgs) -> Result<Vec<Finding>, Failure> {
    look_at_seeds(args, true).await
}

/// The same. If it `may_learn` the cluster's seeds, it starts again with those.
async fn look_at_seeds(args: &RunArgs, may_learn: bool) -> Result<Vec<Finding>, Failure> {
    let mut question = Question::new(&args.cluster_in_messages(), &args.join)
        .map_err(|error| Failure::usage(error.to_string()))?;
    let (mut here, mut seeds) = locate(args).await?;
    let bind_error = here.try_port().await.err();
    let is_port_free = bind_error.is_none();
    let source_finding = source::look(&mut here, &question, &seeds).await?;

    let transport = here.open(EPHEMERAL_PORT).await?;
    let seed_addresses: Vec<_> = seeds.iter().filter_map(Seed::address).collect();
    // One round probes all of these. The answers come in the same order.
    let probed = [seed_addresses.clone(), claimed_addresses(here, &seeds), vec![here.reachable()]].concat();
    let mut heard = ask(&*transport, &question, &probed).await;
    // The witness is the member to ask for the view.
    let witness = cluster::witness(args, &probed, &heard);
    // The last answer is from the member's own port. Of the others, keep only those of the seeds.
    let heard_here = heard.pop().unwrap_or_default();
    heard.truncate(seed_addresses.len());
    let answers = Answers { here, seeds: &seeds, heard: &heard, running: heard_here.info.as_ref() };
    let detour = answers.test_coordinator(&question).await;
    // The cluster's own list may have the wrong address too.
    if may_learn
        && detour.is_none()
        && let Some(as_guest) = with_learned_seeds(args, &question, (&seeds, &heard), witness.as_ref()).await
    {
        let by_join = takeover::look(&*transport, &seed_addresses, &heard).await;
        transport.close().await;
        return Ok(takeover::with_warnings(Box::pin(look_at_seeds(&as_guest, false)).await?, by_join));
    }
    let running = OptionFuture::from(heard_here.info.clone().map(|info| Running::new(here, info))).await;
    question.is_alone = running.as_ref().is_none_or(Running::is_alone);
    let view = witness.as_ref().map(|(at, info)| ask_for_view(&*transport, &question, *at, info));
    let view = OptionFuture::from(view).await.flatten();
    note_seats(&mut seeds, view.as_ref(), running.as_ref());

    let mut findings = vec![here.port(bind_error, &heard_here)];
    findings.extend(source_finding);
    let answers = Answers { here, seeds: &seeds, heard: &heard, running: heard_here.info.as_ref() };
    findings.extend(judge_answers(&answers, &question, view.as_ref()));
    replace_for_short_join(&mut findings, args, witness.is_some()).await;
    lists::add_step(&mut findings, here, &question, (&seeds, &heard)).await;
    findings.extend(match (&witness, &view) {
        (_, Some(view)) => cluster::judge(here, heard_here.info.as_ref(), &seeds, view)?,
        (Some((at, _)), None) => vec![cluster::unseen(*at)],
        (None, None) => Vec::new(),
    });
    if !args.member.members_only {
        findings.extend(takeover::look(&*transport, &seed_addresses, &heard).await);
    }

    // Stage 2. An earlier problem would fail its tests too, and they would blame the port. So in that
    // case, give them no seed and no cluster to test against.
    let has_passed = detour.is_none() && findings.iter().all(|it| it.grade != Grade::Problem);
    let asked = seeds.iter().filter(|seed| seed.address().is_some()).zip(&heard);
    let answering = asked.filter(|(_, heard)| has_passed && heard.info.is_some()).collect();
    let cluster = if has_passed { witness.as_ref().map(|(_, info)| info) } else { None };
    let port = OwnPort { here, question: &question, answering, cluster, view: view.as_ref() };
    if let Some(member) = running {
        let of_member = port.test_running_member(member, &*transport, &seeds).await;
        add_members_findings(&mut findings, of_member, &heard_here);
    } else if is_port_free && !port.answering.is_empty() {
        findings.extend(port.test_free_port().await);
    }
    transport.close().await;
    answers.correct(&mut findings, detour);

    findings.extend(check_rights(args, view.as_ref()).await);
    Ok(findings)
}

/// Puts the findings on the running member, of which the first is its state, right after that on the port.
fn add_members_findings(findings: &mut Vec<Finding>, of_member: Vec<Finding>, heard: &Heard) {
    let is_outside = heard.info.as_ref().is_some_and(|it| it.membership.is_none());
    // A member that is shut out for its settings needs no more voters.
    if is_outside && of_member.first().is_some_and(|it| it.grade == Grade::Problem) {
        findings.retain(|it| it.about != "majority");
    }
    findings.splice(1..1, of_member);
}

/// Each seed has one vote, its seat. Notes whether a member of the view holds it.
fn note_seats(seeds: &mut [Seed], view: Option<&View>, running: Option<&Running<'_>>) {
    for seed in seeds {
        seed.seat = view.and_then(|view| cluster::seat(seed, view, running));
    }
}

fn judge_answers(answers: &Answers<'_>, question: &Question, view: Option<&View>) -> Vec<Finding> {
    let Answers { here, seeds, heard, running } = *answers;
    if seeds.is_empty() {
        vec![seeds::none(running)]
    } else if question.is_from_replica() {
        // With `--join any:`, the addresses are interchangeable replicas instead of fixed seeds.
        replicas::judge(here, question, seeds, heard, running, view)
    } else {
        seeds::judge(here, question, seeds, heard.to_vec())
    }
}

async fn check_rights(args: &RunArgs, view: Option<&View>) -> Vec<Finding> {
    // The probes may get no view, as when the doctor lacks the cluster's key. Then ask over HTTP.
    let members = match view {
        Some(view) => rights::of_view(view),
        None => rights::ask_member(args).await.map(rights::of_answer).unwrap_or_default(),
    };
    Vec::from_iter(rights::judge(args, members))
}

/// Returns the settings with the cluster's seeds, if the member is a non-voter that would learn them from
/// those in `--join` (st-21). It must reach all voters, so those are the hosts to check.
async fn with_learned_seeds(
    args: &RunArgs,
    question: &Question,
    (seeds, heard): (&[Seed], &[Heard]),
    witness: Option<&(SocketAddr, ClusterInfo)>,
) -> Option<RunArgs> {
    let list = &witness?.1.seeds;
    let join: Vec<String> = list.names().iter().map(ToString::to_string).collect();
    let answers = || seeds.iter().filter(|seed| seed.address().is_some()).zip(heard);
    let belongs = |seed: &Seed| {
        let has_list = |heard: &Heard| heard.info.as_ref().is_some_and(|info| info.seeds == *list);
        let is_listed = SeedName::parse(&seed.name).is_ok_and(|name| list.seat(&name).is_some());
        is_listed || answers().any(|(asked, heard)| asked == seed && has_list(heard))
    };
    let has_loopback = |list: &SeedList| list.names().iter().any(SeedName::is_loopback);
    let has_fixed_seeds = !(seeds.is_empty() || question.is_from_replica() || is_automatic(list));
    // One address of a cluster is enough for a member without a vote.
    let is_voter = seeds.iter().any(|seed| seed.is_here);
    let is_convinced = !is_voter || seeds.iter().all(belongs);
    let learns = has_fixed_seeds
        && !list.has_names_of(&question.seeds)
        && (has_loopback(&question.seeds) || !has_loopback(list))
        && matches!(settings::stored_seeds(args), Ok(None))
        && is_convinced;
    let learned = RunArgs { join, ..args.clone() };
    (learns && !lists_itself(&learned).await).then_some(learned)
}

/// Whether `--join` or the stored list may name this member. Otherwise it can found no cluster.
pub(super) async fn may_vote(args: &RunArgs) -> bool {
    let Ok(stored) = settings::with_stored_seeds(args) else { return true };
    lists_itself(args).await || lists_itself(&stored).await
}

/// Replaces the count of the voters with the step for a short `--join`, unless that leads to a cluster.
async fn replace_for_short_join(findings: &mut Vec<Finding>, args: &RunArgs, has_cluster: bool) {
    let Some(Advice { what, next }) = short_join(args).await.filter(|_| !has_cluster) else { return };
    findings.retain(|it| it.about != "majority" && it.about != "seeds");
    // A user who only checks the host may have left --join out.
    let grade = if args.join.is_empty() { Grade::Note } else { Grade::Problem };
    findings.push(Finding::new(grade, "seeds", what, next));
}

/// Says why the member would found no cluster, if it is a voter and its `--join` is too short.
pub(crate) async fn short_join(args: &RunArgs) -> Option<Advice> {
    let advice = settings::short_join(args).await?;
    lists_itself(args).await.then_some(advice)
}

async fn lists_itself(args: &RunArgs) -> bool {
    let Ok((_, seeds)) = locate(args).await else { return true };
    seeds.is_empty() || seeds.iter().any(|seed| seed.is_here)
}

/// Returns the address of each seed that this member claims with `--seat`, but does not listen at.
///
/// The doctor probes these too, because another process there may already hold that seed's vote.
fn claimed_addresses(here: Here<'_>, seeds: &[Seed]) -> Vec<SocketAddr> {
    let own = seeds.iter().filter(|seed| seed.is_here).filter_map(|seed| seed.found.first().copied());
    own.filter(|addr| !here.is_at(*addr)).collect()
}

/// Resolves `--join`. Returns the member's addresses, and the processes to ask.
async fn locate(args: &RunArgs) -> Result<(Here<'_>, Vec<Seed>), Failure> {
    let hosts = replicas::hosts(args);
    let names = hosts.as_ref().unwrap_or(&args.join);
    let found = seeds::look_up(names).await;
    let here = Here::new(args, &found).await?;
    let seeds = seeds::locate_all(here, names, found);
    Ok((here, if hosts.is_some() { replicas::one_per_address(here, seeds) } else { seeds }))
}

/// Stage 2: tests whether what worked from the ephemeral port also works at the member's own port.
struct OwnPort<'a> {
    here: Here<'a>,
    question: &'a Question,
    /// The seeds that answered in stage 1, each with its answer. Empty if that stage found a problem.
    answering: Vec<(&'a Seed, &'a Heard)>,
    /// The answer of a member that reaches a majority. `None` without one, or after a problem in stage 1.
    cluster: Option<&'a ClusterInfo>,
    view: Option<&'a View>,
}

impl OwnPort<'_> {
    /// Checks that the member on this port reaches the seeds, joins, and can be reached by the cluster.
    async fn test_running_member(
        &self,
        mut member: Running<'_>,
        transport: &dyn Transport,
        seeds: &[Seed],
    ) -> Vec<Finding> {
        let answering: Vec<_> = self.answering.iter().map(|(seed, _)| *seed).collect();
        let mut problems = member.broken_links(&answering).await;
        let is_seed_itself = seeds.iter().any(|seed| seed.is_here);
        let is_majority_up = answering.len() + usize::from(is_seed_itself) > seeds.len() / 2;
        // A majority of seeds starts a cluster. Replicas (`--join any:`) wait for `gms bootstrap` instead.
        let can_start = !self.question.is_from_replica() && !answering.is_empty() && is_majority_up;
        let should_join = self.cluster.is_some() || can_start;
        if problems.is_empty() && should_join {
            let timeout = self.view.map(|view| view.timing().member_timeout);
            let timeout = timeout.or_else(|| settings::member_timeout(self.here.args));
            let timeout = timeout.unwrap_or_else(|| Timing::default().member_timeout);
            problems.extend(
                member.await_join((transport, self.question), self.inbound(transport), timeout).await,
            );
        }
        if self.cluster.is_some() {
            problems.extend(member.test_inbound().await);
        }
        [member.state().await, problems].concat()
    }

    /// Binds the free port, repeats the probes from it, and asks the cluster to contact it.
    ///
    /// The member can't start while the doctor has its port. To be quick, this skips the seeds that
    /// were silent in stage 1.
    async fn test_free_port(&self) -> Vec<Finding> {
        let mut at = self.here.advertised;
        // The cluster may still list a dead member here. It must find the port closed to detect that.
        if self.view.is_some_and(|view| view.records().any(|member| member.endpoint.addr == at)) {
            return vec![unchecked(&format!("the cluster lists a member at {at}"), "try again")];
        }
        let Ok(transport) = self.here.open(self.here.bind.port()).await else {
            return vec![unchecked("another process has just taken the port", "try again")];
        };
        if at.port() == EPHEMERAL_PORT {
            at.set_port(transport.endpoint().addr.port());
        }
        let addresses: Vec<_> = self.answering.iter().filter_map(|(seed, _)| seed.address()).collect();
        let mut findings = Vec::new();
        for ((seed, before), now) in
            self.answering.iter().zip(ask(&*transport, self.question, &addresses).await)
        {
            // `small` says that a small datagram was answered. A seed that refuses has stopped meanwhile.
            let has_lost_udp = before.small && !now.small;
            if has_lost_udp && !now.is_refused() {
                let what = format!("its UDP answers arrive at other ports of this host, but not at {at}");
                findings.push(Finding::new(Grade::Problem, seed.about(), what, let_in(at, "UDP")));
            }
        }
        if findings.is_empty() {
            findings.push(match self.inbound(&*transport) {
                Some(inbound) => inbound.test(at).await,
                None => unchecked("no cluster runs yet", "start this member, and run gms doctor again"),
            });
        }
        transport.close().await;
        findings
    }

    /// Prepares the test in which the cluster contacts this host. Returns `None` without a cluster.
    fn inbound<'a>(&'a self, transport: &'a dyn Transport) -> Option<Inbound<'a>> {
        Some(Inbound { args: self.here.args, transport, question: self.question, cluster: self.cluster? })
    }
}
