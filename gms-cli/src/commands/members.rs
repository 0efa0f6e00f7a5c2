//! `gms members`: the members as a table.

use gms_api::State;

use super::view::{list, member_facts};
use crate::args::MembersArgs;
use crate::exit::{Code, Failure};
use crate::render::{members_table, show, stale_note};

pub(crate) fn command(args: &MembersArgs) -> Result<Code, Failure> {
    list(&args.list, member_facts, &|view| {
        show(&view.members, args.list.json, |members, paint| match view.state {
            State::Joining => format!("{:?} has not joined a cluster yet: see gms seeds", view.me),
            _ => members_table(members, paint) + &stale_note(view.stale, paint),
        })
    })
}
