//! A node without the types fetches the schemas of a kind, while its hosts fail and change their version.

use std::cell::Cell;
use std::error::Error;
use std::rc::Rc;
use std::time::Duration;

use serde_json::{Value, json};
use synod::internal::wire::JsonForm;
use synod::prelude::*;
use synod::sim::{Boot, SimCluster};

const HOSTS: [&str; 3] = ["a", "b", "c"];
/// Longer than a node keeps schemas, and than it takes to connect again.
const PAUSE: Duration = Duration::from_secs(15);

#[derive(Default, Serialize, Deserialize)]
struct First(u8);

#[entity("cart", clients)]
impl First {
    fn apply(&mut self, (): ()) {}

    pub(crate) fn add(&self, _item: String) {}
}

#[derive(Default, Serialize, Deserialize)]
struct Second(u8);

#[entity("cart", clients)]
impl Second {
    fn apply(&mut self, (): ()) {}

    pub(crate) fn add(&self, _item: String, _count: u8) {}
}

/// Has the name of a host's server, and lacks the interface for schemas as release 8216cee does.
struct OldServer;

#[actor("old")]
impl OldServer {
    pub(crate) fn ping(&self) {}
}

async fn start(boot: Boot, version: u8) -> Result<Node, Box<dyn Error>> {
    let node = boot.builder().start().await?;
    let options = EntityOptions { shards: 1, ..EntityOptions::default() };
    let closed = Kinds::default().with::<First, FirstApi>("vault");
    match (boot.name(), version) {
        ("gateway", _) => node.reach_entities(HOSTS, &options)?,
        (_, 0) => drop(node.spawn("entities/signpost", || OldServer).await?),
        (_, 1) => node.host_entities(HOSTS, closed.entity::<First>(), options).await?,
        _ => node.host_entities(HOSTS, closed.entity::<Second>(), options).await?,
    }
    Ok(node)
}

#[test]
fn schemas_follow_deploys_and_outlast_their_hosts() {
    let version = Rc::new(Cell::new(0));
    let deployed = version.clone();
    SimCluster::run(
        1,
        &["a", "b", "c", "gateway"],
        move |boot| start(boot, deployed.get()),
        async |cluster| {
            let pools = cluster.node("gateway").await.reach_pools();
            let fields = async || {
                cluster.sleep(PAUSE).await;
                Some(pools.json_schemas("cart", JsonForm::Loose).await?["calls"]["cart.Add"]["request"]["required"].clone())
            };
            assert_eq!(fields().await, None, "all hosts are old");
            // Each host is once the only one that answers, wherever it stands in the order.
            for (host, next, expected) in
                [("a", 1, json!(["item"])), ("b", 2, json!(["item", "count"])), ("c", 1, json!(["item"]))]
            {
                version.set(next);
                cluster.kill(host);
                cluster.restart(host);
                assert_eq!(fields().await.as_ref(), Some(&expected), "{host}");
                assert_eq!(
                    pools.json_schemas("vault", JsonForm::Loose).await.as_deref(),
                    Some(&Value::Null),
                    "it is closed"
                );
                cluster.pause(host);
                assert_eq!(fields().await, Some(expected), "the last known ones");
                let before = tokio::time::Instant::now();
                assert!(
                    pools.json_schemas("cart", JsonForm::Loose).await.is_some() && before.elapsed().is_zero(),
                    "no second fetch"
                );
            }
        },
    );
}
