use super::*;
use crate::config::Config;
use crate::io::Input;
use crate::membership::past::Past;
use crate::model::roles::options::RoleOptions;
use crate::roles::{Cause, JobRecord, MEMBER_ROLES_MAX, Report, Unfit};
use crate::testing::*;

const T: Duration = Duration::from_secs(5);
const MOMENT: Duration = Duration::from_millis(20);
const SESSION: SessionId = SessionId(1);

/// A cluster of one member, whose lease has no end.
struct Server {
    node: Node,
    clients: Clients,
    now: Timestamp,
    updates: BTreeMap<ClaimId, Result<ClaimState, ClaimError>>,
    claims: u64,
}

impl Server {
    fn new() -> Self {
        let now = Timestamp::from_millis(100_000);
        let mut node = Node::new(lone_config(), member(0), Past::default(), 1, now).unwrap();
        node.set_unix_time(now, 1 << 40);
        let mut server = Self { node, clients: Clients::default(), now, updates: BTreeMap::new(), claims: 0 };
        server.run(T * 2);
        server
    }

    fn run(&mut self, span: Duration) {
        let end = self.now + span;
        loop {
            self.node.step(self.now, Input::Timeout);
            self.clients.advance(self.now, &mut self.node);
            self.updates.extend(std::iter::from_fn(|| self.clients.poll_news(self.now, &self.node)));
            while self.node.next_output().is_some() {}
            if self.now == end {
                return;
            }
            let next = self.node.poll_timeout().unwrap().0.min(self.clients.poll_timeout().unwrap_or(end));
            self.now = next.clamp(self.now, end);
        }
    }

    fn open(&mut self, request: ClaimRequest) -> Result<ClaimId, ClaimError> {
        self.claims += 1;
        let id = ClaimId(self.claims);
        self.clients.open(self.now, &mut self.node, id, request).map(|()| id)
    }

    fn apply(&mut self, options: RoleOptions) -> ClaimId {
        let id = self.open(ClaimRequest::role("job").options(options)).unwrap();
        self.run(MOMENT);
        id
    }

    fn report(&mut self, id: ClaimId, unfit: Option<Unfit>) {
        self.clients.report(self.now, &self.node, id, Report { unfit, ..Report::default() }).unwrap();
        self.run(MOMENT);
    }

    fn state(&self, id: ClaimId) -> &ClaimState {
        self.updates[&id].as_ref().unwrap()
    }

    fn job_record(&self, role: &str) -> Option<JobRecord> {
        self.node.view().unwrap().role_mark(role)
    }

    /// Two clients for one role.
    fn rivals() -> (Self, [ClaimId; 2]) {
        Self::with_roles(["job"; 2])
    }

    /// A client for each of these roles.
    fn with_roles(names: [&str; 2]) -> (Self, [ClaimId; 2]) {
        let mut server = Self::new();
        let ids = names.map(|name| server.open(ClaimRequest::role(name)).unwrap());
        server.run(MOMENT);
        (server, ids)
    }

    fn turns(&self, id: ClaimId) -> Vec<(String, Token)> {
        self.updates[&id].as_ref().unwrap().turns.iter().map(|turn| (turn.role.clone(), turn.token)).collect()
    }

    fn renew(&mut self, id: ClaimId, turns: &[(String, Token)]) -> Vec<Option<Duration>> {
        let state = self.clients.renew(self.now, &mut self.node, id, turns).unwrap();
        state.turns.iter().map(|turn| turn.valid_for).collect()
    }

    fn release(&mut self, id: ClaimId, turns: &[(String, Token)]) {
        self.clients.release(&mut self.node, id, turns);
        self.run(MOMENT);
    }

    /// Opens a claim for the member's own process, and takes its offers as the driver does.
    fn own(&mut self, request: ClaimRequest) -> (ClaimId, Vec<(String, Token)>) {
        let id = self.open(request).unwrap();
        self.run(MOMENT);
        self.renew(id, &self.turns(id));
        (id, self.turns(id))
    }

    /// Two claims with an offer each, and an empty session.
    fn with_session() -> (Self, [ClaimId; 2]) {
        let (mut server, ids) = Self::with_roles(["one", "two"]);
        server.clients.open_session(SESSION);
        (server, ids)
    }

