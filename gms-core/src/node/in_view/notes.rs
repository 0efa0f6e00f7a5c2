//! Notes that reach a member.

use crate::member::MemberId;
use crate::message::{Message, Note, NoteBody};
use crate::outbox::Outbox;

use super::InView;

impl InView {
    /// Takes one note, if a member of the view sent it.
    pub(super) fn receive_note(&mut self, Note { head, body }: Note, out: &mut Outbox) {
        if let Some(cause) = self.reason_to_drop(&head) {
            return out.drop_message(cause);
        }
        let Some(from) = self.facts.view.by_short(head.sender).map(|member| member.id) else { return };
        match body {
            NoteBody::Piece { .. } => self.handle_piece(from, body, out),
            // One from another view may speak of a record that has been replaced since.
            NoteBody::Stuck(_) if head.view != self.facts.view.id() => {}
            body => self.handle_note(from, body, out),
        }
    }

    fn handle_piece(&mut self, from: MemberId, piece: NoteBody, out: &mut Outbox) {
        match self.channels.handle_piece(&self.facts, from, piece) {
            Some(Message::Frame(frame)) if frame.head.sender == from.short() => {
                self.handle_frame_in_datagram(frame, out)
            }
            Some(Message::Note(note))
                if note.head.sender == from.short() && !matches!(note.body, NoteBody::Piece { .. }) =>
            {
                self.channels.doubt_streams(&self.facts, from, out);
                self.receive_note(note, out);
            }
            _ => {}
        }
    }

    fn handle_note(&mut self, from: MemberId, body: NoteBody, out: &mut Outbox) {
        match body {
            NoteBody::AskMemo => self.handle_ask_memo(from, out),
            NoteBody::Memo(bytes) => self.handle_memo(from, &bytes),
            NoteBody::Ask { .. } | NoteBody::Answer { .. } => out.told(from, body),
            NoteBody::NoDatagrams => self.channels.handle_no_datagrams(&self.facts, from),
            NoteBody::Stuck(role) => self.roles.absences.handle_report(&self.facts, from, from, Some(role)),
            NoteBody::Piece { .. } | NoteBody::Unknown { .. } => {}
        }
    }
}
