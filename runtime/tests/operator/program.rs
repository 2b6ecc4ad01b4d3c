//! What the nodes of a uniform cluster run beside ledgers: a kind for transactions, a singleton and a state machine.

use std::error::Error;

use synod::Node;
use synod::prelude::*;
use synod::services::entities::Kinds;

use crate::counter::Counter;

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Purse(i64);

#[entity("purse")]
impl Purse {
    fn apply(&mut self, cents: i64) {
        self.0 += cents;
    }

    pub(crate) fn book(purse: &mut Live<Self>, cents: i64) {
        purse.persist(cents);
    }
}

#[derive(Clone, Message, Wire, Serialize, Deserialize)]
#[rtype(result = "()")]
#[wire(id = "test.operator.Ping")]
pub(crate) struct Ping;

interface!(pub(crate) Pings = "test.operator.pings" { Ping });

#[derive(Remote)]
#[remote(Pings)]
struct Ponger;

impl Actor for Ponger {
    type Context = Context<Self>;
}

impl Handler<Ping> for Ponger {
    type Result = ();

    fn handle(&mut self, Ping: Ping, _: &mut Context<Self>) {}
}

/// Starts the singleton and the state machine. Gives the kinds to host.
pub(crate) fn declare(node: &Node) -> Result<Kinds, Box<dyn Error>> {
    node.singleton("ponger", |_, _| Ponger)?;
    node.host_state_machine("counter", Counter(0))?;
    Ok(Kinds::default().entity::<Purse>())
}
