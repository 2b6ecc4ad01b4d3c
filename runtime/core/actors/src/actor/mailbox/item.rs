//! The items of a mailbox, and the count of those that its pump has taken.

use std::sync::Arc;

use bytes::Bytes;
use synod_protocols::Timestamp;
use synod_wire::error::Cause;
use synod_wire::{FrameRow, FrameRows, Load};

use super::ask_table::AskId;
use super::local_message::LocalMessage;
use crate::links::Session;

/// What waits in a mailbox.
pub(crate) enum MailboxItem {
    Local(LocalItem),
    /// In a box, so that a queue of local messages is no wider than they are.
    Remote(Box<RemoteRun>),
}

/// A message of the same node.
pub(crate) struct LocalItem {
    /// The position of the interface among the actor's.
    pub(crate) interface: u16,
    /// The position of the message in the interface.
    pub(crate) message: u16,
    pub(crate) size: u32,
    /// Its asker, if it has one that waits in this mailbox.
    pub(crate) ask: Option<AskId>,
    pub(crate) call: Box<dyn LocalMessage>,
}

/// Messages for one actor that came with one read of one link.
pub(crate) struct RemoteRun {
    pub(crate) session: Arc<Session>,
    pub(crate) received: Timestamp,
    pub(crate) messages: FrameRows,
}

/// A message that was not taken, and why.
pub(crate) type RefusedItem = (LocalItem, Cause);

/// What became of frames that came.
pub(crate) struct PushedFrames {
    /// Whether the mailbox keeps account of the link from here on.
    pub(crate) opened: bool,
    /// Those that are refused, and why.
    pub(crate) refused: Option<(Vec<Bytes>, Cause)>,
}

impl PushedFrames {
    pub(crate) fn refusing(rows: Vec<FrameRow>, cause: Cause) -> Self {
        Self { opened: false, refused: Some((rows.into_iter().flat_map(FrameRow::frames).collect(), cause)) }
    }
}

/// What a pump has taken out for good.
#[derive(Default)]
pub(crate) struct Spent {
    pub(crate) messages: usize,
    pub(crate) bytes: usize,
    /// Of those, what came over this link.
    pub(crate) from: Option<(Arc<Session>, Load)>,
}

impl Spent {
    pub(crate) fn is_nothing(&self) -> bool {
        // What came over a link may have been counted among the messages before.
        self.messages == 0 && self.from.is_none()
    }
}
