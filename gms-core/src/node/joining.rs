//! Routes the inputs of a node that has no view yet to its [`Joining`](crate::membership::joining::Joining) machine.

use crate::event::{State, StopReason};
use crate::io::{Command, CommandResult, DropCause, Input, ReplyHandle};
use crate::member::{ClusterTag, canonical};
use crate::membership::bootstrap::FirstView;
use crate::membership::joiner::Joiner;
use crate::membership::seed_table::Channel;
use crate::message::{DatagramBody, Frame, FrameBody, Installation};

use super::{Node, Phase};

impl Node {
    pub(super) fn handle_joining(&mut self, input: Input) {
        let Phase::Joining(joining) = &mut self.phase else { return };
        match input {
            Input::Datagram { from, datagram, .. } => {
                let from = canonical(from);
                match datagram.body {
                    DatagramBody::FindCoordinator { asker, asked, .. } if asker == self.me.id => {
                        joining.handle_own_question(self.now, asked, &mut self.out);
                    }
                    DatagramBody::FindCoordinator { asker, asked, cluster_name, seeds, padding }
                        if joining.joiner.seeds.may_answer((&cluster_name, &seeds), padding) =>
                    {
                        let info = Box::new(joining.joiner.describe(self.now, asked, &seeds));
                        self.out.datagram_to(from, asker.short(), DatagramBody::Coordinator(info));
                        let Joiner { seeds: table, timing, .. } = &mut joining.joiner;
                        table.handle_caller(
                            (self.now, timing),
                            (from, asked),
                            (&cluster_name, &seeds, padding),
                            &mut self.out,
                        );
                        table.note_asker(self.now, seeds);
                    }
                    DatagramBody::Coordinator(info) => {
                        joining.handle_coordinator(self.now, &info, Channel::Datagram, &mut self.out);
                    }
                    //= docs/protocol.md#fd-5
                    DatagramBody::HeartbeatRequest { target, request, .. } if target == self.me.id => {
                        self.respond_as_joiner(from, &datagram.header, request);
                    }
                    _ if datagram.header.cluster != ClusterTag::NONE
                        && datagram.header.recipient != self.me.id.short() =>
                    {
                        self.out.drop_message(DropCause::OtherRecipient);
                    }
                    _ => {}
                }
            }
            Input::Frame { reply, frame, .. } => self.handle_joining_frame(reply, frame),
            Input::FrameFailed { token, failure } => {
                joining.handle_frame_failed(self.now, token, failure, &mut self.out);
            }
            Input::Misfit { at, misfit } => {
                joining.joiner.seeds.note_mismatch(self.now, canonical(at), misfit);
            }
            Input::Command(Command::SeedAddresses(found)) => {
                joining.handle_seed_addresses(self.now, &found, &mut self.out);
            }
            Input::Command(Command::Recover { lost }) => joining.recover(self.now, &lost, &mut self.out),
            Input::Command(Command::Leave) => self.stop(StopReason::Left, State::Leaving),
            Input::Command(Command::Abort) => self.stop(StopReason::Aborted, State::Leaving),
            Input::Command(Command::Check { token, .. }) => {
                self.out.command_done(token, CommandResult::NotNow);
            }
            Input::Command(_)
            | Input::ProbeDone { .. }
            | Input::WatchEnded { .. }
            | Input::FrameInDatagram(_)
            | Input::DatagramOnStream { .. }
            | Input::Note(_)
            | Input::Tell { .. }
            | Input::Unanswered(_)
            | Input::Unreachable { .. } => {}
            Input::CheckAsked { .. } | Input::AddressChanged(_) | Input::Update(_) | Input::Timeout => {
                unreachable!("the node takes these in every phase")
            }
        }
    }

    fn handle_joining_frame(&mut self, reply: ReplyHandle, frame: Frame) {
        let Phase::Joining(joining) = &mut self.phase else { return };
        match frame.body {
            FrameBody::FindCoordinator { asker, asked, .. } if asker == self.me.id => {
                joining.handle_own_question(self.now, asked, &mut self.out);
            }
            FrameBody::FindCoordinator { asker, asked, seeds, .. } => {
                let info = joining.joiner.describe(self.now, asked, &seeds);
                joining.joiner.seeds.note_asker(self.now, seeds);
                self.out.reply(reply, asker.short(), FrameBody::Coordinator(info));
            }
            FrameBody::Coordinator(info) => {
                joining.handle_coordinator(self.now, &info, Channel::Stream, &mut self.out);
            }
            // A late rejection of the previous process at this address must not stop this one.
            //= docs/protocol.md#vw-11
            FrameBody::JoinRefused { .. } | FrameBody::Admitted { .. }
                if frame.header.recipient != self.me.id.short() =>
            {
                self.out.drop_message(DropCause::OtherRecipient);
            }
            FrameBody::JoinRefused { reason } => {
                joining.handle_join_refused(self.now, &reason, &mut self.out);
            }
            FrameBody::Admitted { giver, endpoint, .. } => {
                joining.handle_admitted(self.now, giver, endpoint, &mut self.out);
            }
            FrameBody::Join { cluster_name, member, timing, .. } => {
                joining.handle_join(self.now, (&cluster_name, &member), &timing, &mut self.out);
            }
            FrameBody::Install(Installation::Whole { view, startup_grace })
                if joining.accepts(self.now, &view) =>
            {
                self.enter(FirstView { view: *view, grace_period: startup_grace });
            }
            _ => {}
        }
    }
}
