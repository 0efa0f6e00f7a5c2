//! The application's handles for roles, shards and turns.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc::UnboundedReceiver;
use tokio::sync::watch;

use crate::input::RoleCommand;
use crate::member::{MemberId, NAME_BYTES_MAX, is_name};
use crate::roles::{MoveRefusal, ROLES_MAX, appearance, shard_of};
use crate::runtime::claims::{Claim, Course, News};
use crate::runtime::handle::{CommandError, Gms};
use crate::runtime::lease::Lease;
use crate::token::Token;

/// Longest name of a group: its shards add a slash and up to four digits.
const GROUP_BYTES_MAX: usize = NAME_BYTES_MAX - 5;

/// An error returned by [`Gms::role`], [`Gms::shards`] and [`Shards::next`].
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RoleError {
    /// The name is empty, too long or contains control characters.
    #[error("invalid role name {0:?}: use 1 to 64 bytes (59 for shards) without control characters")]
    Name(String),
    /// This member already has a [`Role`], [`Shards`] or [`Turn`] that covers the name.
    #[error("this process has taken the role {0:?} already: drop the first `Role` before you take it again")]
    Taken(String),
    /// This member already asks for 64 roles or groups of shards.
    #[error("a member takes at most 64 roles: {0:?} is one too many")]
    TooMany(String),
    /// The number of shards is not between 1 and 4096.
    #[error("a group has 1 to 4096 shards, not {0}")]
    NoShardCount(u16),
    /// The cluster uses a different number of shards for this group.
    #[error(
        "{group:?} has {there} shards in this cluster, not {asked}: use the same number, or stop the other members first"
    )]
    ShardCount {
        /// The name of the group.
        group: String,
        /// The number that this member asked for.
        asked: u16,
        /// The number that the cluster uses.
        there: u16,
    },
    /// The member has stopped.
    #[error("the member has stopped")]
    Stopped,
}

