//! `synod bench storage`: how long a node takes to serve again that restarts with a long log, and how much memory.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use bytes::Bytes;
use clap::Args;
use futures_util::{StreamExt, TryStreamExt};
#[cfg(target_os = "linux")]
use rustix::fs::{Advice, fadvise};
use serde::{Deserialize, Serialize};
use synod::node::{Node, NodeOperations, RaftConfig};
use synod::services::replicated::Replicated;
use synod::transport::{Authority, Identity, Validity};

use crate::bench::figure::{Figure, Figures};
use crate::bench::storage::length::Length;
use crate::failure::Failure;
use crate::output::{Form, print};

/// How often the node restarts.
const TIMES: usize = 3;
/// Commands under way while the log is filled.
const CONCURRENCY: usize = 512;
/// How long one command may take, and the whole log when it is applied anew.
const TIMEOUT: Duration = Duration::from_secs(300);
/// How long each phase of an end may take.
const GRACE: Duration = Duration::from_secs(10);
const NAME: &str = "storage";
const SERVICE: &str = "lengths";

/// Measures how long a node with a long log and no snapshot takes to restart.
///
/// It restarts with its files in the page cache and without. The output has time and memory until the node has started, and
/// until it has applied its log.
#[derive(Args, Debug)]
pub(crate) struct StorageCommand {
    /// Size of the log, in MiB.
    #[arg(long, value_name = "MIB", default_value_t = 1024)]
    log_mib: u64,
    /// Size of a command in the log, in bytes.
    #[arg(long, value_name = "BYTES", default_value_t = 1024, value_parser = clap::value_parser!(u32).range(1..=1 << 20))]
    entry_bytes: u32,
    /// Directory for the log. Default: the one for temporary files.
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// Restarts the node there, and says what that took.
    #[arg(long, hide = true)]
    open: Option<PathBuf>,
}

/// What a restart took, from the start of the process, and what it found.
#[derive(Debug, Deserialize, Serialize)]
struct Restarted {
    open_ms: f64,
    ready_ms: f64,
    applied_ms: f64,
    ready_peak_mib: f64,
    applied_peak_mib: f64,
    bytes: u64,
}

impl StorageCommand {
    /// Measures.
    ///
    /// # Errors
    /// When the disk refuses something, or a restarted node does not have what was written.
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        let system = actix_rt::System::new();
        if let Some(directory) = &self.open {
            let restarted = system.block_on(restart(directory))?;
            return print(serde_json::to_string(&restarted).map_err(Failure::of)?);
        }
        let place = self.dir.clone().unwrap_or_else(std::env::temp_dir);
        let directory = tempfile::tempdir_in(place).map_err(Failure::of)?;
        let mut figures = Figures::new(form);
        let speed = system.block_on(self.fill(directory.path()))?;
        let name =
            |what: &str| format!("log of {} MiB, commands of {} B: {what}", self.log_mib, self.entry_bytes);
        figures.add(Figure::of(name("written"), "MiB/s", vec![speed]))?;
        for (cache, cached) in [("from the page cache", true), ("from the disk", false)] {
            let mut all = Vec::new();
            for _ in 0..TIMES {
                if !cached {
                    drop_cache(&directory.path().join("log")).map_err(Failure::of)?;
                }
                all.push(self.restart_in_a_process(directory.path())?);
            }
            let mut add = |what: &str, unit, value: fn(&Restarted) -> f64| {
                let name = name(&format!("{what}, {cache}"));
                figures.add(Figure::of(name, unit, all.iter().map(value).collect()))
            };
            add("log open", "ms", |it| it.open_ms)?;
            add("machine hosted", "ms", |it| it.ready_ms)?;
            add("all applied", "ms", |it| it.applied_ms)?;
            add("largest memory until hosted", "MiB", |it| it.ready_peak_mib)?;
            add("largest memory until applied", "MiB", |it| it.applied_peak_mib)?;
        }
        figures.finish()
    }

    /// Tells the service what makes its log as large as it should be; gives the speed.
    async fn fill(&self, directory: &Path) -> Result<f64, Failure> {
        let node = start(directory).await?;
        let service = serve(&node).await?;
        let command = Bytes::from(vec![0x5A; self.entry_bytes as usize]);
        let start = Instant::now();
        let told = futures_util::stream::iter(0..self.commands())
            .map(|_| service.execute_unsessioned(&command, TIMEOUT))
            .buffer_unordered(CONCURRENCY)
            .try_for_each(|_| std::future::ready(Ok(())));
        told.await.map_err(Failure::of)?;
        let seconds = start.elapsed().as_secs_f64();
        node.shutdown(GRACE).await;
        Ok(self.log_mib as f64 / seconds)
    }

    fn restart_in_a_process(&self, directory: &Path) -> Result<Restarted, Failure> {
        let program = std::env::current_exe().map_err(Failure::of)?;
        let output = Command::new(program)
            .args(["bench", "storage", "--open"])
            .arg(directory)
            .output()
            .map_err(Failure::of)?;
        if !output.status.success() {
            return Err(Failure::new(String::from_utf8_lossy(&output.stderr).trim().to_owned()));
        }
        let restarted: Restarted = serde_json::from_slice(&output.stdout).map_err(Failure::of)?;
        let written = self.commands() * u64::from(self.entry_bytes);
        if restarted.bytes == written {
            Ok(restarted)
        } else {
            Err(Failure::new(format!("{written} bytes were written, {} came back", restarted.bytes)))
        }
    }

    fn commands(&self) -> u64 {
        (self.log_mib << 20).div_ceil(u64::from(self.entry_bytes))
    }
}

