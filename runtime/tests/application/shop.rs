//! Two entities that the tests and the manual share, and the start of a node that hosts them.

use std::error::Error;
use std::time::Duration;

use synod::prelude::*;
use synod::sim::Boot;

pub(crate) const NAMES: [&str; 3] = ["n1", "n2", "n3"];
pub(crate) const MINUTE: Duration = Duration::from_secs(60);

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Stock {
    pieces: u32,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum StockEvent {
    Added(u32),
    Taken(u32),
}

#[entity("stock")]
impl Stock {
    fn apply(&mut self, event: StockEvent) {
        match event {
            StockEvent::Added(pieces) => self.pieces += pieces,
            StockEvent::Taken(pieces) => self.pieces -= pieces,
        }
    }

    pub(crate) fn count(&self) -> u32 {
        self.pieces
    }

    pub(crate) fn add(stock: &mut Live<Self>, pieces: u32) -> u32 {
        stock.persist(StockEvent::Added(pieces));
        stock.pieces
    }

    pub(crate) fn reserve(stock: &mut Live<Self>, pieces: u32, order: OrderRef) {
        if pieces <= stock.pieces {
            stock.persist(StockEvent::Taken(pieces));
            order.confirm().send(stock);
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Wire, Serialize, Deserialize)]
pub(crate) enum Order {
    #[default]
    New,
    Placed,
    Confirmed,
    Expired,
}

#[entity("order")]
impl Order {
    fn apply(&mut self, next: Order) {
        *self = next;
    }

    pub(crate) fn status(&self) -> Order {
        *self
    }

    pub(crate) fn place(order: &mut Live<Self>, item: String, pieces: u32) {
        if **order == Order::New {
            order.persist(Order::Placed);
            Stock::at(item).reserve(pieces, order.this()).send(order);
            order.this().expire().remind(order, MINUTE);
        }
    }

    pub(crate) fn confirm(order: &mut Live<Self>) {
        order.persist(Order::Confirmed);
        order.cancel::<OrderExpire>();
    }

    pub(crate) fn expire(order: &mut Live<Self>) {
        if **order == Order::Placed {
            order.persist(Order::Expired);
        }
    }
}

pub(crate) async fn start(boot: Boot) -> Result<Node, Box<dyn Error>> {
    let node = boot.builder().start().await?;
    Cluster::found(&node, boot.names()).await?;
    let kinds = Kinds::default().entity::<Stock>().entity::<Order>();
    let options = EntityOptions { shards: 4, ..EntityOptions::default() };
    node.host_entities(boot.names(), kinds, options).await?;
    Ok(node)
}
