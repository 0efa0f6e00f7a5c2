//! The notes on default directories, in which members keep their state unasked.
//!
//! Nobody has named such a directory. So operators notice neither that a voter lacks one, nor that an old
//! trial's jobs come from there.

use gms_core::diagnosis::DefaultDirReport;
use gms_core::event::Status;

use crate::Warning;
use crate::values::some;
use crate::warning::Code;

/// The problems that a job from an old trial causes.
const LEFTOVERS: [Code; 4] = [Code::JobOwnerless, Code::RunOverdue, Code::RunsMissed, Code::ScheduleGap];

/// Returns why this member keeps no state, if it is a voter.
pub(super) fn fault_of_voter(status: &Status, dir: &DefaultDirReport) -> Option<String> {
    let me = &status.me;
    // A member on loopback waits for no other host after a power cut.
    if me.seat.is_none() || me.endpoint.addr.ip().is_loopback() {
        return None;
    }
    dir.fault.clone()
}

/// Returns one note for all voters that keep no state. Each comes with its reason.
pub(super) fn stateless_voters(faults: &[(&str, &str)]) -> Option<Warning> {
    let (first, why) = faults.first()?;
    let names = some(faults.iter().map(|(name, _)| (*name).to_owned()));
    let (voters, keep) = if faults.len() > 1 { ("Voters", "keep") } else { ("Voter", "keeps") };
    let what = format!(
        "{voters} {names} {keep} no state, so a restart of all may have to wait for every voter, and forget pauses. \
         {first} can't use {why}."
    );
    Some(Warning::new(Code::StateNotKept, what, "restart with --state-dir, on a disk that outlasts a reboot"))
}

/// Returns a note on where the schedules have come from, if they may explain one of the `problems`.
pub(super) fn resumed_schedules(dir: &DefaultDirReport, problems: &[Warning]) -> Option<Warning> {
    let path = dir.resumed_from.as_ref()?;
    let may_explain = problems.iter().any(|it| it.is(&LEFTOVERS));
    let what = format!("This member has resumed schedules from its default directory, {path}.");
    let next =
        "only if they are left over from a trial, stop all members, and delete that directory of each voter";
    may_explain.then(|| Warning::new(Code::SchedulesResumed, what, next))
}
