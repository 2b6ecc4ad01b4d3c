//! The options and output of `synod bench operations`.

use std::time::Duration;

use clap::{Args, ValueEnum};
use synod::sim::{Boot, SimCluster};

use crate::bench::figure::{Figure, Figures};
use crate::bench::operations::load::{COSTS, NODES, OperationCosts, measure_costs};
use crate::bench::operations::shop::{ShopClient, ShopOperation, shop_app};
use crate::failure::Failure;
use crate::negative_option_values::with_negative_numbers;
use crate::output::{Form, note};

/// Virtual time in which the shards reach their preferred hosts.
const SETTLING: Duration = Duration::from_secs(20);

/// Measures operations on entities in simulation, with the same results on every machine.
///
/// Three nodes are 1 ms apart, a sync takes 1 to 2 ms, and computing takes no time. All clients call from one node. A checkout reads an order,
/// and then changes it, a user and two items in one transaction. `read_beside_writers` adds one writer of other entities for each reader.
///
/// The output has the latency, and the `rounds` of syncs that one node makes in that time. `syncs` and `datagrams` are those of the whole cluster,
/// divided by the measured operations. Links are in memory, and each batch counts as one datagram. The command fails if an entity has a wrong total.
#[derive(Args, Debug)]
#[command(mut_args = with_negative_numbers)]
pub(crate) struct OperationsCommand {
    /// Operations to measure. Default: all.
    #[arg(long, value_name = "WHAT,...", value_delimiter = ',', value_enum)]
    measure: Vec<ShopOperation>,
    /// Number of shards.
    #[arg(long, value_name = "N", default_value_t = 12, value_parser = clap::value_parser!(u32).range(1..=512))]
    shards: u32,
    /// Numbers of clients.
    #[arg(long, value_name = "N,...", value_delimiter = ',', default_value = "1,64", value_parser = clap::value_parser!(u32).range(1..=1_024))]
    clients: Vec<u32>,
    /// The seed of the simulation.
    #[arg(long, value_name = "N", default_value_t = 1)]
    seed: u64,
}

impl OperationsCommand {
    /// Measures and prints.
    ///
    /// # Errors
    /// When an operation fails, or a total is wrong.
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        note("simulating three nodes");
        let mut figures = Figures::new(form);
        for (name, costs) in self.simulate()? {
            for ((suffix, unit), cost) in COSTS.into_iter().zip(costs) {
                figures.add(Figure::of(format!("{name}_{suffix}"), unit, vec![cost]))?;
            }
        }
        figures.finish()
    }

    fn simulate(&self) -> Result<Vec<(String, OperationCosts)>, Failure> {
        let shards = self.shards;
        let start = move |boot: Boot| shop_app(shards).start_simulated(boot, "");
        SimCluster::run(self.seed, &NODES, start, async |cluster| self.measure_on(&cluster).await).value
    }

    async fn measure_on(&self, cluster: &SimCluster) -> Result<Vec<(String, OperationCosts)>, Failure> {
        let shop = ShopClient::new(cluster.node(NODES[0]).await, self.seed).map_err(Failure::of)?;
        cluster.sleep(SETTLING).await;
        let operations =
            if self.measure.is_empty() { ShopOperation::value_variants() } else { &self.measure[..] };
        let mut rows = Vec::new();
        for &operation in operations {
            let value = operation.to_possible_value().expect("each operation has a name");
            for &clients in &self.clients {
                let name = format!("{}_{clients}", value.get_name());
                let costs = measure_costs(cluster, &shop, operation, clients).await;
                let costs = costs.map_err(|error| Failure::new(format!("{name} failed: {error}")))?;
                rows.push((name, costs));
            }
        }
        shop.check_totals().await.map_err(Failure::of)?;
        Ok(rows)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Shards, operation with its clients, and the maximum of mean, p99, rounds, syncs and datagrams.
    /// Each is about 15 % above its measured figure, which varies with the timing.
    const BOUNDS: [(u32, &str, OperationCosts); 12] = [
        (12, "checkout_1", [24.4, 34.0, 6.1, 18.2, 52.0]),
        (12, "checkout_64", [43.3, 58.0, 14.4, 0.69, 6.6]),
        (12, "transfer_1", [11.8, 18.0, 3.1, 9.1, 22.6]),
        (12, "transfer_64", [22.2, 30.0, 7.4, 0.37, 3.0]),
        (12, "event_1", [5.5, 9.0, 1.16, 3.5, 9.2]),
        (12, "event_64", [12.0, 18.0, 3.9, 0.2, 1.12]),
        (12, "read_1", [1.7, 4.0, 0.01, 0.01, 3.1]),
        (12, "read_64", [1.6, 4.0, 0.01, 0.01, 0.21]),
        (12, "read_beside_writers_1", [1.6, 3.0, 0.34, 1.7, 6.2]),
        (12, "read_beside_writers_64", [1.9, 5.0, 0.61, 0.06, 0.54]),
        (1, "checkout_1", [8.4, 10.0, 1.16, 3.5, 11.8]),
        (1, "checkout_64", [8.5, 10.0, 1.2, 0.07, 0.2]),
    ];
    /// A lone event takes a round trip, and a sync on a majority.
    const EVENT_MIN: OperationCosts = [3.0, 3.0, 0.6, 2.0, 2.0];

    #[test]
    #[ignore = "slow"]
    fn operations_stay_within_their_bounds() {
        let mut rows = Vec::new();
        for (shards, measure) in [(12, Vec::new()), (1, vec![ShopOperation::Checkout])] {
            let command = OperationsCommand { measure, shards, clients: vec![1, 64], seed: 1 };
            rows.extend(command.simulate().unwrap().into_iter().map(|(name, costs)| (shards, name, costs)));
        }
        let all = rows.iter().map(|(shards, name, costs)| format!("({shards}, {name:?}, {costs:.2?}),"));
        let all = all.collect::<Vec<_>>().join("\n");
        assert_eq!(rows.len(), BOUNDS.len(), "all figures:\n{all}");
        for ((shards, name, costs), bounds) in rows.into_iter().zip(BOUNDS) {
            assert_eq!((shards, name.as_str()), (bounds.0, bounds.1));
            for (index, (suffix, _)) in COSTS.into_iter().enumerate() {
                let min = if name == "event_1" { EVENT_MIN[index] } else { 0.0 };
                let allowed = min..=bounds.2[index];
                assert!(
                    allowed.contains(&costs[index]),
                    "{name}_{suffix} with {shards} shards is outside {allowed:?}. All figures:\n{all}"
                );
            }
        }
    }
}
