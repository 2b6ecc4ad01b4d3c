//! `synod lab paxos`: the pause of writes to the map and to registers when one node is isolated.

use std::cell::Cell;
use std::error::Error;
use std::rc::Rc;
use std::time::Duration;

use serde_json::json;
use synod::Node;
use synod::node::{LogOptions, NodeOperations};
use synod::protocols::sim::NetworkConfig;
use synod::services::kv::{Call, Expect, Kv, Put};
use synod::services::registers::Registers;
use synod::sim::{Simulation, simulate};
use tokio::time::{Instant, sleep};

use super::chart::{Chart, Scale, Series, SeriesStyle};
use super::finding::Finding;
use super::trials::{bar, each_long, seed_of};
use crate::table::{Align, Table};

const NODES: [&str; 3] = ["n1", "n2", "n3"];
const PORT: u16 = 7400;
/// How long a node stays alone, and how long it has to come back.
const ALONE: Duration = Duration::from_secs(5);
const TOGETHER: Duration = Duration::from_secs(5);
/// The longest pause that writers of registers may notice: a message that was lost is sent again.
const LIMIT: Duration = Duration::from_millis(500);

/// Who writes where.
#[derive(Clone, Copy, PartialEq, Eq)]
enum WriteTarget {
    /// The map, while its leader is alone.
    MapLeader,
    /// The map, while another node is.
    MapOther,
    /// Registers.
    Registers,
}

const LINES: [(WriteTarget, &str); 3] = [
    (WriteTarget::MapLeader, "replicated map, its leader"),
    (WriteTarget::MapOther, "replicated map, another node"),
    (WriteTarget::Registers, "registers, any node"),
];

/// One node with both services.
struct Member {
    node: Node,
    map: Kv,
    registers: Registers,
}

pub(super) fn run(trials: u64, seed: u64) -> Finding {
    let bar = bar(trials);
    let play = |trial| {
        let outcome = simulate(seed_of(trial, seed), &NODES, |simulation| async move {
            isolate_each(&simulation).await.map_err(|error| error.to_string())
        });
        outcome.value
    };
    let (mut pauses, mut misses) = (Vec::new(), Vec::new());
    for found in each_long(trials, &bar, play) {
        match found {
            Ok(found) => pauses.extend(found),
            Err(error) => misses.push(error),
        }
    }
    bar.finish_and_clear();
    let lines = LINES.map(|(line, name)| {
        let mut of: Vec<Duration> =
            pauses.iter().filter(|(other, _)| *other == line).map(|(_, it)| *it).collect();
        of.sort_unstable();
        (name, of)
    });
    let longest = lines[2].1.last().copied().unwrap_or(ALONE);
    if longest > LIMIT {
        misses.push(format!("writers of registers paused for {longest:?}"));
    }
    let text = format!(
        "The longest pause that writers on the other two nodes notice while one of three nodes is cut off for {ALONE:?}.\n\
         {trials} clusters, each node in turn.\n\n{}",
        table(&lines).render()
    );
    let milliseconds = |pause: Option<&Duration>| pause.map(Duration::as_millis);
    let line = |(name, pauses): &(&str, Vec<Duration>)| {
        json!({
            "alone": name, "times": pauses.len(), "median_ms": milliseconds(pauses.get(pauses.len() / 2)),
            "longest_ms": milliseconds(pauses.last()),
        })
    };
    let json = json!({ "trials": trials, "seed": seed, "lines": lines.iter().map(line).collect::<Vec<_>>() });
    Finding { text, json, svg: chart(&lines).svg(), misses }
}

