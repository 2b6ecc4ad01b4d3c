//! Requests of users at every node, and what became of them.

use std::error::Error;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::join_all;
use synod::services::entities::NodeEntities;
use tokio::time::sleep;

use crate::counter::Counter;
use crate::operator::clients::{Kind, REQUEST_TIMEOUT};
use crate::operator::fleet::{Fleet, Member, Name};
use crate::operator::program::{Ping, Pings, Purse};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Work {
    Entity,
    Transaction,
    Map,
    Singleton,
    StateMachine,
}

/// One request.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sample {
    pub(super) node: Name,
    pub(super) work: Work,
    pub(super) second: u64,
    /// Whether the node passed `/servingz` when the request came.
    pub(super) was_serving: bool,
    pub(super) has_failed: bool,
}

impl Fleet {
    /// Sends each running node one request a second, whether or not earlier ones are answered.
    pub(super) async fn traffic(&self, seconds: u64) -> Vec<Sample> {
        use Work::{Entity, Map, Singleton, StateMachine, Transaction};
        let (running, mut requests) = (self.running(), Vec::new());
        for (&node, member) in &running {
            let turns = self.draw(usize::MAX, [Entity, Transaction, Map, Singleton, StateMachine]);
            for (second, work) in (0..seconds).zip(turns.into_iter().cycle()) {
                let delay = Duration::from_millis(1_000 * second + 100 * self.pick(0..10));
                requests.push(async move {
                    sleep(delay).await;
                    let closure = member.node.serving().await.err().map(|it| it.text);
                    let error = self.request(member, work, second).boxed_local().await.err();
                    if closure.is_some() || error.is_some() {
                        let (fenced, broken) = (member.cluster.fenced(), member.cluster.broken_links());
                        let mut led = member.node.replica_summaries();
                        led.retain(|it| it.leader.as_ref() == Some(member.node.name()));
                        let led: Vec<_> = led.iter().map(|it| &it.service).collect();
                        tracing::info!(node, second, ?work, ?error, ?closure, ?fenced, ?broken, ?led);
                    }
                    Sample { node, work, second, was_serving: closure.is_none(), has_failed: error.is_some() }
                });
            }
        }
        join_all(requests).await
    }

    async fn request(&self, member: &Member, work: Work, second: u64) -> Result<(), Box<dyn Error>> {
        let node = &member.node;
        match work {
            Work::Entity => self.try_write(member, Kind::Entities).await?,
            Work::Map => self.try_write(member, Kind::Map).await?,
            Work::Transaction => {
                // Every other one has most shards, so that a node rarely misses a fault by luck.
                let ids = self.draw(if second.is_multiple_of(2) { 2 } else { 10 }, 0..96);
                let purses = node.entities_of::<Purse>().unwrap();
                let bookings: Vec<_> =
                    ids.iter().map(|id: &u32| purses.get(id.to_string()).book(1)).collect();
                node.transact(bookings).deadline(REQUEST_TIMEOUT).await?;
            }
            Work::Singleton => {
                node.named::<Pings>("ponger").ask(Ping).repeatable().deadline(REQUEST_TIMEOUT).await?;
            }
            Work::StateMachine => {
                node.state_machine::<Counter>("counter").unwrap().execute(&1, REQUEST_TIMEOUT).await?;
            }
        }
        Ok(())
    }
}
