//! `synod recover` and `synod restore` on the disk of a simulated node that does not run.

use std::error::Error;
use std::path::Path;

use synod_actors::env::Env;
use synod_actors::links::ClusterIdentity;
use synod_cluster::members::{read_identity, write_identity};
use synod_macros::boxed;
use synod_storage::{DamagedLog, Keys, KeysOptions, LogOptions, OpenKeys, OpenStore, Store};
use synod_telemetry::Metrics;
use synod_transport::PeerName;
use synod_wire::address::node_id;
use tokio::sync::oneshot;

use crate::backup::offline;
use crate::backup::offline::{Remains, RestoreOptions};

/// Makes `node` the only voter of its maps and of the store of `registers`, without the other voters of the first map. Gives what it found.
///
/// # Errors
/// As the command.
#[boxed]
pub async fn recover(env: &Env, node: &PeerName, registers: &str) -> Result<Remains, Box<dyn Error>> {
    let (disk, worker) = (env.disk.clone().ok_or("the node has no disk")?, env.spawner.worker("recover")?);
    let (damaged, seed) = (DamagedLog::Refuse, env.seed);
    // A store hands its records over once, so each of the two passes opens it.
    let open = || {
        Store::opened(OpenStore {
            disk: disk.clone(),
            log_worker: worker.clone(),
            snapshot_worker: worker.clone(),
            options: LogOptions::sim(),
            damaged,
            seed,
            metrics: Metrics::default(),
        })
    };
    let (store, _) = open().await?;
    let remains = offline::survey(&store, node, [], None).await?;
    store.close().await?;
    let (store, _) = open().await?;

    let (options, metrics) = (KeysOptions::default(), Metrics::default());
    let (writer, reader) = (worker.clone(), worker);
    let (keys, _) =
        Keys::open(OpenKeys { disk: disk.clone(), writer, reader, options, damaged, seed, metrics })?;
    offline::recover_registers(&keys, registers, node_id(node)).await?;
    let (sender, closed) = oneshot::channel();
    keys.close(move |result| drop(sender.send(result)));
    closed.await??;

    let since_ms = u64::try_from(env.clock.wall().as_millis())?;
    let identities =
        (ClusterIdentity { number: seed, since_ms, ..ClusterIdentity::default() }, read_identity(&*disk)?);
    write_identity(&*disk, &offline::recover(&store, node, &remains, identities).await?)?;
    store.close().await?;
    Ok(remains)
}

/// Restores a backup on the empty disk of `node`, for a new cluster that `voters` found.
///
/// # Errors
/// As the command.
#[boxed(local)]
pub async fn restore(
    env: &Env,
    (node, voters): (&PeerName, &[PeerName]),
    mut backup: &[u8],
    options: &RestoreOptions,
) -> Result<(), Box<dyn Error>> {
    let worker = env.spawner.worker("restore")?;
    let (store, _) = Store::opened(OpenStore {
        disk: env.disk.clone().ok_or("the node has no disk")?,
        log_worker: worker.clone(),
        snapshot_worker: worker,
        options: LogOptions::sim(),
        damaged: DamagedLog::Refuse,
        seed: env.seed,
        metrics: Metrics::default(),
    })
    .await?;
    let restored = offline::restore_parts(
        &store,
        (node, voters),
        (&mut backup, Path::new("backup")),
        options,
        &mut |_| Ok(()),
    )
    .await
    .map(drop);
    restored.map_err(|cause| cause as Box<dyn Error>)?;
    Ok(store.close().await?)
}
