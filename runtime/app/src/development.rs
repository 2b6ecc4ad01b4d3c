//! A cluster for development: the program starts itself once for each node, and restarts nodes that die.

use std::cmp::Reverse;
use std::net::SocketAddr;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::sync::mpsc::RecvTimeoutError;
use std::time::{Duration, Instant};

use clap::Args;
use serde_json::{Value, json};
use synod::node::{NodeConfig, Override};
use synod::protocols::small_code::SortCold;
use synod::protocols::vec_map::VecMap;
use synod::transport::PeerName;
use synod_commands::failure::Failure;
use synod_commands::output::{Form, print, print_json};
use synod_commands::processes::{
    Children, Place, Root, choose_http, consecutive_http, last_words, prepare, quic_ports, quoted,
};
use synod_commands::stop_requests::stop_requests_with;
use synod_commands::table::printable;

use crate::app::App;
use crate::microservice::Microservice;
use crate::process::NodeOptions;
use crate::readiness_probe::{Readiness, probe_readiness, waived_changes};
use crate::settings::Source;
use crate::trial_copy::open_copy;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long a node may be unready before the reason is shown, unless its program is refused.
const SLOW_START: Duration = Duration::from_secs(15);
/// How long a killed node stays down, so that you see the cluster work without it.
const RESTART_AFTER_KILL: Duration = Duration::from_secs(1);
const RESTART_AFTER_ERROR: Duration = Duration::from_secs(5);
/// How long a node may take to finish its requests, hand over, flush and close.
const GRACE: Duration = Duration::from_secs(60);
/// Distance from the program's ports to the operator's. With the default port, `synod status` needs no `--addr`.
const OPERATOR_OFFSET: u16 = 80;
/// Distance from the program's ports to the gateway's, if it has both.
pub(crate) const GATEWAY_OFFSET: u16 = 1000;
/// Maximum number of voters in a cluster of services.
const VOTERS: usize = 3;
const TRIAL_SECRET: &str = "login.trial_secret";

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
    /// Run each service of the program in processes of its own.
    #[arg(long, conflicts_with = "nodes")]
    split: bool,
    /// Begin with the data of this backup. Reminders, jobs, projections and calls of workflows stay off, also after a restart.
    #[arg(long, value_name = "BACKUP", conflicts_with_all = ["config", "service"])]
    copy_of: Option<PathBuf>,
}

/// The nodes to start, whose files are written.
#[derive(Default)]
struct ProcessPlan {
    places: Vec<Place>,
    /// The options of each node beside `--config`, by its name.
    options: VecMap<String, Vec<String>>,
    /// The service of each node by its name, with `--split`.
    services: VecMap<String, &'static str>,
    /// The gateway's address by the node's name, without `--split`.
    gateways: VecMap<String, SocketAddr>,
}

impl App {
    /// Lets a cluster for development set `proxy.listen`. The crate `synod-proxy` calls it.
    #[doc(hidden)]
    pub const fn with_gateway_ports(mut self) -> Self {
        self.has_gateway = true;
        self
    }
}

