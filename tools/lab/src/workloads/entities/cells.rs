//! The entities of `synod chaos --workload entities`: cells with one value each, which clients read, write and swap.

use std::time::Duration;

use synod::prelude::*;
use synod::services::ServiceError;
use synod::services::entities::{Entity, EntityOptions, Kinds, Live, Receive};
use synod::services::members::Cluster;
use synod_app::App;

/// The answer is the value before. A compare-and-set has swapped if that is the expected one.
#[derive(Message, Wire, Serialize, Deserialize)]
#[rtype(result = "Option<u64>")]
#[wire(id = "chaos.Access")]
pub(crate) enum CellAccess {
    Read,
    Write(Option<u64>),
    CompareAndSet { expected: Option<u64>, new: u64 },
}

interface!(pub(crate) CellApi = "chaos.cell" { CellAccess });

/// The name of the kind.
pub(crate) const CELL: &str = "cell";

#[derive(Default, Serialize, Deserialize)]
struct ValueCell(Option<u64>);

impl Entity for ValueCell {
    type Event = Option<u64>;

    fn apply(&mut self, value: Option<u64>) {
        self.0 = value;
    }
}

impl Receive<CellAccess> for ValueCell {
    fn receive(cell: &mut Live<'_, Self>, access: CellAccess) -> Option<u64> {
        let before = cell.0;
        match access {
            CellAccess::Write(value) => cell.persist(value),
            CellAccess::CompareAndSet { expected, new } if expected == before => cell.persist(Some(new)),
            CellAccess::CompareAndSet { .. } | CellAccess::Read => {}
        }
        before
    }
}

/// Adds the kind of cells.
pub(crate) fn cell_kinds(kinds: Kinds) -> Kinds {
    kinds.with::<ValueCell, CellApi>(CELL).strict(CELL).open_to_clients(CELL)
}

/// Hosts cells that fall asleep and go to the disk as often as they can.
pub(super) fn host_cells(app: App) -> App {
    app.on_start(async |node| Ok(host(&node, &node.cluster()?).await?))
}

async fn host(node: &Node, cluster: &Cluster) -> Result<(), ServiceError> {
    let kinds = cell_kinds(Kinds::default()).with_memory_budget(4 << 10);
    let options =
        EntityOptions { shards: 8, idle: Duration::ZERO, memory_bytes: 0, ..EntityOptions::default() };
    node.host_entities(cluster.founders().voters.iter().map(PeerName::as_str), kinds, options).await
}
