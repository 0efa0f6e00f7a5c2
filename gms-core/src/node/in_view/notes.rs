//! Routes *notes*: auxiliary messages between members, which may be lost or duplicated.
//!
//! Notes carry snapshots of an earlier cluster, application requests, and reports about *roles*:
//! jobs and locks with one owner at a time. When streams are blocked, notes also carry longer
//! messages in datagrams, split into pieces or acked segments.

use std::collections::BTreeSet;

use crate::health::early_warning;
use crate::io::outbox::Outbox;
use crate::member::MemberId;
use crate::message::{FrameBody, Message, Note, NoteBody};
use crate::model::roles::secret::StoppedTurn;

use super::InView;

/// Keeps a note small enough to be sent in pieces.
const STOPPED_PER_NOTE: usize = 128;

impl InView {
    /// Forwards clients' reports that they have stopped working in `turns`. A client is a program
    /// that owns a role through a member, and a turn is one term of ownership.
    ///
    /// The voters get the reports so that they can reassign the roles. The members
    /// through which the clients owned them get a copy, as they may still be alive.
    //= docs/protocol.md#cl-10
    pub(in crate::node) fn report_stopped(&mut self, turns: &[StoppedTurn], out: &mut Outbox) {
        self.roles.handle_stopped(&self.facts, turns);
        let view = &self.facts.view;
        for turns in turns.chunks(STOPPED_PER_NOTE) {
            let owners = turns.iter().filter_map(|turn| view.role(&turn.role)?.member());
            for to in view.voters().map(|voter| voter.id).chain(owners).collect::<BTreeSet<_>>() {
                out.note(to, NoteBody::Stopped(turns.to_vec()));
            }
        }
    }

    /// Handles one note, if a member of the view sent it.
    pub(super) fn receive_note(&mut self, Note { header, body }: Note, out: &mut Outbox) {
        if let Some(cause) = self.reason_to_drop(&header) {
            return out.drop_message(cause);
        }
        let Some(from) = self.facts.view.by_short(header.sender).map(|member| member.id) else { return };
        match body {
            NoteBody::Piece { .. } => {
                let whole = self.channels.handle_piece(&self.facts, from, body);
                self.handle_assembled(from, whole, out);
            }
            NoteBody::Segment { id, index, .. } => {
                out.note(from, NoteBody::SegmentAck { id, index });
                self.handle_segment(from, body, out);
            }
            // `Stuck` says that a role waits for an update of the sender's entry in the view. If
            // our views differ, that entry may have changed, so ignore the report.
            NoteBody::Stuck(_) if header.view != self.facts.view.id() => {}
            body => self.handle_note(from, body, out),
        }
    }

    //= docs/protocol.md#wr-22
    fn handle_segment(&mut self, from: MemberId, segment: NoteBody, out: &mut Outbox) {
        let before = self.facts.view.id();
        let whole = self.channels.handle_segment(&self.facts, from, segment);
        self.handle_assembled(from, whole, out);
        let held = self.facts.view.id();
        if held > before && self.catch_up.is_requested() {
            // The long message brought a newer view, but we are still behind. Request the rest now:
            // by the next retry, there could be too many changes for one response.
            out.frame(from, FrameBody::ViewRequest { held });
        }
    }

    fn handle_assembled(&mut self, from: MemberId, whole: Option<Message>, out: &mut Outbox) {
        match whole {
            Some(Message::Frame(frame)) if frame.header.sender == from.short() => {
                self.handle_frame_in_datagram(frame, out)
            }
            Some(Message::Note(note))
                if note.header.sender == from.short()
                    && !matches!(note.body, NoteBody::Piece { .. } | NoteBody::Segment { .. }) =>
            {
                // The sender's streams to us seem blocked, so respond in datagrams too.
                self.channels.doubt_streams(&self.facts, from, out);
                self.receive_note(note, out);
            }
            _ => {}
        }
    }

    fn handle_note(&mut self, from: MemberId, body: NoteBody, out: &mut Outbox) {
        match body {
            NoteBody::AskSnapshot => self.handle_ask_snapshot(from, out),
            NoteBody::Snapshot(bytes) => self.handle_snapshot(from, &bytes),
            NoteBody::Ask { .. } | NoteBody::Answer { .. } => out.deliver_note(from, body),
            NoteBody::NoDatagrams => {
                self.channels.handle_no_datagrams(&self.facts, from);
                if !self.leaving.is_decided()
                    && self.facts.contacts.get(&from).is_some_and(|it| !it.is_mutual())
                {
                    // The sender waits for a copy, and our next round may be late or leave it out.
                    early_warning::respond(from, out);
                }
            }
            NoteBody::Quiet(list) => {
                if self.has_joined() && !self.leaving.is_decided() {
                    self.early_warning.handle_quiet(&self.facts, from, &list, out);
                }
            }
            NoteBody::Stuck(role) => self.roles.absences.handle_stuck(&self.facts, from, role),
            NoteBody::Stopped(turns) => self.roles.handle_stopped(&self.facts, &turns),
            NoteBody::SegmentAck { id, index } => {
                self.channels.handle_segment_ack(&self.facts, from, id, index, out)
            }
            // A replica has taken it already.
            NoteBody::Schedule(_) => {}
            NoteBody::Piece { .. } | NoteBody::Segment { .. } | NoteBody::Unknown { .. } => {}
        }
    }
}
