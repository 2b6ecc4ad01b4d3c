//! From frames to mailboxes: one push per target and batch, and messages sent back that no mailbox takes.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use synod_protocols::Timestamp;
use synod_transport::{Peer, Role};
use synod_wire::error::{AskError, Cause};
use synod_wire::{FrameRow, Grant, Head, Load, split_number};

use crate::actor::{AccountClosing, Core, Mailbox, PushedFrames, WindowUpdate};
use crate::links::Session;
use crate::overload::CallWait;

/// The messages of one batch by target, in the order in which the targets were first met.
#[derive(Default)]
pub(super) struct ByTarget {
    groups: Vec<(u64, Vec<FrameRow>)>,
    positions: HashMap<u64, usize>,
    last: usize,
}

impl ByTarget {
    /// Adds a tell or an ask.
    pub(super) fn add(&mut self, target: u64, frame: Bytes) {
        self.add_row(target, FrameRow::One(frame));
    }

    /// Adds tells and asks for one actor.
    pub(super) fn add_row(&mut self, target: u64, row: FrameRow) {
        if self.groups.get(self.last).is_none_or(|(known, _)| *known != target) {
            self.last = *self.positions.entry(target).or_insert(self.groups.len());
            if self.last == self.groups.len() {
                self.groups.push((target, Vec::new()));
            }
        }
        self.groups[self.last].1.push(row);
    }

    /// Whether there are messages for this actor.
    pub(super) fn has(&self, target: u64) -> bool {
        self.positions.contains_key(&target)
    }

    /// Puts every message into its target's mailbox, or sends it back.
    pub(super) fn deliver(self, core: &Core, session: &Arc<Session>) {
        let received = core.now();
        for (target, rows) in self.groups {
            match core.registry.find(target) {
                Ok(mailbox) => push_with(core, session, &mailbox, received, rows),
                Err(cause) => {
                    refuse_all(core, session, target, rows.into_iter().flat_map(FrameRow::frames), cause)
                }
            }
        }
    }
}

fn push_with(
    core: &Core,
    session: &Arc<Session>,
    mailbox: &Mailbox,
    received: Timestamp,
    mut rows: Vec<FrameRow>,
) {
    if !mailbox.is_open_to(session.peer()) {
        let frames = rows.into_iter().flat_map(FrameRow::frames);
        let (allowed, denied): (Vec<_>, Vec<_>) =
            frames.partition(|frame| is_for(session.peer(), mailbox, frame));
        rows = allowed.into_iter().map(FrameRow::One).collect();
        refuse_all(core, session, mailbox.actor, denied, Cause::Denied);
    }
    let count: u32 = rows.iter().map(|row| row.load().messages).sum();
    if count == 0 {
        return;
    }
    if mailbox.signals.is_behind() && session.peer().role == Role::Member && rows.iter().any(reports_overload)
    {
        mailbox.signals.note_overload(received);
    }
    // Counted before, so that what is handled at once was counted.
    core.counters.waiting.inc_by(i64::from(count));
    let PushedFrames { opened, refused } = if core.shutdown.hides(&mailbox.offer) {
        PushedFrames::refusing(rows, Cause::Stopped)
    } else {
        mailbox.push_rows(session, received, rows)
    };
    if opened {
        core.counters.accounts.inc();
        for idle in session.open_accounts.enter(mailbox.actor).into_iter().flatten() {
            forget(core, session, idle);
        }
    }
    if let Some((refused, cause)) = refused {
        core.counters.waiting.dec_by(refused.len() as i64);
        // The peer forgets its window, so the messages that still wait earn no credit.
        if cause == Cause::Stopped && mailbox.part(session) {
            core.counters.accounts.dec();
        }
        refuse_all(core, session, mailbox.actor, refused, cause);
    }
}

/// Whether the sender of the row's last message finds its actor overloaded.
fn reports_overload(row: &FrameRow) -> bool {
    let Some(Ok((Head::Ask(_, call), _))) = row.last().map(Head::peek) else { return false };
    call.reserved.and_then(|it| it.wait).is_some_and(|wait| CallWait::decode(wait).is_overloaded)
}

/// There are many accounts of this link: one that lies idle is closed.
fn forget(core: &Core, session: &Arc<Session>, actor: u64) {
    let Ok(mailbox) = core.registry.find(actor) else { return };
    match mailbox.forget(session) {
        AccountClosing::Nothing => {}
        AccountClosing::Busy => session.open_accounts.enter_again(actor),
        AccountClosing::Closed(update) => {
            core.counters.accounts.dec();
            core.grant(actor, update);
        }
    }
}

fn is_for(peer: &Peer, mailbox: &Mailbox, frame: &[u8]) -> bool {
    let Ok((Head::Tell(call) | Head::Ask(_, call), _)) = Head::peek(frame) else { return false };
    let (interface, _) = split_number(call.message);
    mailbox.offer.interfaces.iter().any(|offered| offered.number == interface && offered.is_for(peer))
}

/// Sends messages for one actor back that no mailbox took, and with them the room in its window.
pub(super) fn refuse_all(
    core: &Core,
    session: &Arc<Session>,
    target: u64,
    frames: impl IntoIterator<Item = Bytes>,
    cause: Cause,
) {
    let mut spent = Load::default();
    for mut frame in frames {
        spent += Load::of(frame.len());
        let Ok(head) = Head::read(&mut frame) else { unreachable!("its header has been read before") };
        core.refuse(session, &head, &frame, AskError::not_executed(cause));
    }
    let grant = if cause == Cause::Stopped { Grant::Gone } else { Grant::Same };
    core.grant(target, WindowUpdate { session: session.clone(), spent, grant });
}
