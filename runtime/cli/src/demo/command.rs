//! The phases of a demo: prepare, start, show until it is stopped, end.

use std::path::PathBuf;
use std::process::Command;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use clap::Args;

use super::row::{NodeRow, Process};
use super::sample::{History, Sampler};
use super::screen::Screen;
use crate::duration::readable;
use crate::duration::seconds;
use crate::failure::Failure;
use crate::output::Form;
use crate::processes::{CLUSTER, Children, Place, Root, consecutive_http, last_words, prepare, quic_ports};
use crate::stop_requests::stop_requests;

const TICK: Duration = Duration::from_secs(1);
/// Until the cluster is ready there is more to see.
const EAGER_TICK: Duration = Duration::from_millis(100);
/// How long a node may take to hand over, flush and close.
const GRACE: Duration = Duration::from_secs(10);

/// Starts a cluster on this machine, and shows its state.
///
/// The command creates all certificates, and prints how to use the nodes, kill one and start it again. Ctrl-C stops the
/// cluster.
#[derive(Args, Debug)]
pub(crate) struct DemoCommand {
    /// Number of nodes, 1 to 9. One of three may fail, and two of five.
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=9))]
    nodes: u16,
    /// Directory for data and certificates, which the next start uses again. Default: a temporary one, deleted at the end.
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// HTTP port of the first node on 127.0.0.1. The other nodes use the ports after it.
    #[arg(long, default_value_t = 8080)]
    port: u16,
    /// Stop after this many seconds. Default: run until Ctrl-C.
    #[arg(long = "for", value_name = "SECONDS", value_parser = seconds)]
    duration: Option<Duration>,
}

impl DemoCommand {
    /// Runs the demo to its end.
    ///
    /// # Errors
    /// When it cannot start; everything that was started is stopped.
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        let stop = stop_requests()?;
        let root = Root::open(self.dir.as_deref(), CLUSTER)?;
        let http = consecutive_http(self.port, self.nodes)?;
        let quic = quic_ports(root.path(), self.nodes)?;
        let places = Place::all(root.path(), &http, &quic);
        prepare(root.path(), &places)?;
        let binary = std::env::current_exe()
            .map_err(|error| Failure::new(format!("cannot find the path of this program: {error}")))?;
        let children = Children::start(&places, GRACE, |place| {
            let mut command = Command::new(&binary);
            command
                .args(["node", "--exit-with-stdin", "--set", "members.rejoin=true", "--config"])
                .arg(place.config());
            command
        })?;
        let count = places.len();
        let mut demo = Demo {
            binary,
            screen: Screen::new(form),
            sampler: Sampler::new(),
            histories: vec![History::default(); count],
            seen: vec![ReportedState::Nothing; count],
            ready: false,
            begun: Instant::now(),
            places,
            children,
        };
        demo.screen.say(&format!("starting {count} nodes in {}", root.path().display()))?;
        let result = demo.watch(&stop, self.duration);
        let foreign = demo.end()?;
        root.close(&foreign);
        result
    }
}

/// The last that was told of a node's process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ReportedState {
    Nothing,
    Alive,
    Dead,
}

/// A demo that runs.
struct Demo {
    places: Vec<Place>,
    children: Children,
    binary: PathBuf,
    screen: Screen,
    sampler: Sampler,
    histories: Vec<History>,
    seen: Vec<ReportedState>,
    ready: bool,
    begun: Instant,
}

