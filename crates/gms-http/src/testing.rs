//! A fake member that records its commands, for tests and for the fuzz target `http`.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use gms_api::testing::{alone, sample};
use gms_core::event::{State, Status, StopReason, Warning};
use gms_core::evidence::Verdict;
use gms_core::member::MemberId;
use gms_core::roles::{ClaimRequest, ClaimState, MoveRefusal, Order, Progress};
use gms_core::seeds::{RecoveryRefusal, SeedChange, SeedChangeRefusal, SeedList, SeedName, SeedProgress};
use gms_core::wire::WireVersion;
use gms_core::{
    AskError, ClaimError, ClientClaim, CommandError, Drains, ForgetError, MoveError, OrderError, SeedsError,
    Stats, Token,
};
use serde_json::json;

use crate::app::{App, Extras, Surveys};
use crate::archive::Archive;
use crate::backlog::Backlog;
use crate::claims::{Claims, Proofs};
use crate::control::Control;
use crate::lookups::Lookups;
use crate::runs::{RunKeeper, Store};

/// What a fake member was asked to do, in words.
pub(crate) type Asked = Arc<Mutex<Vec<String>>>;

/// Some event.
pub(crate) fn paused(for_ms: u64) -> gms_api::Event {
    sample(json!({ "event": "paused", "for_ms": for_ms }))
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
    async fn pool_status(&self, service: String) -> Result<Status, CommandError> {
        let mut status = self.status().await?;
        let me = status.me.id;
        status
            .members
            .retain(|row| row.member.id == me || gms_core::member::has_service(&row.member, &service));
        Ok(status)
    }

    async fn status(&self) -> Result<Status, CommandError> {
        let mut status = Status { state: self.state, ..alone() };
        let mut other = status.members[0].clone();
        other.member.name = "m 2".into();
        other.member.id = MemberId::from_bytes([2; 16]);
        status.members.push(other);
        Ok(status)
    }

    async fn warnings(&self) -> Result<Vec<Warning>, CommandError> {
        Ok(Vec::new())
    }

    fn view(&self) -> Option<Arc<gms_core::view::View>> {
        alone().view
    }

    fn state(&self) -> State {
        self.state
    }

    fn stats(&self) -> Stats {
        Stats::default()
    }

    async fn suspect(&self, _: MemberId, reason: String) -> Result<(), CommandError> {
        self.note(format!("suspect: {reason}"));
        Ok(())
    }

    async fn check(&self, _: MemberId) -> Result<Verdict, CommandError> {
        self.note("check".into());
        Ok(Verdict::Silent)
    }

    async fn remove(&self, _: MemberId, reason: String) -> Result<(), CommandError> {
        self.note(format!("remove: {reason}"));
        Err(CommandError::NotNow)
    }

    async fn change_seeds(&self, change: SeedChange, confirmed: Vec<SeedName>) -> Result<(), SeedsError> {
        self.note(format!("{change:?} {confirmed:?}"));
        Ok(())
    }

    async fn step_seeds(&self, seeds: &SeedList, confirmed: &[SeedName]) -> Result<SeedProgress, SeedsError> {
        self.note(format!("towards {seeds} {confirmed:?}"));
        Ok(SeedProgress::Waiting(SeedChangeRefusal::Absent(seeds.names().to_vec())))
    }

    async fn recover(&self, lost: Vec<SeedName>) -> Result<(), SeedsError> {
        self.note(format!("recover without {lost:?}"));
        Err(SeedsError::Recovery(RecoveryRefusal::NotNeeded))
    }

    async fn change_tags(
        &self,
        set: Vec<(String, String)>,
        remove: Vec<String>,
    ) -> Result<Vec<(String, String)>, CommandError> {
        self.note(format!("tags {set:?} without {remove:?}"));
        Ok(set)
    }

    async fn move_role(&self, role: String, to: MemberId) -> Result<(), MoveError> {
        self.note(format!("{role} to {to}"));
        let known = String::from("roles are: job");
        if role == "x/1" { Ok(()) } else { Err(MoveRefusal::NoSuchRole { role, known }.into()) }
    }

    async fn forget_standbys(&self, role: String) -> Result<(), ForgetError> {
        self.note(format!("forget the standbys of {role}"));
        Ok(())
    }

    async fn forget_role(&self, role: String) -> Result<(), ForgetError> {
        self.note(format!("forget {role}"));
        Ok(())
    }

    async fn order(&self, role: String, order: Order) -> Result<Progress, OrderError> {
        self.note(format!("{order:?} {role}"));
        Ok(Progress::default())
    }

    async fn drain(&self, service: Option<String>, drains: bool) -> Result<Drains, CommandError> {
        self.note(format!("drain {drains}{}", service.map_or_default(|name| format!(" {name}"))));
        Ok(Drains::default())
    }

    async fn limit_wire_version(&self, newest: Option<WireVersion>) -> Result<(), CommandError> {
        self.note(format!("wire version {newest:?}"));
        Ok(())
    }

    async fn claim(&self, _: ClaimRequest) -> Result<ClientClaim, ClaimError> {
        Err(ClaimError::NoMajority)
    }

    async fn claim_and_renew(
        &self,
        _: ClaimRequest,
        _: Duration,
    ) -> Result<(ClientClaim, ClaimState), ClaimError> {
        Err(ClaimError::NoMajority)
    }

    fn session(&self) -> Result<gms_core::ClientSession, ClaimError> {
        Err(ClaimError::Stopped)
    }

    async fn release_by_secret(&self, _: Vec<gms_core::roles::StoppedTurn>) -> Result<bool, ClaimError> {
        Err(ClaimError::Stopped)
    }

    async fn active_turn(&self, _: &str) -> Option<Token> {
        None
    }

    async fn ask(&self, _: MemberId, _: Vec<u8>, _: Duration) -> Result<Vec<u8>, AskError> {
        Err(AskError::TimedOut)
    }

    async fn leave(&self) -> StopReason {
        self.note("leave".into());
        StopReason::Left
    }
}

/// The HTTP interface of a fake member, and what it is asked to do.
pub(crate) fn app(state: State) -> (App, Asked) {
    let asked = Asked::default();
    let control: Arc<dyn Control> = Arc::new(Fake { state, asked: Arc::clone(&asked) });
    let app = App {
        runs: RunKeeper::new(Arc::clone(&control), &alone().me, Store::default()),
        control,
        surveys: Surveys::default(),
        lookups: Lookups::default(),
        cluster: "test".into(),
        backlog: Backlog::new("m1", 4, 0),
        archive: Archive::default(),
        extras: Extras { config: Some(gms_api::Config::default()), ..Extras::default() },
        claims: Claims::default(),
        proofs: Proofs::default(),
        https: std::sync::OnceLock::new(),
        _recording: None,
    };
    (app, asked)
}
