//! Registers beside the replicated map and etcd: three processes each, clients at all nodes, every write on the disks of a majority.
//!
//! All clients run in this process and do the same: they write 256 bytes, the next time when the last is acknowledged. What leaders
//! can do when all clients ask them is compared in `durable`.

mod etcd;
mod http;
mod load;
mod nodes;

use std::error::Error;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;

use crate::cell::Cell;
use crate::durable;
use crate::figures::{Figures, Form};
use crate::program;
use crate::progress::Progress;
use crate::registers::http::HttpClient;
use crate::registers::load::{Client, Keys, Load, VALUE, Write, rate};
use crate::registers::nodes::Nodes;

/// Registers: beside synod's replicated map and etcd.
#[derive(Args, Debug)]
pub(crate) struct RegistersCommand {
    /// One short repetition of everything: shows that it works, measures little.
    #[arg(long)]
    quick: bool,
    /// One line of JSON for each figure instead of tables.
    #[arg(long)]
    json: bool,
    /// How often each cell is measured, the contestants taking turns; the median counts.
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..))]
    repetitions: u32,
    /// Duration of each run.
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u64).range(1..=3_600))]
    seconds: u64,
    /// How many clients write at once.
    #[arg(long, value_name = "N,N,…", value_delimiter = ',', default_values_t = [1, 64, 256],
          value_parser = clap::value_parser!(u16).range(1..))]
    clients: Vec<u16>,
    /// The program `synod`; without it, the one of this repository is built.
    #[arg(long, value_name = "FILE")]
    synod: Option<PathBuf>,
    /// Below which directory the nodes keep their data; without it, where temporary files go.
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
}

/// Who takes turns.
#[derive(Clone, Copy)]
enum Contestant {
    Registers,
    Map,
    Etcd,
}

const CONTESTANTS: [(Contestant, &str); 3] = [
    (Contestant::Registers, "synod, registers"),
    (Contestant::Map, "synod, map"),
    (Contestant::Etcd, "etcd"),
];

const LOADS: [(&str, Load); 4] = [
    ("put, a key for each client", Load { write: Write::Put, keys: Keys::Own }),
    ("put, one key", Load { write: Write::Put, keys: Keys::Shared }),
    ("compare-and-set, a key for each client", Load { write: Write::CompareAndSet, keys: Keys::Own }),
    ("compare-and-set, one key", Load { write: Write::CompareAndSet, keys: Keys::Shared }),
];

impl RegistersCommand {
    /// Measures and prints.
    ///
    /// # Errors
    /// When etcd is not installed, `synod` cannot be built, or a node refuses a write.
    pub(crate) fn run(&self) -> Result<(), Box<dyn Error>> {
        durable::look_for_etcd()?;
        let synod = program::synod(self.synod.as_deref())?;
        let form = if self.json { Form::Programs } else { Form::People };
        let mut figures = LOADS.map(|(name, _)| Figures::new(form, name, "successful writes a second"));
        let turns = if self.quick { 1 } else { self.repetitions };
        let progress = Progress::new(turns as usize * CONTESTANTS.len() * LOADS.len() * self.clients.len());
        for _ in 0..turns {
            for (contestant, name) in CONTESTANTS {
                progress.begin(&format!("{name} starts"));
                let mut turn = Turn { command: self, name, figures: &mut figures, progress: &progress };
                turn.take(contestant, &synod)?;
            }
        }
        progress.clear();
        for figures in figures {
            for cell in self.cells() {
                figures.tell(cell);
            }
            figures.finish();
        }
        Ok(())
    }

    fn cells(&self) -> impl Iterator<Item = Cell> {
        self.clients.iter().map(|&clients| Cell { clients: clients.into(), payload: VALUE.len() })
    }
}

/// One contestant's turn at all loads.
struct Turn<'a> {
    command: &'a RegistersCommand,
    name: &'static str,
    figures: &'a mut [Figures; LOADS.len()],
    progress: &'a Progress,
}

impl Turn<'_> {
    /// Starts three processes, and measures all loads.
    fn take(&mut self, contestant: Contestant, synod: &Path) -> Result<(), Box<dyn Error>> {
        let directory = self.command.dir.as_deref();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        tokio::task::LocalSet::new().block_on(&runtime, async {
            let path = match contestant {
                Contestant::Etcd => {
                    let cluster = etcd::Connections::open(directory).await?;
                    return self.measure(|client| cluster.client(client)).await;
                }
                Contestant::Registers => "/registers/default/",
                Contestant::Map => "/kv/",
            };
            let nodes = Nodes::start(synod, directory)?;
            self.measure(|client| HttpClient::new(nodes.http[client % nodes.http.len()], path)).await
        })
    }

    async fn measure<C: Client>(&mut self, connect: impl Fn(usize) -> C) -> Result<(), Box<dyn Error>> {
        let duration =
            Duration::from_millis(if self.command.quick { 200 } else { 1_000 * self.command.seconds });
        for (figures, (load_name, load)) in self.figures.iter_mut().zip(LOADS) {
            for cell in self.command.cells() {
                let what = format!("{}, {load_name}, {} clients", self.name, cell.clients);
                self.progress.begin(&what);
                let clients = (0..cell.clients).map(&connect).collect();
                let rate = rate(clients, load, duration).await.map_err(|error| format!("{what}: {error}"))?;
                figures.add(cell, self.name, rate);
                self.progress.finish();
            }
        }
        Ok(())
    }
}
