//! Events of entities while a host is killed or added: none may be missing, and none there twice.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use synod::prelude::*;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use crate::bench::entities::host::{Raise, TALLY, TallyApi};
use crate::bench::latency::Latencies;
use crate::failure::Failure;

const ENTITIES: usize = 500;
/// How many events are under way.
const CONCURRENCY: usize = 64;
/// How long an event may take.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The events, until they are counted.
pub(crate) struct FailoverLoad {
    state: Rc<State>,
    askers: Vec<JoinHandle<()>>,
}

#[derive(Default)]
struct State {
    is_over: Cell<bool>,
    acknowledged: Cell<u64>,
    /// Of unknown outcome.
    doubtful: Cell<u64>,
    latencies: RefCell<Latencies>,
    /// An answer that came twice or not in order.
    fault: RefCell<Option<String>>,
}

fn entity(node: &Node, number: usize) -> Result<ActorRef<TallyApi>, Failure> {
    node.entity(TALLY, &format!("storm-{number}")).map_err(Failure::of)
}

impl FailoverLoad {
    /// Raises entities one after the other, many at a time.
    ///
    /// # Errors
    /// When the node reaches no entities.
    pub(crate) fn begin(node: &Node) -> Result<Self, Failure> {
        let (state, mut askers) = (Rc::<State>::default(), Vec::new());
        for asker in 0..CONCURRENCY {
            let own = (asker..ENTITIES).step_by(CONCURRENCY).map(|number| entity(node, number));
            let own = own.collect::<Result<Vec<_>, _>>()?;
            askers.push(actix_rt::spawn(raise(own, state.clone())));
        }
        Ok(Self { state, askers })
    }

    /// How long the events took since the last call.
    pub(crate) fn lap(&self) -> Latencies {
        self.state.latencies.take()
    }

    /// Waits for the last answers and counts what the entities have.
    ///
    /// # Errors
    /// When an event is missing, or there twice.
    pub(crate) async fn end(self, node: &Node) -> Result<(), Failure> {
        self.state.is_over.set(true);
        for asker in self.askers {
            asker.await.map_err(Failure::of)?;
        }
        if let Some(fault) = self.state.fault.take() {
            return Err(Failure::new(fault));
        }
        let mut kept = 0;
        for number in 0..ENTITIES {
            kept += entity(node, number)?.ask(Raise).deadline(TIMEOUT).await.map_err(Failure::of)? - 1;
        }
        let State { acknowledged, doubtful, .. } = &*self.state;
        let least = acknowledged.get();
        if !(least..=least + doubtful.get()).contains(&kept) {
            let words = format!("{least} events were acknowledged, and entities have {kept}");
            return Err(Failure::new(words));
        }
        Ok(())
    }
}

/// Each entity belongs to one asker, so its answers are 1, 2, 3 and so on.
async fn raise(own: Vec<ActorRef<TallyApi>>, state: Rc<State>) {
    let mut counts = vec![0_u64; own.len()];
    for place in (0..own.len()).cycle() {
        if state.is_over.get() {
            return;
        }
        let asked = Instant::now();
        match own[place].ask(Raise).deadline(TIMEOUT).await {
            Ok(count) => {
                if count != counts[place] + 1 && state.doubtful.get() == 0 {
                    let words = format!("an entity said {count} after {}", counts[place]);
                    state.fault.replace(Some(words));
                }
                counts[place] = count;
                state.acknowledged.set(state.acknowledged.get() + 1);
            }
            Err(AskError { outcome: Outcome::Unknown, .. }) => state.doubtful.set(state.doubtful.get() + 1),
            Err(AskError { outcome: Outcome::NotExecuted, .. }) => {}
        }
        state.latencies.borrow_mut().add(asked.elapsed());
    }
}