impl Demo {
    fn watch(&mut self, stop: &Receiver<&'static str>, duration: Option<Duration>) -> Result<(), Failure> {
        let deadline = duration.map(|duration| self.begun + duration);
        loop {
            for (history, sample) in self.histories.iter_mut().zip(self.sampler.ask(&self.places)) {
                history.note(sample);
            }
            self.tell_changes()?;
            let rows = self.rows();
            self.screen.show(&rows, "Ctrl-C stops all nodes")?;
            let tick = if self.ready { TICK } else { EAGER_TICK };
            let left = deadline
                .map_or(tick, |deadline| deadline.saturating_duration_since(Instant::now()).min(tick));
            match stop.recv_timeout(left) {
                Ok(signal) => return self.screen.say(&format!("{signal}: stopping")),
                Err(RecvTimeoutError::Timeout)
                    if deadline.is_some_and(|deadline| Instant::now() >= deadline) =>
                {
                    return self.screen.say("time is up: stopping");
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => {
                    return Err(Failure::new("signals are not caught any more"));
                }
            }
        }
    }

    /// Says who died, who came back, and when the cluster is ready.
    fn tell_changes(&mut self) -> Result<(), Failure> {
        for index in 0..self.places.len() {
            let place = &self.places[index];
            let ended = self.children.ended(index);
            let alive = self.histories[index].status().is_some();
            match (alive, ended, self.seen[index]) {
                (true, _, ReportedState::Dead) => self.screen.say(&format!("{} is back", place.name))?,
                (false, Some(_), _) if !self.ready => {
                    let words = last_words(place);
                    return Err(Failure::new(format!("{} did not start: {words}", place.name)));
                }
                (false, Some(status), ReportedState::Nothing | ReportedState::Alive) => {
                    let (name, command) = (&place.name, place.command(&self.binary));
                    self.screen
                        .say(&format!("{name} is dead ({status}); bring it back with:\n  {command}"))?;
                }
                (true, _, ReportedState::Nothing | ReportedState::Alive)
                | (false, None, _)
                | (false, Some(_), ReportedState::Dead) => {}
            }
            if alive {
                self.seen[index] = ReportedState::Alive;
            } else if ended.is_some() {
                self.seen[index] = ReportedState::Dead;
            }
        }
        let led = |history: &History| history.status().is_some_and(|status| status.leader.is_some());
        if !self.ready && self.histories.iter().all(led) {
            self.ready = true;
            let text = invitation(&self.places, self.begun.elapsed());
            self.screen.say(&text)?;
        }
        Ok(())
    }

    fn rows(&mut self) -> Vec<NodeRow> {
        let mut rows = Vec::new();
        for (index, place) in self.places.iter().enumerate() {
            let process = match (self.children.ended(index), self.seen[index]) {
                (Some(_), _) => Process::Dead,
                (None, ReportedState::Nothing) => Process::Starting,
                (None, ReportedState::Alive | ReportedState::Dead) => Process::Silent,
            };
            rows.push(NodeRow::of(place, &self.histories[index], process, self.children.pid(index)));
        }
        rows
    }

    /// Stops the children; gives the nodes that were brought back by hand and therefore are none.
    fn end(mut self) -> Result<Vec<String>, Failure> {
        let mut foreign = Vec::new();
        for (index, history) in self.histories.iter().enumerate() {
            if let Some(status) = history.status().filter(|status| status.pid != self.children.pid(index)) {
                foreign.push(format!("{} (pid {})", status.node, status.pid));
            }
        }
        self.children.stop();
        if !foreign.is_empty() {
            let names = foreign.join(" and ");
            self.screen.say(&format!("brought back by hand and therefore left running: {names}"))?;
        }
        Ok(foreign)
    }
}

/// What to try.
fn invitation(places: &[Place], took: Duration) -> String {
    let first = places[0].http;
    let last = places[places.len() - 1].http;
    format!(
        "ready after {}; try:\n  \
         curl -i -X PUT --data-binary 'hello' http://{first}/kv/greeting\n  \
         curl -i http://{last}/kv/greeting\n  \
         curl -s 'http://{first}/kv?prefix=g'\n  \
         curl -N 'http://{last}/kv?watch='\n  \
         curl -s http://{first}/status\n\
         dashboard: http://{first}/ui",
        readable(took)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_invitation_names_the_first_and_the_last_node() {
        let http = ["127.0.0.1:8080", "127.0.0.1:8081"].map(|address| address.parse().unwrap());
        let text =
            invitation(&Place::all(std::path::Path::new("/d"), &http, &[1, 2]), Duration::from_millis(1234));
        assert!(
            text.starts_with("ready after 1.23 s;")
                && text.contains("8080/kv/greeting")
                && text.contains("8081/kv/greeting")
        );
    }
}
