//! The indexes of one pool on a host: the checksum of the program, and the progress of builds for `status` and the metrics.

use std::fs::File;
use std::future::ready;
use std::io;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use synod_cluster::node::{Node, Problem, ProblemKind, Service};
use synod_protocols::vec_map::VecMap;
use synod_telemetry::{Gauge, GaugeFamily};

use crate::features::indexes::layout::{IndexPhase, IndexRows};
use crate::model::kinds::index_definition::IndexDefinition;
use crate::model::kinds::registry::Kinds;

/// Maximum number of shards whose gaps a node reports for one index.
const PROBLEMS_MAX: usize = 5;

pub(crate) struct IndexHost {
    pub(super) indexes: Vec<Arc<HostedIndex>>,
    /// Backfills take turns, so that entities which wake up find a free reader.
    pub(super) reader: tokio::sync::Mutex<()>,
    /// Checks take turns in pausing, which bounds their share of the processor.
    pub(super) check_pace: tokio::sync::Mutex<()>,
}

pub(super) struct HostedIndex {
    pub(super) kind: String,
    pub(super) definition: IndexDefinition,
    /// Changes with any code that the method may call.
    pub(super) program: u64,
    /// By shard.
    backfills: Mutex<VecMap<u32, BackfillProgress>>,
    /// The shards that build, check and leave entities out, and the remaining entities.
    gauges: [Gauge; 4],
}

pub(super) struct BackfillProgress {
    pub(super) phase: IndexPhase,
    pub(super) remaining: u64,
    /// The first entity that is left out, and why.
    pub(super) failure: Option<String>,
}

/// Registered once for all pools of a node.
struct IndexMetricFamilies {
    backfills: GaugeFamily,
    remaining: GaugeFamily,
}

impl Service for IndexMetricFamilies {}

impl IndexHost {
    pub(crate) fn new(node: &Node, kinds: &Kinds) -> Arc<Self> {
        let (families, mut checksum, mut indexes) = (IndexMetricFamilies::of(node), None, Vec::new());
        for (kind, definition) in
            kinds.names().flat_map(|kind| kinds.indexes(kind).iter().map(move |it| (kind, it)))
        {
            let labels = vec![("kind", kind.to_owned()), ("index", definition.name.to_owned())];
            let shards = |state: &str| {
                families
                    .backfills
                    .get_or_create_owned(&[&labels[..], &[("state", state.to_owned())]].concat())
            };
            let remaining = families.remaining.get_or_create_owned(&labels);
            indexes.push(Arc::new(HostedIndex {
                kind: kind.to_owned(),
                definition: definition.clone(),
                program: *checksum.get_or_insert_with(|| program_checksum(node)) ^ definition.entity_type,
                backfills: Mutex::default(),
                gauges: [shards("building"), shards("checking"), shards("stuck"), remaining],
            }));
        }
        indexes.iter().for_each(|index| node.add_service(index.clone()));
        Arc::new(Self { indexes, reader: Default::default(), check_pace: Default::default() })
    }

    pub(crate) fn source_of(&self, kind: &str, name: &str) -> Option<u64> {
        self.find(IndexRows { kind, name }).map(|index| index.definition.source)
    }

    pub(super) fn find(&self, rows: IndexRows<'_>) -> Option<&Arc<HostedIndex>> {
        self.indexes.iter().find(|it| it.kind == rows.kind && it.definition.name == rows.name)
    }
}

impl HostedIndex {
    pub(super) fn rows(&self) -> IndexRows<'_> {
        IndexRows { kind: &self.kind, name: self.definition.name }
    }

    /// `None` when the shard's backfill has ended on this node.
    pub(super) fn report(&self, shard: u32, progress: Option<BackfillProgress>) {
        let (mut backfills, mut sums) = (self.backfills.lock(), [0; 4]);
        match progress {
            Some(progress) => backfills.insert(shard, progress),
            None => backfills.remove(&shard),
        };
        for it in backfills.values() {
            sums[if it.failure.is_some() { 2 } else { usize::from(it.phase == IndexPhase::Checking) }] += 1;
            sums[3] += it.remaining as i64;
        }
        for (gauge, sum) in self.gauges.iter().zip(sums) {
            gauge.set(sum);
        }
    }
}

impl Service for HostedIndex {
    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let problem = |what| {
            Problem::new("indexes", format!("the index {} of {} {what}", self.definition.name, self.kind))
        };
        let [shards, _, _, remaining] = self.gauges.each_ref().map(Gauge::get);
        let mut problems = Vec::new();
        for gaps in self.backfills.lock().values().filter_map(|it| it.failure.as_ref()).take(PROBLEMS_MAX) {
            let cure = "Mend the program, or change, release or erase the entity";
            problems.push(problem(format!("leaves out {gaps}. {cure}")));
        }
        if remaining > 0 {
            let what = format!("is being built, with about {remaining} entities left in {shards} shards");
            problems.push(problem(what).of_kind(ProblemKind::CopyBehind));
        }
        Box::pin(ready(problems))
    }
}

impl IndexMetricFamilies {
    fn of(node: &Node) -> Arc<Self> {
        node.service().unwrap_or_else(|| {
            let metrics = node.metrics();
            let families = Arc::new(Self {
                backfills: metrics.gauges(
                    "synod_index_backfills",
                    "Shards of this node that build or check an index, or leave entities out of it",
                ),
                remaining: metrics.gauges(
                    "synod_index_remaining_entities",
                    "Entities that this node has yet to read to build an index",
                ),
            });
            node.add_service(families.clone());
            families
        })
    }
}

/// Reads the executable. If that fails, each start counts as a new program.
fn program_checksum(node: &Node) -> u64 {
    // A simulation must not depend on its machine.
    if !node.env().spawner.has_threads() {
        return 0;
    }
    let read = || -> io::Result<u64> {
        // The first path still works after a deploy has replaced the file.
        let mut file = File::open("/proc/self/exe").or_else(|_| File::open(std::env::current_exe()?))?;
        let mut checksum = crc32c::Crc32cWriter::new(io::sink());
        Ok(io::copy(&mut file, &mut checksum)? << 32 | u64::from(checksum.crc32c()))
    };
    read().unwrap_or_else(|_| node.env().clock.wall().as_nanos() as u64)
}
