//! Answers the asks of live reads, and fires a region's watches when it cannot prove that it owns its shard.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use synod_actors::actor::CallRules;
use synod_wire::{AnswerType, JsonForm, encode_body};
use tokio::time::timeout;

use crate::features::live::watches::WatchTarget;
use crate::features::shard_turn::{CallOutcome, ShardTurn, SideMessage, SideTurn, side_body};
use crate::host::region::Region;
use crate::messages::live::{ListWatch, LiveAsk, LiveReply, WatchQueue};
use crate::model::kinds::registry::EntityWork;
use crate::model::turn_failure::Unhandled;
use crate::model::turn_rows::{FollowedPage, KeyRevisions, PagesRead};
use crate::persistence::recovery_epoch::STRIDE;

const PROOF_TIMEOUT: Duration = Duration::from_secs(1);

impl Region {
    /// The answer waits like that of any read: for the entity's last change, and for a proof of the tenure.
    pub(super) fn handle_live_ask(&mut self, message: SideMessage<'_>) -> Result<CallOutcome, Unhandled> {
        let (ask, entity): (LiveAsk, _) = (side_body(message.call)?, message.entity);
        self.ensure_awake(entity)?;
        let resident = self.tenure.residents.find(entity, self.work_time());
        let (mut after, is_stored) = resident.map_or((0, false), |it| (it.changed, it.saving.is_stored()));
        let followed = ask.follows.then(|| Arc::new(self.followed_page(&ask)));
        let reply = if ask.list_ask.is_some() && !is_stored {
            LiveReply::Gone
        } else if let Some(answer) = self.read_entity(entity, &ask, followed.clone())? {
            let mut check = followed.as_ref().and_then(|it| it.check.lock().take());
            if let Some(new_log) = check.as_mut().and_then(|it| it.new_log.take()) {
                self.tenure.residents.note_key_log(entity);
                after = self.gather_turn(entity, vec![new_log.into()], Vec::new());
            }
            let revisions = check.filter(|_| ask.wants_revisions).map(|it| it.revisions);
            let pages = followed.map(|it| std::mem::take(&mut *it.read.lock()));
            self.set_watch(entity, &ask, answer, pages.unwrap_or_default(), revisions)
        } else {
            LiveReply::NotReadOnly
        };
        Ok(self.reply(message, SideTurn { answer: encode_body(&reply), changes: Vec::new(), after }))
    }

    /// Runs the method of an entity that is awake. `None` if it would change the entity, which is undone.
    pub(super) fn read_entity(
        &mut self,
        entity: &str,
        ask: &LiveAsk,
        followed: Option<Arc<FollowedPage>>,
    ) -> Result<Option<Bytes>, Unhandled> {
        let began = self.work_time();
        self.ruled.rules = CallRules { message: ask.json, answer: ask.json, ..CallRules::default() };
        let body = self.stored_message(entity, ask.message, &ask.body)?;
        if ask.is_shown {
            // Its reader knows whether it is a `Result`, so no `Ok` is added.
            self.ruled.json_answer = Some((AnswerType::of::<Result<(), ()>>(), JsonForm::Strict));
        }
        self.tenure.rows.followed = followed;
        let ran = self.run_entity(entity, EntityWork::Message(ask.message, &body), self.ruled.rules.source());
        let ran = ran.map_err(|failed| self.undo(entity, failed));
        self.count_message(entity, ask.message, began, ran.as_ref().err().copied());
        let (answer, changed) = ran?;
        if !changed.actions.is_empty() {
            self.renew(entity);
        }
        Ok(changed.actions.is_empty().then_some(answer))
    }

    /// Gives the id of the watch's queue. `None` at a limit.
    pub(super) fn add_watch(&mut self, watch: ListWatch, target: WatchTarget) -> Option<u64> {
        self.watches.add(watch, target, self.names.next_u64(), self.host.budget.live_max())
    }

    pub(super) fn watch_queue(&self, id: u64) -> WatchQueue {
        WatchQueue { host: self.host.system.name().to_string(), id, shard: self.settings.shard }
    }

    pub(super) fn announce_changes(&mut self) {
        if self.owner.tenure().is_some() {
            self.watches.announce(|round| self.owner.is_settled(round));
        } else {
            self.watches.fire_all();
        }
    }

    /// The leader of a sleeping group would not notice that it was replaced, and its readers would wait for ever.
    pub(super) fn prove_for_watches(&mut self) {
        if !self.watches.is_empty() && !self.has_lease() {
            self.spawn(timeout(PROOF_TIMEOUT, self.is_current()), |region, is_current| {
                if is_current != Ok(true) {
                    region.watches.fire_all();
                }
            });
        }
    }

    fn followed_page(&mut self, ask: &LiveAsk) -> FollowedPage {
        let is_writable = !self.host.gate.is_blocked() && !self.host.system.is_closed_for_writes();
        let may_create_log = self.host.system.may_write_level_5() && is_writable;
        FollowedPage {
            after: ask.after.clone(),
            tail: ask.tail,
            first_revision: may_create_log.then(|| self.names.next_u64() as u32),
            read: Default::default(),
            check: Default::default(),
        }
    }

    fn set_watch(
        &mut self,
        entity: &str,
        ask: &LiveAsk,
        encoded: Bytes,
        pages: PagesRead,
        revisions: Option<KeyRevisions>,
    ) -> LiveReply {
        let watched = ask.list_watch().map(|watch| self.add_watch(watch, WatchTarget::Entity(entity.into())));
        let Some(id) = watched.unwrap_or(Some(0)) else {
            return LiveReply::Overloaded;
        };
        let era = (self.journal.inspect(|journal| journal.succession().tenure().0) / STRIDE) as u32;
        LiveReply::Answer { encoded, pages, queue: (self.host.system.name().to_string(), id), era, revisions }
    }
}
