//! An entity, an actor, a state machine and a protocol, each as small as possible.

use std::io;
use std::time::Duration;

use synod_app::prelude::*;
use synod_testkit::soon;

pub(super) const GRACE: Duration = Duration::from_secs(10);

/// Runs a task on a new runtime, which it then drops. So the future is `Send`, and nothing that it starts may depend on that runtime.
pub(super) fn in_task<T: Send + 'static>(task: impl Future<Output = T> + Send + 'static) -> T {
    let runtime = crate::runtime();
    runtime.block_on(soon(runtime.spawn(Box::pin(task)))).unwrap()
}

pub(super) fn one_shard() -> EntityOptions {
    EntityOptions { shards: 1, ..EntityOptions::default() }
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Counter(u64);

#[entity("counter")]
impl Counter {
    fn apply(&mut self, added: u64) {
        self.0 += added;
    }

    pub(crate) fn add(counter: &mut Live<Self>, n: u64) -> u64 {
        counter.persist(n);
        counter.0
    }

    pub(crate) fn hang(&self) {
        loop {
            std::thread::park();
        }
    }
}

#[derive(Default)]
pub(super) struct Echo;

#[actor("echo", clients, derive(Clone))]
impl Echo {
    pub(crate) fn repeat(&mut self, n: u64) -> u64 {
        n
    }
}

#[derive(Clone, Debug)]
pub(super) struct Stateless;

impl StateMachine for Stateless {
    type Command = ();
    type Reply = ();
    type Query = ();
    type Answer = ();

    fn apply(&mut self, _: Applied, (): ()) {}

    fn query(&self, (): ()) {}

    fn snapshot(&self) -> Frozen {
        Frozen::new(|_| Ok(()))
    }

    fn restore(_: &mut dyn io::Read) -> io::Result<Self> {
        Ok(Self)
    }
}

impl Protocol for Stateless {
    const NAME: &'static str = "stateless";
    type Config = ();
    type Message = ();
    type Command = ();
    type Reply = ();
    type Event = ();
    type Record = NoRecord;

    fn restore((): (), _: u64, _: Recovered<NoRecord>) -> Self {
        Self
    }

    fn handle(&mut self, _: Timestamp, input: Input<Self>, out: &mut Outbox<Self>) {
        if let Input::Command { token, .. } = input {
            out.reply(token, ());
        }
    }

    fn next_deadline(&self) -> Option<Timestamp> {
        None
    }
}
