//! The phases of a run: start, load under faults, recovery, the last reads, the verdict.

use std::ffi::OsString;
use std::io::IsTerminal;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use clap::Args;
use indicatif::{ProgressBar, ProgressStyle};
use synod::protocols::prng::Prng;
use synod::protocols::sim::check::Model;
use tempfile::TempDir;

use super::client::Clients;
use super::cluster::ChaosCluster;
use super::fault::Fault;
use super::nemesis::Nemesis;
use super::recorder::Recorder;
use super::run_card::{ClusterOutcome, FaultRow, RunCard};
use super::schedule::Schedule;
use super::selection::Selection;
use super::sessions::StoreSessions;
use super::small_disk::{SmallDisk, enter_namespace};
use super::workload::ChaosWorkload;
use crate::check::{HistoryVerdict, Limits, judge};
use crate::duration::seconds;
use crate::failure::Failure;
use crate::output::{Form, print, print_json};
use crate::stop_requests::stop_requests;

/// How long the cluster may take until it is well, at first and after the last fault.
const TIMEOUT: Duration = Duration::from_secs(30);
/// How often a run checks whether its workload is still inconclusive.
const POLL_INTERVAL: Duration = Duration::from_millis(400);
/// The exit code when something speaks against the cluster.
const FAILED: u8 = 1;
/// The exit code when there is no verdict.
const UNKNOWN: u8 = 2;

/// Runs clients against a cluster of real processes while faults strike, and checks what the clients saw.
///
/// The nodes are processes on this machine, and a proxy in this one carries their datagrams. Exits with 0 when the history is
/// linearizable (for a store: has the guarantee of its level), 1 when not or a node failed, 2 when that is unknown, 74 when it cannot be
/// written. Nothing is left behind but the history.
#[derive(Args, Debug)]
pub(crate) struct ChaosCommand {
    /// Number of nodes.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u16).range(1..=9))]
    nodes: u16,
    /// Duration of the run, in seconds.
    #[arg(long = "for", value_name = "SECS", default_value = "60", value_parser = seconds)]
    duration: Duration,
    /// The kinds of faults.
    #[arg(long, value_enum, value_delimiter = ',', default_values_t = Fault::ALL)]
    faults: Vec<Fault>,
    /// Where the history goes, in JSON lines as `synod check` reads it.
    #[arg(long, value_name = "FILE")]
    history: PathBuf,
    /// Seed for faults and requests. Default: a random one.
    #[arg(long)]
    seed: Option<u64>,
    /// Number of concurrent clients.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=256))]
    clients: u64,
    /// Number of keys.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u16).range(1..=1000))]
    keys: u16,
    /// Whether this process has a mount namespace of its own.
    #[arg(long, hide = true)]
    own_mounts: bool,
}

/// Hears of Ctrl-C, once and for all.
struct Interrupt {
    requests: Receiver<&'static str>,
    asked: AtomicBool,
}

impl ChaosCommand {
    /// Does it.
    ///
    /// # Errors
    /// When the cluster does not start or does not recover, and when the history is not linearizable or that is unknown.
    pub(crate) fn run(mut self, selection: &Selection, form: Form) -> Result<(), Failure> {
        self.faults.sort_unstable();
        self.faults.dedup();
        self.faults.retain(|fault| selection.workload.tolerates(*fault));
        // Before anything starts, even this program again in another namespace.
        let recorder = Recorder::create(&self.history)?;
        let mounts = self.own_mounts();
        let stop = Interrupt { requests: stop_requests()?, asked: AtomicBool::new(false) };
        let seed = match self.seed {
            Some(seed) => seed,
            None => getrandom::u32()
                .map(u64::from)
                .map_err(|error| Failure::new(format!("no randomness: {error}")))?,
        };
        let root = tempfile::Builder::new().prefix("synod-chaos-").tempdir();
        let root =
            root.map_err(|error| Failure::new(format!("cannot make a temporary directory: {error}")))?;
        let outcome = self.strike(&root, seed, selection, &recorder, mounts, &stop);
        let closed = root.close().map_err(|error| Failure::new(format!("cannot clean up: {error}")));
        let course = outcome?;
        closed?;
        recorder.finish()?;
        let findings: Box<dyn HistoryVerdict> = match selection.workload.store() {
            Some(store) => StoreSessions(store).judge(&self.history)?,
            None => Box::new(judge(&self.history, Model::CasRegister, Limits::default())?),
        };
        recorder.vouch(findings.operations())?;
        let card = RunCard {
            seed,
            nodes: usize::from(self.nodes),
            clients: self.clients,
            keys: usize::from(self.keys),
            tally: recorder.tally(),
            assessment: selection.workload.assess(),
            course,
            findings,
        };
        match form {
            Form::People => print(card.text())?,
            Form::Programs => print_json(&card.json())?,
        }
        self.conclude(&card)
    }

