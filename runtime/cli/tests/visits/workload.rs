//! The workload: every node counts visits while nodes restart.

use std::time::Duration;

use synod::services::Outcome as Effect;
use synod::sim::{Boot, Outcome, SimCluster};
use synod_app::App;
use synod_tools::Workload;

use super::feature::Visits;

const NODES: [&str; 3] = ["a", "b", "c"];

pub(super) fn workload() -> Workload {
    Workload::simulated("visits", "Counts visits while nodes restart", run)
}

fn run(seed: u64) -> Outcome<Result<(), String>> {
    let start =
        |boot: Boot| App::new("test").feature::<Visits>().start_simulated(boot, "[visits]\nweight = 1");
    SimCluster::run(seed, &NODES, start, async move |cluster| {
        let visits = async |name| cluster.node(name).await.service::<Visits>().expect("the feature runs");
        let (mut counted, mut unknown) = (0, 0);
        for (round, name) in NODES.into_iter().cycle().take(12).enumerate() {
            if round % 4 == 3 {
                cluster.restart(NODES[(seed as usize + round) % NODES.len()]);
            }
            match visits(name).await.add().await {
                Ok(_) => counted += 1,
                Err(error) => unknown += u64::from(error.outcome() == Effect::Unknown),
            }
        }
        cluster.sleep(Duration::from_secs(3)).await;
        let total = visits("a").await.total().await.map_err(|error| error.to_string())?;
        let is_right = counted > 0 && (counted..=counted + unknown).contains(&total);
        is_right
            .then_some(())
            .ok_or(format!("the total is {total} after {counted} visits and {unknown} unknown ones"))
    })
}
