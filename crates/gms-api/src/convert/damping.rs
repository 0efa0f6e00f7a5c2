//! Names the members that flap damping keeps from taking work.
//!
//! Such a member is back and looks well, but gets no share of the jobs or shards. Without a word on that,
//! an operator would look for a fault in the balancing.

use gms_core::Member;
use gms_core::event::Status;

use crate::Warning;
use crate::values::some;
use crate::warning::{Code, Subject};

/// Returns the damped members. Without a majority the view may be outdated, so there are none.
pub fn damped(status: &Status) -> impl Iterator<Item = &Member> {
    let current = status.view.as_deref().filter(|_| !status.is_stale());
    current.into_iter().flat_map(|view| view.records()).filter(|member| member.is_damped())
}

/// Says that these members are damped, and what that means. Returns `None` if there are none.
pub fn explain_damping<'a>(members: impl Iterator<Item = &'a Member>) -> Option<Warning> {
    let mut names = Vec::from_iter(members.map(|member| member.name.clone()));
    names.sort_unstable();
    let next = format!(
        "gms why {}; damping ends by itself, and gms jobs move overrides it",
        gms_text::argument(names.first()?)
    );
    let named = some(names.iter().cloned());
    let what = if names.len() == 1 {
        format!("{named} is damped after repeated removals, so it takes no work from a steady owner for now.")
    } else {
        format!(
            "{named} are damped after repeated removals, so they take no work from a steady owner for now."
        )
    };
    Some(Warning::new(Code::MemberDamped, what, next).about(Subject::members(&names)))
}

/// The note in status. Damping is no problem: the member serves, and takes over from an owner that fails.
pub(super) fn note(status: &Status) -> Option<Warning> {
    explain_damping(damped(status))
}
