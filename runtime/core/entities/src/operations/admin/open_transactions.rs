//! Lets an operator list undecided transactions, and resolve one whose chain was lost with a shard.

use std::time::Duration;

use synod_actors::actor::EntityTarget;
use synod_actors::boxed_join::join_all;
use synod_macros::boxed;
use synod_wire::error::{AskError, Cause};

use crate::messages::transactions::{
    AskIntents, IntentDecision, OpenTransaction, ShardIntents, TransactionReply,
};
use crate::operations::admin::reports::InspectError;
use crate::routing::pools::Pools;

/// How long a shard may take to answer.
const TIMEOUT: Duration = Duration::from_secs(5);

/// What an operator decides about a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Resolution {
    /// The entities that it locks get its changes.
    Commit,
    /// They stay as they were.
    Abort,
}

/// Why a transaction was not resolved.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ResolveError {
    /// Not every shard has answered. Nothing changed.
    #[error("{0}")]
    Inspect(#[from] InspectError),
    /// Nothing changed.
    #[error("a message of the transaction is under way, so its shards decide it: wait, and list it again")]
    UnderWay,
    /// Some of its shards may have the resolution.
    #[error("a shard has not confirmed the resolution ({0}): repeat it with the same choice")]
    Ask(#[from] AskError),
    /// A commit would apply only a part of it. Nothing changed.
    #[error("a handler has refused the transaction, so it cannot commit: abort it")]
    Refused,
}

impl Pools {
    /// The undecided transactions, once for each shard in which they hold locks. Each shard lists its oldest 100.
    ///
    /// # Errors
    /// [`InspectError`] if a shard does not answer within 5 s.
    #[boxed]
    pub async fn open_transactions(&self) -> Result<Vec<OpenTransaction>, InspectError> {
        Ok(self.all_intents(AskIntents(None), TIMEOUT).await?.open)
    }

    /// Those of the shards that answer, and an error for each other shard.
    #[doc(hidden)]
    #[boxed]
    pub async fn reachable_transactions(
        &self,
        time: Duration,
    ) -> Result<(Vec<OpenTransaction>, Vec<InspectError>), InspectError> {
        let (found, silent) = self.intents(AskIntents(None), time).await?;
        Ok((found.open, silent))
    }

    /// Ends a transaction that no shard will decide, as after the recovery of a lost shard. Gives the number of intents that this ended.
    ///
    /// # Errors
    /// [`ResolveError`].
    #[boxed]
    pub async fn resolve_transaction(&self, id: &str, resolution: Resolution) -> Result<usize, ResolveError> {
        let invalid =
            |_| InspectError::Invalid("the id of a transaction has 16 hexadecimal digits".to_owned());
        let id = u64::from_str_radix(id, 16).map_err(invalid)?;
        // A message can pass between two shards unseen while they are asked. The second search finds its effect.
        let search = || self.all_intents(AskIntents(Some(id)), TIMEOUT);
        let (before, found) = (search().await?, search().await?);
        let links = |intents: &ShardIntents| Vec::from_iter(intents.open.iter().map(|it| it.link));
        if found.is_refused && resolution == Resolution::Commit {
            return Err(ResolveError::Refused);
        }
        if before.is_sending || found.is_sending || links(&before) != links(&found) {
            return Err(ResolveError::UnderWay);
        }
        let (is_commit, reply) = match resolution {
            Resolution::Commit => (true, TransactionReply::Resolved),
            Resolution::Abort => (false, TransactionReply::Failed(0, Cause::Cancelled.code())),
        };
        let mut ended = 0;
        for OpenTransaction { id: transaction, link, locked, .. } in found.open {
            let Some(entity) = locked.into_iter().next() else { continue };
            tracing::warn!(node = %self.system.name(), transaction, entity, ?resolution, "an operator resolves a transaction");
            let holder = EntityTarget::new(entity.into(), Some(self.system.core.clone()));
            let decision = IntentDecision { id, link, is_commit, reply: Some(reply.clone()) };
            ended += usize::from(holder.ask(decision, TIMEOUT).await?);
        }
        Ok(ended)
    }

    /// Also gives an error for each shard without an answer.
    async fn intents(
        &self,
        ask: AskIntents,
        time: Duration,
    ) -> Result<(ShardIntents, Vec<InspectError>), InspectError> {
        let (pools, mut all, mut silent) = (self.all().await, ShardIntents::default(), Vec::new());
        let (mut asks, mut names) = (Vec::new(), Vec::new());
        for pool in &pools {
            let until = pool.deadline_of_member(time)?;
            if !pool.placements().is_counted() {
                silent.push(InspectError::NoHostInPool { pool: pool.name().to_owned(), shard: 0 });
                continue;
            }
            for shard in 0..pool.placements().shards() {
                asks.push(pool.ask_host(shard, ask, until));
                names.push(pool.name());
            }
        }
        for (answer, pool) in join_all(asks).await.into_iter().zip(names) {
            match answer {
                Ok(ShardIntents { open, is_sending, is_refused }) => {
                    all.open.extend(open);
                    all.is_sending |= is_sending;
                    all.is_refused |= is_refused;
                }
                Err(InspectError::NoHost(shard)) => {
                    silent.push(InspectError::NoHostInPool { pool: pool.to_owned(), shard });
                }
                Err(error) => silent.push(error),
            }
        }
        Ok((all, silent))
    }

    async fn all_intents(&self, ask: AskIntents, time: Duration) -> Result<ShardIntents, InspectError> {
        let (all, silent) = self.intents(ask, time).await?;
        silent.into_iter().next().map_or(Ok(all), Err)
    }
}
