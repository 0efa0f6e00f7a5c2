//! Tells all members that an operator has run `gms remove` for a member that had already failed.
//!
//! Each member's status reports failed members from its own history, so each must record the removal.

use gms_core::event::Status;
use gms_core::member::is_name;
use tokio::task::JoinSet;

use super::{ANSWER_MAX, Question, RunKeeper};
use crate::archive::Archive;

impl RunKeeper {
    /// Sets the history that records the removals which other members announce.
    pub(crate) fn with_archive(self, archive: Archive) -> Self {
        Self { archive, ..self }
    }

    /// Announces the removal of `member` to all other members. Returns those that did not confirm.
    pub(crate) async fn tell_removal(&self, status: &Status, member: &str) -> Vec<String> {
        let mut asking = JoinSet::new();
        for other in status.members.iter().map(|row| &row.member).filter(|it| it.id != status.me.id) {
            let (keeper, id, name) = (self.clone(), other.id, other.name.clone());
            let news = Question::Removed { member: member.into(), at: self.name.clone() };
            asking
                .spawn(async move { (keeper.ask(id, &news, ANSWER_MAX).await != Ok(true)).then_some(name) });
        }
        let mut unconfirmed: Vec<_> = asking.join_all().await.into_iter().flatten().collect();
        unconfirmed.sort_unstable();
        unconfirmed
    }
}

/// Records that an operator at the member `at` removed `member`. Returns `false` if either name is invalid.
pub(super) fn hear(archive: &Archive, member: &str, at: &str) -> bool {
    let is_valid = is_name(member) && is_name(at);
    if is_valid {
        archive.remember_removal(member, at);
    }
    is_valid
}