    fn renew_all(&mut self, waited: Duration, claims: Vec<(ClaimId, Vec<(String, Token)>)>) -> Renewed {
        let renewal = Renewal { claims, ..Renewal::new(self.now) };
        self.run(waited);
        self.clients.renew_session(self.now, &mut self.node, SESSION, renewal).unwrap()
    }
}

#[test]
//= docs/protocol.md#cl-1
//= docs/protocol.md#cl-6
fn only_the_named_turn_gets_time_or_ends() {
    let (mut server, [one, two]) = Server::rivals();
    let first = server.turns(one);
    assert_eq!(server.renew(one, &[]), [None]);
    assert_eq!(server.renew(two, &first), []);
    assert_eq!(server.renew(one, &first), [Some(T)]);
    server.release(one, &first);
    let second = server.turns(two);
    server.release(two, &second);
    let third = server.turns(one);
    assert!(first < second && second < third);
    server.release(one, &first);
    assert_eq!((server.renew(one, &first), server.turns(one)), (vec![None], third));
}

#[test]
//= docs/protocol.md#cl-2
fn an_expired_turn_stays_expired() {
    let (mut server, [one, _]) = Server::rivals();
    let (turn, sent, mut deadline) = (server.turns(one), server.now, TurnDeadline::default());
    deadline.extend(sent, sent + MOMENT, server.renew(one, &turn)[0].unwrap());
    assert_eq!(deadline.remaining(sent + MOMENT), T - MOMENT);
    deadline.extend(sent + T / 2, sent + T, T);
    assert_eq!(deadline.remaining(sent + T), Duration::ZERO);
    server.run(T);
    assert_eq!(server.renew(one, &turn), []);
    assert_eq!(server.clients.active_turn(server.now, &server.node, "job"), None);
}

#[test]
//= docs/protocol.md#cl-3
//= docs/protocol.md#cl-4
fn a_lost_client_has_its_time_and_more() {
    let (mut server, [one, two]) = Server::rivals();
    server.renew(one, &server.turns(one));
    server.clients.abandon(&mut server.node, one);
    server.run(T);
    server.renew(two, &[]);
    server.run(T / 4 - MOMENT);
    assert_eq!(server.turns(two), []);
    server.run(MOMENT * 2);
    assert_eq!(server.turns(two).len(), 1);
}

#[test]
//= docs/protocol.md#cl-7
//= docs/protocol.md#ro-11
fn silent_clients_leave_nothing_behind() {
    let (mut server, [one, two]) = Server::rivals();
    let others = [ClaimRequest::lock("l"), ClaimRequest::shards("s", 4)].map(|r| server.open(r).unwrap());
    server.run(T / 2);
    assert_eq!((&server.updates[&one], server.turns(two).len()), (&Err(ClaimError::Expired), 1));
    server.run(T);
    assert!(others.iter().all(|id| server.updates[id] == Err(ClaimError::Expired)));
    let Clients { claims, queues, timers, .. } = &server.clients;
    assert!(claims.is_empty() && queues.is_empty() && timers.is_empty());
    assert_eq!(server.node.turns().without_caches(), crate::roles::Turns::default());
    assert_eq!(server.node.view().unwrap().roles(), []);
}

#[test]
//= docs/protocol.md#cl-5
fn the_mark_follows_the_holder() {
    let mut server = Server::new();
    let requests = [ClaimRequest::own_lock("l"), ClaimRequest::lock("l"), ClaimRequest::own_lock("l")];
    for (id, is_client) in requests.map(|r| server.open(r).unwrap()).into_iter().zip([false, true, false]) {
        server.run(MOMENT);
        assert_eq!((server.turns(id).len(), server.node.view().unwrap().is_client_turn("l")), (1, is_client));
        server.release(id, &server.turns(id));
    }
}

#[test]
//= docs/protocol.md#cl-5
fn an_abandoned_locks_turn_goes_to_no_client() {
    let mut server = Server::new();
    let own = server.open(ClaimRequest::own_lock("job")).unwrap();
    let client = server.open(ClaimRequest::role("job").options(RoleOptions::new().priority(-1))).unwrap();
    // The node begins the turn, and the task gives up before the turn is offered.
    for (name, queue) in &mut server.clients.queues {
        queue.request_role(&mut server.node, &server.clients.claims, name);
    }
    while server.node.turn("job").is_none() {
        server.now = server.now + Duration::from_millis(1);
        server.node.step(server.now, Input::Timeout);
    }
    let unmarked = server.node.turn("job").unwrap();
    assert!(!server.node.view().unwrap().is_client_turn("job"));
    server.clients.abandon(&mut server.node, own);
    server.run(MOMENT);
    assert!(server.turns(client)[0].1 > unmarked);
}

