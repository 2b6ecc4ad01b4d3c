//! `synod lab cap`: one partition of five whole nodes, under clients of a store of each level.
//!
//! Gilbert and Lynch, "Brewer's Conjecture and the Feasibility of Consistent, Available, Partition-Tolerant Web Services" (2002).

use std::cell::RefCell;
use std::error::Error;
use std::ops::Range;
use std::time::Duration;

use futures_util::future::{join, join_all, try_join_all};
use serde_json::json;
use synod::Node;
use synod::protocols::prng::Prng;
use synod::protocols::sim::{Ending, OperationId};
use synod::protocols::store::invariants::{Resolution, StoreAccess, StoreHistory};
use synod::protocols::{ClientId, Timestamp};
use synod::services::Outcome;
use synod::sim::{Boot, SimCluster};
use synod_app::App;
use synod_store::{Conflicts, Level, NodeStores, Store, StoreContext, StoreDefinition, StoreError, Stores};
use tokio::time::{Instant, sleep, sleep_until};

use super::chart::{Chart, Scale, Series, SeriesStyle};
use super::finding::Finding;
use super::trials::{bar, each_long, seed_of};
use crate::check::{Consistency, is_linearizable};
use crate::table::{Align, Table};

const NODES: [&str; 5] = ["n1", "n2", "n3", "n4", "n5"];
/// The first nodes are the majority.
const MAJORITY: usize = 3;
const KEYS: u64 = 12;
/// The seconds of the partition, and the end of the requests.
const PARTITION: Range<u64> = 2..12;
const SECONDS: u64 = 15;
const TIMEOUT: Duration = Duration::from_millis(600);
/// Each client begins a request once in this time, so that failed requests count as much as answered ones.
const PACE: Duration = Duration::from_millis(625);
const CLIENTS_OF_NODE: usize = 4;
const GUARANTEES: [&str; 4] = ["linearizable", "regular", "causal", "eventual"];
/// For each level, the guarantees that it gives.
const PROMISES: [[bool; 4]; 4] =
    [[true; 4], [false, true, false, true], [false, false, true, true], [false, false, false, true]];

/// The sum of the trials of one level.
#[derive(Clone, Default)]
struct LevelResult {
    /// For each side and second, the requests that were answered and all requests.
    requests: [[(u64, u64); SECONDS as usize]; 2],
    /// For each guarantee, the trials that broke it.
    broken: [u64; 4],
}

/// The clients of one store.
struct LevelClients {
    level: Level,
    begun: Instant,
    history: RefCell<StoreHistory>,
}

pub(super) fn run(trials: u64, seed: u64) -> Finding {
    let bar = bar(trials);
    let start = |boot: Boot| App::new("lab").feature::<Stores>().start_simulated(boot, "");
    let trial = |trial| {
        let seed = seed_of(trial, seed);
        SimCluster::run(seed, &NODES, start, async |it| play(&it, seed).await.map_err(|it| it.to_string()))
            .value
    };
    let (mut results, mut misses) = (vec![LevelResult::default(); 4], Vec::new());
    for histories in each_long(trials, &bar, trial) {
        match histories {
            Ok(histories) => {
                results.iter_mut().zip(&histories).for_each(|(result, history)| result.add(history))
            }
            Err(error) => misses.push(error),
        }
    }
    bar.finish_and_clear();
    let mut columns = vec![("level", Align::Left), ("majority", Align::Right), ("minority", Align::Right)];
    columns.extend(GUARANTEES.map(|name| (name, Align::Left)));
    let (mut table, mut lines) = (Table::new(&columns), Vec::new());
    for ((level, result), promises) in Level::ALL.into_iter().zip(&results).zip(PROMISES) {
        let shares = [0, 1].map(|side| result.share(side, PARTITION));
        let broken = GUARANTEES.iter().zip(promises).zip(result.broken).filter(|it| it.0.1 && it.1 > 0);
        misses.extend(broken.map(|((name, _), _)| format!("the level {level} is not {name}")));
        let is_expected = match level {
            Level::Strong => shares[0] > 90.0 && shares[1] == 0.0,
            Level::Quorum => shares[0] > shares[1],
            _ => shares[0].min(shares[1]) > 90.0,
        };
        if !is_expected {
            misses.push(format!("the level {level} answered {:.0} % and {:.0} %", shares[0], shares[1]));
        }
        let verdicts = result.broken.map(|it| if it == 0 { "yes".to_owned() } else { format!("no ({it})") });
        table.row(
            [level.to_string()]
                .into_iter()
                .chain(shares.map(|it| format!("{it:.0} %")))
                .chain(verdicts)
                .collect(),
        );
        let violations: serde_json::Map<_, _> =
            GUARANTEES.map(String::from).into_iter().zip(result.broken.map(Into::into)).collect();
        lines.push(json!({
            "level": level, "majority_percent": shares[0], "minority_percent": shares[1], "violations": violations,
        }));
    }
    let text = format!(
        "Five nodes are split into three and two for ten seconds. Clients stay at their nodes.\n\
         The share of requests answered on each side, and the verdicts on {trials} histories with the number that fail:\n\n{}",
        table.render()
    );
    Finding {
        text,
        json: json!({ "trials": trials, "seed": seed, "lines": lines }),
        svg: chart(&results).svg(),
        misses,
    }
}

