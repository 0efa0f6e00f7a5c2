//! The demo in a few sentences that need no knowledge of the protocol.

use std::time::Duration;

use super::death::Death;
use super::notice::said;
use super::plan::Plan;
use crate::args::Fault;
use crate::exit::Failure;
use crate::output;
use crate::render::Paint;
use crate::render::words::{list, names, time};

/// Prints what happens.
pub(super) struct Story {
    is_printed: bool,
    paint: Paint,
}

impl Story {
    /// Prints the story, or nothing.
    pub(super) fn new(is_printed: bool) -> Self {
        Self { is_printed, paint: Paint(output::colour()) }
    }

    fn say(&self, text: &str) -> Result<(), Failure> {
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
    pub(super) fn failed(&self, fault: Fault, victims: &[String]) -> Result<(), Failure> {
        let victims = names(victims);
        let text = match fault {
            Fault::Kill => format!("Killing {victims} (SIGKILL):"),
            Fault::Abort => format!("Letting {victims} abort (SIGABRT):"),
            Fault::Hang => format!("Freezing {victims} (SIGSTOP), with a hang timeout of 200 ms:"),
            Fault::Stop => format!("Freezing {victims} (SIGSTOP):"),
            Fault::Leave => format!("Asking {victims} to leave (SIGTERM):"),
        };
        self.say(&self.paint.bad(&text))
    }

    /// How the survivors noticed, and what came of it.
    pub(super) fn ended(&self, death: &Death) -> Result<(), Failure> {
        for sentence in &death.noticed {
            self.say(sentence)?;
        }
        let (Some(view), Some(last)) = (&death.view, death.last()) else { return Ok(()) };
        let others = if death.fault == Fault::Leave { "everyone else" } else { "every survivor" };
        self.say(&said(last, &format!("{others} has the new list: {}\n", list(&view.members))))?;
        if death.problem.is_some() {
            return Ok(());
        }
        if let Some(back) = death.last_back() {
            let victims = names(&death.victims);
            self.say(&format!("After waking up, {victims} joined the cluster again within {}.", time(back)))?;
        }
        self.say(&self.paint.good(&result(death.fault, &death.victims, last)))
    }
}

/// The demo's result in one sentence.
fn result(fault: Fault, victims: &[String], last: Duration) -> String {
    let (others, fault) = match fault {
        Fault::Kill => ("Every survivor", "kill"),
        Fault::Abort => ("Every survivor", "abort"),
        Fault::Hang | Fault::Stop => ("Every survivor", "freeze"),
        Fault::Leave => ("Everyone else", "request"),
    };
    format!("{others} dropped {} within {} of the {fault}.", names(victims), time(last))
}