#[test]
//= docs/protocol.md#ro-10
fn every_limit_has_its_refusal() {
    let mut server = Server::new();
    server.open(ClaimRequest::shards("s", 4)).unwrap();
    server.run(MOMENT);
    for (request, code) in [
        (ClaimRequest::role(""), "name"),
        (ClaimRequest::shards("x".repeat(60), 1), "name"),
        (ClaimRequest::shards("t", 0), "no_shard_count"),
        (ClaimRequest::shards("s", 5), "shard_count"),
        (ClaimRequest::shards("t", 4_093), "table_full"),
        (ClaimRequest::lock("s"), "taken"),
        (ClaimRequest::lock("l").options(RoleOptions::new().priority(1)), "options"),
        (ClaimRequest::role("r").options(RoleOptions::new().schedule("x".repeat(129))), "options"),
        (ClaimRequest::role("r").options(RoleOptions::new().label("")), "options"),
        (ClaimRequest::lock("s/3"), "taken"),
        (ClaimRequest::role("r").options(RoleOptions::new().address("x".repeat(129))), "address"),
    ] {
        assert_eq!(server.open(request).unwrap_err().code(), code);
    }
    let ids: Vec<_> =
        (1..MEMBER_ROLES_MAX).map(|n| server.open(ClaimRequest::role(format!("r{n}"))).unwrap()).collect();
    assert_eq!(server.open(ClaimRequest::role("r0")), Err(ClaimError::TooManyRoles { limit: 2_048 }));
    server.run(MOMENT);
    assert!(ids.iter().all(|id| server.turns(*id).len() == 1));
    assert!((MEMBER_ROLES_MAX..CLAIMS_MAX).all(|_| server.open(ClaimRequest::role("r1")).is_ok()));
    assert_eq!(server.open(ClaimRequest::role("r1")), Err(ClaimError::TooManyClaims));
}

#[test]
//= docs/protocol.md#ro-14
fn a_client_preempts_after_unbroken_fitness() {
    let (mut server, [holder, _]) = Server::rivals();
    let (turn, better) =
        (server.turns(holder), server.apply(RoleOptions::new().priority(1).preempt_after(T / 2)));
    let asked = [false, true, false].map(|relapses| {
        if relapses {
            server.report(better, Some(Unfit::Pausing));
            server.report(better, None);
        }
        server.renew(holder, &turn);
        server.run(T / 3);
        server.renew(better, &[]);
        server.run(MOMENT);
        server.state(holder).turns[0].handover_asked
    });
    assert_eq!(asked, [false, false, true]);
    server.release(holder, &turn);
    assert_eq!(
        (server.turns(better).len(), server.job_record("job").unwrap().cause),
        (1, Some(Cause::Preempted))
    );
}

#[test]
//= docs/protocol.md#sc-5
//= docs/protocol.md#sc-7
fn a_schedule_holds_until_its_candidates_go() {
    let mut server = Server::new();
    let [daily, hourly] = ["daily", "hourly"].map(|text| server.apply(RoleOptions::new().schedule(text)));
    let bare = server.apply(RoleOptions::new());
    let starts_ms = server.job_record("job").unwrap().since_ms + 6_250;
    server.report(daily, Some(Unfit::Pausing));
    server.release(daily, &server.turns(daily));
    assert_eq!(server.job_record("job").unwrap().cause, Some(Cause::Failed));
    for (id, own) in [(hourly, "hourly"), (bare, "no schedule")] {
        let said = server.state(id).obstacle.as_ref().unwrap().to_string();
        assert!(said.contains("daily") && said.contains(own) && server.turns(id).is_empty(), "{said}");
    }
    server.clients.close(&mut server.node, daily);
    server.run(MOMENT);
    let from_ms = server.state(hourly).turns[0].progress.unwrap().from_ms;
    assert_eq!(from_ms, starts_ms);
}

