//! Requests of users at every node, and what became of them.

use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::join_all;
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
                    let was_serving = member.node.serving().await.is_ok();
                    let has_failed = !self.request(member, work).boxed_local().await;
                    Sample { node, work, second, was_serving, has_failed }
                });
            }
        }
        join_all(requests).await
    }

    async fn request(&self, member: &Member, work: Work) -> bool {
        let node = &member.node;
        match work {
            Work::Entity => self.write(member, Kind::Entities).await,
            Work::Map => self.write(member, Kind::Map).await,
            Work::Transaction => {
                let (purses, ids) = (node.entities_of::<Purse>().unwrap(), self.draw(2, 0..24));
                let book = |at: usize, cents| purses.get(ids[at].to_string()).book(cents);
                node.transact((book(0, -1), book(1, 1))).deadline(REQUEST_TIMEOUT).await.is_ok()
            }
            Work::Singleton => {
                node.named::<Pings>("ponger").ask(Ping).repeatable().deadline(REQUEST_TIMEOUT).await.is_ok()
            }
            Work::StateMachine => {
                node.state_machine::<Counter>("counter").unwrap().execute(&1, REQUEST_TIMEOUT).await.is_ok()
            }
        }
    }
}
