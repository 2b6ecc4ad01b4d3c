//! A cluster for development: the program starts itself once for each node, and restarts nodes that die.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::sync::mpsc::RecvTimeoutError;
use std::time::{Duration, Instant};

use clap::Args;
use serde_json::{Value, json};
use synod::node::{NodeConfig, Override};
use synod::transport::PeerName;

use crate::app::App;
use crate::cli::ends::stop_requests_with;
use crate::cli::failure::Failure;
use crate::cli::output::{Form, print, print_json};
use crate::cli::processes::{
    Children, Place, Root, choose_http, consecutive_http, last_words, prepare, quic_ports, quoted,
};
use crate::process::NodeOptions;
use crate::settings::Source;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const PROBE_TIMEOUT: Duration = Duration::from_millis(500);
/// How long a killed node stays down, so that you see the cluster work without it.
const RESTART_AFTER_KILL: Duration = Duration::from_secs(1);
const RESTART_AFTER_ERROR: Duration = Duration::from_secs(5);
/// How long a node may take to finish its requests, hand over, flush and close.
const GRACE: Duration = Duration::from_secs(15);
/// Distance from the program's ports to the operator's. With the default port, `synod status` needs no `--addr`.
const OPERATOR_OFFSET: u16 = 80;

/// The options of a cluster for development.
#[derive(Args, Debug)]
#[command(next_help_heading = "Development")]
pub(crate) struct DevelopmentOptions {
    /// Number of nodes, 1 to 9. One of three may fail, and two of five.
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=9))]
    nodes: u16,
    /// Port of the first node's routes on 127.0.0.1. The other nodes use the ports after it.
    #[arg(long, default_value_t = 8000)]
    port: u16,
    /// Directory for data, logs and certificates, which the next start uses again. Default: a temporary one, deleted at the end.
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
}

impl DevelopmentOptions {
    /// Runs the cluster until a signal comes.
    pub(crate) fn run(self, mut app: App, node: &NodeOptions, form: Form) -> Result<(), Failure> {
        if PeerName::new(app.name).is_none() {
            let rule = "1 to 63 of a-z, 0-9 and inner hyphens";
            return Err(Failure::new(format!("App::new: {:?} cannot name a cluster: {rule}", app.name)));
        }
        let stop = stop_requests_with(node.input())?;
        let root = Root::open(self.dir.as_deref(), app.name)?;
        let places = self.places(&app, root.path())?;
        prepare(root.path(), &places)?;
        // A wrong setting is reported once, before any process starts.
        NodeConfig::from_file_skipping(&app.sections(), &places[0].config(), &node.set)
            .map_err(Failure::of)?;
        app.read_settings(Source::File(&places[0].config(), &node.set)).map_err(Failure::of)?;
        let binary = std::env::current_exe()
            .map_err(|error| Failure::new(format!("cannot find the path of this program: {error}")))?;
        let children = Children::start(&places, GRACE, |place| command(&binary, place, &node.set))?;
        let states = vec![State::Starting; places.len()];
        let mut supervisor =
            Supervisor { binary, set: &node.set, form, places, children, states, was_ready: false };
        let text = format!("starting {} in {}", app.name, root.path().display());
        supervisor.report(&text, json!({ "event": "starting", "directory": root.path() }))?;
        (0..supervisor.places.len()).try_for_each(|index| supervisor.report_start(index))?;
        loop {
            supervisor.poll()?;
            match stop.recv_timeout(POLL_INTERVAL) {
                Ok(signal) => {
                    return supervisor.report(&format!("{signal}: stopping"), json!({ "event": "stopping" }));
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => {
                    return Err(Failure::new("signals are not caught any more"));
                }
            }
        }
    }

    fn places(&self, app: &App, root: &Path) -> Result<Vec<Place>, Failure> {
        let routes = app.server.as_ref().map(|_| consecutive_http(self.port, self.nodes)).transpose()?;
        let operator = self.port.checked_add(OPERATOR_OFFSET).map(|port| consecutive_http(port, self.nodes));
        let operator = operator.and_then(Result::ok).map_or_else(|| choose_http(self.nodes), Ok)?;
        let mut places = Place::all(root, &operator, &quic_ports(root, self.nodes)?);
        for (index, place) in places.iter_mut().enumerate() {
            place.cluster = app.name;
            place.app = routes.as_ref().map(|routes| routes[index]);
        }
        Ok(places)
    }
}

/// The processes of the cluster. Dropping it stops them.
struct Supervisor<'a> {
    binary: PathBuf,
    set: &'a [Override],
    form: Form,
    places: Vec<Place>,
    children: Children,
    states: Vec<State>,
    /// Whether all nodes were ready once. Until then, a node that fails ends the cluster.
    was_ready: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Starting,
    Ready,
    RestartAt(Instant),
    /// It ended in order, after a signal or a drain.
    Stopped,
}