/// The history of each level.
async fn play(cluster: &SimCluster, seed: u64) -> Result<Vec<StoreHistory>, Box<dyn Error>> {
    let nodes: Vec<Node> = join_all(NODES.map(|name| cluster.node(name))).await;
    // All nodes are members by then, so that no keys move later.
    sleep(Duration::from_secs(3)).await;
    let mut stores = Vec::new();
    for level in Level::ALL {
        let conflicts = if level == Level::Strong { Conflicts::Siblings } else { Conflicts::LastWriterWins };
        let service = Stores::of(&nodes[0]).ok_or("a node has no stores")?;
        service.create(level.as_str(), StoreDefinition::new(level).conflicts(conflicts)).await?;
        let handles: Vec<Store<u64>> =
            nodes.iter().map(|it| it.store(level.as_str())).collect::<Result<_, _>>()?;
        try_join_all(handles.iter().map(|store| store.read("unused").into_future())).await?;
        stores.push(handles);
    }
    sleep(Duration::from_secs(3)).await;
    let begun = Instant::now();
    let levels = Level::ALL.map(|level| LevelClients { level, begun, history: RefCell::default() });
    let sessions = levels.iter().zip(&stores).flat_map(|(clients, handles)| {
        (0..NODES.len() * CLIENTS_OF_NODE)
            .map(move |it| clients.session(&handles[it % NODES.len()], it as u64, seed))
    });
    let partition = async {
        sleep_until(begun + Duration::from_secs(PARTITION.start)).await;
        cluster.partition(&NODES[MAJORITY..]);
        sleep_until(begun + Duration::from_secs(PARTITION.end)).await;
        cluster.heal();
    };
    join(partition, join_all(sessions)).await;
    for (clients, handles) in levels.iter().zip(&stores) {
        clients.read_finally(handles).await?;
    }
    Ok(levels.map(|clients| clients.history.into_inner()).into())
}

impl LevelClients {
    /// Reads a key, and in half of the cases writes it next.
    async fn session(&self, store: &Store<u64>, client: u64, seed: u64) {
        let mut rng = Prng::fork(seed, client);
        let (mut token, mut next) =
            (StoreContext::default(), self.begun + rng.duration(Duration::ZERO, PACE));
        let mut last_read = None;
        for value in client * 1_000.. {
            sleep_until(next).await;
            if next >= self.begun + Duration::from_secs(SECONDS) {
                return;
            }
            next += PACE;
            let result = match last_read.take().filter(|_| rng.chance(0.8)) {
                Some((key, replaces)) => {
                    let (name, operation) =
                        (format!("{key}"), self.invoke(client, StoreAccess::Write { key, value, replaces }));
                    let write = store.write(&name, &value).timeout(TIMEOUT);
                    let write = if self.level == Level::Strong { write } else { write.context(&token) };
                    self.end(operation, write.await.map(|context| (Vec::new(), context)))
                }
                None => {
                    let key = rng.below(KEYS);
                    let (name, operation) =
                        (format!("{key}"), self.invoke(client, StoreAccess::Read { key }));
                    let read = store.read(&name).timeout(TIMEOUT);
                    let read = if self.level == Level::Causal { read.context(&token) } else { read };
                    let result = self.end(operation, read.await.map(|found| (found.values, found.context)));
                    last_read = result.as_ref().map(|(values, _)| (key, values.clone()));
                    result
                }
            };
            token = result.map_or(token, |(_, context)| context);
        }
    }

