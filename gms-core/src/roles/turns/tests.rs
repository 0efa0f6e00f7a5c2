use super::*;
use crate::roles::RoleRow;
use crate::roles::testing::tenants;
use crate::testing::*;

/// Gives a role to m1.
fn mine(role: &str) -> RoleChange {
    RoleChange::owner(role, Owner::Member(id(1)))
}

/// m1's turns in the view in which it owns the role, under its first lease.
struct Fixture {
    turns: Turns,
    view: Arc<View>,
    lease: Option<LeaseStatus>,
}

impl Fixture {
    fn new() -> Self {
        let mut turns = Turns::default();
        turns.take("job");
        let view = Arc::new(changed(&view_of(3), |change| change.roles.push(mine("job"))));
        Self { turns, lease: Some(LeaseStatus { token: view.token(), until: at(5_000), number: 1 }), view }
    }

    /// The same after its turn has begun at 1 s, and the turn's token.
    fn working() -> (Self, Token) {
        let mut test = Self::new();
        test.follow(1_000);
        let token = test.view.token();
        (test, token)
    }

    fn install(&mut self, fill: impl FnOnce(&mut Change)) {
        self.view = Arc::new(changed(&self.view, fill));
    }

    /// Installs a view that gives these shards of `tenants` to m1.
    fn gets_shards(&mut self, shards: &[u16]) {
        self.install(|change| change.roles.extend(shards.iter().map(|n| mine(&format!("tenants/{n}")))));
    }

    fn facts(&self) -> TurnFacts<'_> {
        TurnFacts { me: id(1), view: &self.view, lease: self.lease, accepted: None, pending: None }
    }

    fn follow(&mut self, now: u64) -> Vec<Event> {
        let (mut turns, mut events) = (self.turns.clone(), Vec::new());
        turns.follow(at(now), Some(self.facts()), &mut events);
        self.turns = turns;
        events
    }

    fn gives_up(&mut self, token: Token) -> Vec<Event> {
        let mut events = Vec::new();
        self.turns.give_up("job", token, &mut events);
        events
    }

    fn role_requests(&self, now: u64) -> Vec<Token> {
        let impossible = RoleRequest::new("nobody ever said this");
        let requests = self.turns.new_requests(at(now), &self.facts(), &[impossible]).expect("it is news");
        requests.iter().map(|request| request.done).collect()
    }
}

impl Turns {
    /// Returns a copy without what only makes the next pass shorter.
    pub(crate) fn without_caches(&self) -> Self {
        let Self { marked, visited, last_pass, draft, .. } = Self::default();
        Self { marked, visited, last_pass, draft, ..self.clone() }
    }

    /// The requests that are news after a record with those `told`.
    fn new_requests(
        &self,
        now: Timestamp,
        facts: &TurnFacts<'_>,
        told: &[RoleRequest],
    ) -> Option<Vec<RoleRequest>> {
        let told = Member { roles: told.to_vec(), ..member(1) };
        let mut turns = Self { draft: RecordDraft::default(), ..self.clone() };
        turns.next_record(now, facts, &told).map(|record| record.roles)
    }
}

fn acquired(token: Token) -> Event {
    Event::RoleAcquired { role: "job".into(), token }
}

fn lost(token: Token) -> Event {
    Event::RoleLost { role: "job".into(), token }
}

#[test]
//= docs/protocol.md#ro-4
fn a_turn_ends_with_its_lease_and_does_not_come_back() {
    let mut test = Fixture::new();
    let token = test.view.token();
    assert_eq!(test.follow(1_000), [acquired(token)]);
    assert_eq!(test.follow(1_100), []);
    test.lease = test.lease.map(|lease| LeaseStatus { number: 2, ..lease });
    assert_eq!(test.follow(1_200), [lost(token)], "it was without a lease for a moment");
    assert_eq!(test.follow(1_300), []);
    assert_eq!(test.role_requests(1_300), [Token::NONE], "the application may still be at work");
    assert_eq!(test.gives_up(token), []);
    assert_eq!(test.role_requests(1_400), [token]);
    assert_eq!(test.follow(1_400), [], "its token is used");
    test.install(|change| change.roles.push(mine("job")));
    assert_eq!(test.follow(1_500), [acquired(test.view.token())]);
}

