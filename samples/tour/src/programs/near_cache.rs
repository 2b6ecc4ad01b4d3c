//! A product page on three nodes, in front of a slow store. The cluster loads a product once, and a new price reaches every node.
//!
//! ```sh
//! cargo run -p synod-samples -- near_cache
//! cargo run -p synod-samples -- near_cache --sim --seed 7
//! ```

use std::cell::Cell;
use std::error::Error;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use actix::clock::sleep;
use synod::prelude::*;
use synod::services::members::Cluster;
use synod_samples::{LocalCluster, Mode, run};

const NODES: [&str; 3] = ["n1", "n2", "n3"];
/// How long a page may show a price after another node has changed it.
const STALENESS: Duration = Duration::from_millis(500);

#[derive(Serialize, Deserialize)]
struct Product {
    name: String,
    price: u32,
}

type Products = ClusterCache<String, Product>;

/// Stands for a database.
struct Store {
    price: Cell<u32>,
    queries: Cell<u32>,
}

impl Store {
    async fn query(&self, name: &str) -> io::Result<Product> {
        self.queries.set(self.queries.get() + 1);
        let product = Product { name: name.to_owned(), price: self.price.get() };
        sleep(Duration::from_millis(100)).await;
        Ok(product)
    }
}

async fn page(products: Products, store: Rc<Store>, name: &str) -> Result<String, Box<dyn Error>> {
    let Product { name, price } = products.get_with(name, store.query(name)).await?;
    Ok(format!("{name} for {price}"))
}

/// A hundred visitors at each node, all at once.
async fn rush(nodes: &[Products], store: &Rc<Store>) -> Result<(), Box<dyn Error>> {
    let visit = |products: &Products| actix::spawn(page(products.clone(), store.clone(), "lamp"));
    let visitors: Vec<_> = nodes.iter().cycle().take(300).map(visit).collect();
    let mut pages = Vec::new();
    for visitor in visitors {
        pages.push(visitor.await??);
    }
    pages.dedup();
    println!("300 visitors see: {}; queries so far: {}", pages.join(", "), store.queries.get());
    Ok(())
}

pub(crate) fn main(arguments: &[String]) -> Result<(), Box<dyn Error>> {
    run(arguments, &NODES, sell)
}

async fn sell(mode: Mode) -> Result<(), Box<dyn Error>> {
    let cluster = LocalCluster::new("shop", mode)?;
    let store = Rc::new(Store { price: Cell::new(40), queries: Cell::new(0) });
    let options =
        CacheOptions { staleness: STALENESS, timeout: Duration::from_secs(10), ..CacheOptions::default() };
    let mut nodes: Vec<Products> = Vec::new();
    for name in NODES {
        let node = cluster.start(name).await?;
        Cluster::found(&node, NODES).await?;
        nodes.push(node.cache("products", options.clone())?);
    }
    for products in &nodes {
        products.ready().await?;
    }

    rush(&nodes, &store).await?;
    // Each node now has the product in its own memory.
    rush(&nodes, &store).await?;

    // First the store, then the cache: a query in between is not kept.
    store.price.set(35);
    nodes[0].invalidate("lamp").await?;
    println!(
        "n1 lowers the price and sees at once: {}",
        page(nodes[0].clone(), store.clone(), "lamp").await?
    );

    sleep(STALENESS).await;
    rush(&nodes, &store).await
}