#[test]
//= docs/protocol.md#sc-7
fn locks_on_a_schedules_name_take_their_turns() {
    let mut server = Server::new();
    let job = server.apply(RoleOptions::new().schedule("daily").priority(1));
    let before = server.state(job).turns[0].progress;
    let locks = [(); 2].map(|()| server.open(ClaimRequest::lock("job")).unwrap());
    server.report(job, Some(Unfit::Pausing));
    server.release(job, &server.turns(job));
    server.report(job, None);
    for lock in locks {
        assert_eq!((server.turns(lock).len(), server.turns(job).len()), (1, 0));
        server.release(lock, &server.turns(lock));
    }
    assert_eq!(server.state(job).turns[0].progress, before);
}

#[test]
//= docs/protocol.md#sc-7
fn a_lock_that_hides_a_schedule_causes_no_further_views() {
    // During the grace period, nobody gets the name.
    let mut server = Server::new();
    server.node = Node::new(lone_config(), member(0), Past::default(), 1, server.now).unwrap();
    let scheduled = ClaimRequest::role("job").options(RoleOptions::new().schedule("daily"));
    for request in [ClaimRequest::role("job"), ClaimRequest::lock("job"), scheduled] {
        server.open(request).unwrap();
    }
    server.run(T / 2);
    assert!(server.node.view().unwrap().number() < 10);
}

#[test]
//= docs/protocol.md#ro-15
fn lost_clients_jobs_stay_within_bounds() {
    let (mut server, [dead, closed]) = Server::with_roles(["dead", "closed"]);
    server.clients.close_dead(&mut server.node, dead);
    server.clients.close(&mut server.node, closed);
    server.run(MOMENT);
    assert_eq!(
        (server.job_record("dead").unwrap().cause, server.job_record("closed")),
        (Some(Cause::ClientLost), None)
    );
    assert!((0..300).all(|n| server.open(ClaimRequest::role(format!("r{n}"))).is_ok()));
    server.run(T);
    assert_eq!((server.node.view().unwrap().job_records().count(), server.job_record("dead")), (256, None));
}

#[test]
fn a_schedule_over_the_limit_waits() {
    let mut server = Server::new();
    let request =
        |n| ClaimRequest::role(format!("{n:064}")).options(RoleOptions::new().schedule("ü".repeat(64)));
    let ids: Vec<_> = (0..=1_024).map(|n| server.open(request(n)).unwrap()).collect();
    server.run(MOMENT);
    let waiting = ids.iter().map(|id| server.state(*id)).filter(|state| state.turns.is_empty());
    let full = ClaimError::from(crate::roles::ScheduleConflict::TooMany);
    assert_eq!(waiting.map(|state| state.obstacle.clone()).collect::<Vec<_>>(), [Some(full)]);
}

#[test]
fn a_joiner_is_starting_only_at_first() {
    let (mut server, mut config) = (Server::new(), Config::new("test"));
    config.seeds = server.node.seeds().clone();
    server.node = Node::new(config, member(1), Past::default(), 1, server.now).unwrap();
    for (wait, obstacle) in [(MOMENT, ClaimError::Starting), (T * 2, ClaimError::NoMajority)] {
        server.run(wait);
        assert_eq!(server.open(ClaimRequest::lock("l").without_waiting()), Err(obstacle));
    }
}

#[test]
//= docs/protocol.md#cl-5
fn an_own_role_has_no_mark_deadline_or_rival() {
    let mut server = Server::new();
    let (id, turn) = server.own(ClaimRequest::own_role("job", None));
    server.run(T * 10);
    assert_eq!((server.turns(id).len(), server.clients.poll_timeout()), (1, None));
    assert_eq!((server.node.turn("job"), &server.node.me().extensions), (Some(turn[0].1), &Vec::new()));
    for rival in
        [ClaimRequest::own_lock("job"), ClaimRequest::role("job"), ClaimRequest::own_role("job", None)]
    {
        assert_eq!(server.open(rival), Err(ClaimError::Taken("job".into())));
    }
    (0..CLAIMS_MAX).for_each(|_| assert!(server.open(ClaimRequest::lock("l")).is_ok()));
}

