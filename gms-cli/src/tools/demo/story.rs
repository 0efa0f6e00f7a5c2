//! The demo in a few sentences that need no knowledge of the protocol.

use super::plan::Plan;
use crate::args::{Fault, ProfileName};
use crate::exit::Failure;
use crate::output;
use crate::render::Paint;
use crate::render::words::{list, names};

/// Prints what happens.
pub(super) struct Story {
    is_printed: bool,
    pub(super) paint: Paint,
}

impl Story {
    pub(super) fn new(is_printed: bool) -> Self {
        Self { is_printed, paint: Paint(output::colour()) }
    }

    pub(super) fn say(&self, text: &str) -> Result<(), Failure> {
        if self.is_printed { output::line(text) } else { Ok(()) }
    }

    /// All processes run.
    pub(super) fn started(&self, plan: &Plan) -> Result<(), Failure> {
        self.say(&format!("Started {} members, each as its own process on this machine.", plan.members))
    }

    /// All members have the same view.
    pub(super) fn agreed(&self, members: &[String]) -> Result<(), Failure> {
        self.say(&format!("All of them have the same member list: {}\n", list(members)))
    }

    /// The fault happens.
    pub(super) fn failed(&self, plan: &Plan, victims: &[String]) -> Result<(), Failure> {
        let victims = names(victims);
        let text = match plan.fault {
            Fault::Kill => format!("Killing {victims} (SIGKILL):"),
            Fault::Service => format!(
                "Each has a service, web, with a port and no check. Killing it on {victims} (SIGKILL):"
            ),
            Fault::Abort => format!("Letting {victims} abort (SIGABRT):"),
            Fault::Hang => format!(
                "Freezing {victims} (SIGSTOP), with a hang timeout of {} ms:",
                plan.hang_timeout.as_millis()
            ),
            Fault::Stop => format!(
                "Freezing {victims} (SIGSTOP), with a member timeout of {:?} (gms run has {:?}):",
                plan.member_timeout,
                ProfileName::Lan.member_timeout()
            ),
            Fault::Leave => format!("Asking {victims} to leave (SIGTERM):"),
        };
        self.say(&self.paint.bad(&text))
    }
}
