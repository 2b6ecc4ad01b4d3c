//! The stores of registers of a node, as its programs start and reach them.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use synod_protocols::paxos::registers::{Config, Event, Registers as Machines};
use synod_protocols::{NodeId, Protocol};
use tokio::time::timeout;

use crate::address::MachineId;
use crate::driver::Host;
use crate::node::Node;
use crate::services::error::ServiceError;
use crate::services::hosting::members_by_id;
use crate::services::registers::founding::FoundingRow;
use crate::services::registers::handle::Registers;
use crate::services::registers::server::{RegisterApi, RegisterServer, server_name};
use crate::services::registers::status::LOST_FOUNDER;
use crate::services::registers::stores::Stores;
use crate::services::replicated::Replicas;

/// How long the only founder of a store waits for the first map. After that the store begins in the background.
const FIRST_READ_TIMEOUT: Duration = Duration::from_secs(2);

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
    /// A store begins once all members have met, or a majority has and the others were silent for three seconds. In a cluster, a store with
    /// one member begins once the first map has confirmed that it is new.
    ///
    /// # Errors
    /// [`ServiceError`]; nothing of the store runs on this node then.
    pub async fn registers(
        &self,
        name: &str,
        members: impl IntoIterator<Item = impl AsRef<str>>,
    ) -> Result<Registers, ServiceError> {
        let members: BTreeSet<NodeId> = members_by_id(members)?.into_keys().collect();
        let is_alone = members == BTreeSet::from([self.id()]);
        let Some(cluster) = self.cluster().ok().filter(|_| is_alone) else {
            return self.host_registers(name, members).await;
        };
        let row = FoundingRow::new(cluster.map().clone(), self.name().as_str(), name);
        if self.keys().await?.len(MachineId::of(Machines::NAME, name)) > 0 {
            return self.found_registers(name, row).await;
        }
        if let Ok(Some(was_founded)) = timeout(FIRST_READ_TIMEOUT, row.exists()).await {
            return if was_founded {
                self.rejoin_registers(name).await
            } else {
                self.found_registers(name, row).await
            };
        }
        let (system, store) = (self.system().clone(), name.to_owned());
        self.system().core.run(0, async move {
            let Some((was_founded, node)) = row.exists().await.zip(Node::around(&system)) else { return };
            let hosted = if was_founded {
                node.rejoin_registers(&store).await
            } else {
                node.found_registers(&store, row).await
            };
            if let Err(error) = hosted {
                tracing::error!(node = %node.name(), store, %error, "the store does not run on this node");
            }
        });
        // It reaches the other members meanwhile, and this node from then on.
        Ok(self.remote_registers(name))
    }

    /// Runs a store of which this node is the only founder.
    async fn found_registers(&self, name: &str, row: FoundingRow) -> Result<Registers, ServiceError> {
        let registers = self.host_registers(name, [self.id()].into()).await?;
        self.system().core.run(0, row.write(registers.clone()));
        Ok(registers)
    }

    /// Runs a store that this node founded alone on a disk that it has lost.
    async fn rejoin_registers(&self, name: &str) -> Result<Registers, ServiceError> {
        tracing::warn!(
            node = %self.name(), store = name,
            "this node founded the store alone and has lost that disk: the store answers only if it has other members"
        );
        self.host_registers(name, [LOST_FOUNDER].into()).await
    }

    async fn host_registers(&self, name: &str, members: BTreeSet<NodeId>) -> Result<Registers, ServiceError> {
        let (store, stores) = (self.keys().await?.store(), Stores::of(self));
        let host = StoreHost { node: self.name().to_string(), name: name.to_owned(), stores: stores.clone() };
        let config = Config::lan(self.id(), members, store);
        let machine = self.host::<Machines>(name, config, move || Box::new(host)).await?;
        let server = machine.clone();
        self.system()
            .spawn_by_links(server_name(name, false), move || RegisterServer::<false>(server.clone()))
            .await?;
        if self.service::<Replicas>().is_some_and(|replicas| replicas.is_open_to_clients(name)) {
            let server = machine.clone();
            self.system()
                .spawn_by_links(server_name(name, true), move || RegisterServer::<true>(server.clone()))
                .await?;
        }
        let registers = Registers::here(machine, self.system().clone());
        stores.marks.get_or_create(&vec![("store", name.to_owned())]).set(0);
        stores.add(name, registers.clone());
        Ok(registers)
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
