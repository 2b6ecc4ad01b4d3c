//! The options and the measurements of `synod bench live`.

use std::io;
use std::net::SocketAddr;
use std::process::Command;
use std::time::Duration;

use clap::Args;
use futures_util::{StreamExt, TryStreamExt, stream};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};

use crate::bench::figure::{Figure, Figures};
use crate::bench::kv::http::HttpClient;
use crate::bench::latency::Latencies;
use crate::bench::usage::Usage;
use crate::failure::Failure;
use crate::output::Form;
use crate::processes::{Children, Place, choose_http, choose_quic, prepare};

const NODES: usize = 3;
const TIMEOUT: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(20);
/// So many long answers are more than the buffers of a connection take.
const STALLING_CHANGES: u64 = 64;

/// Measures live reads on three processes, each with entities and the API gateway.
///
/// Each reader has its own connection, and a further one is stalled. First all read one entity, and then each reads its own.
/// The output has the time from the start of a write until a reader has it, and the memory of all nodes for each reader.
#[derive(Args, Debug)]
pub(crate) struct LiveBenchCommand {
    /// Number of readers. The hard limit of open files has to be half as much again.
    #[arg(long, value_name = "N", default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(1..))]
    readers: u32,
    /// Number of changes to the one entity. The others get ten times as many together.
    #[arg(long, value_name = "N", default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..))]
    changes: u32,
    /// Number of shards.
    #[arg(long, value_name = "N", default_value_t = 256, value_parser = clap::value_parser!(u32).range(1..=4096))]
    shards: u32,
}

/// The readers of one measurement, and their cluster.
struct LiveScenario<'a> {
    name: &'a str,
    readers: usize,
    entities: usize,
    changes: usize,
    gateways: &'a [SocketAddr],
    children: &'a Children,
}

type EventLines = Lines<BufReader<TcpStream>>;

impl LiveBenchCommand {
    /// Measures and prints.
    ///
    /// # Errors
    /// When a process does not start, a connection fails, or a reader misses a change.
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        let maximum = getrlimit(Resource::Nofile).maximum;
        // Otherwise a connection fails, and gives the reason.
        let _unchanged = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
        let (mut figures, binary) = (Figures::new(form), std::env::current_exe().map_err(Failure::of)?);
        let (readers, changes) = (self.readers as usize, self.changes as usize);
        for (name, entities, changes) in
            [("live_one_entity", 1, changes), ("live_own_entities", readers, 10 * changes)]
        {
            let root = tempfile::Builder::new().prefix("synod-bench-").tempdir().map_err(Failure::of)?;
            let ports = choose_http(2 * NODES as u16)?;
            let places = Place::all(root.path(), &ports[..NODES], &choose_quic(NODES as u16)?);
            let gateways = &ports[NODES..];
            prepare(root.path(), &places)?;
            let children = Children::start(&places, Duration::from_secs(10), |place| {
                let gateway = gateways[places.iter().take_while(|it| it.name != place.name).count()];
                let mut command = Command::new(&binary);
                command.args(["bench", "live-host", "--exit-with-stdin", "--config"]).arg(place.config());
                command.args([
                    "--shards",
                    &self.shards.to_string(),
                    "--set",
                    &format!("proxy.listen={gateway}"),
                ]);
                command
            })?;
            let scenario = LiveScenario { name, readers, entities, changes, gateways, children: &children };
            actix_rt::System::new().block_on(scenario.measure(&mut figures))?;
        }
        figures.finish()
    }
}

