//! Carries out the decisions of a shard's owner: writes claims and changes into the log, requests proofs, and releases answers.

use std::time::Duration;

use synod_actors::entity_name::EntityName;
use synod_actors::overload::ThreadTurn;
use synod_cluster::replicated::{Audience, LeaderRequest, Proof, ReplicaCause, ReplicaError, pack, reply_in};
use synod_protocols::raft::Role;
use synod_protocols::shard::{Ended, Verdict, Want};
use tokio::task::yield_now;
use tokio::time::sleep;

use crate::host::region::{HELD_BYTES_MAX, HeldReply, PAUSE, Region};
use crate::host::tenure::Tenure;
use crate::limits::time_slice::TimeSlice;
use crate::persistence::call_result::CallResult;
use crate::persistence::change::{ShardCommand, ShardCommandResult};
use crate::persistence::packed_changes::pack_changes;

/// How long decisions of transactions wait for other changes, whose round they then share.
const DECISION_WAIT: Duration = Duration::from_millis(5);

impl Region {
    /// Sends the answers that were decided, forgets what belongs to an ended tenure, and does what the owner wants next.
    pub(crate) fn go_on(&mut self, verdicts: Vec<Verdict<HeldReply>>) {
        self.answer_all(verdicts);
        if self.owner.id() != self.tenure.epoch {
            self.change_tenure();
        }
        self.tenure
            .rows
            .owned
            .settle(|round| self.owner.is_settled(round), |rows| self.watches.announce_rows(rows));
        self.resume_parked();
        self.resume_waiting();
        self.bundle.sent_back.clear();
        self.advance_workflows();
        self.tenure.feeds.announce(|round| self.owner.is_settled(round));
        self.announce_changes();
        let posted = self.tenure.outbox.sender.last();
        if !self.waits_for_opening() {
            self.post();
        }
        if self.tenure.backlog.bytes > 0 && !self.tenure.backlog.is_urgent {
            self.work_later()
        } else if self.tenure.outbox.sender.last() > posted && self.tenure.backlog.bytes > 0 {
            self.work_soon()
        } else {
            self.work()
        }
    }

    fn change_tenure(&mut self) {
        let sender = self.host.outbox_sender(self.settings.shard);
        self.tenure = Tenure::new(self.owner.id(), self.journal.clone(), sender);
        self.renew_features();
        if self.tenure.epoch.is_some() {
            self.adopt_wall_clock();
        }
        tracing::debug!(node = %self.host.system.name(), shard = self.settings.shard, tenure = ?self.tenure.epoch, "a tenure has begun or ended");
    }

    /// Handles the parked messages that can go on.
    fn resume_parked(&mut self) {
        let ready: Vec<EntityName> = self
            .tenure
            .parked
            .iter()
            .filter(|(name, it)| self.owner.is_settled(it.round) && !self.tenure.rows.reading.contains(*name))
            .map(|(name, _)| name.clone())
            .collect();
        if ready.is_empty() {
            return;
        }
        let mut slice = TimeSlice::for_resumed_calls(&*self.host.system.env().clock);
        for name in ready {
            for (letter, call) in self.tenure.parked.remove(&name).expect("it was there").calls {
                let answered = *self.tenure.rows.answered.entry(letter.id.sender, || 0);
                if self.is_full() || answered > HELD_BYTES_MAX {
                    self.send_back(letter.id, &name);
                } else if call.flags.knows_cuts && slice.is_over_for(&call.entity) {
                    self.cut(letter.id, &name);
                } else {
                    let entity = call.entity.clone();
                    let bytes = self.handle_call(letter, None, call).held_bytes();
                    self.tenure.rows.answered.insert(letter.id.sender, answered + bytes);
                    slice.count_call(&*self.host.system.env().clock, entity);
                }
            }
        }
    }

    fn answer_all(&mut self, verdicts: Vec<Verdict<HeldReply>>) {
        for verdict in verdicts {
            match verdict {
                Verdict::Release(HeldReply { letter, answer }) => self.answer(letter, None, &answer),
                Verdict::Return(HeldReply { letter, .. }) => {
                    self.answer(letter, None, &CallResult::Elsewhere)
                }
                Verdict::Doubt(HeldReply { letter, .. }) => self.answer(letter, None, &CallResult::Unknown),
            }
        }
    }

    /// Sends the messages of entities that stand in the log.
    fn post(&mut self) {
        let Some(tenure) = self.owner.tenure().filter(|_| self.tenure.outbox.holds.is_empty()) else {
            return;
        };
        let last = self.tenure.outbox.sender.last();
        let posted: Vec<_> = self.journal.inspect(|journal| {
            // The next owner may hold its outbox.
            let posted = journal.outbox().after(last).take_while(|_| journal.succession().tenure() == tenure);
            posted.map(|(number, posted)| (number, posted.clone(), journal.outbox().trace(number))).collect()
        });
        for (number, posted, trace) in posted {
            self.tenure.outbox.arrived.watch(number, self.tenure.outbox.sender.take(number, posted, trace));
        }
    }

    /// As [`Region::work`], after the other tasks of this thread. Sends come in many small bundles, which then share a round.
    pub(crate) fn work_soon(&mut self) {
        if !std::mem::replace(&mut self.progress.is_work_due, true) {
            self.spawn(yield_now(), |region, ()| {
                region.progress.is_work_due = false;
                region.work();
            });
        }
    }

