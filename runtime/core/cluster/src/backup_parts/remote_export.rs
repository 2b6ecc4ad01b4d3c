//! Reads the exports of one id from their nodes, and renews their leases meanwhile.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, TryStreamExt, stream};
use parking_lot::Mutex;
use synod_actors::actor::{ActorSystem, NamedRef};
use synod_actors::boxed_join::join_all;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use crate::backup_parts::exports::{Exports, LEASE};
use crate::backup_parts::messages::{ExportApi, ExportPiece, LeaseExports, ReadExport, server_on};
use crate::node::Node;

/// How long a node may take for one piece.
const READ_TIMEOUT: Duration = Duration::from_secs(20);
/// Leases run out after so long without a read, because frozen states take memory and room on the disk.
const IDLE_MAX: Duration = Duration::from_secs(600);

/// The exports with one id on some nodes. They are dropped with the last clone of this.
#[derive(Clone)]
pub struct RemoteExports {
    system: ActorSystem,
    pub id: u64,
    /// When a piece was last asked for.
    used: Arc<Mutex<Instant>>,
    _lease: Arc<oneshot::Sender<()>>,
}

impl RemoteExports {
    /// Draws an id for exports on these nodes.
    pub fn new(node: &Node, nodes: BTreeSet<String>) -> Self {
        let system = node.system();
        let (id, (lease, mut dropped)) = (Exports::new_id(node), oneshot::channel());
        let servers: Vec<_> = nodes.iter().map(|node| server(system, node)).collect();
        let used = Arc::new(Mutex::new(Instant::now()));
        let last_used = used.clone();
        system.core.run(0, async move {
            let mut is_needed = true;
            while is_needed {
                is_needed = timeout(LEASE / 4, &mut dropped).await.is_err();
                if is_needed && last_used.lock().elapsed() > IDLE_MAX {
                    continue;
                }
                let renewal = LeaseExports { id, is_needed };
                join_all(servers.iter().map(|it| it.ask(renewal.clone()).deadline(LEASE / 8).into_future()))
                    .await;
            }
        });
        Self { system: system.clone(), id, used, _lease: Arc::new(lease) }
    }

    /// The pieces of one export, without the last.
    pub fn pieces(&self, node: &str, slot: u64) -> impl Stream<Item = io::Result<ExportPiece>> + use<> {
        let state = (self.clone(), server(&self.system, node), node.to_owned(), 1);
        stream::try_unfold(state, move |(exports, server, node, number)| async move {
            *exports.used.lock() = Instant::now();
            let asked =
                server.ask(ReadExport { id: exports.id, slot, number }).deadline(READ_TIMEOUT).repeatable();
            match asked.await.unwrap_or_else(|error| Err(error.cause.to_string())) {
                Ok(ExportPiece::End) => Ok(None),
                Ok(piece) => Ok(Some((piece, (exports, server, node, number + 1)))),
                Err(reason) => Err(io::Error::other(format!("{node} stopped sending: {reason}"))),
            }
        })
    }

    /// The data of an export that has one section.
    pub fn data(&self, node: &str, slot: u64) -> impl Stream<Item = io::Result<Bytes>> + use<> {
        self.pieces(node, slot).try_filter_map(|piece| {
            std::future::ready(Ok(if let ExportPiece::Data { bytes } = piece { Some(bytes) } else { None }))
        })
    }
}

pub fn server(system: &ActorSystem, node: &str) -> NamedRef<ExportApi> {
    system.named_on(node, &server_on(node))
}
