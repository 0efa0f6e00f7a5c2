//! Simulates the *survey* behind `gms status`, in which one member asks others for their health.
//!
//! The questions and replies cross the simulated network. So tests see what status would report
//! when links are cut or members don't answer.

use gms_api::convert::{LocalState, Survey};
use gms_core::engine::Input;
use gms_core::member::MemberId;
use gms_core::protocol::message::NoteBody;

use crate::network::Host;

use super::World;

impl World {
    /// Has the member on `host` take a survey, and runs until it is over. Returns it with that
    /// member's state at the end, or `None` if no member is up there.
    #[doc(hidden)]
    pub fn survey(&mut self, host: Host) -> Option<(LocalState, Survey)> {
        let index = self.process_on(host)?;
        let (mut survey, asked) = Survey::start(&self.processes[index].status(self.now));
        // No earlier survey has this number, so their late replies don't count.
        let (id, started_at) = (self.events, self.now);
        let question = || NoteBody::Ask { id, bytes: Vec::new() };
        asked.iter().for_each(|(member, _)| self.tell(index, *member, question()));
        // Like `Gms::ask`, repeat each question after half of its time.
        for &(member, time) in &asked {
            if !self.run_until(started_at + time / 2, |world| world.replies.contains_key(&(id, member))) {
                self.push_result(self.now, index, Input::Unanswered(member));
                self.tell(index, member, question());
            }
        }
        for (member, time) in asked {
            self.run_until(started_at + time, |world| world.replies.contains_key(&(id, member)));
            survey.add(member, self.replies.remove(&(id, member)).as_deref());
        }
        Some((self.processes[self.process_on(host)?].local_state(self.now), survey))
    }

    /// Acts for the application of a member that has received a question or a reply.
    pub(super) fn hear(&mut self, index: usize, from: MemberId, body: NoteBody) {
        match body {
            NoteBody::Ask { id, .. } => {
                let bytes = self.processes[index].local_state(self.now).reply();
                self.tell(index, from, NoteBody::Answer { id, bytes });
            }
            NoteBody::Answer { id, bytes } => drop(self.replies.insert((id, from), bytes)),
            other => unreachable!("no application gets {other:?}"),
        }
    }

    fn tell(&mut self, process: usize, to: MemberId, body: NoteBody) {
        self.push_result(self.now, process, Input::Tell { to, body });
    }
}
