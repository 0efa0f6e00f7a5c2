//! Moving a role to a chosen member: its owner is asked first, and goes on until its application has finished.

use serde::{Deserialize, Serialize};

use crate::member::MemberId;
use crate::token::Token;
use crate::view::View;

use super::marks::job_place;

/// Most roles that a refusal names.
const NAMED_MAX: usize = 10;

/// A role that an operator wants elsewhere. It names the turn that is to end, so that it says nothing about later ones.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Move {
    /// The role.
    pub role: String,
    /// The turn that is to end.
    pub turn: Token,
    /// Who should have the role next.
    pub to: MemberId,
}

impl Move {
    /// What the view says: nothing is left to do once the owner is asked, or where the move is not possible any more.
    //= docs/protocol.md#ro-8
    pub(crate) fn is_open(&self, view: &View) -> bool {
        let is_asked = view.role(&self.role).is_some_and(|role| role.to == Some(self.to));
        !is_asked && can_move(view, &self.role, &self.to) == Ok(self.turn)
    }
}

/// Why a role can't be moved to a member.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum MoveRefusal {
    /// No member wants a role of that name.
    #[error("there is no role {role:?}; {known}")]
    NoSuchRole {
        /// The name.
        role: String,
        /// A sentence that names those there are.
        known: String,
    },
    /// The member is not in the view.
    #[error("no member of the view has that id")]
    NoSuchMember,
    /// Nobody owns the role.
    #[error("nobody owns {0:?} at the moment: a candidate gets it as soon as that is safe")]
    NotOwned(String),
    /// The member owns it.
    #[error("{member} owns {role:?} already")]
    IsOwner {
        /// The role.
        role: String,
        /// The member's name.
        member: String,
    },
    /// The member drains.
    #[error("{0} drains and takes no roles: run `gms undrain` there first")]
    Drains(String),
    /// The member does not want the role.
    #[error(
        "{member} does not ask for {role:?}: start the program that does this job there, or choose another member"
    )]
    NotWanted {
        /// The role.
        role: String,
        /// The member's name.
        member: String,
    },
    /// The member asks for the role, but is unfit or has another schedule.
    #[error("{0} is unfit for the role or has another schedule: see `gms roles`, or choose another member")]
    NotEligible(String),
}

/// The turn that has to end before `to` can have the role.
pub(crate) fn can_move(view: &View, role: &str, to: &MemberId) -> Result<Token, MoveRefusal> {
    let Some(found) = view.role(role) else {
        return Err(MoveRefusal::NoSuchRole { role: role.to_owned(), known: known_roles(view) });
    };
    let record = view.member(to).ok_or(MoveRefusal::NoSuchMember)?;
    let is_wanted = view.candidates(role).any(|m| m.id == *to);
    let (role, member) = (role.to_owned(), record.name.clone());
    match found.member() {
        None => Err(MoveRefusal::NotOwned(role)),
        Some(owner) if owner == *to => Err(MoveRefusal::IsOwner { role, member }),
        Some(_) if record.drains => Err(MoveRefusal::Drains(member)),
        Some(_) if !is_wanted && job_place(record, &role).is_some() => Err(MoveRefusal::NotEligible(member)),
        Some(_) if !is_wanted => Err(MoveRefusal::NotWanted { role, member }),
        Some(_) => Ok(view.turn_token(found)),
    }
}

fn known_roles(view: &View) -> String {
    let names: Vec<_> = view.roles().iter().take(NAMED_MAX).map(|role| super::label(&role.name)).collect();
    match view.roles().len().checked_sub(NAMED_MAX) {
        _ if names.is_empty() => String::from("no member wants any"),
        None | Some(0) => format!("roles are: {}", names.join(", ")),
        Some(more) => format!("roles are: {} and {more} more", names.join(", ")),
    }
}

#[cfg(test)]
mod tests;