impl LiveScenario<'_> {
    async fn measure(&self, figures: &mut Figures) -> Result<(), Failure> {
        let mut writers: Vec<HttpClient> = self.gateways.iter().copied().map(HttpClient::new).collect();
        for writer in &mut writers {
            write(writer, "long", 0).await?;
        }
        // Before the stalled reader: others may reuse memory that its long answers have freed.
        let before = self.memory_bytes()?;
        let _stalled =
            connect(self.gateways[0], "/live?a=/value/0&b=/long/long").await.map_err(Failure::of)?;
        for value in 1..=STALLING_CHANGES {
            write(&mut writers[0], "long", value).await?;
            sleep(PAUSE).await;
        }
        let (arrived, mut arrivals) = mpsc::unbounded_channel();
        let readers = stream::iter(0..self.readers).map(|reader| self.start_reader(reader, arrived.clone()));
        readers.buffer_unordered(200).try_collect::<()>().await.map_err(Failure::of)?;
        let mut delays = Latencies::default();
        for change in 1..=self.changes {
            sleep(PAUSE).await;
            let began = Instant::now();
            write(&mut writers[change % NODES], &(change % self.entities).to_string(), change as u64).await?;
            for _ in 0..self.readers / self.entities {
                let arrival = timeout(TIMEOUT, arrivals.recv())
                    .await
                    .ok()
                    .flatten()
                    .filter(|(value, _)| *value == change);
                delays.add(arrival.ok_or_else(|| Failure::new("a reader has missed a change"))?.1 - began);
            }
        }
        let results = [
            ("p50", "ms", delays.quantile_us(0.5) / 1_000.0),
            ("p99", "ms", delays.quantile_us(0.99) / 1_000.0),
            ("reader", "bytes", (self.memory_bytes()? - before) / self.readers as f64),
        ];
        results.into_iter().try_for_each(|(what, unit, value)| {
            figures.add(Figure::of(format!("{}_{what}", self.name), unit, vec![value]))
        })
    }

    /// Returns after the first answer. A task reports the further ones.
    async fn start_reader(
        &self,
        reader: usize,
        arrived: mpsc::UnboundedSender<(usize, Instant)>,
    ) -> io::Result<()> {
        let mut lines =
            connect(self.gateways[reader % NODES], &format!("/value/{}", reader % self.entities)).await?;
        timeout(TIMEOUT, next_value(&mut lines))
            .await
            .map_err(|_| io::Error::other("a reader has no first answer"))??;
        actix_rt::spawn(async move {
            while next_value(&mut lines)
                .await
                .is_ok_and(|value| arrived.send((value, Instant::now())).is_ok())
            {}
        });
        Ok(())
    }

    fn memory_bytes(&self) -> Result<f64, Failure> {
        (0..NODES).map(|node| Ok(Usage::of(&self.children.pid(node).to_string())?.resident_bytes)).sum()
    }
}

/// Repeats the write while the cluster starts.
async fn write(client: &mut HttpClient, id: &str, value: u64) -> Result<(), Failure> {
    let (deadline, body) = (Instant::now() + TIMEOUT, format!(r#"{{"value":{value}}}"#));
    while !client.send("POST", &format!("/set/{id}"), body.as_bytes()).await.is_ok_and(|it| it.status == 200)
    {
        if Instant::now() > deadline {
            return Err(Failure::new(format!("the gateway has taken no write for {TIMEOUT:?}")));
        }
        sleep(PAUSE).await;
    }
    Ok(())
}

async fn connect(gateway: SocketAddr, path: &str) -> io::Result<EventLines> {
    let mut socket = TcpStream::connect(gateway).await?;
    socket
        .write_all(
            format!("GET {path} HTTP/1.1\r\nhost: bench\r\naccept: text/event-stream\r\n\r\n").as_bytes(),
        )
        .await?;
    Ok(BufReader::with_capacity(512, socket).lines())
}

async fn next_value(lines: &mut EventLines) -> io::Result<usize> {
    while let Some(line) = lines.next_line().await? {
        if let Some(data) = line.strip_prefix("data: ") {
            return data.parse().map_err(|_| io::Error::other(format!("a live read has ended: {data}")));
        }
    }
    Err(io::Error::other("the gateway has closed a connection: raise the limit of open files"))
}
