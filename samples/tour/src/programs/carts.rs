//! Shopping carts that stay whole while the nodes that keep them come and go.
//!
//! The entity is written by hand, with the traits that `#[entity]` implements. `bank.rs` uses the attribute.
//!
//! ```sh
//! cargo run -p synod-samples -- carts
//! cargo run -p synod-samples -- carts --sim --seed 7
//! ```

use std::collections::BTreeMap;
use std::error::Error;
use std::time::Duration;

use synod::prelude::*;
use synod_samples::{LocalCluster, Mode, run};

const FOUNDERS: [&str; 3] = ["n1", "n2", "n3"];
const CUSTOMERS: u32 = 20;
/// Long enough for another node to take over.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Puts something into a cart; the answer is how many pieces of it are there then.
#[derive(Message, Wire, Serialize, Deserialize)]
#[rtype(result = "u32")]
#[wire(id = "carts.Add")]
struct Add {
    article: String,
    pieces: u32,
}

/// Buys everything. An empty cart cannot be bought.
#[derive(Message, Wire, Serialize, Deserialize)]
#[rtype(result = "Result<u32, Empty>")]
#[wire(id = "carts.Buy")]
struct Buy;

#[derive(Debug, Wire, Serialize, Deserialize)]
struct Empty;

interface!(CartApi = "carts" { Add, Buy });

/// The state of one cart. It changes by events only.
#[derive(Default, Serialize, Deserialize)]
struct Cart {
    pieces: BTreeMap<String, u32>,
}

/// What can happen to a cart. Events stand on disks, so later versions have to read them.
#[derive(Serialize, Deserialize)]
enum CartEvent {
    Added { article: String, pieces: u32 },
    Bought,
}

impl Entity for Cart {
    type Event = CartEvent;

    fn apply(&mut self, event: CartEvent) {
        match event {
            CartEvent::Added { article, pieces } => *self.pieces.entry(article).or_default() += pieces,
            CartEvent::Bought => self.pieces.clear(),
        }
    }
}

impl Receive<Add> for Cart {
    fn receive(cart: &mut Live<'_, Self>, Add { article, pieces }: Add) -> u32 {
        cart.persist(CartEvent::Added { article: article.clone(), pieces });
        // The answer leaves once the event is on the disks of a majority.
        cart.pieces[&article]
    }
}

impl Receive<Buy> for Cart {
    fn receive(cart: &mut Live<'_, Self>, Buy: Buy) -> Result<u32, Empty> {
        let pieces = cart.pieces.values().sum();
        if pieces == 0 {
            return Err(Empty);
        }
        cart.persist(CartEvent::Bought);
        Ok(pieces)
    }
}

pub(crate) fn main(arguments: &[String]) -> Result<(), Box<dyn Error>> {
    run(arguments, &["n1", "n2", "n3", "n4"], shop)
}

async fn shop(mode: Mode) -> Result<(), Box<dyn Error>> {
    let cluster = LocalCluster::new("carts", mode)?;
    let mut nodes = BTreeMap::new();
    for name in FOUNDERS {
        nodes.insert(name, host(&cluster, name).await?);
    }

    fill(&nodes["n1"], 1).await?;
    println!("{CUSTOMERS} customers have put an apple into their carts");

    // Each node has a third of the carts.
    nodes.remove("n2");
    cluster.end("n2").await?;
    fill(&nodes["n1"], 2).await?;
    println!("n2 is gone, and they have put in another one");

    nodes.insert("n2", host(&cluster, "n2").await?);
    nodes.insert("n4", host(&cluster, "n4").await?);
    let mut apples = 2;
    while !has_its_share(&nodes["n4"]).await? {
        apples += 1;
        fill(&nodes["n2"], apples).await?;
        actix::clock::sleep(Duration::from_millis(100)).await;
    }
    println!("n2 is back, and carts have moved to the new node n4 while they went on shopping");

    nodes.remove("n3");
    cluster.end("n3").await?;
    for customer in 0..CUSTOMERS {
        let cart = nodes["n1"].entity::<CartApi>("cart", &format!("customer-{customer}"))?;
        let bought = cart.ask(Buy).deadline(TIMEOUT).await?;
        if !matches!(bought, Ok(pieces) if pieces == apples) {
            return Err(format!("customer {customer} has bought {bought:?} apples, not {apples}").into());
        }
    }
    println!("n3 is gone, and each of them has bought all their apples");
    Ok(())
}

/// Starts a node that hosts carts. Every node names the same founders and kinds.
async fn host(cluster: &LocalCluster, name: &str) -> Result<Node, Box<dyn Error>> {
    let node = cluster.start(name).await?;
    if FOUNDERS.contains(&name) {
        Cluster::found(&node, FOUNDERS).await?;
    } else {
        Cluster::join(&node).await?;
    }
    let kinds = Kinds::default().with::<Cart, CartApi>("cart");
    // Several shards spread the entities over the nodes.
    node.host_entities(FOUNDERS, kinds, EntityOptions { shards: 8, ..EntityOptions::default() }).await?;
    Ok(node)
}

/// Whether all shards that belong on a node have arrived.
async fn has_its_share(node: &Node) -> Result<bool, Box<dyn Error>> {
    let plan = node.entities()?.plan(&[node.name().as_str()], &[]).await?;
    Ok(plan.moves.is_empty())
}

/// Lets every customer put an apple into the cart, which holds so many then.
async fn fill(node: &Node, expected: u32) -> Result<(), Box<dyn Error>> {
    for customer in 0..CUSTOMERS {
        let cart = node.entity::<CartApi>("cart", &format!("customer-{customer}"))?;
        let apples = cart.ask(Add { article: "apple".to_owned(), pieces: 1 }).deadline(TIMEOUT).await?;
        if apples != expected {
            return Err(format!("customer {customer} has {apples} apples, not {expected}").into());
        }
    }
    Ok(())
}
