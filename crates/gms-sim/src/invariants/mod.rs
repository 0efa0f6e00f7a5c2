//! The invariants: the properties that every simulated run must keep.
//!
//! Each is an `Observer` that sees every step, and compares what members do with what really
//! happened. It calls `Tally::admit` to count a case as checked, or as *exempt* if the promise's
//! conditions were not met.
//!
//! `docs/protocol.md` numbers the main promises. Crashed members are removed at once (p-1) and
//! silent ones in time (p-2), while healthy ones stay (p-3). All members see one sequence of
//! *views*, or member lists (p-4). A silent member's lease ends before its removal (p-5), and every
//! removal has evidence (p-6).
//!
//! | promise | kept by |
//! | --- | --- |
//! | p-1, p-2 | `losses` |
//! | p-3 | `healthy_stay`, `gone_is_gone` |
//! | p-4 | `one_view_per_number`, `views_go_on`, `majority_decides`, `coordinator_proposes`, `no_ghosts` |
//! | p-5 | `removal_votes_are_honest`, `removal_votes_of_this_base`, `isolated_first`, `isolated_soon`, `voters_know` |
//! | p-6 | `removals_explained` |
//! | leases, tokens and roles | `one_cluster_acts`, `tokens_grow`, `leases_end`, `roles`, `clients`, `owners`, `priorities`, `schedules`, `schedules_survive`, `jobs` |
//! | rules of the health monitor | `contact_is_first_hand`, `accusers_can_judge`, `one_check_at_a_time`, `pauses_are_noticed`, `verdicts_follow`, `early_warning` |
//! | rules of the views | `leavers_leave_last` |
//! | recovery | `progress`, `stays_well` |
//! | half-right settings | `settings`, `neighbours` |
//! | other rules | `upgrades`, `last_word`, `bounded` |

/// Implements [`Observer::name`], and [`Observer::tally`] for an invariant that counts in its field
/// `tally`.
macro_rules! reported_as {
    ($name:expr) => {
        fn name(&self) -> &'static str {
            $name
        }

        fn tally(&self) -> Tally {
            self.tally.clone()
        }
    };
}

mod accusers_can_judge;
mod bounded;
mod clients;
mod contact_is_first_hand;
mod coordinator_proposes;
mod each_lineage;
mod early_warning;
mod gone_is_gone;
mod healthy_stay;
mod isolated_first;
mod isolated_soon;
mod jobs;
mod last_word;
mod leases_end;
mod leavers_leave_last;
mod losses;
mod majority_decides;
mod neighbours;
mod no_ghosts;
mod one_check_at_a_time;
mod one_cluster_acts;
mod one_view_per_number;
mod owners;
mod pauses_are_noticed;
mod priorities;
mod progress;
mod recent;
mod removal_votes_are_honest;
mod removal_votes_of_this_base;
mod removals_explained;
mod replicas;
mod roles;
mod schedules;
mod schedules_survive;
mod seats;
mod settings;
mod stays_well;
#[cfg(test)]
mod testing;
mod tokens_grow;
mod upgrades;
mod verdicts_follow;
mod views;
mod views_go_on;
mod voters_know;

use crate::observe::Observer;

use each_lineage::EachLineage;
use losses::{Losses, Promise};

pub(crate) use jobs::stalled_job;
pub(crate) use losses::{at_once, few_trips};
pub(crate) use neighbours::are_set_up_apart;
pub(crate) use owners::{ownerless, uneven};
pub use progress::{PROGRESS, unsettled};
pub(crate) use progress::{apart, lacks_majority};
pub(crate) use replicas::untrue_list;
pub(crate) use schedules::stalled_schedule;
pub(crate) use schedules_survive::WAITS;
pub(crate) use settings::names_host;

