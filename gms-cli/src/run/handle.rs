//! The running member behind the HTTP interface.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use gms_core::event::{Status, StopReason, Warning};
use gms_core::evidence::Verdict;
use gms_core::member::MemberId;
use gms_core::seeds::{SeedChange, SeedName};
use gms_core::view::View;
use gms_core::wire::WireVersion;
use gms_core::{CommandError, Gms, MoveError, SeedsError, Stats};
use tokio::time::timeout;

use crate::serve::{Control, Refused};

/// How long a member that is told to leave waits for the end of its work: longer than `--stop-timeout` unless that was changed.
const HANDOVER_MAX: Duration = Duration::from_secs(15);

impl From<CommandError> for Refused {
    fn from(error: CommandError) -> Self {
        match error {
            CommandError::NoSuchMember => Self::NoSuchMember,
            CommandError::NotNow => Self::NotNow,
            CommandError::Needed => Self::Needed,
            CommandError::Record(fault) => Self::Record(fault),
            CommandError::WireVersion(all) => Self::WireVersion(all),
            CommandError::Stopped => Self::Stopped,
        }
    }
}

#[async_trait]
impl Control for Gms {
    async fn status(&self) -> Result<Status, Refused> {
        Ok(Self::status(self).await?)
    }

    async fn warnings(&self) -> Result<Vec<Warning>, Refused> {
        Ok(Self::warnings(self).await?)
    }

    fn stats(&self) -> Stats {
        Self::stats(self)
    }

    async fn suspect(&self, member: MemberId, reason: String) -> Result<(), Refused> {
        Ok(Self::suspect(self, member, reason).await?)
    }

    async fn check(&self, member: MemberId) -> Result<Verdict, Refused> {
        Ok(Self::check(self, member).await?)
    }

    async fn remove(&self, member: MemberId, reason: String) -> Result<(), Refused> {
        Ok(Self::remove(self, member, reason).await?)
    }

    async fn change_seeds(&self, change: SeedChange, confirmed: Vec<SeedName>) -> Result<(), SeedsError> {
        Self::change_seeds(self, change, confirmed).await
    }

    async fn recover(&self, lost: Vec<SeedName>) -> Result<(), SeedsError> {
        Self::recover(self, lost).await
    }

    async fn set_tags(&self, tags: Vec<(String, String)>) -> Result<(), Refused> {
        Ok(Self::set_tags(self, tags).await?)
    }

    async fn move_role(&self, role: String, to: MemberId) -> Result<(), MoveError> {
        Self::move_role(self, role, to).await
    }

    async fn drain(&self, drains: bool) -> Result<(), Refused> {
        let done = if drains { Self::drain(self).await } else { Self::undrain(self).await };
        done.map_err(Into::into)
    }

    async fn limit_wire_version(&self, newest: Option<WireVersion>) -> Result<(), Refused> {
        Ok(Self::limit_wire_version(self, newest).await?)
    }

    async fn leave(&self) -> StopReason {
        hand_over(self).await;
        Self::leave(self).await
    }
}

/// Lets others take over the roles of this member first. Otherwise they wait until it can't be at work any more.
async fn hand_over(gms: &Gms) {
    let me = gms.me().id;
    let owns_any = |view: &Option<Arc<View>>| {
        view.as_ref().is_some_and(|view| view.roles().iter().any(|role| role.member() == Some(me)))
    };
    let mut views = gms.watch_view();
    let is_owner = owns_any(&views.borrow());
    if is_owner && gms.drain().await.is_ok() {
        // If work takes longer, it ends with the member.
        let _ = timeout(HANDOVER_MAX, views.wait_for(|view| !owns_any(view))).await;
    }
}
