//! A member that is none, for tests and for the fuzz target `http`.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use gms_core::config::Timing;
use gms_core::event::{
    Lease, MemberRow, MemberStatus, QuorumReport, SeedAnswer, SeedRow, State, Status, StopReason, Warning,
};
use gms_core::evidence::Verdict;
use gms_core::member::{ClusterId, Endpoint, Member, MemberId};
use gms_core::roles::MoveRefusal;
use gms_core::seeds::{RecoveryRefusal, SeedChange, SeedList, SeedName};
use gms_core::view::{Founding, View};
use gms_core::wire::WireVersion;
use gms_core::{MoveError, SeedsError, Stats, Timestamp, Token};
use serde_json::json;

use crate::archive::Archive;
use crate::serve::{App, Control, History, Refused, Writes};

/// What a fake member was asked to do, in words.
pub(crate) type Asked = Arc<Mutex<Vec<String>>>;

/// A member alone in its first view.
pub(crate) fn alone() -> Status {
    let addr = ([127, 0, 0, 1], 7790).into();
    let mut me = Member::new(MemberId::from_bytes([0xab; 16]), "m1", Endpoint::single(addr));
    me.tags = vec![("zone".into(), "a".into())];
    let seed = SeedName::of_address(addr).expect("an address is a name");
    me.seat = Some(seed.clone());
    let founding = Founding {
        cluster: ClusterId::from_bytes([0xcc; 16]),
        cluster_name: "test".into(),
        timing: Timing::default(),
        epoch: 1000,
        seeds: SeedList::new([seed.clone()]).expect("one seed is a list"),
        founder: me.id,
    };
    let view = View::founding(founding, vec![me.clone()]).expect("a founding view");
    let row = MemberRow {
        member: me.clone(),
        joined_in: view.id(),
        status: MemberStatus::Alive,
        silent_for: Duration::ZERO,
        watched_by: None,
        rtt: None,
        loss_in: 0.0,
        loss_out: 0.0,
    };
    Status {
        me,
        state: State::Member,
        view: Some(Arc::new(view)),
        quorum: QuorumReport { seeds_reachable: 1, seeds_needed: 1, seeds_total: 1, unreachable: Vec::new() },
        seeds: vec![SeedRow {
            name: seed,
            member: Some("m1".into()),
            is_reachable: true,
            answer: SeedAnswer::ThisProcess,
        }],
        outdated: Vec::new(),
        rest_left: Duration::ZERO,
        lease: Some(Lease { number: 1, token: Token(1001), until: Timestamp::FAR_FUTURE }),
        connected_for: Timestamp::FAR_FUTURE.since(Timestamp::from_millis(1)),
        timing: Timing::default(),
        members: vec![row],
    }
}

/// A member in some state, with a second one beside it.
struct Fake {
    state: State,
    asked: Asked,
}

impl Fake {
    fn note(&self, what: String) {
        self.asked.lock().expect("nobody panics while it is locked").push(what);
    }
}

#[async_trait]
impl Control for Fake {
    async fn status(&self) -> Result<Status, Refused> {
        let mut status = Status { state: self.state, ..alone() };
        let mut other = status.members[0].clone();
        other.member.name = "m 2".into();
        other.member.id = MemberId::from_bytes([2; 16]);
        status.members.push(other);
        Ok(status)
    }

    async fn warnings(&self) -> Result<Vec<Warning>, Refused> {
        Ok(Vec::new())
    }

    fn stats(&self) -> Stats {
        Stats::default()
    }

    async fn suspect(&self, _: MemberId, reason: String) -> Result<(), Refused> {
        self.note(format!("suspect: {reason}"));
        Ok(())
    }

    async fn check(&self, _: MemberId) -> Result<Verdict, Refused> {
        self.note("check".into());
        Ok(Verdict::Silent)
    }

    async fn remove(&self, _: MemberId, reason: String) -> Result<(), Refused> {
        self.note(format!("remove: {reason}"));
        Err(Refused::NotNow)
    }

    async fn change_seeds(&self, change: SeedChange, confirmed: Vec<SeedName>) -> Result<(), SeedsError> {
        self.note(format!("{change:?} {confirmed:?}"));
        Ok(())
    }

    async fn recover(&self, lost: Vec<SeedName>) -> Result<(), SeedsError> {
        self.note(format!("recover without {lost:?}"));
        Err(SeedsError::Recovery(RecoveryRefusal::NotNeeded))
    }

    async fn set_tags(&self, tags: Vec<(String, String)>) -> Result<(), Refused> {
        self.note(format!("tags {tags:?}"));
        Ok(())
    }

    async fn move_role(&self, role: String, to: MemberId) -> Result<(), MoveError> {
        self.note(format!("{role} to {to}"));
        let known = String::from("roles are: job");
        if role == "x/1" { Ok(()) } else { Err(MoveRefusal::NoSuchRole { role, known }.into()) }
    }

    async fn drain(&self, drains: bool) -> Result<(), Refused> {
        self.note(format!("drain {drains}"));
        Ok(())
    }

    async fn limit_wire_version(&self, newest: Option<WireVersion>) -> Result<(), Refused> {
        self.note(format!("wire version {newest:?}"));
        Ok(())
    }

    async fn leave(&self) -> StopReason {
        self.note("leave".into());
        StopReason::Left
    }
}

/// The HTTP interface of a fake member, and what it is asked to do.
pub(crate) fn app(state: State, writes: Writes) -> (App, Asked) {
    let asked = Asked::default();
    let app = App {
        keys: None,
        control: Box::new(Fake { state, asked: Arc::clone(&asked) }),
        cluster: "test".into(),
        config: json!({ "cluster": "test" }),
        history: History::new(4),
        archive: Archive::new(Vec::new(), None),
        is_local: true,
        http_port: 7780,
        writes,
        identity: None,
    };
    (app, asked)
}
