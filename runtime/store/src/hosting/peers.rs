//! The actor through which other nodes ask for the state and the keys of this node's machines.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use synod::actix::{Actor, Context, Handler, Message, ResponseFuture};
use synod::actor::{NamedRef, SpawnError};
use synod::internal::wire::address::node_id;
use synod::protocols::NodeId;
use synod::{Remote, Wire, interface};

use crate::hosting::hosted_store::HostedStore;
use crate::hosting::local_stores::LocalStores;
use crate::hosting::status::{ListedKey, ReplicaStatus};

/// How long a node may take for its state.
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);
/// How long it may take for a page of keys.
const PAGE_TIMEOUT: Duration = Duration::from_secs(3);

/// Asks for the state of a machine. The answer is `None` if the node does not run it.
#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
#[wire(id = "synod.stores.Status")]
struct AskStatus {
    machine: String,
}

#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
struct StatusReply(#[wire(opaque)] ReplicaStatus);

/// Asks for the keys after this one. The answer is `None` also if the ring changed meanwhile.
#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
#[wire(id = "synod.stores.ListKeys")]
struct ListKeys {
    machine: String,
    #[wire(opaque)]
    after: Option<ListedKey>,
}

/// Keys of one node in order. Empty after the last.
#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
pub(crate) struct KeyPage {
    #[wire(opaque)]
    pub(crate) keys: Vec<ListedKey>,
    /// The node's state while it listed them.
    #[wire(opaque)]
    pub(crate) status: ReplicaStatus,
}

interface!(
    // A replica that this node took for dead still has its keys.
    #[in_quarantine]
    StoresApi = "synod.stores" { AskStatus, ListKeys }
);

#[derive(Remote)]
#[remote(StoresApi)]
struct StoresServer(Arc<LocalStores>);

/// The states of those nodes that run the machine and answer.
pub(crate) async fn survey(
    local: &LocalStores,
    machine: &str,
    nodes: impl Iterator<Item = NodeId>,
) -> BTreeMap<NodeId, ReplicaStatus> {
    let ask = |node| async move {
        let server = server_on(local, node)?;
        let asked = server.ask(AskStatus { machine: machine.to_owned() });
        Some((node, asked.deadline(STATUS_TIMEOUT).repeatable().await.ok()??.0))
    };
    let answers: Vec<_> = nodes.map(ask).collect();
    join_all(answers).await.into_iter().flatten().collect()
}

/// One page of a node's keys, if it answers.
pub(crate) async fn list_keys(
    local: &LocalStores,
    machine: &str,
    node: NodeId,
    after: Option<ListedKey>,
) -> Option<KeyPage> {
    let server = server_on(local, node)?;
    server
        .ask(ListKeys { machine: machine.to_owned(), after })
        .deadline(PAGE_TIMEOUT)
        .repeatable()
        .await
        .ok()?
}

pub(super) async fn serve(local: &Arc<LocalStores>) -> Result<(), SpawnError> {
    let served = local.clone();
    local.system.spawn(name_on(local.id()), move || StoresServer(served.clone())).await.map(drop)
}

impl Message for AskStatus {
    type Result = Option<StatusReply>;
}

impl Message for ListKeys {
    type Result = Option<KeyPage>;
}

impl Actor for StoresServer {
    type Context = Context<Self>;
}

impl Handler<AskStatus> for StoresServer {
    type Result = ResponseFuture<Option<StatusReply>>;

    fn handle(&mut self, question: AskStatus, _: &mut Context<Self>) -> Self::Result {
        let store = self.find(&question.machine);
        Box::pin(async move { store?.status(None).await.ok().map(StatusReply) })
    }
}

impl Handler<ListKeys> for StoresServer {
    type Result = ResponseFuture<Option<KeyPage>>;

    fn handle(&mut self, ListKeys { machine, after }: ListKeys, _: &mut Context<Self>) -> Self::Result {
        let store = self.find(&machine);
        Box::pin(async move {
            let store = store?;
            let status = store.status(None).await.ok()?;
            let keys = store.scan(after).await.ok()?;
            (store.status(None).await.ok()?.layout == status.layout).then_some(KeyPage { keys, status })
        })
    }
}

impl StoresServer {
    fn find(&self, machine: &str) -> Option<Arc<HostedStore>> {
        let (name, _founding) = machine.split_once('/')?;
        self.0.entry(name)?.store.ok().filter(|store| store.machine_name == machine)
    }
}

/// `None` without a link, so that a node that is down costs no time.
fn server_on(local: &LocalStores, node: NodeId) -> Option<NamedRef<StoresApi>> {
    let mut linked = local.system.members().into_iter().chain([local.system.name().clone()]);
    let name = linked.find(|name| node_id(name) == node)?;
    Some(local.system.named_on(name.as_str(), &name_on(node)))
}

fn name_on(NodeId(node): NodeId) -> String {
    format!("synod/stores/{node:016x}")
}
