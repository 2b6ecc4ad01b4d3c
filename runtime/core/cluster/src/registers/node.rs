//! The stores of registers of a node, as its programs start and reach them.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use synod_macros::boxed;
use synod_protocols::paxos::registers::{Config, Event, Registers as Machines};
use synod_protocols::raft::Restoration;
use synod_protocols::{LogIndex, NodeId};
use synod_transport::PeerName;
use synod_wire::address::node_id;
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::driver::Host;
use crate::hosting::members_by_id;
use crate::members::Cluster;
use crate::node::Node;
use crate::registers::export::PART_PREFIX;
use crate::registers::founding::{FoundingRow, StoreFounding};
use crate::registers::handle::Registers;
use crate::registers::key_server::{StoreKeyServer, key_server_name};
use crate::registers::local_store::LocalStore;
use crate::registers::readiness::RegisterReadiness;
use crate::registers::records::StoreRecords;
use crate::registers::restore::StoreRestore;
use crate::registers::server::{RegisterApi, RegisterServer, server_name};
use crate::registers::status::LOST_FOUNDER;
use crate::registers::stores::Stores;
use crate::replicated::Replicas;
use crate::service_error::ServiceError;

/// The store that every cluster of `synod node` has.
pub(super) const DEFAULT: &str = "default";
/// How long an empty founder of a store waits for the first map, and for a restore. After that the store begins in the background.
const BEGIN_TIMEOUT: Duration = Duration::from_secs(2);

/// The founders that have to confirm that an empty one is new, before it votes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Confirmers {
    Majority,
    /// The store exists, so a majority may consist of lost disks.
    All,
}

/// What a node does about the news of its store.
struct StoreHost {
    node: String,
    name: String,
    stores: Arc<Stores>,
}

impl Host<Machines> for StoreHost {
    fn event(&mut self, event: &Event) {
        let Self { node, name, stores } = self;
        match event {
            Event::DiskLost => tracing::warn!(
                node,
                store = name,
                "this node has lost its disk: it votes again once it has a copy of all registers"
            ),
            Event::Stranger => tracing::error!(
                node,
                store = name,
                "the other members do not know this node as one: it has no vote"
            ),
            Event::OtherMembers => tracing::warn!(
                node,
                store = name,
                "the store began with other members than this node was told, and goes on with those"
            ),
            Event::Members(members) => tracing::debug!(
                node,
                store = name,
                epoch = members.epoch(),
                members = members.nodes().count(),
                is_changing = members.is_changing(),
                "an epoch of the store has begun"
            ),
            Event::Marks(marks) => {
                let marks = i64::try_from(*marks).unwrap_or(i64::MAX);
                stores.marks.get_or_create(&vec![("store", name.clone())]).set(marks);
            }
        }
    }
}

impl Node {
    /// Starts this node's part in a store of registers. Every node that takes part calls this with the same name, and with the members with
    /// which the store begins; three or five are usual. A node that is not among them reads and writes, and may become a member later
    /// ([`Registers::set_members`]).
    ///
    /// A store begins once all members have met, or a majority has and the others were silent for three seconds. In a cluster, it begins
    /// once the first map has confirmed that it is new. The exception is `default` with the cluster's several founders as its members: it
    /// has no record there, so pass it to [`Cluster::entrust`].
    ///
    /// In a restored cluster, the store begins with its data from the backup once a majority of these members has imported it.
    ///
    /// # Errors
    /// [`ServiceError`]; nothing of the store runs on this node then.
    pub async fn registers(
        &self,
        name: &str,
        members: impl IntoIterator<Item = impl AsRef<str>>,
    ) -> Result<Registers, ServiceError> {
        let named = members_by_id(members)?;
        self.start_registers(name, named).await.inspect(|_| RegisterReadiness::add(self, name))
    }

    #[boxed]
    async fn start_registers(
        &self,
        name: &str,
        named: BTreeMap<NodeId, PeerName>,
    ) -> Result<Registers, ServiceError> {
        let members: BTreeSet<NodeId> = named.keys().copied().collect();
        let records = StoreRecords::new(self.keys().await?, name);
        let is_founder = members.contains(&self.id());
        let cluster = self.cluster().ok();
        if is_founder && cluster.is_none() && self.has_restored_part(&format!("{PART_PREFIX}{name}")) {
            let rule = format!(
                "the backup has the store {name}: call Cluster::found or Cluster::join before registers"
            );
            return Err(ServiceError::Settings(rule));
        }
        let Some(cluster) = cluster.filter(|cluster| is_founder && needs_row(cluster, name, &members)) else {
            return self.host_registers(name, members, Confirmers::Majority).await;
        };
        let founders: BTreeSet<&str> = named.values().map(PeerName::as_str).collect();
        let row = FoundingRow::new(cluster.map().clone(), &Vec::from_iter(founders).join(","), name);
        // One of several founders stores a record before it has a vote.
        if records.count() > usize::from(members.len() > 1) {
            // The row must not wait for a majority, which may have lost its disks and would begin anew.
            let registers = self.host_registers(name, members, Confirmers::Majority).await?;
            self.system().core.run(0, row.write(None));
            return Ok(registers);
        }
        let (system, store, (sender, begun)) = (self.system().clone(), name.to_owned(), oneshot::channel());
        self.system().core.run(0, async move {
            let Some(((founding, _), node)) = row.read().await.zip(Node::around(&system)) else { return };
            let hosted = node.begin_registers(&store, members, (row, founding), records).await;
            if let Err(Err(error)) = sender.send(hosted) {
                tracing::error!(node = %node.name(), store, %error, "the store does not run on this node");
            }
        });
        match timeout(BEGIN_TIMEOUT, begun).await {
            Ok(Ok(hosted)) => hosted,
            // It reaches the other members meanwhile, and this node from then on.
            Ok(Err(_)) | Err(_) => Ok(self.remote_registers(name)),
        }
    }