#[test]
//= docs/protocol.md#ro-4
fn voting_for_another_owner_ends_a_turn() {
    let (test, token) = Fixture::working();
    let roles = vec![RoleChange::owner("job", Owner::Blocked)];
    let change = Change { roles, ..Change::empty(&test.view, id(0)) };
    let (mut turns, mut events) = (test.turns.clone(), Vec::new());
    turns.follow(at(1_100), Some(TurnFacts { accepted: Some(&change), ..test.facts() }), &mut events);
    assert_eq!(events, [lost(token)]);
}

#[test]
//= docs/protocol.md#ro-5
fn an_application_that_does_not_stop_has_r() {
    let (mut test, token) = Fixture::working();
    test.lease = None;
    assert_eq!(test.follow(2_000), [lost(token)]);
    let r = u64::try_from(test.view.timing().removal_silence().as_millis()).unwrap();
    assert_eq!(test.role_requests(1_999 + r), [Token::NONE]);
    assert_eq!(test.role_requests(2_000 + r), [], "the role goes to somebody else");
    test.gives_up(token);
    assert_eq!(test.role_requests(2_000 + r), [token]);
}

#[test]
//= docs/protocol.md#ro-2
fn work_of_an_earlier_incarnation_keeps_the_next_from_being_a_candidate() {
    let (mut test, token) = Fixture::working();
    let mut events = Vec::new();
    test.turns.follow(at(1_100), None, &mut events);
    assert_eq!(events, [lost(token)]);
    let next = TurnFacts { me: id(2), ..test.facts() };
    assert_eq!(test.turns.new_requests(at(1_200), &next, &[]), None);
    let mut turns = test.turns.clone();
    turns.give_up("job", token, &mut events);
    let request = RoleRequest { done: token, ..RoleRequest::new("job") };
    assert_eq!(turns.new_requests(at(1_200), &next, &[]), Some(vec![request]));
}

#[test]
fn quitting_ends_the_turn() {
    let (mut test, token) = Fixture::working();
    let mut events = Vec::new();
    test.turns.quit("job", &mut events);
    assert_eq!(events, [lost(token)]);
    assert_eq!(test.role_requests(1_100), []);
    assert_eq!(test.follow(1_100), []);
    test.turns.take("job");
    assert_eq!(test.follow(1_200), [], "the view still names it, with the turn that it gave up");
}

#[test]
//= docs/protocol.md#ro-8
fn a_role_that_should_go_elsewhere_is_asked_for_and_goes_on() {
    let (mut test, token) = Fixture::working();
    test.install(|change| change.roles.push(RoleChange::to("job", Some(id(2)))));
    assert_eq!(test.follow(1_100), [Event::HandoverAsked { role: "job".into(), token }]);
    assert_eq!(test.follow(1_200), []);
    assert_eq!(test.turns.current("job"), Some(token));
}

#[test]
//= docs/protocol.md#ro-5
fn a_record_names_only_the_shards_that_were_given_up() {
    let mut test = Fixture::new();
    test.turns = Turns::default();
    test.turns.take_shards("tenants", 100);
    test.gets_shards(&[3, 44, 100]);
    let token = test.view.token();
    assert_eq!(test.follow(1_000).len(), 2, "the group has no shard 100");
    let mut told = vec![tenants(100)];
    let news = |test: &Fixture, told: &[RoleRequest]| test.turns.new_requests(at(1_100), &test.facts(), told);
    assert_eq!(news(&test, &told), None);
    test.turns.give_up("tenants/44", token, &mut Vec::new());
    let requests = news(&test, &told).expect("a shard was given up");
    let shards = requests[0].shards.as_ref().unwrap();
    assert_eq!((requests[0].done, &shards.given_up, &shards.busy), (token, &vec![44], &vec![]));
    told = requests;
    assert_eq!(news(&test, &told), None);
    // Its next turn is not over, whatever the record says of the last.
    test.gets_shards(&[44]);
    assert_eq!(test.follow(1_200).len(), 1);
    assert_eq!(news(&test, &told), None);
    let is_given_up = |role: &RoleRow| {
        let record = Member { roles: told.clone(), ..member(1) };
        record.has_given_up(&role.name, test.view.turn_token(role))
    };
    assert!(test.view.shards("tenants").all(|(shard, role)| is_given_up(role) == (shard == 100)));
}

