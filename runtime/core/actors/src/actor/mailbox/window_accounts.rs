//! The receiver's side of flow control: counts what each peer has sent to an actor and not yet seen acknowledged.
//! Part of the actor's mailbox. The sender's side is [`crate::links::Flow`].
//!
//! A peer is told when half of its window has been handled, so that one whose messages are handled as they come never waits.

use std::sync::Arc;

use bytes::Bytes;
use synod_wire::{FrameRow, Grant, INITIAL_BYTES, Load};

use crate::links::Session;

/// No peer's window is ever smaller than this, however many share the mailbox.
const SHARE_MIN: Load = Load::window(64, 1 << 20);

/// What one peer may have in a mailbox before that has said a word, whatever the manifest that it knows has announced.
const UNTOLD_MAX: Load = Load::window(INITIAL_MAX, INITIAL_BYTES);

/// By how much a window may be exceeded: each thread of a peer that finds room for a message sends it, and does not ask the others.
const AT_ONCE: Load = Load::window(256, 16 << 20);

/// The largest window that a manifest announces, in messages.
pub(crate) const INITIAL_MAX: u32 = 1024;

/// The accounts of one mailbox.
#[derive(Default)]
pub(crate) struct WindowAccounts {
    accounts: Vec<WindowAccount>,
}

struct WindowAccount {
    session: Arc<Session>,
    /// In the mailbox, or in its pump's hands.
    waiting: Load,
    /// Handled since the peer was told.
    untold: Load,
    /// What the peer was told last; at first the least that it can have been told.
    window: Load,
}

/// What a peer is to be told of an actor's mailbox.
pub(crate) struct WindowUpdate {
    pub(crate) session: Arc<Session>,
    pub(crate) spent: Load,
    pub(crate) grant: Grant,
}

/// What became of an account that was to be closed.
pub(crate) enum AccountClosing {
    /// There is none.
    Nothing,
    /// Something waits.
    Busy,
    /// It is closed, and the peer is to be told.
    Closed(WindowUpdate),
}

impl WindowAccounts {
    /// Opens an account unless there is one; `true` when it did.
    pub(crate) fn open(&mut self, session: &Arc<Session>, window: impl FnOnce() -> Load) -> bool {
        if self.position(session).is_some() {
            return false;
        }
        let (waiting, untold) = (Load::default(), Load::default());
        self.accounts.reserve_exact(1);
        self.accounts.push(WindowAccount { session: session.clone(), waiting, untold, window: window() });
        true
    }

    /// Enters messages that came, in their order, as many as a window allows; gives those, and the others. `all` is the window of a peer
    /// that has the mailbox for itself.
    pub(crate) fn admit(
        &mut self,
        session: &Arc<Session>,
        rows: Vec<FrameRow>,
        all: Load,
    ) -> (Vec<FrameRow>, Vec<Bytes>) {
        let whole = rows.iter().fold(Load::default(), |sum, row| sum + row.load());
        if self.enter_whole(session, whole, all) {
            return (rows, Vec::new());
        }
        let (mut taken, mut refused) = (Vec::new(), Vec::new());
        for frame in rows.into_iter().flat_map(FrameRow::frames) {
            if refused.is_empty() && self.enter(session, Load::of(frame.len()), all) {
                taken.push(FrameRow::One(frame));
            } else {
                refused.push(frame);
            }
        }
        (taken, refused)
    }

    /// Enters all messages at once if there is room for one more beside them.
    fn enter_whole(&mut self, session: &Arc<Session>, whole: Load, all: Load) -> bool {
        let Some(position) = self.position(session) else { return false };
        let account = &mut self.accounts[position];
        let fits = most(all).has_room_beside(account.waiting + whole);
        if fits {
            account.waiting += whole;
        }
        fits
    }

    /// Enters one message that came; `false` when it is more than any window allows.
    fn enter(&mut self, session: &Arc<Session>, load: Load, all: Load) -> bool {
        let Some(position) = self.position(session) else { return false };
        let account = &mut self.accounts[position];
        if !most(all).has_room_beside(account.waiting) {
            return false;
        }
        account.waiting += load;
        true
    }

    /// Writes off what was handled; gives what the peer is to be told, if half of its window has gone.
    pub(crate) fn spend(&mut self, session: &Arc<Session>, load: Load, all: Load) -> Option<WindowUpdate> {
        let share = self.share(all);
        // The link may have ended meanwhile.
        let position = self.position(session)?;
        let account = &mut self.accounts[position];
        account.waiting -= load;
        account.untold += load;
        if !account.untold.is_half_of(account.window) {
            return None;
        }
        let grant = if share == account.window { Grant::Same } else { Grant::Window(share) };
        account.window = share;
        let spent = std::mem::take(&mut account.untold);
        Some(WindowUpdate { session: account.session.clone(), spent, grant })
    }

    /// Whether something waits.
    pub(crate) fn holds(&self, session: &Arc<Session>) -> bool {
        self.position(session).is_some_and(|position| self.accounts[position].waiting != Load::default())
    }

    /// Closes an account in which nothing waits.
    pub(crate) fn close(&mut self, session: &Arc<Session>) -> AccountClosing {
        let Some(position) = self.position(session) else { return AccountClosing::Nothing };
        if self.accounts[position].waiting != Load::default() {
            return AccountClosing::Busy;
        }
        let WindowAccount { session, untold, .. } = self.accounts.swap_remove(position);
        AccountClosing::Closed(WindowUpdate { session, spent: untold, grant: Grant::Initial })
    }

    /// The link has ended; gives whether there was an account.
    pub(crate) fn part(&mut self, session: &Arc<Session>) -> bool {
        let position = self.position(session);
        position.map(|position| self.accounts.swap_remove(position)).is_some()
    }

    /// The actor has stopped: what every peer is to be told.
    pub(crate) fn end(&mut self) -> Vec<WindowUpdate> {
        let accounts = std::mem::take(&mut self.accounts);
        let gone = |account: WindowAccount| WindowUpdate {
            session: account.session,
            spent: Load::default(),
            grant: Grant::Gone,
        };
        accounts.into_iter().map(gone).collect()
    }

    /// The window of each of those who have accounts.
    fn share(&self, all: Load) -> Load {
        let peers = u32::try_from(self.accounts.len()).unwrap_or(u32::MAX).max(1);
        let share = |all: u32, least: u32| (all / peers).max(least.min(all)).max(1);
        Load {
            messages: share(all.messages, SHARE_MIN.messages),
            blocks: share(all.blocks, SHARE_MIN.blocks),
        }
    }

    fn position(&self, session: &Arc<Session>) -> Option<usize> {
        self.accounts.iter().position(|account| Arc::ptr_eq(&account.session, session))
    }
}

/// The most that a peer with that window may have believed to be free, and what its threads may have sent at the same moment.
fn most(all: Load) -> Load {
    let window =
        Load { messages: all.messages.max(UNTOLD_MAX.messages), blocks: all.blocks.max(UNTOLD_MAX.blocks) };
    Load {
        messages: window.messages.saturating_add(AT_ONCE.messages),
        blocks: window.blocks.saturating_add(AT_ONCE.blocks),
    }
}