impl DevelopmentOptions {
    /// Runs the cluster until a signal comes.
    pub(crate) fn run(
        self,
        app: App,
        services: Vec<Microservice>,
        node: &NodeOptions,
        sections: Vec<&'static str>,
        form: Form,
    ) -> Result<(), Failure> {
        check_name(app.name, "a cluster")?;
        let stop = stop_requests_with(node.input())?;
        let root = Root::open(self.dir.as_deref(), app.name)?;
        self.check_directory(root.path(), &services)?;
        let text = format!("starting {} in {}", app.name, root.path().display());
        let mut set = node.set.clone();
        let has_trial = |app: &App| app.set_in_development.contains(&"login.trial=true");
        let has_trial =
            if self.split { services.iter().any(|it| has_trial(&it.app)) } else { has_trial(&app) };
        let trial = if has_trial { trial_secret(&mut set)? } else { None };
        let plan = if self.split {
            self.plan_services(app.name, services, root.path(), &set)?
        } else {
            self.plan_whole(app, root.path(), &set)?
        };
        open_copy(self.copy_of.as_deref(), &plan.places, &set, sections, form)?;
        let binary = std::env::current_exe()
            .map_err(|error| Failure::new(format!("cannot find the path of this program: {error}")))?;
        let children = Children::start(&plan.places, GRACE, |place| plan.command(&binary, place))?;
        let states = vec![State::Starting(Instant::now()); plan.places.len()];
        let mut supervisor = Supervisor {
            binary,
            form,
            plan,
            children,
            states,
            trial,
            was_ready: false,
            kept_directory: self.dir,
            shown: Vec::new(),
        };
        supervisor.report(&text, json!({ "event": "starting", "directory": root.path() }))?;
        (0..supervisor.plan.places.len()).try_for_each(|index| supervisor.report_start(index))?;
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

    /// Entities do not move between pools, so the whole program and its services cannot share data.
    fn check_directory(&self, root: &Path, services: &[Microservice]) -> Result<(), Failure> {
        let (other, how) = if self.split {
            (Some("node-1".to_owned()), "without")
        } else {
            (services.iter().flat_map(Microservice::node_names).next(), "with")
        };
        if other.is_some_and(|name| root.join(name).is_dir()) {
            let root = root.display();
            return Err(Failure::new(format!(
                "--dir: the cluster in {root} ran {how} --split; give another one"
            )));
        }
        Ok(())
    }

    /// It drops the program, whose features may bind a port when they check their settings.
    fn plan_whole(&self, mut app: App, root: &Path, set: &[Override]) -> Result<ProcessPlan, Failure> {
        let routes = app.server.as_ref().map(|_| consecutive_http(self.port, self.nodes)).transpose()?;
        let mut places = self.places(app.name, root, self.nodes)?;
        for (index, place) in places.iter_mut().enumerate() {
            place.app = routes.as_ref().map(|routes| routes[index]);
        }
        prepare(root, &places)?;
        let gateways = self.add_gateways(&app, &places)?;
        check_settings(&mut app, &places[0], set)?;
        let options = places.iter().map(|place| (place.name.clone(), set_options(&app, set))).collect();
        Ok(ProcessPlan { places, options, gateways, ..ProcessPlan::default() })
    }

    /// Adds a port for the program's gateway to the prepared file of each node.
    fn add_gateways(&self, app: &App, places: &[Place]) -> Result<VecMap<String, SocketAddr>, Failure> {
        let addresses = match (app.has_gateway, &app.server) {
            (false, _) => Vec::new(),
            (true, None) => consecutive_http(self.port, self.nodes)?,
            (true, Some(_)) => self.further_ports(GATEWAY_OFFSET, self.nodes)?,
        };
        for (place, address) in places.iter().zip(&addresses) {
            let text = format!("{}\n[proxy]\nlisten = \"{address}\"\n", place.text(places, |peer| peer.quic));
            std::fs::write(place.config(), text)
                .map_err(|error| Failure::at(&place.config(), "write it", error))?;
        }
        Ok(places.iter().map(|place| place.name.clone()).zip(addresses).collect())
    }

    fn plan_services(
        &self,
        cluster: &'static str,
        mut services: Vec<Microservice>,
        root: &Path,
        set: &[Override],
    ) -> Result<ProcessPlan, Failure> {
        let count: u16 = services.iter().map(|service| service.nodes).sum();
        if count == 0 {
            return Err(Failure::new("--split: the program has no services"));
        }
        let ports = consecutive_http(self.port, count)?;
        let mut places = self.places(cluster, root, count)?;
        for (place, name) in places.iter_mut().zip(services.iter().flat_map(Microservice::node_names)) {
            check_name(&name, "a node")?;
            (place.directory, place.name) = (root.join(&name), name);
        }
        prepare(root, &places)?;
        let voters = voters(&services, &places);
        let sections: Vec<&str> = services.iter().flat_map(|service| service.app.sections()).collect();
        let (mut plan, mut rest) = (ProcessPlan::default(), places.into_iter().zip(ports));
        for service in &mut services {
            // A key of a feature goes only to the services that have the feature.
            let own = service.app.sections();
            let applies = |change: &&Override| {
                let section = change.key.split('.').next().unwrap_or_default();
                own.contains(&section) || !sections.contains(&section)
            };
            let set: Vec<Override> = set.iter().filter(applies).cloned().collect();
            let first = plan.places.len();
            for (mut place, port) in rest.by_ref().take(service.nodes.into()) {
                service.configure(&place, port, &voters)?;
                place.app = service.has_port().then_some(port);
                plan.options.insert(place.name.clone(), set_options(&service.app, &set));
                plan.services.insert(place.name.clone(), service.app.name);
                plan.places.push(place);
            }
            check_settings(&mut service.app, &plan.places[first], &set)?;
        }
        Ok(plan)
    }

    fn places(&self, cluster: &'static str, root: &Path, nodes: u16) -> Result<Vec<Place>, Failure> {
        let operator = self.further_ports(OPERATOR_OFFSET, nodes)?;
        let places = Place::all(root, &operator, &quic_ports(root, nodes)?);
        Ok(places.into_iter().map(|place| Place { cluster, ..place }).collect())
    }

    /// The ports at this distance from `--port`, or any free ones if those are taken.
    fn further_ports(&self, offset: u16, nodes: u16) -> Result<Vec<SocketAddr>, Failure> {
        let preferred = self.port.checked_add(offset).map(|port| consecutive_http(port, nodes));
        preferred.and_then(Result::ok).map_or_else(|| choose_http(nodes), Ok)
    }
}

impl ProcessPlan {
    fn command(&self, binary: &Path, place: &Place) -> Command {
        let mut command = Command::new(binary);
        command.args(["--exit-with-stdin", "--in-development", "--config"]).arg(place.config());
        command.args(["--set", "members.rejoin=true"]);
        command.args(self.services.get(&place.name).map(|service| format!("--service={service}")));
        command.args(self.options.get(&place.name).into_iter().flatten());
        command
    }