/// Cuts each node off in turn, under writers of the map and then under writers of registers.
async fn isolate_each(simulation: &Simulation) -> Result<Vec<(WriteTarget, Duration)>, Box<dyn Error>> {
    let mut members = Vec::new();
    for name in simulation.names() {
        let bind = simulation.endpoint(name, PORT).parse()?;
        let mut builder =
            Node::builder("lab", name.as_str()).env(simulation.boot(name)).bind(bind).log(LogOptions::sim());
        for peer in simulation.names().iter().filter(|peer| *peer != name) {
            builder = builder.peer(peer.as_str(), simulation.endpoint(peer, PORT))?;
        }
        let node = builder.start().await?;
        let (map, registers) = (node.kv("map", NODES).await?, node.registers("registers", NODES).await?);
        members.push(Member { node, map, registers });
    }
    sleep(TOGETHER).await;
    let mut found = Vec::new();
    for writes_registers in [false, true] {
        for (alone, name) in simulation.names().iter().enumerate() {
            let leader = members[alone].map.status().await?.leader;
            let line = match writes_registers {
                true => WriteTarget::Registers,
                false if leader == Some(members[alone].node.id()) => WriteTarget::MapLeader,
                false => WriteTarget::MapOther,
            };
            simulation.partition(std::slice::from_ref(name));
            let others = members.iter().enumerate().filter(|(place, _)| *place != alone);
            let pause = longest_pause(others.map(|(_, member)| member), writes_registers).await;
            found.push((line, pause));
            simulation.weather(NetworkConfig::calm());
            sleep(TOGETHER).await;
        }
    }
    Ok(found)
}

/// Lets each member write for a while; gives the longest time in which no write was acknowledged.
async fn longest_pause(members: impl Iterator<Item = &Member>, writes_registers: bool) -> Duration {
    let (begun, last) = (Instant::now(), Rc::new(Cell::new(Instant::now())));
    let longest = Rc::new(Cell::new(Duration::ZERO));
    let note = move |last: &Cell<Instant>, longest: &Cell<Duration>| {
        longest.set(longest.get().max(last.get().elapsed()));
        last.set(Instant::now());
    };
    let mut writers = Vec::new();
    for (number, member) in members.enumerate() {
        let (map, registers) = (member.map.clone(), member.registers.clone());
        let (last, longest, key) = (last.clone(), longest.clone(), format!("key-{number}"));
        writers.push(actix_rt::spawn(async move {
            while begun.elapsed() < ALONE {
                let put = Put { key: key.clone(), value: "x".into(), expect: Expect::Any, lease: None };
                let written = match writes_registers {
                    true => registers.put(&key, "x").await.is_ok(),
                    false => map.put(put, Call::default()).await.is_ok(),
                };
                if written {
                    note(&last, &longest);
                }
                sleep(Duration::from_millis(1)).await;
            }
        }));
    }
    for writer in writers {
        // A writer that panicked has written nothing, which shows.
        let _ = writer.await;
    }
    longest.get().max(last.get().elapsed())
}

fn table(lines: &[(&str, Vec<Duration>)]) -> Table {
    let right = |name| (name, Align::Right);
    let mut table = Table::new(&[
        ("written and cut off", Align::Left),
        right("times"),
        right("median pause"),
        right("longest"),
    ]);
    let told =
        |pause: Option<&Duration>| pause.map_or("-".to_owned(), |pause| format!("{} ms", pause.as_millis()));
    for (name, pauses) in lines {
        table.row(vec![
            (*name).to_owned(),
            pauses.len().to_string(),
            told(pauses.get(pauses.len() / 2)),
            told(pauses.last()),
        ]);
    }
    table
}

fn chart(lines: &[(&str, Vec<Duration>)]) -> Chart {
    let share = |place: usize, count: usize| (place + 1) as f64 * 100.0 / count as f64;
    let series = lines.iter().enumerate().map(|(colour, (name, pauses))| Series {
        name: (*name).to_owned(),
        mark: SeriesStyle::Line,
        colour,
        points: pauses
            .iter()
            .enumerate()
            .map(|(place, pause)| (pause.as_secs_f64() * 1_000.0, share(place, pauses.len())))
            .collect(),
    });
    let longest = lines.iter().filter_map(|(_, pauses)| pauses.last()).max().copied().unwrap_or(ALONE);
    let across = (longest.as_secs_f64() * 1_000.0).max(100.0);
    Chart {
        title: "The longest pause of writers while a node is cut off".to_owned(),
        across: ("ms", Scale::Linear(0.0, across), vec![0.0, across / 2.0, across]),
        up: ("% of the cuts", Scale::Linear(0.0, 100.0), vec![0.0, 50.0, 100.0]),
        series: series.collect(),
    }
}
