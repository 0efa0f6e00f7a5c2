//! Keeps what users are told from blaming a healthy member.
//!
//! To the protocol, a member is silent whenever no message from it counts as contact. That includes
//! a member that has only lost the majority, and all members if our own network has failed. This
//! harms nobody, because a removal needs a majority's votes. A user sees one member's opinion, so
//! that member must tell these cases apart.

use crate::event::MemberStatus;
use crate::evidence::Verdict;
use crate::facts::Facts;
use crate::facts::contacts::Record;
use crate::health::verdict::VerdictInForce;
use crate::io::CommandResult;
use crate::member::MemberId;

use super::Health;

impl Health {
    /// Returns a peer's status for users. A peer that has only lost the majority is alive.
    pub(crate) fn reported_status(&self, facts: &Facts, record: &Record) -> MemberStatus {
        let (flags, timing) = (record.flags(), facts.timing());
        let is_only_isolated = flags.isolated
            && !flags.sick
            && !record.is_deaf(timing)
            && record.is_heard(facts.now, timing.member_timeout)
            && self.peers.of(&record.id()).verdict.is_none();
        if is_only_isolated { MemberStatus::Alive } else { self.status_of(&record.id()) }
    }
}

/// Returns the result of a user's check. `failed` is `None` if the suspect has answered.
//= docs/protocol.md#fd-27
pub(super) fn check_result(
    facts: &Facts,
    suspect: &MemberId,
    failed: Option<&VerdictInForce>,
) -> CommandResult {
    let Some(failed) = failed else { return CommandResult::Checked(Verdict::Alive) };
    let verdict = failed.evidence.verdict;
    if verdict == Verdict::Silent && may_be_own_fault(facts, suspect, failed) {
        CommandResult::NotNow
    } else {
        CommandResult::Checked(verdict)
    }
}

fn may_be_own_fault(facts: &Facts, suspect: &MemberId, failed: &VerdictInForce) -> bool {
    let Some(record) = facts.contacts.get(suspect) else { return true };
    // With slow heartbeats, a check can end before our lease does. So we must have heard others
    // since the suspect's next heartbeat was due.
    let period = facts.timing().heartbeat_interval.max(facts.timing().member_timeout / 2);
    let overdue = facts.now.since(record.silent_since(failed.started_at) + period);
    let is_heard = |id: &MemberId| facts.contacts.get(id).is_some_and(|it| it.is_heard(facts.now, overdue));
    let hears_majority = facts.view.is_majority(|id| facts.is_me(id) || is_heard(id));
    // A sole voter is a majority even without a network.
    let hears_another = facts.view.len() == 2 || facts.others().any(|other| is_heard(&other.id));
    facts.isolated || failed.is_outdated(facts) || !hears_majority || !hears_another
}

#[cfg(test)]
mod tests {
    use crate::event::MemberStatus;
    use crate::health::testing::Fixture;
    use crate::io::CommandToken;
    use crate::testing::*;

    #[test]
    //= docs/protocol.md#fd-27
    fn a_cut_off_checker_blames_nobody() {
        // The number of voters, the members that m0 still hears, and the result.
        for (voters, heard, result) in [
            (3, &[][..], "NotNow"),
            (3, &[4], "NotNow"),
            (1, &[], "NotNow"),
            (3, &[1], "Checked(Silent)"),
            (1, &[4], "Checked(Silent)"),
        ] {
            let mut test = Fixture::in_view(view_with(5, voters, timing()), 0).after(200, &[1, 2, 3, 4]);
            // The second check finds the verdict of the first.
            for wait in [1_250, 0] {
                test.with(|health, facts, out| {
                    health.handle_command_check(facts, id(3), CommandToken(1), out)
                });
                test.pass(wait, heard);
                assert_eq!(test.lines_with("done"), [format!("1450 done {result}")], "{voters}, {heard:?}");
            }
        }
    }

    #[test]
    fn an_isolated_peer_is_alive_while_heard() {
        let status = |test: &Fixture| test.health.reported_status(test, test.contacts.at(2));
        for (is_isolated, sick) in [(true, false), (false, false), (true, true)] {
            let mut test = Fixture::in_view(view_with(3, 1, timing()), 1);
            test.isolated = is_isolated;
            test.pass(1_100, &[0]);
            test.hears_with(2, Answers::Nothing, Flags { isolated: true, sick, ..Flags::default() }, None);
            assert_eq!(status(&test), if sick { MemberStatus::Checking } else { MemberStatus::Alive });
            test.pass(1_100, &[0]);
            assert_ne!(status(&test), MemberStatus::Alive);
        }
    }
}
