//! Calls each feature in a loop through the public API. `tools/bench/feature_costs.py` starts it, and measures its processes.
//!
//! `COSTS_SHARDS` sets the number of shards, `COSTS_BUDGET_MIB` the memory for entities, and `COSTS_KEPT_S` how long results of workflows stay.

mod entity_work;
mod kinds;
mod list_work;
mod load;
mod service_work;

use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use synod::services::entities::WorkflowOptions;
use synod_app::prelude::*;

use crate::kinds::{Account, Counter, Ledger, Order, Sheet};
use crate::load::{Deliveries, Load, WorkResult};

fn main() -> ExitCode {
    let setting =
        |name, default| std::env::var(name).map_or(default, |it| it.parse().expect("a setting is a number"));
    let mut options = WorkflowOptions::default();
    options.results_kept = Duration::from_secs(setting("COSTS_KEPT_S", 86_400));
    let budget = (setting("COSTS_BUDGET_MIB", 256) << 20) as usize;
    let delivered = Deliveries::default();
    let (of_entities, of_work) = (Arc::new(delivered.clone()), delivered.clone());
    App::new("costs")
        .shards(setting("COSTS_SHARDS", 1) as u32)
        .entity::<Account>()
        .entity::<Counter>()
        .entity::<Ledger>()
        .entity::<Order>()
        .entity::<Sheet>()
        .kinds(move |kinds| kinds.with_jobs::<Order>().with_settings(of_entities))
        .kinds(move |kinds| {
            kinds.with_history("ledger").with_workflow_options("counter", options).with_memory_budget(budget)
        })
        .cache("costs", CacheOptions::default())
        .post("/run/{work}", move |node, work, load| run(node, work, load, of_work.clone()))
        .get("/delivered", move || std::future::ready(delivered.count().to_string()))
        .run()
}

/// Answers with the figure that the work has measured itself, or zero.
async fn run(
    node: Data<Node>,
    work: Path<String>,
    Json(load): Json<Load>,
    delivered: Deliveries,
) -> WorkResult<String> {
    let figure = match work.split_once('.') {
        Some(("entity", work)) => entity_work::run(&node, work, load, &delivered).await.map(|()| 0.0),
        Some(("list", work)) => list_work::run(&node, work, load, &delivered).await,
        Some(("service", work)) => service_work::run(&node, work, load, &delivered).await.map(|()| 0.0),
        _ => Err(format!("there is no work {work}").into()),
    };
    Ok(figure?.to_string())
}