/// An error returned by [`Gms::move_role`].
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum MoveError {
    /// The role can't move to that member.
    #[error(transparent)]
    Refused(#[from] MoveRefusal),
    /// This member can't make the request in its current state.
    #[error(transparent)]
    Command(#[from] CommandError),
}

impl Gms {
    /// Makes this member a candidate for a role: a job that one member does at a time.
    ///
    /// Call [`Role::next`] to wait until this member owns it.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn compact(_: gms_core::Token) {}
    /// # async fn run(gms: gms_core::Gms) -> Result<(), gms_core::RoleError> {
    /// let mut role = gms.role("compactor")?;
    /// while let Some(turn) = role.next().await {   // this member owns the role
    ///     tokio::select! {
    ///         () = compact(turn.token()) => {}     // send the token with every write
    ///         () = turn.handover_asked() => {}     // a move or a drain
    ///         () = turn.ended() => {}              // the role is lost: stop now
    ///     }
    /// }                                            // dropping the turn lets the next owner start
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Fails if the name is invalid or already in use by this member, or if the member has stopped.
    /// A name has 1 to 64 bytes. A member can ask for at most 64 roles and groups of shards.
    pub fn role(&self, name: impl Into<String>) -> Result<Role, RoleError> {
        let (claim, news) = self.claim(name.into(), None)?;
        Ok(Role { claim, news })
    }

    /// Makes this member a candidate for a share of `count` roles, named `group/0`, `group/1` and
    /// so on.
    ///
    /// The cluster spreads these shards evenly over the members that ask for them, and moves them
    /// as members come and go.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn serve(shard: u16, turn: &gms_core::Turn) {}
    /// # async fn run(gms: gms_core::Gms) -> Result<(), gms_core::RoleError> {
    /// let mut shards = gms.shards("tenants", 64)?;
    /// while let Some((shard, turn)) = shards.next().await? {
    ///     tokio::spawn(async move {                // this member owns the shard
    ///         tokio::select! {
    ///             () = serve(shard, &turn) => {}
    ///             () = turn.handover_asked() => {} // the shard is moving to another member
    ///             () = turn.ended() => {}
    ///         }
    ///     });
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Fails like [`Gms::role`], except that a group's name has at most 59 bytes. Also fails if
    /// `count` is not between 1 and 4096, or differs from the number that the cluster uses.
    pub fn shards(&self, group: impl Into<String>, count: u16) -> Result<Shards, RoleError> {
        let group = group.into();
        if count == 0 || usize::from(count) > ROLES_MAX {
            return Err(RoleError::NoShardCount(count));
        }
        let there = self.view().and_then(|view| view.shard_count(&group));
        if let Some(there) = there.filter(|there| *there != count) {
            return Err(RoleError::ShardCount { group, asked: count, there });
        }
        let (claim, news) = self.claim(group, Some(count))?;
        Ok(Shards { claim, count, news })
    }

    /// Asks the owner of a role to hand it over to the member `to`.
    ///
    /// This returns once the request is under way. The owner sees [`Turn::handover_asked`]
    /// complete, and keeps the role until it drops its turn.
    ///
    /// # Errors
    ///
    /// Fails if the role can't move to that member, or if this member can't make requests now.
    pub async fn move_role(&self, role: impl Into<String>, to: MemberId) -> Result<(), MoveError> {
        let (role, (_, requests)) = (role.into(), self.parts());
        requests.ask(move |driver, now| driver.move_role(now, role, to)).await?
    }

    fn claim(
        &self,
        name: String,
        shards: Option<u16>,
    ) -> Result<(Arc<Claim>, UnboundedReceiver<News>), RoleError> {
        let longest = if shards.is_some() { GROUP_BYTES_MAX } else { NAME_BYTES_MAX };
        if !is_name(&name) || name.len() > longest {
            return Err(RoleError::Name(name));
        }
        let seen = appearance(&name);
        if seen != name {
            tracing::warn!(target: "gms::warning", "the role {name:?} has a stray space or an invisible character, so it is not {seen:?}");
        }
        let (shared, requests) = self.parts();
        Claim::new(shared, requests, name, shards)
    }
}

/// A member's candidacy for a role, created by [`Gms::role`].
///
/// The member stays a candidate until you have dropped both this value and its [`Turn`].
#[derive(Debug)]
pub struct Role {
    claim: Arc<Claim>,
    news: UnboundedReceiver<News>,
}

impl Role {
    /// Returns the name of the role.
    pub fn name(&self) -> &str {
        &self.claim.name
    }

    /// Waits until this member owns the role.
    ///
    /// Drop the previous [`Turn`] first, or no new one begins. Returns `None` once the member has
    /// stopped.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: dropping the future loses no turn.
    pub async fn next(&mut self) -> Option<Turn> {
        loop {
            match self.news.recv().await? {
                News::Turn(turn) if !turn.is_over() => return Some(turn),
                News::Turn(_) | News::ShardCount(_) => {}
            }
        }
    }
}

/// A member's candidacy for a group of shards, created by [`Gms::shards`].
///
/// After you drop it, the member gets no new shards. It keeps those that it has until you drop
/// their turns.
#[derive(Debug)]
pub struct Shards {
    claim: Arc<Claim>,
    count: u16,
    news: UnboundedReceiver<News>,
}

impl Shards {
    /// Returns the name of the group.
    pub fn group(&self) -> &str {
        &self.claim.name
    }

    /// Waits until this member owns another shard, and returns its number and turn.
    ///
    /// Shards are numbered from 0. Returns `Ok(None)` once the member has stopped.
    ///
    /// # Errors
    ///
    /// Returns [`RoleError::ShardCount`] if the cluster uses a different number of shards. This
    /// member then gets none.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: dropping the future loses no turn.
    pub async fn next(&mut self) -> Result<Option<(u16, Turn)>, RoleError> {
        loop {
            match self.news.recv().await {
                None => return Ok(None),
                Some(News::Turn(turn)) if turn.is_over() => {}
                Some(News::Turn(turn)) => {
                    let (_, shard) = shard_of(&turn.role).expect("only shards reach those who wait for them");
                    return Ok(Some((shard, turn)));
                }
                Some(News::ShardCount(there)) => {
                    let group = self.claim.name.clone();
                    return Err(RoleError::ShardCount { group, asked: self.count, there });
                }
            }
        }
    }
}

impl Drop for Shards {
    fn drop(&mut self) {
        // Turns keep the claim alive, and new ones would reach nobody.
        self.claim.ask(&self.claim.name, RoleCommand::CloseShards);
    }
}

/// One period in which this member owns a role, returned by [`Role::next`] or [`Shards::next`].
///
/// Hold the turn while you work, like a lock guard. Dropping it tells the cluster that your work
/// has stopped, and lets the next owner start.
///
/// Unlike a lock guard, a turn can end while you hold it, for example when the network fails. Stop
/// when [`ended`](Self::ended) completes, and send the [`token`](Self::token) with every write.
/// `docs/guarantees.md` in the repository lists what exclusive ownership assumes.
#[derive(Debug)]
pub struct Turn {
    pub(super) claim: Arc<Claim>,
    pub(super) role: String,
    pub(super) token: Token,
    pub(super) lease: Lease,
    pub(super) course: watch::Receiver<Course>,
}

impl Turn {
    /// Returns the name of the role. A shard's name ends with its number, as in `tenants/7`.
    pub fn role(&self) -> &str {
        &self.role
    }

    /// Returns the fencing token, which is larger than that of every earlier turn of this role.
    ///
    /// A store that refuses tokens below the largest it has seen is safe from late writes by old
    /// owners.
    pub const fn token(&self) -> Token {
        self.token
    }

    /// Returns `true` if this member still owns the role.
    ///
    /// A turn that has ended never becomes valid again.
    pub fn is_valid(&self) -> bool {
        !self.remaining().is_zero()
    }

    /// Returns how long the turn lasts unless its lease is renewed, or zero if it has ended.
    pub fn remaining(&self) -> Duration {
        if self.is_over() { Duration::ZERO } else { self.lease.remaining() }
    }

    /// Waits until the turn has ended.
    ///
    /// Stop your work at once and drop the turn. The next owner may start a quarter of the member
    /// timeout later, or sooner if clocks drift. This method is cancel safe.
    pub async fn ended(&self) {
        let mut course = self.course.clone();
        tokio::select! {
            // An error says that the member has stopped.
            _ = course.wait_for(|course| *course == Course::Over) => {}
            () = self.lease.ended() => {}
        }
    }

    /// Waits until the cluster asks this member to hand the role over, or the turn has ended.
    ///
    /// A move, a drain or a rebalancing of shards causes such a request. The turn stays valid, so
    /// you can finish your work before you drop it. Keep waiting for [`ended`](Self::ended)
    /// meanwhile. This method is cancel safe.
    pub async fn handover_asked(&self) {
        let mut course = self.course.clone();
        tokio::select! {
            // An error says that the member has stopped.
            _ = course.wait_for(|course| *course != Course::GoesOn) => {}
            () = self.lease.ended() => {}
        }
    }

    fn is_over(&self) -> bool {
        *self.course.borrow() == Course::Over
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        self.claim.ask(&self.role, RoleCommand::GiveUp(self.token));
    }
}