    /// Runs a store of which this founder has no register.
    async fn begin_registers(
        &self,
        name: &str,
        members: BTreeSet<NodeId>,
        (row, founding): (FoundingRow, StoreFounding),
        records: StoreRecords,
    ) -> Result<Registers, ServiceError> {
        if matches!(founding, StoreFounding::Restored(_)) && records.count() == 0 {
            // A store that began anew would be in a later epoch, and the members of the other one would delete their registers.
            if !founding.has_begun() && row.has_namesake(name).await != Some(false) {
                return self.rejoin_registers(name, members).await;
            }
            let (remote, founders) = (self.remote_registers(name), &members);
            let restore =
                StoreRestore { node: self, name, founders, row: &row, records: records.clone(), remote };
            restore.run().await.map_err(|error| not_restored(name, &error))?;
            if records.count() > 0 {
                return self.host_registers(name, members, Confirmers::All).await;
            }
        } else if !founding.has_begun() {
            return self.found_registers(name, members, row).await;
        }
        self.rejoin_registers(name, members).await
    }

    /// Runs a store that is new, and records the founding.
    async fn found_registers(
        &self,
        name: &str,
        members: BTreeSet<NodeId>,
        row: FoundingRow,
    ) -> Result<Registers, ServiceError> {
        let registers = self.host_registers(name, members, Confirmers::Majority).await?;
        self.system().core.run(0, row.write(Some(registers.clone())));
        Ok(registers)
    }

    /// Runs a store that exists, and of which this founder has no register.
    async fn rejoin_registers(
        &self,
        name: &str,
        members: BTreeSet<NodeId>,
    ) -> Result<Registers, ServiceError> {
        if members.len() > 1 {
            return self.host_registers(name, members, Confirmers::All).await;
        }
        tracing::warn!(
            node = %self.name(), store = name,
            "this node founded the store alone and has lost that disk: the store answers only if it has other members"
        );
        self.host_registers(name, [LOST_FOUNDER].into(), Confirmers::All).await
    }

    async fn host_registers(
        &self,
        name: &str,
        members: BTreeSet<NodeId>,
        confirmers: Confirmers,
    ) -> Result<Registers, ServiceError> {
        let (records, stores) = (StoreRecords::new(self.keys().await?, name), Stores::of(self));
        records.discard_import().await.map_err(|error| not_restored(name, &error))?;
        let host = StoreHost { node: self.name().to_string(), name: name.to_owned(), stores: stores.clone() };
        let mut config = Config::lan(self.id(), members, records.disk());
        if confirmers == Confirmers::All {
            config.introduction = Duration::MAX;
        }
        let machine = self.host::<Machines>(name, config, move || Box::new(host)).await?;
        let store = Arc::new(LocalStore::new(machine, &self.system().core));
        let server = store.clone();
        self.system()
            .spawn_by_links(server_name(name, false), move || RegisterServer::<false>(server.clone()))
            .await?;
        if self.service::<Replicas>().is_some_and(|replicas| replicas.is_open_to_clients(name)) {
            let server = store.clone();
            self.system()
                .spawn_by_links(server_name(name, true), move || RegisterServer::<true>(server.clone()))
                .await?;
        }
        let registers = Registers::here(store, self.system().clone());
        let page_bytes_max = self.system().core.settings.limits.message_bytes_max / 4;
        let actor = key_server_name(records.machine(), self.id());
        let server = StoreKeyServer { registers: registers.clone(), records, page_bytes_max };
        self.system().spawn_by_links(actor, move || server.clone()).await?;
        stores.marks.get_or_create(&vec![("store", name.to_owned())]).set(0);
        stores.add(name, registers.clone());
        Ok(registers)
    }

    /// The store `default`: this node's part in it, or else those of the others.
    #[doc(hidden)]
    #[must_use]
    pub fn default_registers(&self) -> Registers {
        let local = self.service::<Stores>().and_then(|stores| stores.get(DEFAULT));
        local.unwrap_or_else(|| self.remote_registers(DEFAULT))
    }

    /// A store of registers that other nodes keep. Clients reach it if its members opened it to clients.
    #[must_use]
    pub fn remote_registers(&self, name: &str) -> Registers {
        let is_client = self.system().role() == synod_transport::Role::Client;
        Registers::elsewhere(
            self.system().named::<RegisterApi>(&server_name(name, is_client)),
            self.system().clone(),
        )
    }
}

/// `default` follows the voters, so it loses its majority only together with the first map. After a restore, its row gives it its versions.
fn needs_row(cluster: &Cluster, name: &str, members: &BTreeSet<NodeId>) -> bool {
    let founders: BTreeSet<NodeId> = cluster.founders().voters.iter().map(node_id).collect();
    let last_index = cluster.system().core.greetings.with(|admission| admission.origin().last_index);
    let is_restored = Restoration::parts(LogIndex::ZERO, last_index);
    name != DEFAULT || members.len() == 1 || *members != founders || is_restored
}

fn not_restored(name: &str, error: &io::Error) -> ServiceError {
    ServiceError::Settings(format!("cannot restore the store {name}: {error}"))
}
