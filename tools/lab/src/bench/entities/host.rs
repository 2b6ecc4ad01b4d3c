//! A process that hosts the entities of the benchmark. It ends with the one that started it.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use synod::node::{NodeBuilder, NodeConfig};
use synod::prelude::*;
use synod::services::entities::{Entity, EntityOptions, Kinds, Live, Receive};
use synod::services::members::Cluster;

use crate::bench::entities::accounts::{BenchAccount, RankedAccount};
use crate::bench::entities::message_counter::MessageCounter;
use crate::bench::entities::projection::LagRecorder;
use crate::bench::entities::threads::ThreadOptions;
use crate::bench::entities::workflows::Errand;
use crate::bench::messaging::messages::SinkActor;
use crate::failure::Failure;
use crate::stop_requests::{Ends, Input};

/// The kind of the benchmark's entities.
pub(crate) const TALLY: &str = "tally";
/// How long each phase of an end may take.
const GRACE: Duration = Duration::from_secs(2);

/// Hosts entities for `synod bench entities`, which starts it.
#[derive(Args, Debug)]
pub(crate) struct EntityHostCommand {
    /// The node's file.
    #[arg(long)]
    config: PathBuf,
    /// The nodes that found the cluster.
    #[arg(long, value_delimiter = ',')]
    hosts: Vec<String>,
    /// Number of shards.
    #[arg(long)]
    shards: u32,
    /// Also host a kind with a feed, and its projection.
    #[arg(long)]
    projection: bool,
    /// Also host a kind with an index.
    #[arg(long)]
    index: bool,
    /// Memory budget for entities, in MiB.
    #[arg(long)]
    budget: Option<u32>,
    #[command(flatten)]
    threads: ThreadOptions,
}

/// Changes nothing.
#[derive(Message, Wire, Serialize, Deserialize)]
#[rtype(result = "()")]
#[wire(id = "bench.tally.Touch")]
pub(crate) struct Touch {
    #[serde(with = "synod::wire::slice")]
    pub(crate) payload: Bytes,
}

/// Persists an event.
#[derive(Message, Wire, Serialize, Deserialize)]
#[rtype(result = "u64")]
#[wire(id = "bench.tally.Raise")]
pub(crate) struct Raise;

/// Persists an event with so many bytes, which the state does not hold.
#[derive(Message, Wire, Serialize, Deserialize)]
#[rtype(result = "()")]
#[wire(id = "bench.tally.Fill")]
pub(crate) struct Fill(pub(crate) u16);

interface!(pub(crate) TallyApi = "bench.tally" { Touch, Raise, Fill });

#[derive(Default, Serialize, Deserialize)]
struct Tally {
    count: u64,
}

#[derive(Serialize, Deserialize)]
struct Raised(Bytes);

impl Entity for Tally {
    type Event = Raised;

    fn apply(&mut self, _: Raised) {
        self.count += 1;
    }
}

impl Receive<Touch> for Tally {
    fn receive(tally: &mut Live<'_, Self>, Touch { payload }: Touch) {
        std::hint::black_box(payload);
        tally.settings::<MessageCounter>().add_one();
    }
}

impl Receive<Raise> for Tally {
    fn receive(tally: &mut Live<'_, Self>, Raise: Raise) -> u64 {
        tally.persist(Raised(Bytes::new()));
        tally.count
    }
}

impl Receive<Fill> for Tally {
    fn receive(tally: &mut Live<'_, Self>, Fill(bytes): Fill) {
        tally.persist(Raised(vec![7; usize::from(bytes)].into()));
    }
}

/// The default options with this number of shards.
pub(crate) fn options_with(shards: u32) -> EntityOptions {
    EntityOptions { shards, ..EntityOptions::default() }
}

impl EntityHostCommand {
    /// Hosts entities until standard input ends.
    ///
    /// # Errors
    /// When the node does not start.
    pub(crate) fn run(self) -> Result<(), Failure> {
        let config = NodeConfig::from_file(&self.config, &[]).map_err(Failure::of)?;
        actix_rt::System::new().block_on(async {
            let mut ends = Ends::listen(Input::Held)
                .map_err(|error| Failure::new(format!("cannot catch signals: {error}")))?;
            let builder = NodeBuilder::from_config(&config).map_err(Failure::of)?;
            let node = self.threads.apply(builder).start().await.map_err(Failure::of)?;
            node.spawn(format!("sink/{}", node.name()), SinkActor::default).await.map_err(Failure::of)?;
            let counter = MessageCounter::start_on(&node).await?;
            if self.hosts.iter().any(|host| host == node.name().as_str()) {
                Cluster::found(&node, &self.hosts).await.map_err(Failure::of)?;
            } else {
                Cluster::join(&node).await.map_err(Failure::of)?;
            }
            let kinds =
                Kinds::default().with::<Tally, TallyApi>(TALLY).entity::<Errand>().with_settings(counter);
            let kinds = kinds.entity::<BenchAccount>();
            let kinds = if self.index { kinds.entity::<RankedAccount>() } else { kinds };
            let kinds = if self.projection { LagRecorder::add_kind(kinds) } else { kinds };
            let kinds = self
                .budget
                .into_iter()
                .fold(kinds, |kinds, mib| kinds.with_memory_budget((mib as usize) << 20));
            node.host_entities(&self.hosts, kinds, options_with(self.shards)).await.map_err(Failure::of)?;
            if self.projection {
                LagRecorder::start_on(&node).await?;
            }
            ends.next().await;
            node.shutdown(GRACE).await;
            Ok(())
        })
    }
}
