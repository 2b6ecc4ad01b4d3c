//! The object-safe trait of the application to which a machine's entries are applied.
//!
//! Lives on the driver's thread, so it need not be `Send`. Not for protocols without an application; they take [`PlainHost`].

use std::sync::Arc;

use bytes::Bytes;
use synod_actors::env::Clock;
use synod_protocols::log::Entries;
use synod_protocols::{LogIndex, LogTime, Protocol};

use crate::driver::snapshot::frozen::Frozen;
use crate::driver::snapshot::thaw::{Thaw, Thawed};

/// The application side of one machine. By default there is none: entries have no effect, snapshots are empty.
pub trait Host<P: Protocol>: 'static {
    /// Lets committed entries take effect, in order: at least one, and all of them unless [`Effected::left`] says otherwise.
    fn apply(&mut self, entries: Entries) -> Effected {
        drop(entries);
        Effected::default()
    }

    /// The same when nobody waits for an answer, as at a follower or after a start: there need be none.
    fn apply_unheard(&mut self, entries: Entries) -> Effected {
        self.apply(entries)
    }

    /// Gets the driver's clock before the first entry, so that `apply` can leave entries when it has used up a turn of the thread.
    #[doc(hidden)]
    fn set_clock(&mut self, clock: &Arc<dyn Clock>) {
        let _ = clock; // The default applies all entries.
    }

    /// Whether the driver may refuse commands as busy while this application is behind.
    #[doc(hidden)]
    fn has_callers_that_retry(&self) -> bool {
        false
    }

    /// The state after the last `apply`. Cheap: the machine waits.
    fn snapshot(&mut self) -> Frozen {
        Frozen::new(|_| Ok(()))
    }

    /// What reads a snapshot of this application beside the driver's thread, and puts the state in place of the present one on it.
    /// When it cannot read the snapshot, the machine cannot go on.
    fn thaw(&self) -> Thaw {
        Thaw::new(|_, _| Ok(Thawed::new(|| ())))
    }

    /// Hears an event of the machine.
    fn event(&mut self, event: &P::Event) {
        let _ = event; // The default is not interested.
    }

    /// Sees the machine after it has taken inputs, and before its messages leave.
    #[doc(hidden)]
    fn stepped(&mut self, machine: &P) {
        let _ = machine; // The default is not interested.
    }

    /// Changes what the machine keeps of its log. It is called before the machine learns of a new snapshot, and on request.
    #[doc(hidden)]
    fn retain_log(&mut self, machine: &mut P) {
        let _ = machine; // The default leaves it to the machine.
    }

    /// Hears that the machine cannot go on, as after a write that failed: it acknowledges nothing any more.
    fn failed(&mut self) {}
}

/// What applying entries did.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Effected {
    /// The application's answer for each command applied, in order.
    pub results: Vec<(LogIndex, Bytes)>,
    /// The log time at which the application wants to be called again.
    pub wake: Option<LogTime>,
    /// The last of the entries, which did not take effect yet. The earlier ones took long, or have long answers that should leave first.
    pub left: Entries,
    /// Whether the application does not understand the first of those that are left: the machine cannot go on.
    pub is_stuck: bool,
}

/// No application, and no interest in events.
#[derive(Clone, Copy, Debug, Default)]
pub struct PlainHost;

impl<P: Protocol> Host<P> for PlainHost {}