#[test]
//= docs/protocol.md#ro-15
fn an_own_role_is_judged_by_its_newest_report() {
    let mut server = Server::new();
    let failing = RoleOptions::new().report(Report { failing: true, ..Report::default() });
    let (id, turn) = server.own(ClaimRequest::own_role("job", None).options(failing));
    assert!(server.node.view().unwrap().candidacies("job")[0].1.report.failing);
    server.clients.pass_report(server.now, &mut server.node, id, Report::default()).unwrap();
    server.release(id, &turn);
    assert_eq!(server.job_record("job").unwrap().cause, Some(Cause::Released));
}

#[test]
//= docs/protocol.md#ro-9
fn a_closed_group_wins_no_shard_back() {
    let mut server = Server::new();
    let (id, turns) = server.own(ClaimRequest::own_role("s", Some(2)));
    server.clients.stop_waiting(&mut server.node, id);
    server.clients.release(&mut server.node, id, &turns[..1]);
    // The node acts before the claims advance.
    (0..3).for_each(|_| server.node.step(server.now, Input::Timeout));
    assert_eq!(server.node.me().roles[0].shards.as_ref().unwrap().busy, [0]);
    server.run(MOMENT);
    assert_eq!(server.turns(id), turns[1..]);
}

#[test]
fn a_printed_record_hides_the_key_of_its_secrets() {
    let mut record = member(0);
    record.set_extension(Some(&crate::model::roles::secret::TurnKey([77; 32])));
    assert_ne!(record, member(0));
    assert_eq!(format!("{record:?}"), format!("{:?}", member(0)));
}

#[test]
//= docs/protocol.md#cl-9
fn a_session_renews_taken_turns_and_lets_offers_pass() {
    let (mut server, [one, two]) = Server::with_session();
    let turn = server.turns(one);
    let first = server.renew_all(Duration::ZERO, vec![(one, turn.clone()), (two, Vec::new())]);
    let times = first.claims.iter().map(|(_, state)| state.as_ref().unwrap().turns[0].valid_for);
    assert_eq!(times.collect::<Vec<_>>(), [Some(T), None]);
    let news: Vec<_> = (0..8).flat_map(|_| server.renew_all(T / 4, Vec::new()).claims).collect();
    assert_eq!(news, [(two, Err(ClaimError::Expired))]);
    assert_eq!(server.clients.active_turn(server.now, &server.node, "one"), Some(turn[0].1));
}

#[test]
//= docs/protocol.md#cl-9
fn a_session_counts_from_the_arrival_and_revives_no_turn() {
    let (mut server, [one, _]) = Server::with_session();
    server.renew_all(Duration::ZERO, vec![(one, server.turns(one))]);
    assert_eq!(server.renew_all(T / 4, Vec::new()).valid_for, Some(T));
    server.run(T * 3 / 4);
    assert!(!server.clients.has_news(SESSION));
    assert_eq!(server.renew_all(Duration::ZERO, Vec::new()).claims[0].1.as_ref().unwrap().turns, []);
}

#[test]
fn news_right_after_a_renewal_leaves_other_claims_alone() {
    let (mut server, [one, two]) = Server::with_session();
    server.renew_all(Duration::ZERO, vec![(one, server.turns(one)), (two, server.turns(two))]);
    server.clients.close(&mut server.node, two);
    assert_eq!(server.clients.poll_woken_session(), Some(SESSION));
    let answer = server.renew_all(MOMENT, Vec::new());
    assert_eq!((answer.valid_for, answer.claims), (None, vec![(two, Err(ClaimError::Closed))]));
}

#[test]
//= docs/protocol.md#cl-9
fn a_session_ends_when_another_takes_its_claim() {
    let (mut server, [one, _]) = Server::with_session();
    let (old, now, claims) = (SessionId(0), server.now, vec![(one, server.turns(one))]);
    server.clients.open_session(old);
    let renewal = Renewal { claims: claims.clone(), ..Renewal::new(now) };
    server.clients.renew_session(now, &mut server.node, old, renewal);
    server.renew_all(Duration::ZERO, claims);
    assert_eq!(server.clients.renew_session(now, &mut server.node, old, Renewal::new(now)), None);
    server.clients.close_session(old);
    assert!((0..8).all(|_| server.renew_all(T / 4, Vec::new()).claims.is_empty()));
}
