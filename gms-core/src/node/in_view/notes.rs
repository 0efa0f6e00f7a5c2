//! Notes that reach a member.

use crate::member::MemberId;
use crate::message::{Note, NoteBody};
use crate::outbox::Outbox;

use super::InView;

impl InView {
    /// Takes one note, if a member of the view sent it.
    pub(super) fn receive_note(&mut self, Note { head, body }: Note, out: &mut Outbox) {
        if let Some(cause) = self.reason_to_drop(&head) {
            return out.drop_message(cause);
        }
        if let Some(from) = self.facts.view.by_short(head.sender).map(|member| member.id) {
            self.handle_note(from, body, out);
        }
    }

    fn handle_note(&mut self, from: MemberId, body: NoteBody, out: &mut Outbox) {
        match body {
            NoteBody::AskMemo => self.handle_ask_memo(from, out),
            NoteBody::Memo(bytes) => self.handle_memo(from, &bytes),
            NoteBody::Ask { .. } | NoteBody::Answer { .. } => out.told(from, body),
            NoteBody::Unknown { .. } => {}
        }
    }
}