    /// The command that starts a node by hand.
    fn command_line(&self, binary: &Path, place: &Place) -> String {
        let service = self.services.get(&place.name).map(|service| format!(" --service {service}"));
        format!("{} --config {}{}", quoted(binary), quoted(&place.config()), service.unwrap_or_default())
    }
}

/// The processes of the cluster. Dropping it stops them.
struct Supervisor {
    binary: PathBuf,
    form: Form,
    plan: ProcessPlan,
    children: Children,
    states: Vec<State>,
    /// The secret of the trial sign-in.
    trial: Option<String>,
    /// Whether all nodes were ready once. Until then, a node that fails ends the cluster.
    was_ready: bool,
    /// That of `--dir`.
    kept_directory: Option<PathBuf>,
    /// The reasons of unready nodes that the terminal has.
    shown: Vec<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    /// Since this time.
    Starting(Instant),
    Ready,
    RestartAt(Instant),
    /// It ended in order, after a signal or a drain.
    Stopped,
}

impl Supervisor {
    fn poll(&mut self) -> Result<(), Failure> {
        for index in 0..self.plan.places.len() {
            let place = &self.plan.places[index];
            match (self.states[index], self.children.ended(index)) {
                (State::Starting(_) | State::Ready, Some(status)) => self.on_exit(index, status)?,
                (State::Starting(since), None) => self.probe(index, since)?,
                (State::RestartAt(time), _) if Instant::now() >= time => {
                    self.children.restart(index, place, self.plan.command(&self.binary, place))?;
                    self.states[index] = State::Starting(Instant::now());
                    self.report_start(index)?;
                }
                (State::Ready | State::RestartAt(_) | State::Stopped, _) => {}
            }
        }
        if !self.was_ready && self.states.iter().all(|state| *state == State::Ready) {
            self.was_ready = true;
            self.report_changes()?;
            let dashboard = format!("http://{}/ui", self.plan.places[0].http);
            let text = "ready. A node that you kill starts again, and Ctrl-C stops all nodes.";
            let query = self.trial.as_ref().map(|secret| format!("?trial={secret}")).unwrap_or_default();
            let own = self.plan.places.iter().find_map(|it| it.app.as_ref()).filter(|_| self.trial.is_some());
            let page = self.plan.gateways.values().next().or(own);
            let page = page.map(|address| format!("\nopen: http://{address}/{query}")).unwrap_or_default();
            let text = format!("{text}{page}\ndashboard: {dashboard}");
            self.report(&text, json!({ "event": "ready", "dashboard": dashboard, "trial": self.trial }))?;
        }
        Ok(())
    }

    fn probe(&mut self, index: usize, since: Instant) -> Result<(), Failure> {
        let name = self.plan.places[index].name.clone();
        match probe_readiness(self.plan.places[index].http) {
            Readiness::Ready => {
                self.states[index] = State::Ready;
                if self.was_ready {
                    self.report(&format!("{name} is back"), json!({ "event": "back", "node": name }))?;
                }
            }
            Readiness::Refused(reason) if !self.shown.contains(&reason) => {
                let text =
                    format!("{name} does not start: {}{}", printable(&reason), self.way_to_empty_data());
                self.report(&text, json!({ "event": "refused", "node": name, "reason": reason }))?;
                self.shown.push(reason);
            }
            Readiness::Waiting(reason) if since.elapsed() >= SLOW_START => {
                self.states[index] = State::Starting(Instant::now());
                if !self.shown.contains(&reason) {
                    let text = format!("{name} is not ready yet: {}", printable(&reason));
                    self.report(&text, json!({ "event": "waiting", "node": name, "reason": reason }))?;
                    self.shown.push(reason);
                }
            }
            Readiness::Refused(_) | Readiness::Waiting(_) | Readiness::Silent => {}
        }
        Ok(())
    }