/// A node that takes no snapshots.
async fn start(directory: &Path) -> Result<Node, Failure> {
    let authority = Authority::create("bench", Validity::days(1)).map_err(Failure::of)?;
    let raft = RaftConfig { snapshot_entries: u64::MAX, snapshot_bytes: u64::MAX, ..RaftConfig::default() };
    let identity = Identity::brief(&authority, NAME).map_err(Failure::of)?;
    Node::builder("bench", NAME)
        .tls(identity)
        .directory(directory)
        .raft(raft)
        .start()
        .await
        .map_err(Failure::of)
}

async fn serve(node: &Node) -> Result<Replicated<Length>, Failure> {
    node.replicated(SERVICE, [NAME], Length::default()).await.map_err(Failure::of)
}

async fn restart(directory: &Path) -> Result<Restarted, Failure> {
    let start_of_process = Instant::now();
    let since = || start_of_process.elapsed().as_secs_f64() * 1_000.0;
    let node = start(directory).await?;
    let open_ms = since();
    let service = serve(&node).await?;
    let (ready_ms, ready_peak_mib) = (since(), peak_mib()?);
    let (bytes, _) = service.query_here((), TIMEOUT).await.map_err(Failure::of)?;
    let (applied_ms, applied_peak_mib) = (since(), peak_mib()?);
    node.shutdown(GRACE).await;
    Ok(Restarted { open_ms, ready_ms, applied_ms, ready_peak_mib, applied_peak_mib, bytes })
}

/// Lets the operating system forget the files of a directory.
#[cfg(target_os = "linux")]
fn drop_cache(directory: &Path) -> std::io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let file = fs::File::open(entry?.path())?;
        file.sync_all()?;
        fadvise(&file, 0, None, Advice::DontNeed)?;
    }
    Ok(())
}

#[cfg(not(target_os = "linux"))]
fn drop_cache(_: &Path) -> std::io::Result<()> {
    Err(std::io::Error::other("cannot drop files from the page cache: this benchmark needs Linux"))
}

/// The most memory this process has held so far, in MiB.
fn peak_mib() -> Result<f64, Failure> {
    let status = fs::read_to_string("/proc/self/status").map_err(Failure::of)?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let kib = line.and_then(|line| line.trim().strip_suffix("kB")?.trim().parse::<f64>().ok());
    kib.map(|kib| kib / 1024.0).ok_or_else(|| Failure::new("/proc/self/status has no VmHWM"))
}
