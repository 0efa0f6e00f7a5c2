//! What a view remembers about each job beyond its owner: one mark, in a hidden row of the role table.

mod update;

use serde::{Deserialize, Serialize};

use crate::codec::{decode_mark, encode_mark};
use crate::token::Token;
use crate::view::View;

use super::marks::job_place;
use super::progress::{Entry, Progress};
use super::table::Role;

pub(super) use update::next_slot_due;
pub(crate) use update::update_marks;

/// Most scheduled roles of one view.
const SCHEDULES_MAX: usize = 1_024;

/// What the cluster remembers about a role. Locks and shards have no mark.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RoleMark {
    /// When the present turn began, or else when the last one ended, in milliseconds since 1970.
    pub since_ms: u64,
    /// The member whose turn ended last.
    pub last_owner: Option<String>,
    /// Why that turn ended.
    pub cause: Option<Cause>,
    /// The schedule of the newest turn.
    pub schedule: Option<String>,
    /// How far that schedule has come.
    pub progress: Option<Progress>,
}

/// Why a turn ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, strum::IntoStaticStr)]
#[non_exhaustive]
#[strum(serialize_all = "snake_case")]
pub enum Cause {
    /// The owner gave it up without being asked.
    Released,
    /// An operator moved the role.
    Moved,
    /// A candidate with a higher priority took over.
    Preempted,
    /// The member was drained.
    Drained,
    /// The owner's health check failed.
    Unhealthy,
    /// The owner's program failed.
    Failed,
    /// The client died or stopped renewing.
    ClientLost,
    /// The member was removed as dead or silent.
    Crashed,
    /// The member left.
    Left,
    /// An operator removed the member.
    Removed,
    /// The member lost contact with the cluster.
    Unreachable,
}

impl Cause {
    /// Returns the name of the variant in snake case, for programs to read.
    pub fn code(self) -> &'static str {
        self.into()
    }
}

/// What a member's record says for the mark of one role. It belongs to no wish, so the record
/// that drops a wish can still carry the last result.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(super) struct Notice {
    pub(super) entry: Option<Entry>,
    /// A turn that was given up, and why.
    pub(super) ended: Option<(Token, Cause)>,
    /// Whether the wish went because its last client was lost.
    pub(super) is_orphaned: bool,
    pub(super) forget: bool,
}

/// The limit that a mark counts towards. It is a letter in the row, so counting decodes nothing.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
enum Class {
    Job = b'j',
    /// A job without a schedule whose last candidate crashed.
    Orphan = b'o',
    Schedule = b's',
}

impl Class {
    fn has(self, row: &str) -> bool {
        split(row).is_some_and(|(_, rest)| rest.starts_with(char::from(self as u8)))
    }
}

impl RoleMark {
    /// The name of its row. Names are text, so each byte becomes the character with that number.
    fn row(&self, role: &str, class: Class) -> String {
        let mut row = prefix(role);
        row.extend([class as u8].into_iter().chain(encode_mark(self)).map(char::from));
        row
    }

    fn read(row: &str) -> Option<(&str, Self)> {
        let (role, rest) = split(row)?;
        let bytes: Vec<u8> = rest.chars().skip(1).map(|c| u8::try_from(c).ok()).collect::<Option<_>>()?;
        Some((role, decode_mark(&bytes)?))
    }
}

fn prefix(role: &str) -> String {
    ["\0", role, "\0"].concat()
}

fn split(row: &str) -> Option<(&str, &str)> {
    row.strip_prefix('\0')?.split_once('\0')
}

impl View {
    /// What the cluster remembers about a role, from wire version 2.
    pub fn role_mark(&self, role: &str) -> Option<RoleMark> {
        RoleMark::read(self.mark_row(role)?).map(|(_, mark)| mark)
    }

    /// All marks, by the names of their roles.
    ///
    /// A schedule, and a job whose last candidate crashed, keep their marks until an operator
    /// forgets them. [`View::roles`] may not list those.
    pub fn role_marks(&self) -> impl Iterator<Item = (&str, RoleMark)> {
        self.mark_rows().iter().filter_map(|row| RoleMark::read(&row.name))
    }

    /// The progress of a schedule, while the view names this turn.
    pub(crate) fn progress(&self, role: &str, turn: Token) -> Option<Progress> {
        self.role(role).filter(|role| self.turn_token(role) == turn)?;
        self.role_mark(role)?.progress
    }

    /// Whether a role has a mark and nobody asks for it.
    pub(crate) fn can_forget(&self, role: &str) -> bool {
        self.mark_row(role).is_some() && self.records().all(|m| job_place(m, role).is_none())
    }

    pub(super) fn room_for_schedules(&self) -> usize {
        let rows = self.mark_rows();
        let schedules = rows.iter().filter(|row| Class::Schedule.has(&row.name)).count();
        SCHEDULES_MAX.saturating_sub(schedules).min(super::ROLES_MAX.saturating_sub(rows.len()))
    }

    /// The rows that hold the marks. Only for the simulator, which recomputes digests.
    #[doc(hidden)]
    pub fn mark_rows(&self) -> &[Role] {
        &self.roles[..self.roles.len() - self.roles().len()]
    }

    fn mark_row(&self, role: &str) -> Option<&str> {
        let prefix = prefix(role);
        let row = self.roles.get(self.roles.partition_point(|row| row.name < prefix))?;
        row.name.starts_with(&prefix).then_some(&row.name)
    }
}