    fn way_to_empty_data(&self) -> String {
        let advice = |directory: &PathBuf| {
            let directory = quoted(directory);
            format!(
                "\nTo begin with an empty folder, press Ctrl-C, and delete {directory} or give another --dir."
            )
        };
        self.kept_directory.as_ref().map(advice).unwrap_or_default()
    }

    fn on_exit(&mut self, index: usize, status: ExitStatus) -> Result<(), Failure> {
        let (place, name) = (&self.plan.places[index], &self.plan.places[index].name);
        let (state, text) = if status.signal().is_some() {
            (State::RestartAt(Instant::now() + RESTART_AFTER_KILL), format!("{name} is dead ({status})"))
        } else if !self.was_ready {
            return Err(Failure::new(format!("{name} did not start: {}", last_words(place))));
        } else if status.success() {
            let command = self.plan.command_line(&self.binary, place);
            (State::Stopped, format!("{name} has stopped; start it again with:\n  {command}"))
        } else {
            let text = format!("{name} has failed: {}", last_words(place));
            (State::RestartAt(Instant::now() + RESTART_AFTER_ERROR), text)
        };
        self.states[index] = state;
        self.report(&text, json!({ "event": "ended", "node": name, "status": status.to_string() }))
    }

    /// Prints each changed `apply`. Only the first node that has started with it lists it.
    fn report_changes(&self) -> Result<(), Failure> {
        for change in self.plan.places.iter().flat_map(|place| waived_changes(place.http)) {
            let text = format!("warning: a production cluster would not start with this change:\n{change}");
            self.report(&text, json!({ "event": "changed", "change": change }))?;
        }
        Ok(())
    }

    fn report_start(&self, index: usize) -> Result<(), Failure> {
        let (place, pid) = (&self.plan.places[index], self.children.pid(index));
        let Place { name, app, http, quic, .. } = place;
        let gateway = self.plan.gateways.get(name);
        let mut routes = app.map(|address| format!("  http://{address}")).unwrap_or_default();
        routes.extend(gateway.map(|address| format!("  gateway http://{address}")));
        let text = format!("{name}  pid {pid}{routes}  operator {http}  log {}", place.log().display());
        let event = json!({
            "event": "started", "node": name, "pid": pid, "app": app, "http": http, "quic": quic, "log": place.log(),
            "gateway": gateway,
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

pub(crate) fn check_name(name: &str, what: &str) -> Result<(), Failure> {
    let rule = "1 to 63 of a-z, 0-9 and inner hyphens";
    let refusal = || Failure::new(format!("App::new: {name:?} cannot name {what}: {rule}"));
    PeerName::new(name).map(drop).ok_or_else(refusal)
}

/// Gives all nodes one secret for the trial sign-in, unless `set` has a real login.
fn trial_secret(set: &mut Vec<Override>) -> Result<Option<String>, Failure> {
    let given = |key: &str| set.iter().rfind(|it| it.key == key).map(|it| it.value.clone());
    if [TRIAL_SECRET, "login.issuer", "login.tokens"].iter().any(|key| given(key).is_some()) {
        return Ok(given(TRIAL_SECRET));
    }
    let random = getrandom::u64().map_err(|error| Failure::new(format!("no randomness: {error}")))?;
    // The letter keeps `--set` from reading a number.
    let value = format!("t{random:016x}");
    set.push(Override { origin: "--set".to_owned(), key: TRIAL_SECRET.to_owned(), value: value.clone() });
    Ok(Some(value))
}

/// Reports a wrong setting once, before any process starts.
fn check_settings(app: &mut App, place: &Place, set: &[Override]) -> Result<(), Failure> {
    NodeConfig::from_file_skipping(&app.sections(), &place.config(), set).map_err(Failure::of)?;
    app.read_settings(Source::File(&place.config(), set)).map(drop).map_err(Failure::of)
}

fn set_options(app: &App, set: &[Override]) -> Vec<String> {
    let of_features = app.set_in_development.iter().map(|setting| format!("--set={setting}"));
    of_features.chain(set.iter().map(|change| format!("--set={}={}", change.key, change.value))).collect()
}

/// The first nodes of the largest services, so that the cluster keeps its majority without any one of three services.
fn voters(services: &[Microservice], places: &[Place]) -> Vec<Place> {
    let ranks = services.iter().flat_map(|it| (0..it.nodes).map(|number| (number, Reverse(it.nodes))));
    let mut ranked: Vec<_> = ranks.zip(places).collect();
    ranked.sort_cold_by_key(|(rank, _)| *rank);
    ranked.into_iter().take(VOTERS).map(|(_, place)| place.clone()).collect()
}