    /// Starts again in a mount namespace of its own when a fault needs one; gives why there is none.
    fn own_mounts(&self) -> Result<(), String> {
        if self.own_mounts || !self.faults.contains(&Fault::DiskFull) {
            return Ok(());
        }
        let arguments: Vec<OsString> = std::env::args_os().skip(1).chain(["--own-mounts".into()]).collect();
        Err(enter_namespace(&arguments))
    }

    /// Everything that needs the processes; they are gone when it returns.
    fn strike(
        &self,
        root: &TempDir,
        seed: u64,
        selection: &Selection,
        recorder: &Recorder,
        mounts: Result<(), String>,
        stop: &Interrupt,
    ) -> Result<ClusterOutcome, Failure> {
        let mut prng = Prng::fork(seed, 0x4E3E);
        let places = ChaosCluster::places(root.path(), self.nodes)?;
        let small_disk = mounts.and_then(|()| {
            if !self.faults.contains(&Fault::DiskFull) {
                return Err("nobody asked for it".to_owned());
            }
            let node = prng.below(u64::from(self.nodes)) as usize;
            SmallDisk::mount(&places[node].data()).map(|disk| (node, disk))
        });
        // Dropped in the opposite order: the processes end before their disk is taken away.
        let mut nemesis = Nemesis { recorder, prng, small_disk, entries: Vec::new() };
        let mut cluster = ChaosCluster::start(root.path(), places, seed, selection.node_arguments())?;
        if !cluster.settle(TIMEOUT, || stop.asked()) {
            let otherwise = stop.reason(&format!("the cluster did not start within {TIMEOUT:?}"));
            let crash = cluster.crashes().into_iter().next().filter(|_| !stop.asked());
            return Err(crash.map_or(otherwise, |crash| Failure::new(crash.to_string())));
        }
        let (begun, workload) = (Instant::now(), &*selection.workload);
        let (settled, silent) = self.load(seed, recorder, &mut cluster, &mut nemesis, workload, stop)?;
        let crashes = cluster.crashes();
        cluster.stop();
        let rows = self.faults.iter().map(|&fault| FaultRow::of(fault, &nemesis.entries, recorder)).collect();
        Ok(ClusterOutcome { rows, crashes, settled, silent, seconds: begun.elapsed().as_secs_f64() })
    }

    /// Clients ask, faults strike; then peace, and the last reads. Gives how long it took until all nodes were well, and which did not
    /// answer.
    fn load(
        &self,
        seed: u64,
        recorder: &Recorder,
        cluster: &mut ChaosCluster,
        nemesis: &mut Nemesis<'_>,
        workload: &dyn ChaosWorkload,
        stop: &Interrupt,
    ) -> Result<(Option<Duration>, Vec<String>), Failure> {
        let (endpoints, written, over) = (cluster.endpoints(), AtomicU64::new(0), AtomicBool::new(false));
        let keys: Vec<String> = (0..self.keys).map(|key| format!("key-{key}")).collect();
        let work = Clients {
            endpoints: &endpoints,
            keys: &keys,
            clients: self.clients,
            workload,
            recorder,
            stop: &over,
            written: &written,
            seed,
        };
        let names: Vec<String> = cluster.places.iter().map(|place| place.name.clone()).collect();
        let sessions = workload.store().map(StoreSessions);
        sessions.as_ref().map_or(Ok(()), |sessions| sessions.prepare(&work))?;
        let settled = thread::scope(|scope| {
            scope.spawn(|| workload.disturb(&names, &endpoints, &over));
            for number in 0..self.clients {
                let (work, sessions) = (&work, sessions.as_ref());
                scope.spawn(move || sessions.map_or_else(|| work.run(number), |it| it.run(work, number)));
            }
            let settled = self.strike_until_time_is_up(seed, cluster, nemesis, stop);
            let until = Instant::now() + TIMEOUT;
            let is_early = || workload.assess().inconclusive.is_some();
            while matches!(settled, Ok(Some(_))) && is_early() && Instant::now() < until && !stop.asked() {
                stop.wait(POLL_INTERVAL);
            }
            over.store(true, Ordering::Relaxed);
            settled
        })?;
        if stop.asked() {
            return Err(stop.reason(""));
        }
        let silent = sessions
            .map_or_else(|| work.read_all(), |it| it.read_all(&work))
            .into_iter()
            .map(|(node, why)| format!("{} did not answer the last reads: {why}", cluster.places[node].name));
        Ok((settled, silent.collect()))
    }

    fn strike_until_time_is_up(
        &self,
        seed: u64,
        cluster: &mut ChaosCluster,
        nemesis: &mut Nemesis<'_>,
        stop: &Interrupt,
    ) -> Result<Option<Duration>, Failure> {
        let mut schedule = Schedule::new(seed, &self.faults, usize::from(self.nodes));
        let (begun, bar) = (Instant::now(), bar(self.duration));
        let deadline = begun + self.duration;
        let pause = |duration: Duration| {
            bar.set_position(begun.elapsed().as_secs());
            stop.wait(duration.min(deadline.saturating_duration_since(Instant::now())));
        };
        pause(Duration::from_secs(1));
        while Instant::now() < deadline && !stop.asked() {
            let Some(round) = schedule.next() else {
                pause(self.duration);
                continue;
            };
            bar.set_message(round.first.to_string());
            let first = nemesis.begin(cluster, &round.first)?;
            pause(round.lasts / 2);
            let second = round.second.map(|injection| nemesis.begin(cluster, &injection)).transpose()?;
            pause(round.lasts / 2);
            nemesis.end(cluster, first)?;
            if let Some(second) = second {
                pause(round.lasts / 2);
                nemesis.end(cluster, second)?;
            }
            pause(round.quiet);
        }
        bar.finish_and_clear();
        let peace = Instant::now();
        let well = cluster.settle(TIMEOUT, || stop.asked());
        Ok(well.then(|| peace.elapsed()))
    }

