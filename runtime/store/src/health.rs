//! The readiness of one node's stores, and their facts for the verdict. The registers answer for strong stores.

use std::time::Duration;

use synod::node::{CopySet, CopyState, Problem, ProblemKind};
use synod::protocols::vec_map::VecMap;
use tokio::time::timeout;

use crate::catalogue::StoreRow;
use crate::definition::Level;
use crate::hosting::{LocalStores, StoreEntry};
use crate::report::failure;

/// The name in problems and in the status.
pub(crate) const SERVICE: &str = "stores";
/// How long a probe waits for the list of stores.
const LIST_TIMEOUT: Duration = Duration::from_millis(300);

/// Fails while requests at this node fail or wait.
pub(crate) fn availability(local: &LocalStores) -> Result<(), Problem> {
    let entries = local.entries.read();
    if let Some(text) = entries.iter().find_map(|(name, entry)| failure(name, entry)) {
        return Err(Problem::new(SERVICE, text));
    }
    let copying = entries.iter().find(|(_, it)| it.status.as_ref().is_some_and(|it| it.is_copying_all));
    copying.map_or(Ok(()), |(name, _)| behind(format!("this node copies the store {name} from another one")))
}

/// Fails until each replica that the stores rely on at this node counts.
pub(crate) async fn readiness(local: &LocalStores) -> Result<(), Problem> {
    availability(local)?;
    if may_lack_stores(local).await {
        return behind("this node has not read the list of stores yet".to_owned());
    }
    // A node that joins holds nothing yet, and its move may have to wait for a dead node.
    let is_relied_on = |StoreRow { layout, .. }: &StoreRow| {
        let ring = if layout.is_moving() { layout.previous() } else { layout.members() };
        ring.iter().any(|it| it.node == local.id())
    };
    let is_behind = |entry: &StoreEntry| own_copy(local, entry).is_some_and(|it| it != CopyState::Current);
    let entries = local.entries.read();
    let waiting = entries.iter().find(|(_, entry)| is_relied_on(&entry.row) && is_behind(entry));
    waiting.map_or(Ok(()), |(name, _)| {
        behind(format!(
            "this node's replica of the store {name} does not count yet: see `synod store status {name}`"
        ))
    })
}

pub(crate) fn facts(local: &LocalStores) -> Vec<CopySet> {
    let entries = local.entries.read().clone();
    let with_ring = entries.iter().filter(|(_, it)| it.row.layout.epoch() > 0);
    with_ring.map(|(name, entry)| copy_set(local, name, entry)).collect()
}

fn behind(text: String) -> Result<(), Problem> {
    Err(Problem::new(SERVICE, text).of_kind(ProblemKind::CopyBehind))
}

/// Whether the node may keep stores that its disk does not name. One that cannot join its cluster goes by its disk.
async fn may_lack_stores(local: &LocalStores) -> bool {
    if local.is_synced() || local.system.env().disk.is_none() {
        return false;
    }
    if let Ok(Ok(rows)) = timeout(LIST_TIMEOUT, local.catalogue.stores.list("")).await {
        return rows.values().any(StoreRow::has_machines);
    }
    let view = local.cluster.view();
    view.members.get(local.system.name()).is_some_and(|own| own.incarnation == local.system.incarnation())
}

fn copy_set(local: &LocalStores, name: &str, entry: &StoreEntry) -> CopySet {
    let (mut set, layout) = (CopySet::new(SERVICE, format!("the store {name}")), &entry.row.layout);
    let names: VecMap<_, _> = layout.holders().iter().map(|it| (it.node, local.name_of(it.node))).collect();
    if entry.row.definition.level == Level::Causal {
        set.add_quorum(names.values(), 1);
    }
    for (nodes, needed) in &*entry.quorums {
        set.add_quorum(nodes.iter().filter_map(|node| names.get(node)), *needed);
    }
    set.epoch = (layout.epoch(), 0);
    // The saved ring may name a disk that has been replaced since.
    let best = if local.is_synced() { CopyState::Current } else { CopyState::Behind };
    set.own = own_copy(local, entry).map(|state| state.max(best));
    // A busy machine gives no status.
    let may_have_one = set.own.is_some() && !entry.has_failed && entry.row.definition.level != Level::Quorum;
    set.has_last_copy = entry.status.as_ref().map_or(may_have_one, |it| it.has_last_copy || it.lacks_sources);
    set.recovery_advice = Some(format!(
        "If the disks are lost for good, remove those nodes with `synod nodes remove` once the first map has a quorum, and see `synod store status {name}`."
    ));
    set
}

/// `None` if the ring does not name this node.
fn own_copy(local: &LocalStores, entry: &StoreEntry) -> Option<CopyState> {
    let layout = &entry.row.layout;
    let holder = layout.holders().iter().find(|it| it.node == local.id())?;
    // A new disk is a source of later moves only once its own move has ended.
    let is_source = layout.previous().iter().any(|it| it.node == holder.node && layout.has_records(it));
    Some(match entry.status.as_ref().filter(|status| status.disk == holder.disk) {
        _ if entry.has_failed => CopyState::Failed,
        Some(status) if status.is_older_copy && !status.is_set_aside => CopyState::Reverted,
        Some(status) if !status.is_behind && !status.is_copying_all && (is_source || !layout.is_moving()) => {
            CopyState::Current
        }
        Some(_) | None => CopyState::Behind,
    })
}
