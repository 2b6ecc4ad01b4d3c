//! The parts that this node has prepared for backups, and the actor through which the node that takes one reads them.
//!
//! An export has a lease, so it is dropped if its reader dies.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use actix::{Actor, AsyncContext, Context, Handler, ResponseFuture};
use bytes::Bytes;
use futures_util::StreamExt;
use parking_lot::Mutex;
use synod_actors::actor::{ActorSystem, SpawnError};
use synod_macros::Remote;
use synod_protocols::prng::Prng;
use synod_protocols::vec_map::VecMap;
use tokio::time::Instant;

use crate::backup_parts::messages::{
    ExportApi, ExportPiece, LeaseExports, ListParts, ListQueues, OpenExport, ReadExport, server_on,
};
use crate::node::{BackupError, BackupPart, Node, Service};

/// How long exports are kept without a word from their reader.
pub(crate) const LEASE: Duration = Duration::from_secs(30);
/// Maximum size of a piece.
const PIECE_BYTES_MAX: usize = 256 << 10;

type SharedExport = Arc<tokio::sync::Mutex<Export>>;

/// The exports of one id by their slots, and the end of their lease.
type LeasedExports = (Instant, VecMap<u64, SharedExport>);

/// The exports of a node.
#[derive(Default)]
pub struct Exports {
    by_id: Mutex<VecMap<u64, LeasedExports>>,
    /// How many ids this node has drawn.
    drawn: AtomicU64,
}

struct Export {
    parts: VecDeque<BackupPart>,
    /// The rest of the first part's last item. `None` before that part was announced.
    rest: Option<Bytes>,
    /// The last answer, and its number.
    last: (u64, Result<ExportPiece, String>),
}

#[derive(Remote)]
#[remote(ExportApi)]
pub(super) struct ExportServer {
    pub(super) system: ActorSystem,
    exports: Arc<Exports>,
}

impl Service for Exports {
    fn end(&self) {
        let exports = std::mem::take(&mut *self.by_id.lock());
        drop(exports);
    }
}

impl Exports {
    /// Lets the other members read this node's parts.
    pub(crate) async fn start(node: &Node) -> Result<(), SpawnError> {
        let (system, exports) = (node.system().clone(), Arc::<Self>::default());
        node.add_service(exports.clone());
        let server = move || ExportServer { system: system.clone(), exports: exports.clone() };
        node.spawn(server_on(node.name().as_str()), server).await.map(drop)
    }

    /// A number that no other process draws.
    pub fn new_id(node: &Node) -> u64 {
        let count = node.service::<Self>().map_or(0, |exports| exports.drawn.fetch_add(1, Ordering::Relaxed));
        Prng::fork(node.env().seed ^ node.id().0, count).next_u64()
    }

    /// Keeps parts until they are read.
    pub fn insert(&self, id: u64, slot: u64, parts: Vec<BackupPart>) {
        let export = Export { parts: parts.into(), rest: None, last: (0, Ok(ExportPiece::End)) };
        let (mut exports, until) = (self.by_id.lock(), Instant::now() + LEASE);
        let (lease, slots) = exports.entry(id, || (until, VecMap::new()));
        *lease = until;
        slots.insert(slot, Arc::new(export.into()));
    }
}

impl Export {
    async fn next(&mut self, bytes_max: usize) -> Result<ExportPiece, String> {
        while let Some(part) = self.parts.front_mut() {
            if !part.silent.is_empty() {
                return Ok(ExportPiece::Silent { members: std::mem::take(&mut part.silent) });
            }
            let Some(rest) = &mut self.rest else {
                self.rest = Some(Bytes::new());
                return Ok(ExportPiece::Section {
                    part: part.name.clone(),
                    section: part.section,
                    is_moment: part.is_moment,
                });
            };
            if !rest.is_empty() {
                return Ok(ExportPiece::Data { bytes: rest.split_to(rest.len().min(bytes_max)) });
            }
            self.rest = part.data.next().await.transpose().map_err(|error| error.to_string())?;
            match &self.rest {
                None => drop(self.parts.pop_front()),
                Some(item) if item.is_empty() => return Ok(ExportPiece::Data { bytes: Bytes::new() }),
                Some(_) => {}
            }
        }
        Ok(ExportPiece::End)
    }
}

impl ExportServer {
    fn services(&self) -> Result<Vec<Arc<dyn Service>>, String> {
        Node::around(&self.system).map(|node| node.services()).ok_or_else(|| "it shuts down".to_owned())
    }
}

impl Actor for ExportServer {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        ctx.run_interval(LEASE, |server, _| {
            let now = Instant::now();
            server.exports.by_id.lock().retain(|_, (lease, _)| *lease > now);
        });
    }
}

impl Handler<ListParts> for ExportServer {
    type Result = ResponseFuture<Result<Vec<String>, String>>;

    fn handle(&mut self, _: ListParts, _: &mut Context<Self>) -> Self::Result {
        let services = self.services();
        Box::pin(async move {
            let mut parts = Vec::new();
            for service in services? {
                parts.extend(service.backup_parts().await.map_err(|error| error.to_string())?);
            }
            Ok(parts)
        })
    }
}

impl Handler<ListQueues> for ExportServer {
    type Result = ResponseFuture<Vec<String>>;

    fn handle(&mut self, _: ListQueues, _: &mut Context<Self>) -> Self::Result {
        let node = Node::around(&self.system);
        Box::pin(async move {
            let Some(node) = node else { return Vec::new() };
            node.queues_with_backlog().await
        })
    }
}

impl Handler<OpenExport> for ExportServer {
    type Result = ResponseFuture<Result<bool, String>>;

    fn handle(&mut self, OpenExport { id, part }: OpenExport, _: &mut Context<Self>) -> Self::Result {
        let (services, exports) = (self.services(), self.exports.clone());
        Box::pin(async move {
            for service in services? {
                match service.backup(&part).await {
                    Ok(parts) => {
                        exports.insert(id, 0, parts);
                        return Ok(true);
                    }
                    Err(BackupError::Elsewhere) => {}
                    Err(error) => return Err(error.to_string()),
                }
            }
            Ok(false)
        })
    }
}

impl Handler<ReadExport> for ExportServer {
    type Result = ResponseFuture<Result<ExportPiece, String>>;

    fn handle(&mut self, ReadExport { id, slot, number }: ReadExport, _: &mut Context<Self>) -> Self::Result {
        let export = self.exports.by_id.lock().get(&id).and_then(|(_, slots)| slots.get(&slot).cloned());
        let bytes_max = PIECE_BYTES_MAX.min(self.system.core.settings.limits.message_bytes_max / 2);
        Box::pin(async move {
            let lost = || "it has restarted, or was out of reach for too long".to_owned();
            let export = export.ok_or_else(lost)?;
            let mut export = export.lock().await;
            if number == export.last.0 + 1 && export.last.1.is_ok() {
                // If this future is dropped, the stream may have lost an item.
                export.last = (number, Err(lost()));
                export.last.1 = export.next(bytes_max).await;
            }
            if number == export.last.0 { export.last.1.clone() } else { Err(lost()) }
        })
    }
}

impl Handler<LeaseExports> for ExportServer {
    type Result = ();

    fn handle(&mut self, LeaseExports { id, is_needed }: LeaseExports, _: &mut Context<Self>) {
        let mut exports = self.exports.by_id.lock();
        if !is_needed {
            exports.remove(&id);
        } else if let Some((lease, _)) = exports.get_mut(&id) {
            *lease = Instant::now() + LEASE;
        }
    }
}