    fn conclude(&self, card: &RunCard) -> Result<(), Failure> {
        let history = self.history.display();
        let failure =
            |sentence: String, code| Err(Failure::new(format!("{history}: {sentence}")).with_code(code));
        let (verdict, code) = (card.findings.sentence(), card.findings.code());
        let complaints = card.complaints();
        match (complaints.is_empty(), code) {
            (true, 0) => match card.assessment.inconclusive {
                Some(why) => {
                    failure(format!("{verdict}, but {why}: run longer, or with fewer faults"), UNKNOWN)
                }
                None => Ok(()),
            },
            (true, _) => failure(verdict, code),
            (false, _) => failure(format!("{verdict}; {}", complaints.join("; ")), FAILED),
        }
    }
}

fn bar(duration: Duration) -> ProgressBar {
    if !std::io::stderr().is_terminal() {
        return ProgressBar::hidden();
    }
    let style =
        ProgressStyle::with_template("{wide_bar} {pos}/{len} s  {msg}").expect("the template is sound");
    ProgressBar::new(duration.as_secs()).with_style(style)
}

impl Interrupt {
    /// Waits, and less long when somebody wants an end.
    fn wait(&self, duration: Duration) {
        match self.requests.recv_timeout(duration) {
            Err(RecvTimeoutError::Timeout) => {}
            Ok(_) | Err(RecvTimeoutError::Disconnected) => self.asked.store(true, Ordering::Relaxed),
        }
    }

    fn asked(&self) -> bool {
        self.wait(Duration::ZERO);
        self.asked.load(Ordering::Relaxed)
    }

    /// Why the run ended early.
    fn reason(&self, otherwise: &str) -> Failure {
        let sentence = if self.asked() { "interrupted, no verdict" } else { otherwise };
        Failure::new(sentence).with_code(UNKNOWN)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chaos::operation::{KeyOperation, Reply};
    use crate::chaos::recorder::OperationCounts;
    use crate::chaos::workload::Assessment;

    #[test]
    fn an_unknown_verdict_hides_no_failure() {
        let directory = tempfile::tempdir().unwrap();
        let history = directory.path().join("h");
        std::fs::write(&history, "").unwrap();
        let command = ChaosCommand {
            nodes: 3,
            duration: Duration::ZERO,
            faults: Vec::new(),
            history,
            seed: None,
            clients: 1,
            keys: 1,
            own_mounts: false,
        };
        let conclude = |settled, silent: &[&str]| {
            let findings = Box::new(judge(&command.history, Model::CasRegister, Limits::default()).unwrap());
            let silent = silent.iter().map(|&node| node.to_owned()).collect();
            let course =
                ClusterOutcome { rows: Vec::new(), crashes: Vec::new(), settled, silent, seconds: 1.0 };
            let (tally, assessment) = (OperationCounts::default(), Assessment::default());
            let card =
                RunCard { seed: 1, nodes: 3, clients: 1, keys: 1, tally, assessment, course, findings };
            command.conclude(&card).unwrap_err()
        };
        assert_eq!(conclude(Some(Duration::ZERO), &[]).code(), FAILED);
        let failure = conclude(None, &["node-2 is silent"]);
        assert_eq!(failure.code(), FAILED);
        let reasons =
            "no operation was answered; not all nodes were well after the last fault; node-2 is silent";
        assert!(failure.to_string().ends_with(reasons), "{failure}");

        let recorder = Recorder::create(&command.history).unwrap();
        recorder.end(recorder.ask(0, "x", KeyOperation::Read), &Reply::Value(None), None);
        recorder.finish().unwrap();
        for (inconclusive, code) in [(None, None), (Some("no shard has moved"), Some(UNKNOWN))] {
            let findings = Box::new(judge(&command.history, Model::CasRegister, Limits::default()).unwrap());
            let (rows, crashes, silent) = Default::default();
            let assessment = Assessment { inconclusive, ..Assessment::default() };
            let course =
                ClusterOutcome { rows, crashes, settled: Some(Duration::ZERO), silent, seconds: 1.0 };
            let tally = OperationCounts::default();
            let card =
                RunCard { seed: 1, nodes: 4, clients: 1, keys: 1, tally, assessment, course, findings };
            assert_eq!(command.conclude(&card).err().map(|failure| failure.code()), code);
        }
    }
}