    /// As [`Region::work`], after [`DECISION_WAIT`]. Any message in between writes the round at once.
    pub(super) fn work_later(&mut self) {
        if !std::mem::replace(&mut self.progress.has_work_timer, true) {
            self.spawn(sleep(DECISION_WAIT), |region, ()| {
                region.progress.has_work_timer = false;
                region.work();
            });
        }
    }

    /// Goes on with workflows and waiting messages when the thread has time again.
    pub(super) fn go_on_in_next_turn(&mut self) {
        if !std::mem::replace(&mut self.progress.awaits_turn, true) {
            self.spawn(ThreadTurn::current().next(), |region, ()| {
                region.progress.awaits_turn = false;
                region.go_on(Vec::new());
            });
        }
    }

    /// Does what the owner wants.
    pub(crate) fn work(&mut self) {
        if self.progress.is_misfit {
            return;
        }
        for want in self.owner.wants() {
            match want {
                Want::Claim(owner) => {
                    let claim = ShardCommand::Claim { owner, shards: self.host.placements.shards() };
                    self.write(Ended::Claim, &claim);
                }
                Want::Write(round)
                    if self.waits_for_opening() || self.tenure.backlog.is_paused(round.number) =>
                {
                    self.tenure.backlog.written(round.number);
                    self.tenure.backlog.has_deferred = true;
                }
                Want::Write(round) => {
                    // A skip must not shorten the reminders that were set after it.
                    self.follow_time_skips();
                    self.tenure.backlog.written(round.number);
                    let (tenure, changes, round) = (round.tenure.0, &round.changes, round.number);
                    let command = ShardCommand::Packed { tenure, round, changes: pack_changes(changes) };
                    self.write(Ended::Write, &command);
                }
                Want::Prove(number) if self.has_lease() => self.prove_by_lease(number),
                Want::Prove(number) => {
                    let replica = self.journal.replica().clone();
                    let proof = async move {
                        let asked =
                            replica.answer(Audience::Members, LeaderRequest::ReadIndex(Proof::Either));
                        let is_proven = asked.await.is_ok();
                        if !is_proven {
                            sleep(PAUSE).await;
                        }
                        Ended::Prove(number, is_proven)
                    };
                    self.spawn(proof, Self::ended);
                }
            }
        }
    }

    pub(super) fn has_lease(&self) -> bool {
        self.journal.replica().shared.is_current(&*self.host.system.env().clock)
    }

    /// Call it with each read under the lease.
    pub(super) fn keep_awake(&mut self) {
        let now = self.host.system.env().clock.lately();
        if now.since(self.progress.woken) > self.settings.awake_for / 2 {
            // The group sees none of these reads, and would give up its lease to sleep.
            self.progress.woken = now;
            self.journal.replica().wake();
        }
    }

    /// Ends a proof without a message to the driver.
    fn prove_by_lease(&mut self, number: u64) {
        self.keep_awake();
        let Self { owner, journal, .. } = self;
        let verdicts =
            journal.inspect(|journal| owner.ended(Ended::Prove(number, true), journal.succession()));
        // A round that this has settled is followed up when its write ends.
        if self.owner.id() == self.tenure.epoch { self.answer_all(verdicts) } else { self.go_on(verdicts) }
    }

    /// Writes a command into the log of the shard, if this node leads its group.
    fn write(&mut self, what: Ended, command: &ShardCommand) {
        self.progress.writes += u64::from(what == Ended::Write);
        let number = self.progress.writes;
        let payload = pack(command).expect("bytes and numbers can be encoded");
        let replica = self.journal.replica().clone();
        let held = (what == Ended::Write && self.host.gate.holds_rounds()).then(|| self.host.clone());
        let before = self.paced_changes();
        let began = self.work_time();
        let writing = async move {
            while held.as_ref().is_some_and(|it| it.gate.holds_rounds() || it.system.is_closed_for_writes())
                && replica.shared.standing().get().role == Role::Leader
            {
                sleep(PAUSE).await;
            }
            match replica.execute_own(payload).await {
                Ok(result) => Ok(reply_in::<ShardCommandResult>(&result)),
                Err(error) => {
                    sleep(PAUSE).await;
                    Err(error)
                }
            }
        };
        self.spawn(writing, move |region, answer| {
            region.report_growth(before);
            if what == Ended::Write && answer.is_ok() {
                region.count_commit(began);
            }
            if let Err(error @ ReplicaError { cause: ReplicaCause::TooLarge { .. }, .. }) = &answer {
                tracing::error!(
                    node = %region.host.system.name(), shard = region.settings.shard, %error,
                    "the log refuses a shard's changes, so they are dropped: raise raft.max_uncommitted_bytes"
                );
                let verdicts = region.owner.resign(region.names.next_u64());
                region.go_on(verdicts);
            }
            if let Ok(Some(ShardCommandResult::OtherShards(shards))) = answer {
                region.progress.is_misfit = true;
                tracing::error!(
                    node = %region.host.system.name(), shards, told = region.host.placements.shards(),
                    "the cluster's entities are spread over another number of shards than this program says: nothing is handled"
                );
            }
            // A proof may have settled this round first. Ending the next round's write in its place would send that round again.
            if what == Ended::Write && number != region.progress.writes { region.observe() } else { region.ended(what) }
        });
    }

    pub(super) fn ended(&mut self, what: Ended) {
        let Self { owner, journal, .. } = self;
        let verdicts = journal.inspect(|journal| owner.ended(what, journal.succession()));
        self.go_on(verdicts);
    }
}