    async fn read_finally(&self, handles: &[Store<u64>]) -> Result<(), Box<dyn Error>> {
        let deadline = Instant::now() + Duration::from_secs(60);
        while !handles[0].sync().await.is_ok_and(|synced| synced.missed.is_empty()) {
            if Instant::now() > deadline {
                return Err(format!("the level {} does not sync after the partition", self.level).into());
            }
            sleep(PACE).await;
        }
        for (store, client) in handles.iter().zip(1_000..) {
            for key in 0..KEYS {
                let operation = self.invoke(client, StoreAccess::FinalRead { key });
                let found = store.read(&key.to_string()).await?;
                self.end(operation, Ok((found.values, found.context)));
            }
        }
        Ok(())
    }

    fn invoke(&self, client: u64, access: StoreAccess) -> OperationId {
        self.history.borrow_mut().invoke(self.now(), ClientId(client), access)
    }

    fn end(
        &self,
        operation: OperationId,
        result: Result<(Vec<u64>, StoreContext), StoreError>,
    ) -> Option<(Vec<u64>, StoreContext)> {
        let mut history = self.history.borrow_mut();
        match &result {
            Ok((values, _)) => history.succeed(self.now(), operation, values.clone()),
            Err(error) if error.outcome == Outcome::NotExecuted => history.fail(self.now(), operation),
            Err(_) => {}
        }
        result.ok()
    }

    fn now(&self) -> Timestamp {
        Timestamp::ZERO.after(self.begun.elapsed())
    }
}

impl LevelResult {
    fn add(&mut self, history: &StoreHistory) {
        for operation in
            history.operations().iter().filter(|it| !matches!(it.action, StoreAccess::FinalRead { .. }))
        {
            let side = usize::from(operation.client.0 as usize % NODES.len() >= MAJORITY);
            let began = operation.invoked.since(Timestamp::ZERO);
            // One that began late in the partition may be answered after it.
            let waits_it_out = began < Duration::from_secs(PARTITION.end)
                && began + TIMEOUT > Duration::from_secs(PARTITION.end);
            if let Some((answered, all)) =
                self.requests[side].get_mut(began.as_secs() as usize).filter(|_| !waits_it_out)
            {
                *answered += u64::from(matches!(operation.ending, Ending::Ok(_)));
                *all += 1;
            }
        }
        let weaker = [Consistency::Regular, Consistency::Causal, Consistency::Eventual];
        let weaker = weaker.map(|it| it.check(Resolution::LastWriterWins, history).is_err());
        let broken = [is_linearizable(history) == Some(false)].into_iter().chain(weaker);
        self.broken.iter_mut().zip(broken).for_each(|(count, is_broken)| *count += u64::from(is_broken));
    }

    /// The percentage of answered requests.
    fn share(&self, side: usize, seconds: Range<u64>) -> f64 {
        let counts = seconds.map(|second| self.requests[side][second as usize]);
        let (answered, all) = counts.fold((0, 0), |sum, it| (sum.0 + it.0, sum.1 + it.1));
        100.0 * answered as f64 / all.max(1) as f64
    }
}

fn chart(results: &[LevelResult]) -> Chart {
    let mut series = Vec::new();
    for (colour, (level, result)) in Level::ALL.into_iter().zip(results).enumerate() {
        for (side, name, mark) in
            [(0, level.to_string(), SeriesStyle::Line), (1, String::new(), SeriesStyle::Dashes)]
        {
            let points = (0..SECONDS).map(|at| (at as f64 + 0.5, result.share(side, at..at + 1))).collect();
            series.push(Series { name, mark, colour, points });
        }
    }
    Chart {
        title: "Requests answered by the majority, and by the minority (dashed)".to_owned(),
        across: ("seconds", Scale::Linear(0.0, SECONDS as f64), vec![0.0, 2.0, 12.0, 15.0]),
        up: ("percent", Scale::Linear(0.0, 105.0), vec![0.0, 25.0, 50.0, 75.0, 100.0]),
        series,
    }
}