impl Supervisor<'_> {
    fn poll(&mut self) -> Result<(), Failure> {
        for index in 0..self.places.len() {
            let place = &self.places[index];
            match (self.states[index], self.children.ended(index)) {
                (State::Starting | State::Ready, Some(status)) => self.on_exit(index, status)?,
                (State::Starting, None) if is_ready(place.http) => {
                    self.states[index] = State::Ready;
                    if self.was_ready {
                        let event = json!({ "event": "back", "node": place.name });
                        self.report(&format!("{} is back", place.name), event)?;
                    }
                }
                (State::RestartAt(time), _) if Instant::now() >= time => {
                    self.children.restart(index, place, command(&self.binary, place, self.set))?;
                    self.states[index] = State::Starting;
                    self.report_start(index)?;
                }
                (State::Starting | State::Ready | State::RestartAt(_) | State::Stopped, _) => {}
            }
        }
        if !self.was_ready && self.states.iter().all(|state| *state == State::Ready) {
            self.was_ready = true;
            let text = "ready. A node that you kill starts again, and Ctrl-C stops all nodes.";
            self.report(text, json!({ "event": "ready" }))?;
        }
        Ok(())
    }

    fn on_exit(&mut self, index: usize, status: ExitStatus) -> Result<(), Failure> {
        let (place, name) = (&self.places[index], &self.places[index].name);
        let (state, text) = if status.signal().is_some() {
            (State::RestartAt(Instant::now() + RESTART_AFTER_KILL), format!("{name} is dead ({status})"))
        } else if !self.was_ready {
            return Err(Failure::new(format!("{name} did not start: {}", last_words(place))));
        } else if status.success() {
            let command = format!("{} --config {}", quoted(&self.binary), quoted(&place.config()));
            (State::Stopped, format!("{name} has stopped; start it again with:\n  {command}"))
        } else {
            let text = format!("{name} has failed: {}", last_words(place));
            (State::RestartAt(Instant::now() + RESTART_AFTER_ERROR), text)
        };
        self.states[index] = state;
        self.report(&text, json!({ "event": "ended", "node": name, "status": status.to_string() }))
    }

    fn report_start(&self, index: usize) -> Result<(), Failure> {
        let (place, pid) = (&self.places[index], self.children.pid(index));
        let Place { name, app, http, quic, .. } = place;
        let routes = app.map(|address| format!("  http://{address}")).unwrap_or_default();
        let text = format!("{name}  pid {pid}{routes}  operator {http}  log {}", place.log().display());
        let event = json!({
            "event": "started", "node": name, "pid": pid, "app": app, "http": http, "quic": quic, "log": place.log(),
        });
        self.report(&text, event)
    }

    fn report(&self, text: &str, event: Value) -> Result<(), Failure> {
        match self.form {
            Form::People => print(format!("{text}\n")),
            Form::Programs => print_json(&event),
        }
    }
}

fn command(binary: &Path, place: &Place, set: &[Override]) -> Command {
    let mut command = Command::new(binary);
    command.args(["--exit-with-stdin", "--config"]).arg(place.config());
    command.args(set.iter().map(|change| format!("--set={}={}", change.key, change.value)));
    command
}

/// Whether `/readyz` at this address answers 200.
fn is_ready(address: SocketAddr) -> bool {
    let probe = || {
        let mut stream = TcpStream::connect_timeout(&address, PROBE_TIMEOUT)?;
        stream.set_read_timeout(Some(PROBE_TIMEOUT))?;
        let request = format!("GET /readyz HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
        stream.write_all(request.as_bytes())?;
        let mut start = [0; 12];
        stream.read_exact(&mut start).map(|()| start.ends_with(b" 200"))
    };
    probe().unwrap_or(false)
}
