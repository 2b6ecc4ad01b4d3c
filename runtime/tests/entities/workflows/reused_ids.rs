//! The keys of calls when the id of a workflow is used again.

use std::collections::BTreeSet;
use std::error::Error;
use std::time::Duration;

use synod::prelude::*;
use synod::services::entities::{WorkflowOptions, WorkflowStatus};
use synod::sim::{Boot, SimCluster};

use crate::entities::backup::back_up;
use crate::entities::world::TIMEOUT;
use crate::recorded;
use crate::sim_nodes::named;

const SECOND: Duration = Duration::from_secs(1);
/// The key of the first call in all releases.
const FIRST_KEY: &str = "7062a2320c108c333f6ae40b599473ef";

#[derive(Default, Serialize, Deserialize)]
struct Purchase;

#[entity("order")]
impl Purchase {
    fn apply(&mut self, (): ()) {}

    /// Gives the key of a call, of one after a replay, and of one in the next run.
    pub(crate) async fn pay(flow: Workflow<Self>, mut keys: Vec<String>) -> Result<Vec<String>, StepError> {
        keys.push(flow.call("charge", async |key| Ok(key)).await?);
        if keys.len() > 1 {
            return Ok(keys);
        }
        flow.sleep("rest", 3 * SECOND).await?;
        keys.push(flow.call("tip", async |key| Ok(key)).await?);
        flow.continue_as(Self::at(flow.entity_id()).pay(keys)).await
    }

    pub(crate) async fn prepay(flow: Workflow<Self>) -> Result<(), StepError> {
        flow.call("charge", async |_| Ok(())).await?;
        flow.sleep("ship", 5 * SECOND).await
    }

    /// Gives the id of its child.
    pub(crate) async fn delegate(flow: Workflow<Self>) -> Result<String, StepError> {
        flow.child("child", Self::at("other").identify()).await
    }

    pub(crate) async fn identify(flow: Workflow<Self>) -> Result<String, StepError> {
        Ok(flow.id().to_owned())
    }
}

/// It has no memory for records, so it reads the counts from its disk.
async fn host(builder: NodeBuilder) -> Result<Node, Box<dyn Error>> {
    let (node, mut options) = (builder.start().await?, WorkflowOptions::default());
    options.results_kept = SECOND;
    Cluster::found(&node, ["a"]).await?;
    let kinds =
        Kinds::default().entity::<Purchase>().with_workflow_options("order", options).with_memory_budget(0);
    node.host_entities(["a"], kinds, EntityOptions { shards: 1, ..EntityOptions::default() }).await?;
    Ok(node)
}

/// Runs both workflows, and lets their results expire.
async fn keys(cluster: &SimCluster) -> Vec<String> {
    let order = cluster.node("a").await.entities_of::<Purchase>().unwrap().get("7");
    let mut keys = order.pay(Vec::new()).run("first").await.unwrap();
    keys.push(order.delegate().run("second").await.unwrap());
    cluster.sleep(3 * SECOND).await;
    keys
}

#[test]
fn each_use_has_its_own_keys_and_a_restore_repeats_them() {
    SimCluster::run(
        1,
        &["a"],
        |boot: Boot| host(boot.builder()),
        async |cluster| {
            let mut uses = vec![keys(&cluster).await];
            let backup = back_up(&cluster.node("a").await, Default::default()).await.unwrap();
            uses.push(keys(&cluster).await);
            cluster.restart("a");
            uses.push(keys(&cluster).await);
            for _ in 0..2 {
                cluster.node("a").await.entities().unwrap().erase("order", "7", TIMEOUT).await.unwrap();
                uses.extend([keys(&cluster).await, keys(&cluster).await]);
            }
            assert_eq!(uses[0][0], FIRST_KEY);
            assert_eq!(BTreeSet::from_iter(uses.concat()).len(), 4 * uses.len(), "{uses:?}");

            cluster.lose_disk("a");
            let env = cluster.simulation().boot(&named("a"));
            synod::sim::restore(&env, (&named("a"), &[named("a")]), &backup, &Default::default())
                .await
                .unwrap();
            cluster.restart("a");
            assert_eq!(keys(&cluster).await, uses[1]);
        },
    );
}

#[test]
fn a_workflow_from_before_the_counts_is_counted_when_it_ends() {
    SimCluster::run(
        recorded::SEED,
        &["a"],
        |boot: Boot| host(recorded::migrated(&boot, "prepaid-purchase")),
        async |cluster| {
            let node = cluster.node("a").await;
            let key = async || {
                cluster.sleep(3 * SECOND).await;
                let order = node.entities_of::<Purchase>().unwrap().get("7");
                order.pay(vec![String::new()]).run("first").await.unwrap().remove(1)
            };
            let recorded = node.entities().unwrap().workflow("order", "7", "first");
            assert!(matches!(recorded.status(TIMEOUT).await, Ok(WorkflowStatus::Done(_))));
            assert_ne!(key().await, FIRST_KEY);
            assert_ne!(key().await, key().await);
        },
    );
}
