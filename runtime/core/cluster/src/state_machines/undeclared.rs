//! Guards the replicas on this node's disk that its program does not declare, as after a roll-back. Nothing can move them.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::{BoxFuture, ready};
use synod_protocols::Protocol;
use synod_protocols::raft::Raft;
use synod_wire::address::MachineId;
use synod_wire::decode;
use tokio::time::sleep;

use crate::members::Cluster;
use crate::node::{Drain, Node, Problem, Service};
use crate::replicated::{VOTER_MACHINES, founding_of};
use crate::row_requests::list;
use crate::state_machines::founding::{MACHINE_KEYS, MachineFounders};

const RETRY_INTERVAL: Duration = Duration::from_millis(500);

struct UndeclaredMachines {
    /// Unset until the first map has answered.
    services: OnceLock<Vec<String>>,
}

impl Node {
    /// For `App`, once the program has declared its state machines.
    #[doc(hidden)]
    pub fn guard_undeclared_machines(&self) {
        let Some(cluster) = self.cluster().ok().filter(|_| self.drivers().is_some() && !self.is_disk_new())
        else {
            return;
        };
        let guard = Arc::new(UndeclaredMachines { services: OnceLock::new() });
        self.add_service(guard.clone());
        cluster.clone().spawn_task(async move {
            while find_undeclared(&cluster).await.map(|found| guard.services.set(found)).is_none() {
                sleep(RETRY_INTERVAL).await;
            }
        });
    }
}

/// `None` means to try again.
async fn find_undeclared(cluster: &Cluster) -> Option<Vec<String>> {
    let (rows, mut services) = (list(cluster.map(), MACHINE_KEYS).await.ok()?, Vec::new());
    let node = cluster.node()?;
    for row in rows {
        let name = &row.key[MACHINE_KEYS.len()..];
        let service = format!("{VOTER_MACHINES}{name}");
        let (store, machine) = (node.drivers()?.store(), MachineId::of(Raft::NAME, &service));
        if store.has_removed(machine) {
            // With this record, backups would miss the service.
            let founders: MachineFounders = decode(&row.value, usize::MAX).ok()?;
            node.replicas().records.get()?.forget(founding_of(&service, &founders.voters).ok()?).await?;
        } else if store.knows(machine) && node.declared_machine(name).is_none() {
            services.push(service);
        }
    }
    Some(services)
}

impl Service for UndeclaredMachines {
    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let problem = |service| {
            let mend = "run a program that declares it, or that removes it with Node::remove_replicated";
            Problem::new(
                "replicas",
                format!("this node stores {service}, and cannot run, move or back it up: {mend}"),
            )
        };
        Box::pin(ready(self.services.get().into_iter().flatten().map(problem).collect()))
    }

    fn unreplicated_data(&self) -> Vec<String> {
        self.services.get().cloned().unwrap_or_default()
    }

    fn drain<'a>(&'a self, _: &'a Drain) -> BoxFuture<'a, bool> {
        Box::pin(ready(self.services.get().is_some_and(Vec::is_empty)))
    }
}
