//! Checks an operator's request to move a role to a chosen member.
//!
//! A move asks the owner to hand over, and the owner keeps the role until its application has
//! finished. The request names the owner's turn (its term of ownership), so a delayed request can't
//! affect a later one.
//!
//! A long run keeps the turn going, so a delayed request could still redirect a later handover. Only a
//! member that knows of a handover may therefore change its target.

use crate::member::MemberId;
use crate::model::roles::label::label;
use crate::model::roles::refusals::MoveRefusal;
use crate::model::token::Token;
use crate::view::roles::table::Move;
use crate::view::{View, ViewId};

/// Most roles that an error message lists.
const NAMED_MAX: usize = 10;

impl Move {
    /// Whether the move is still possible, and `view` has not yet asked the owner to hand over.
    //= docs/protocol.md#ro-8
    pub(crate) fn is_open(&self, view: &View) -> bool {
        let is_requested = view.role(&self.role).is_some_and(|role| role.to == Some(self.to));
        !is_requested && can_move(view, &self.role, &self.to) == Ok(self.turn)
    }

    /// Whether the role has got another target between these two views.
    //= docs/protocol.md#ro-8
    pub(crate) fn is_overtaken(&self, old: &View, new: &View) -> bool {
        planted!(LateOrdersLand => return false);
        let target = |view: &View| view.role(&self.role)?.to;
        target(new).is_some() && target(new) != target(old)
    }

    /// Whether a member that sent this in the view `sent_in` may have missed the pending handover. It repeats
    /// the request in each view, unless that has overtaken it.
    //= docs/protocol.md#ro-8
    pub(crate) fn may_be_late(&self, sent_in: ViewId, view: &View) -> bool {
        planted!(LateOrdersLand => return false);
        sent_in < view.id() && view.role(&self.role).is_some_and(|role| role.to.is_some())
    }
}

/// Returns the token of the turn that must end before `to` can have the role, or why it can't move.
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
        Some(_) if !is_wanted && record.job_index(&role).is_some() => Err(MoveRefusal::NotEligible(member)),
        Some(_) if !is_wanted => Err(MoveRefusal::NotWanted { role, member }),
        Some(_) => Ok(view.turn_token(found)),
    }
}

fn known_roles(view: &View) -> String {
    let names: Vec<_> = view.each_role().take(NAMED_MAX).map(|role| label(&role.name)).collect();
    match view.role_count().checked_sub(NAMED_MAX) {
        _ if names.is_empty() => String::from("no member wants any"),
        None | Some(0) => format!("roles are: {}", names.join(", ")),
        Some(more) => format!("roles are: {} and {more} more", names.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::roles::testing::{Fixture, tenants};
    use crate::testing::*;

    #[test]
    fn refusals_say_what_to_do() {
        let mut test = Fixture::new(4, &RoleRequest::new("job"));
        let refusal = |test: &Fixture, role: &str, to: u8| match can_move(&test.facts.view, role, &id(to)) {
            Ok(turn) => panic!("it can be moved, after {turn}"),
            Err(refusal) => refusal.to_string(),
        };
        assert_eq!(refusal(&test, "job", 1), r#"there is no role "job"; no member wants any"#);
        let roles =
            vec![RoleChange::owner("job", Owner::Member(id(2))), RoleChange::owner("x", Owner::Blocked)];
        test.install(Change { roles, ..test.empty() });
        assert_eq!(refusal(&test, "jb", 1), r#"there is no role "jb"; roles are: job, x"#);
        assert_eq!(refusal(&test, "job", 9), "no member of the view has that id");
        assert_eq!(refusal(&test, "job", 2), r#"m2 owns "job" already"#);
        assert!(refusal(&test, "x", 1).starts_with(r#"nobody owns "x""#));
        test.install(test.amended(&id(1), |m| m.drains = true));
        assert!(refusal(&test, "job", 1).starts_with("m1 drains"));
        test.install(test.amended(&id(3), |m| m.roles = vec![tenants(4)]));
        assert!(refusal(&test, "job", 3).starts_with(r#"m3 does not ask for "job""#));
        let turn = test.facts.view.turn_token(test.facts.view.role("job").unwrap());
        assert_eq!(can_move(&test.facts.view, "job", &id(0)), Ok(turn));
    }
}
