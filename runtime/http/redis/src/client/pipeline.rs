//! Carries out the commands on keys that a client sent together, and sends the replies in their order.

use std::io;
use std::sync::Arc;

use futures_util::future::join_all;

use crate::client::socket::Socket;
use crate::client::{batch, cache_fast_path};
use crate::commands::command::{Invocation, Keys};
use crate::keyspace::scope::Scope;
use crate::protocol::reply::{Reply, Version};
use crate::pubsub::broker::Broker;
use crate::storage::cache_database::CacheDatabase;
use crate::storage::database::Database;
use crate::storage::job::Job;

/// One client's commands on their way.
pub(crate) struct Pipeline<'a> {
    pub(crate) scope: &'a Scope,
    pub(crate) broker: &'a Broker,
    pub(crate) version: Version,
    pub(crate) out: &'a mut Socket,
}

impl Pipeline<'_> {
    pub(crate) async fn on_map(&mut self, database: &Database, work: Vec<Invocation>) -> io::Result<()> {
        let (rounds, scope) = (batch::rounds(&work), self.scope);
        let job = |work| Arc::new(Job { scope: scope.clone(), work, watched: None });
        let mut work: Vec<Option<Invocation>> = work.into_iter().map(Some).collect();
        for round in rounds {
            let take =
                |positions: &Vec<usize>| job(positions.iter().filter_map(|&at| work[at].take()).collect());
            let jobs: Vec<_> = round.iter().map(take).collect();
            let done = join_all(jobs.iter().map(|job| database.run(job.clone()))).await;
            // The reply at each position, or the command if it has yet to run.
            let mut results = Vec::new();
            for ((positions, job), replies) in round.iter().zip(&jobs).zip(done) {
                match replies {
                    Some(replies) => results.extend(positions.iter().zip(replies.into_iter().map(Ok))),
                    None => results.extend(positions.iter().zip(job.work.iter().map(Err))),
                }
            }
            results.sort_by_key(|(position, _)| *position);
            let mut replies = Vec::with_capacity(results.len());
            for (_, result) in results {
                match result {
                    Ok(reply) => replies.push(reply),
                    // Each reply leaves before the next one takes memory.
                    Err(invocation) => {
                        replies.extend(database.run(job(vec![invocation.clone()])).await.unwrap_or_default());
                        self.send(std::mem::take(&mut replies)).await?;
                        tokio::task::yield_now().await;
                    }
                }
            }
            self.send(replies).await?;
        }
        Ok(())
    }

    pub(crate) async fn on_cache(
        &mut self,
        database: &CacheDatabase,
        mut work: &[Invocation],
    ) -> io::Result<()> {
        while !work.is_empty() {
            let mut done =
                cache_fast_path::answer(&database.cache, self.scope, work, self.version, self.out.buffer());
            self.out.make_room().await?;
            if done == 0 {
                let replies = database.run(self.scope, work).await;
                done = replies.len();
                // A script may have kept the thread, and waited for nothing.
                if work[0].command.keys == Keys::Counted {
                    tokio::task::yield_now().await;
                }
                self.send(replies).await?;
            }
            work = &work[done..];
        }
        Ok(())
    }

    async fn send(&mut self, mut replies: Vec<Reply>) -> io::Result<()> {
        publish(self.broker, &mut replies).await;
        for reply in replies {
            self.out.send(&reply, self.version).await?;
        }
        Ok(())
    }
}

/// Publishes the messages among the replies of committed commands, and puts the final replies in their place.
pub(crate) async fn publish(broker: &Broker, replies: &mut [Reply]) {
    let mut all = Vec::new();
    for reply in &*replies {
        if let Reply::Publishing(messages, _) = reply {
            all.extend_from_slice(messages);
        }
    }
    if all.is_empty() {
        return;
    }
    let mut counts = broker.publish(&all).await.into_iter();
    for reply in replies {
        if let Reply::Publishing(messages, then) = reply {
            let count: Vec<_> = counts.by_ref().take(messages.len()).collect();
            let count = count.into_iter().sum::<Result<usize, _>>().map_or_else(Reply::from, Reply::count);
            *reply = then.take().map_or(count, |then| *then);
        }
    }
}
