//! Events of a chosen size: their rate, and the memory of entities that have one each.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use synod::prelude::*;

use crate::bench::closed_loop;
use crate::bench::entities::host::{Fill, TALLY, TallyApi};
use crate::bench::entities::memory::measure_memory;
use crate::bench::figure::Figures;
use crate::bench::messaging::remote::add_asks;
use crate::bench::runs::Runs;
use crate::failure::Failure;
use crate::processes::Children;

pub(crate) const EVENT_CLIENTS: [u32; 3] = [1, 64, 1_024];
const TIMEOUT: Duration = Duration::from_secs(60);

/// The entities get their events in turn.
pub(crate) async fn measure_events(
    entities: &[ActorRef<TallyApi>],
    bytes: u16,
    clients: &[u32],
    runs: Runs,
    figures: &mut Figures,
) -> Result<(), Failure> {
    let (entities, next) = (Rc::new(entities.to_vec()), Rc::new(Cell::new(0_usize)));
    let ask = move || {
        let entity = &entities[next.replace((next.get() + 1) % entities.len())];
        entity.ask(Fill(bytes)).deadline(TIMEOUT)
    };
    for &clients in clients {
        let run = |duration| closed_loop::asks(clients as usize, duration, ask.clone());
        run(runs.before).await.map_err(Failure::of)?;
        let mut results = Vec::new();
        for _ in 0..runs.times {
            results.push(run(runs.each).await.map_err(Failure::of)?);
        }
        add_asks(&format!("entity_event_{clients}"), &results, figures)?;
    }
    Ok(())
}

pub(crate) async fn measure_stored(
    node: &Node,
    count: u32,
    bytes: u16,
    children: &Children,
    figures: &mut Figures,
) -> Result<(), Failure> {
    let store = async |number: u32| {
        let entity = node.entity::<TallyApi>(TALLY, &format!("tally-{number}")).map_err(Failure::of)?;
        entity.ask(Fill(bytes)).deadline(TIMEOUT).await.map_err(Failure::of)
    };
    measure_memory("entity", count, store, children, figures).await
}
