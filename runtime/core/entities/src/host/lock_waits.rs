//! Passes a region's messages to its transactions, and keeps those that wait for a lock.
//!
//! Nothing of a waiting message is stored here: its sender has it until it is answered.

use std::time::Duration;

use actix::ResponseFuture;
use synod_actors::overload::WorkTimer;
use synod_protocols::shard::transaction::{ChainRank, LockClaim};
use tokio::time::sleep;

use crate::features::shard_turn::{CallOutcome, Changed, SideMessage};
use crate::features::transactions::handling::LinkContext;
use crate::features::transactions::inspection::list_intents;
use crate::features::transactions::link_turn::LinkTurn;
use crate::host::receipts::refused;
use crate::host::region::{HELD_BYTES_MAX, Region, RegionHandler};
use crate::limits::time_slice::has_time_for_lock_waiters;
use crate::messages::transactions::{AskIntents, DECIDE, ShardIntents};
use crate::persistence::call_result::CallResult;

/// How often waiting messages are looked at.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

impl Region {
    /// Keeps a message that is no part of a transaction until its entity is unlocked.
    pub(super) fn wait_for_lock(&mut self, message: SideMessage<'_>) -> CallOutcome {
        let (id, entities) = (message.origin.id, vec![message.entity.to_owned()]);
        self.wait(message, LockClaim { message: id, entities, rank: ChainRank::Usual, takes_locks: false });
        CallOutcome::Waiting
    }

    pub(super) fn handle_transaction(&mut self, message: SideMessage<'_>) -> CallOutcome {
        let SideMessage { origin, call, .. } = message;
        let (mut transactions, mut keys) =
            (std::mem::take(&mut self.tenure.transactions), std::mem::take(&mut self.tenure.keys));
        let handled = transactions.handle(LinkContext { turn: self, keys: &mut keys, message });
        (self.tenure.transactions, self.tenure.keys) = (transactions, keys);
        if call.message == DECIDE {
            self.tenure.locks.has_changed = true;
            self.with_workflows(|workflows, turn| workflows.queue_unlocked(turn));
        }
        handled.unwrap_or_else(|cause| self.hold(origin, &call.entity, refused(cause), Changed::default(), 0))
    }

    /// Handles the waiting messages that can go on, and returns those to their senders that have waited too long.
    pub(super) fn resume_waiting(&mut self) {
        self.tenure.locks.has_changed = false;
        if self.tenure.locks.table.has_waiting() {
            // Otherwise a change would never find a hot entity unlocked.
            self.advance_workflows();
            self.handle_waiting();
            for overdue in self.tenure.locks.table.take_overdue(self.host.system.core.now()) {
                let knows_locks = overdue.content.1.flags.knows_locks;
                let answer = if knows_locks { CallResult::Locked } else { CallResult::Elsewhere };
                self.answer(overdue.claim.message, None, &answer);
            }
            self.read_for_waiting();
        }
        self.watch_waiting();
    }

    /// Has the timer run while a message or a caller waits.
    pub(super) fn watch_waiting(&mut self) {
        if self.tenure.locks.has_timer
            || !(self.tenure.locks.table.has_waiting() || self.tenure.transactions.needs_tick())
        {
            return;
        }
        self.tenure.locks.has_timer = true;
        let epoch = self.tenure.epoch;
        self.spawn(sleep(POLL_INTERVAL), move |region, ()| {
            if region.tenure.epoch != epoch {
                return;
            }
            region.tenure.locks.has_timer = false;
            let mut transactions = std::mem::take(&mut region.tenure.transactions);
            transactions.tick(region);
            region.tenure.transactions = transactions;
            region.go_on(Vec::new());
        });
    }

    fn handle_waiting(&mut self) {
        let mut timer = WorkTimer::start(&*self.host.system.env().clock);
        let mut bytes = 0;
        self.tenure.locks.wanted.clear();
        for waiter in self.tenure.locks.table.take_waiting() {
            let (claim, addressed) = (&waiter.claim, waiter.claim.entities[0].as_str());
            if self.bundle.sent_back.contains(addressed) || bytes > HELD_BYTES_MAX {
                self.send_back(claim.message, addressed);
            } else if self.is_full()
                || self.tenure.locks.table.blocks(claim)
                || self.awaits_disk(&claim.entities)
            {
                self.tenure.locks.table.wait(waiter);
            } else if !has_time_for_lock_waiters() {
                self.tenure.locks.table.wait(waiter);
                self.go_on_in_next_turn();
            } else {
                self.tenure.locks.resumed_since = Some(waiter.since);
                bytes += self.handle_call(waiter.content.0, None, waiter.content.1).held_bytes();
                timer.lap(&*self.host.system.env().clock);
            }
        }
        self.tenure.locks.resumed_since = None;
    }

    /// Whether a waiting message to these entities has to wait for a read. Trying it earlier would repeat its lookups, handlers and reads.
    fn awaits_disk(&mut self, entities: &[String]) -> bool {
        let lacks_rows = entities.iter().any(|it| self.tenure.rows.is_awaited_by(it));
        if self.tenure.locks.is_reading
            && (lacks_rows || !entities.iter().all(|it| self.tenure.residents.contains(it)))
        {
            return true;
        }
        !self.fetch(entities, &[])
            || (lacks_rows && self.tenure.rows.needs_read() && !self.tenure.locks.has_read)
    }

    fn read_for_waiting(&mut self) {
        if self.tenure.locks.is_reading
            || (self.tenure.locks.wanted.is_empty() && !self.tenure.rows.needs_read())
        {
            return;
        }
        self.tenure.locks.is_reading = true;
        let epoch = self.tenure.epoch;
        self.read_then(self.unread(self.tenure.locks.wanted.iter()), move |region| {
            if region.tenure.epoch != epoch {
                return;
            }
            (region.tenure.locks.is_reading, region.tenure.locks.has_read) = (false, true);
            region.go_on(Vec::new());
            region.tenure.locks.has_read = false;
        });
    }
}

impl RegionHandler<AskIntents> for Region {
    type Result = ResponseFuture<Option<ShardIntents>>;

    fn handle(&mut self, ask: AskIntents) -> Self::Result {
        list_intents(self, ask)
    }
}
