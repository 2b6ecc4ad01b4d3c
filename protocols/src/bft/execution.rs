//! Gives the commands of final blocks to the application, and collects its results.

use std::sync::Arc;

use bytes::Buf;

use crate::bft::block::RequestBlock;
use crate::bft::request::{RequestPayload, RequestVerdict};
use crate::bft::state::{AwaitedResult, Bft};
use crate::log::{Body, Entry, SessionTag};
use crate::protocol::Outbox;
use crate::types::{ClientId, Term, Timestamp};

impl Bft {
    /// Executes final blocks up to a gap or a checkpoint, and handles the results that have come.
    pub(super) fn execute(&mut self, now: Timestamp, out: &mut Outbox<Self>) {
        self.collect_results(now, out);
        self.advance_checkpoints(now, out);
        self.round.chain.link(self.finalized());
        let mut entries = Vec::new();
        while self.passes_checkpoint(&mut entries)
            && let Some((id, block)) = self.round.chain.final_at(self.executed() + 1)
            && block.epoch == self.execution.sessions.epoch
        {
            let block = Arc::clone(block);
            self.execution.executed = *id;
            self.execute_block(&block, &mut entries);
        }
        if !entries.is_empty() {
            out.apply(entries.into());
        }
        // Approvals and empty batches have no results to wait for.
        self.collect_results(now, out);
    }

    /// Whether the next block may be executed. Asks for a snapshot if one is due.
    fn passes_checkpoint(&mut self, entries: &mut Vec<Entry>) -> bool {
        if self.execution.next.is_none() && self.execution.bytes < self.config.genesis.checkpoint_bytes {
            return true;
        }
        if self.executed() < self.certified() && self.execution.next.is_none() {
            // A later checkpoint is certified already.
            self.execution.bytes = 0;
            return true;
        }
        // One checkpoint at a time waits for its certificate. That bounds the log.
        let is_asked = matches!(self.execution.awaited.back(), Some(AwaitedResult::Snapshot));
        if self.checkpoints.pending.is_none() && !is_asked {
            entries.push(self.entry(Body::Noop));
            self.execution.awaited.push_back(AwaitedResult::Snapshot);
        }
        false
    }

    fn execute_block(&mut self, block: &RequestBlock, entries: &mut Vec<Entry>) {
        debug_assert!(self.execution.next.is_none(), "no block follows the last one of its epoch");
        self.execution.bytes += block.size();
        for request in &block.requests {
            let sessions = &mut self.execution.sessions;
            if !sessions.is_fresh(request) {
                continue;
            }
            self.execution.last_effect = block.slot().height;
            sessions.time = sessions.time.max(block.time);
            sessions.record(request, self.config.genesis.sessions);
            let commands = match &request.content.payload {
                RequestPayload::Commands(commands) => commands.as_slice(),
                RequestPayload::Approval(next) => {
                    if self.execution.next.is_none() && sessions.approvals() >= self.committee.quorum() {
                        self.execution.next = Some(next.clone());
                    }
                    &[]
                }
                RequestPayload::Barrier => &[],
            };
            let client = ClientId(request.client().0.as_slice().get_u64_le());
            let session = Some(SessionTag { client, sequence: request.content.sequence });
            for command in commands {
                self.execution.sessions.index = self.execution.sessions.index.next();
                entries.push(self.entry(Body::Command { session, payload: command.clone() }));
            }
            self.execution.awaited.push_back(AwaitedResult::Request(request.clone(), commands.len()));
        }
    }

    pub(super) fn entry(&self, body: Body) -> Entry {
        let sessions = &self.execution.sessions;
        Entry { term: Term(sessions.epoch), index: sessions.index, time: sessions.time, body }
    }

    fn collect_results(&mut self, now: Timestamp, out: &mut Outbox<Self>) {
        let count = |awaited: &AwaitedResult| match awaited {
            AwaitedResult::Request(_, commands) => *commands,
            AwaitedResult::Snapshot | AwaitedResult::Restore => 1,
        };
        let was_waiting = !self.execution.awaited.is_empty();
        while let Some(awaited) =
            self.execution.awaited.pop_front_if(|awaited| count(awaited) <= self.execution.results.len())
        {
            let results: Vec<_> = self.execution.results.drain(..count(&awaited)).collect();
            match awaited {
                AwaitedResult::Request(request, _) => {
                    self.execution.sessions.keep_results(&request, results.clone());
                    self.answer_executed(now, &request, RequestVerdict::Executed(results), out);
                }
                AwaitedResult::Snapshot => self.on_snapshot(&results[0], out),
                AwaitedResult::Restore => {}
            }
        }
        if was_waiting && self.execution.awaited.is_empty() {
            self.drop_stale_requests(out);
        }
    }
}
