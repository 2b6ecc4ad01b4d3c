//! Declares the jobs of a kind, and runs their tasks on a host.

use std::sync::Arc;

use futures_util::StreamExt;
use futures_util::stream::poll_fn;
use synod_cluster::node::Node;
use tokio::sync::mpsc::unbounded_channel;

use crate::features::jobs::runner::JobRunner;
use crate::features::jobs::running::{JobTenure, RunningJobs};
use crate::features::jobs::stored_job::{QUEUE, StoredJob, StoredJobApi, kind_of_jobs};
use crate::model::collections::collection::CollectionProbe;
use crate::model::kinds::registry::Kinds;
use crate::model::typed::EntityKind;
use crate::routing::pools::Pools;

/// Among the settings of a pool. It is a pointer, so that a program without jobs links none of their code.
#[derive(Clone, Copy)]
struct JobHosting(fn(&Node, &Pools, Kinds) -> Kinds);

impl Kinds {
    /// Lets [jobs](crate::features::jobs::handle::EntityJob) visit the entities of `K`. Those of `order` are stored as the kind `order.jobs`.
    #[must_use]
    pub fn with_jobs<K: EntityKind>(self) -> Self {
        let kind = kind_of_jobs(K::KIND);
        self.with::<StoredJob, StoredJobApi>(&kind)
            .with_collections(&kind, vec![CollectionProbe(&QUEUE).collection_definition()])
            .strict(&kind)
            .with_settings(Arc::new(JobHosting(add_running_jobs)))
    }
}

/// The node begins to host these kinds.
pub(crate) fn host_jobs(node: &Node, pools: &Pools, kinds: Kinds) -> Kinds {
    match kinds.settings.peek::<JobHosting>().copied() {
        Some(JobHosting(add)) => add(node, pools, kinds),
        None => kinds,
    }
}

fn add_running_jobs(node: &Node, pools: &Pools, kinds: Kinds) -> Kinds {
    if let Some(running) = node.service::<RunningJobs>() {
        return kinds.with_settings(running);
    }
    let (sender, mut starts) = unbounded_channel::<JobTenure>();
    let running = Arc::new(RunningJobs::new(node, sender));
    node.add_service(running.clone());
    let (kinds, system) = (kinds.with_settings(running.clone()), node.system().clone());
    let run =
        move |tenure: JobTenure| JobRunner { system: system.clone(), running: running.clone(), tenure }.run();
    pools.spawn(poll_fn(move |context| starts.poll_recv(context)).for_each_concurrent(None, run));
    kinds
}