#[test]
//= docs/protocol.md#ro-9
fn who_takes_no_more_shards_keeps_only_those_it_works_on() {
    let mut test = Fixture::new();
    test.turns = Turns::default();
    test.turns.take_shards("tenants", 4);
    test.gets_shards(&[1, 2]);
    let token = test.view.token();
    assert_eq!(test.follow(1_000).len(), 2);
    test.turns.close_shards("tenants");
    test.turns.give_up("tenants/2", token, &mut Vec::new());
    test.gets_shards(&[3]);
    assert_eq!(test.follow(1_100), [], "a new shard reaches nobody, and the old one goes on");
    let requests =
        test.turns.new_requests(at(1_100), &test.facts(), &[tenants(4)]).expect("it wants no more");
    assert_eq!(requests[0].shards.as_ref().unwrap().busy, [0, 2, 3]);
    test.turns.take_shards("tenants", 4);
    assert_eq!(test.follow(1_200).len(), 1, "it wants them again");
}

#[test]
//= docs/protocol.md#ro-4
fn no_turn_begins_behind_a_withdrawal() {
    // The application quit the role and took it again. The record without the request is still on its way.
    let (test, withdrawal) = (Fixture::new(), member(1));
    let facts = TurnFacts { pending: Some(&withdrawal), ..test.facts() };
    let mut turns = test.turns.clone();
    assert_eq!(
        turns.next_record(at(1_000), &facts, &withdrawal),
        None,
        "a newer record would hide the withdrawal"
    );
    turns.follow(at(1_000), Some(facts), &mut Vec::new());
    assert_eq!(turns.current("job"), None);
}

#[test]
//= docs/protocol.md#cl-5
fn a_client_gets_no_unmarked_turn() {
    let mut test = Fixture::new();
    let kind = RequestKind { is_client: true, is_lock: false };
    test.turns.set_options("job", RequestOptions { kind, ..RequestOptions::default() });
    assert_eq!(test.follow(1_000), []);
    assert_eq!(test.role_requests(1_000), [test.view.token()]);
}

#[test]
//= docs/protocol.md#ro-10
fn new_requests_never_push_an_old_one_out() {
    let mut test = Fixture::new();
    let record = Member {
        version: 1,
        roles: vec![RoleRequest::new("job")],
        ..test.view.member(&id(1)).unwrap().clone()
    };
    test.install(|change| change.updated.push(record.into()));
    (0..3_000).for_each(|n| test.turns.take(&format!("a{n}")));
    let requests = test.turns.new_requests(at(1_000), &test.facts(), &[]).unwrap();
    assert_eq!((requests.len(), requests[2_047].role.as_str()), (2_048, "job"));
}

#[test]
//= docs/protocol.md#ro-2
fn a_token_above_the_views_is_forgotten() {
    let (mut test, elsewhere) = (Fixture::new(), Token(1 << 40));
    let request = RoleRequest { done: elsewhere, ..RoleRequest::new("job") };
    let record = |version, request| Arc::new(Member { version, roles: vec![request], ..member(1) });
    let turn = test.view.token();
    test.turns.roles.get_mut("job").unwrap().done = elsewhere;
    test.install(|change| change.updated.push(record(1, request)));
    assert_eq!(test.follow(1), [], "a proposer may take that record for the end of the turn");
    assert_eq!(test.role_requests(1), [turn]);
    test.install(|change| {
        change.updated.push(record(2, RoleRequest { done: turn, ..RoleRequest::new("job") }))
    });
    test.install(|change| change.roles.push(RoleChange::owner("job", Owner::Free)));
    test.install(|change| change.roles.push(mine("job")));
    assert_eq!(test.follow(2), [acquired(test.view.token())]);
}