/// All invariants, for one run.
pub fn all() -> Vec<Box<dyn Observer>> {
    vec![
        Box::<one_view_per_number::OneViewPerNumber>::default(),
        Box::<views_go_on::ViewsGoOn>::default(),
        Box::<majority_decides::MajorityDecides>::default(),
        Box::<coordinator_proposes::CoordinatorProposes>::default(),
        Box::<no_ghosts::NoGhosts>::default(),
        Box::<removal_votes_are_honest::RemovalVotesAreHonest>::default(),
        Box::<isolated_first::IsolatedFirst>::default(),
        Box::<EachLineage<one_cluster_acts::OneClusterActs>>::default(),
        Box::<EachLineage<tokens_grow::TokensGrow>>::default(),
        Box::<EachLineage<roles::OneOwner>>::default(),
        Box::new(owners::Lasting::owners()),
        Box::new(owners::Lasting::shares()),
        Box::<EachLineage<priorities::BestCandidateOwns>>::default(),
        Box::<EachLineage<schedules::SlotsAreCounted>>::default(),
        Box::<EachLineage<schedules_survive::SchedulesSurvive>>::default(),
        Box::<EachLineage<jobs::MajorityOfCopies>>::default(),
        Box::<EachLineage<jobs::EachJob<jobs::RunsFollowOptions>>>::default(),
        Box::<EachLineage<jobs::EachJob<jobs::NoTimeVanishes>>>::default(),
        Box::<EachLineage<jobs::EachJob<jobs::FailuresAreReported>>>::default(),
        Box::<EachLineage<jobs::EachJob<jobs::OrdersHold>>>::default(),
        Box::<EachLineage<jobs::EditsRunOnce>>::default(),
        Box::<jobs::StuckOwnersGiveWay>::default(),
        Box::<leases_end::LeasesEnd>::default(),
        Box::<healthy_stay::HealthyStay>::default(),
        Box::<gone_is_gone::GoneIsGone>::default(),
        Box::<removals_explained::RemovalsExplained>::default(),
        Box::new(Losses::new(Promise::InTime)),
        Box::new(Losses::new(Promise::AtOnce)),
        Box::new(Losses::new(Promise::OneView)),
        Box::<early_warning::WarningsAreRight>::default(),
        Box::<last_word::LastWord>::default(),
        Box::<isolated_soon::IsolatedSoon>::default(),
        Box::<voters_know::VotersKnow>::default(),
        Box::<removal_votes_of_this_base::RemovalVotesOfThisBase>::default(),
        Box::<verdicts_follow::VerdictsFollow>::default(),
        Box::<leavers_leave_last::LeaversLeaveLast>::default(),
        Box::<contact_is_first_hand::ContactIsFirstHand>::default(),
        Box::<accusers_can_judge::AccusersCanJudge>::default(),
        Box::<one_check_at_a_time::OneCheckAtATime>::default(),
        Box::<pauses_are_noticed::PausesAreNoticed>::default(),
        Box::<bounded::Bounded>::default(),
        Box::<progress::Progress>::default(),
        Box::<stays_well::StaysWell>::default(),
        Box::<upgrades::NobodyIsLockedOut>::default(),
    ]
}

/// The invariants for a run in which hosts have their own `--join`. The others assume one list of voters.
pub(crate) fn with_own_joins() -> Vec<Box<dyn Observer>> {
    vec![
        Box::<settings::GivesWay>::default(),
        Box::<settings::JoinersGetIn>::default(),
        Box::<settings::NamesTheDanger>::default(),
        Box::<neighbours::StayApart>::default(),
        Box::<one_view_per_number::OneViewPerNumber>::default(),
        Box::<views_go_on::ViewsGoOn>::default(),
        Box::<majority_decides::MajorityDecides>::default(),
        Box::<coordinator_proposes::CoordinatorProposes>::default(),
        Box::<no_ghosts::NoGhosts>::default(),
        Box::<removal_votes_are_honest::RemovalVotesAreHonest>::default(),
        Box::<one_cluster_acts::OneClusterActs>::default(),
        Box::<EachLineage<roles::OneOwner>>::default(),
        Box::<leases_end::LeasesEnd>::default(),
        Box::<gone_is_gone::GoneIsGone>::default(),
        Box::<bounded::Bounded>::default(),
    ]
}
