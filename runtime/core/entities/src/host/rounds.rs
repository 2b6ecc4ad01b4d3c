//! Gathers a region's changes into rounds that each fit into one entry of the shard's log.

use crate::features::history::layout::written_history_bytes;
use crate::host::backlog::Backlog;
use crate::host::region::Region;
use crate::persistence::change::{EntityAction, ShardChange, size_of_all};

impl Region {
    /// Adds changes that take effect together, and fit into one round. Gives the number of their round.
    pub(crate) fn gather(
        &mut self,
        changes: impl AsRef<[ShardChange]> + IntoIterator<Item = ShardChange>,
    ) -> u64 {
        self.tenure.reminders.note(changes.as_ref());
        self.tenure.indexes.iter().for_each(|indexes| indexes.note(changes.as_ref()));
        changes.as_ref().iter().for_each(|change| self.count_removal(change));
        self.tenure.backlog.is_urgent = true;
        self.tenure.rows.marks.note(changes.as_ref());
        if let written @ 1.. = written_history_bytes(changes.as_ref()) {
            self.host.metrics.history_bytes.inc_by(written);
        }
        let size = size_of_all(changes.as_ref());
        let Backlog { rounds, bytes, last, open_from, .. } = &mut self.tenure.backlog;
        // The backlog's last round is the open one, because rounds go to the log in order.
        let round = match rounds.back_mut() {
            Some((round, gathered))
                if *round >= *open_from && *gathered + size <= self.settings.round_bytes_max =>
            {
                *gathered += size;
                *round
            }
            Some(_) | None => {
                let round = self.owner.begin_round();
                rounds.push_back((round, size));
                round
            }
        };
        (*bytes, *last) = (*bytes + size, round);
        self.tenure.rows.owned.stage(changes.as_ref(), round);
        self.owner
            .change(changes.into_iter().map(|change| self.tenure.feeds.place(with_delay(change), round)));
        for trimmed in self.tenure.feeds.trim() {
            self.gather([trimmed]);
        }
        round
    }

    /// Adds the messages of entities that were answered, unless a cut holds the outbox.
    pub(crate) fn gather_arrived(&mut self) {
        if !self.tenure.outbox.holds.is_empty() {
            return;
        }
        for number in std::mem::take(self.tenure.outbox.arrived.numbers()) {
            self.gather([ShardChange::Arrived(number)]);
        }
    }
}

/// Gives a reminder a delay of at least 1 ms. The leader writes no entry for a time that the log has reached, so in a quiet shard it would never come.
fn with_delay(mut change: ShardChange) -> ShardChange {
    if let ShardChange::Entity { deed: EntityAction::Remind { after_ms, .. }, .. } = &mut change {
        *after_ms = (*after_ms).max(1);
    }
    change
}
