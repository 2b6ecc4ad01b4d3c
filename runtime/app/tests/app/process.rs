//! One node of a program as a process. The test binary starts itself for that.

use std::io::Write;
use std::net::SocketAddr;
use std::process::Command;

use clap::Parser;
use synod_app::discovery::config::{ConfigCentre, Document, WriteOptions};
use synod_app::http::{Right, Route, RouteRequest};
use synod_app::internal::{NodeOptions, run_node};
use synod_app::prelude::*;
use synod_commands::processes::{Place, prepare};
use synod_testkit::{Ports, Process, child_arguments, http, test_as_child};
use tempfile::TempDir;

use crate::full_port::with_streams;
use crate::greeter::Greeter;
use crate::other_systems::with_flags;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Settings {
    greeting: String,
    #[serde(default)]
    times: usize,
}

#[derive(Parser)]
struct Arguments {
    program: String,
    config: std::path::PathBuf,
    #[command(flatten)]
    options: NodeOptions,
}

/// A program's own feature with the name of the built-in one.
#[derive(Deserialize)]
struct OwnBackup {
    bucket: String,
}

impl synod_app::Feature for OwnBackup {
    const NAME: &'static str = "backup";
    type Settings = Self;

    async fn start(_: Node, settings: Self) -> Result<(), Box<dyn std::error::Error>> {
        Err(settings.bucket.into())
    }
}

/// A program's own feature at the path of the dashboard.
#[derive(Deserialize)]
struct OwnPage {
    title: String,
}

impl synod::node::Service for OwnPage {}

impl synod_app::Feature for OwnPage {
    const NAME: &'static str = "ui";
    type Settings = Self;

    async fn start(node: Node, settings: Self) -> Result<(), Box<dyn std::error::Error>> {
        node.add_service(std::sync::Arc::new(settings));
        Ok(())
    }

    fn routes() -> Vec<Route> {
        vec![Route::get("/ui", Right::client(), own_page)]
    }
}

async fn own_page(request: RouteRequest) -> HttpResult<String> {
    Ok(request.service::<OwnPage>()?.title.clone())
}

async fn greet(node: Data<Node>, settings: Data<Settings>) -> String {
    format!("{} from {}", settings.greeting.repeat(settings.times), node.name())
}

#[derive(Default, Deserialize)]
struct Prices {
    discount: u8,
}

/// Raises the discount, and answers with the values that its argument has before and after that.
async fn discount(node: Data<Node>, mut prices: LiveConfig<Prices>) -> HttpResult<String> {
    let (before, sale) = (prices.get(), Document::from_bytes(None, b"discount = 7")?);
    ConfigCentre::of(&node).unwrap().put("prices", sale, WriteOptions::new()).await?;
    Ok(format!("{} then {}", before.discount, prices.changed().await.unwrap().discount))
}

#[test]
#[ignore = "another test runs it as a process"]
fn program() {
    let Some(line) = child_arguments() else { return };
    let Arguments { program, config, options } = Arguments::parse_from(line);
    let app = App::new("greeter").version("1.2.3").settings::<Settings>();
    let app = match program.as_str() {
        "config" => app.config::<Prices>("prices").post("/discount", discount),
        "routes" => app.get("/greet", greet).post("/echo", async |body: String| body),
        "no service name" => App::new("My Greeter").settings::<Settings>().get("/greet", greet),
        "streams" => with_streams(app),
        "feature" => app.feature::<Greeter>(),
        "own page" => app.feature::<OwnPage>(),
        "backup" => app.feature::<OwnBackup>(),
        "2 shards" => with_flags(app, 2),
        "256 shards" => with_flags(app, 256),
        "own" => app.serve(async |node, listener| {
            let (stream, _) = actix_rt::net::TcpListener::from_std(listener)?.accept().await?;
            stream.writable().await?;
            stream.try_write(node.name().as_str().as_bytes())?;
            Err("one client is enough".into())
        }),
        _ => app.on_start(async |_| Err("no database".into())),
    };
    assert!(run_node(app, config, options).is_ok());
}

pub(crate) struct Program {
    pub(crate) child: Process,
    _root: TempDir,
    _ports: Ports,
}

impl Program {
    pub(crate) fn start(program: &str, section: &str, options: &[&str]) -> Self {
        Self::start_under(&["env"], program, section, options)
    }

    /// Appends the program's command line to `wrapper`.
    pub(crate) fn start_under(wrapper: &[&str], program: &str, section: &str, options: &[&str]) -> Self {
        let (root, any) = (tempfile::tempdir().unwrap(), SocketAddr::from(([127, 0, 0, 1], 0)));
        let ports = Ports::reserve();
        let mut places = Place::all(root.path(), &[any], &[ports.port(0)]);
        places[0].app = Some(any);
        prepare(root.path(), &places).unwrap();
        let config = places[0].config();
        write!(std::fs::File::options().append(true).open(&config).unwrap(), "[app]\n{section}").unwrap();
        let line = [&["greeter", program, config.to_str().unwrap(), "--exit-with-stdin"], options].concat();
        let (child, mut command) = (test_as_child("process::program", &line), Command::new(wrapper[0]));
        command.args(&wrapper[1..]).arg(child.get_program()).args(child.get_args());
        command.envs(child.get_envs().filter_map(|(name, value)| Some((name, value?))));
        command.envs([("SYNOD_APP_TIMES", "2"), ("SYNOD_LOG", "info"), ("SYNOD_GREETER_NAME", "you")]);
        Self { child: Process::spawn(&mut command), _root: root, _ports: ports }
    }

    fn exchange(&mut self, request: &str) -> String {
        self.exchange_with("serving the program's routes address=", request)
    }

    /// Sends a request to the address that the log has after `text`.
    fn exchange_with(&mut self, text: &str, request: &str) -> String {
        let address = self.child.stderr.after(text).parse().unwrap();
        std::io::read_to_string(http::send_raw(address, request).unwrap()).unwrap()
    }

    /// Closes its standard input, and waits for its end.
    pub(crate) fn succeeds(mut self) -> bool {
        self.child.stop().success()
    }
}

#[test]
fn a_route_gets_the_node_and_the_settings_with_their_overrides() {
    let mut process = Program::start("routes", "greeting = 'hi'\ntimes = 1", &["--set", "app.greeting=42"]);
    let answer = process.exchange("GET /greet HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n");
    assert!(answer.starts_with("HTTP/1.1 200") && answer.ends_with("4242 from node-1"), "{answer}");
    assert!(process.succeeds());
}

#[test]
fn the_http_api_takes_only_the_hosts_of_its_setting() {
    for (host, status) in [("a.example:1", 200), ("x.b.example", 200), ("c.example", 403)] {
        let mut process =
            Program::start("routes", "greeting = 'hi'", &["--set", "http.hosts=a.example,*.b.example"]);
        let request = format!("GET /healthz HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n");
        let answer = process.exchange_with("serving HTTP address=", &request);
        assert!(answer.starts_with(&format!("HTTP/1.1 {status}")), "{host}: {answer}");
    }
}

#[test]
fn without_a_setting_the_http_api_refuses_a_foreign_host_and_a_forwarded_backup() {
    for (head, status) in [
        ("GET /healthz HTTP/1.1\r\nHost: localhost:1", 200),
        ("GET /healthz HTTP/1.1\r\nHost: site.example", 403),
        ("GET /healthz HTTP/1.1\r\nHost: localhost\r\nX-Forwarded-For: 192.0.2.1", 200),
        ("GET /backup HTTP/1.1\r\nHost: localhost\r\nX-Forwarded-For: 192.0.2.1", 403),
    ] {
        let mut process = Program::start("routes", "greeting = 'hi'", &[]);
        let answer =
            process.exchange_with("serving HTTP address=", &format!("{head}\r\nConnection: close\r\n\r\n"));
        assert!(answer.starts_with(&format!("HTTP/1.1 {status}")), "{head}: {answer}");
    }
}

/// The settings are refused before the port is bound.
#[test]
fn beyond_loopback_an_http_api_without_tokens_does_not_start() {
    for (setting, cause) in
        [("http.hosts=a.example", "set http.tokens"), ("http.allow_everybody=true", "in http.hosts")]
    {
        let settings = ["listen.http=0.0.0.0:0", "http.allow_clear_text=true", setting];
        let arguments = settings.map(|it| ["--set", it]);
        Program::start("routes", "greeting = 'hi'", arguments.as_flattened()).child.stderr.line_with(cause);
    }
}

#[test]
fn a_host_or_a_probe_that_could_never_match_is_refused() {
    for (program, setting, cause) in [
        ("routes", "http.hosts=a.example:80", "is no host name"),
        ("routes", "listen.probe=servingz", "is no path"),
        ("own", "listen.probe=/servingz", "App::serve"),
    ] {
        Program::start(program, "greeting = 'hi'", &["--set", setting]).child.stderr.line_with(cause);
    }
}

#[test]
fn head_gets_the_length_of_a_get_without_its_body() {
    let mut process = Program::start("routes", "greeting = 'hi'", &[]);
    let answer = process.exchange("HEAD /greet HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n");
    assert!(answer.starts_with("HTTP/1.1 200") && answer.contains("content-length: 16\r\n"), "{answer}");
    assert!(answer.ends_with("\r\n\r\n") && process.succeeds(), "{answer}");
}

#[test]
fn the_requests_to_a_programs_routes_are_counted() {
    let mut process = Program::start("routes", "greeting = 'hi'", &[]);
    process.exchange("GET /nothing HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n");
    let request = "GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
    let answer = process.exchange_with("serving HTTP address=", request);
    assert!(answer.contains("synod_app_requests_total{status=\"4xx\"} 1\n"), "{answer}");
    assert!(answer.contains("synod_app_request_seconds_count 1\n"), "{answer}");
    assert!(process.succeeds());
}

#[test]
fn a_program_has_the_dashboard_unless_it_uses_its_path() {
    for (program, section, wanted) in
        [("routes", "", "</html>"), ("own page", "[ui]\ntitle = 'mine'", "mine")]
    {
        let mut process = Program::start(program, &format!("greeting = ''\n{section}"), &[]);
        let request = "GET /ui HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
        let answer = process.exchange_with("serving HTTP address=", request);
        assert!(answer.starts_with("HTTP/1.1 200") && answer.trim_end().ends_with(wanted), "{answer}");
        assert!(process.succeeds());
    }
}

#[test]
fn a_route_gets_the_live_value_of_a_document() {
    let mut process = Program::start("config", "greeting = 'hi'", &[]);
    let answer = process.exchange("POST /discount HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n");
    assert!(answer.starts_with("HTTP/1.1 200") && answer.ends_with("0 then 7"), "{answer}");
    assert!(process.succeeds());
}

#[test]
fn a_feature_reads_its_section_and_serves_its_route_on_the_operators_port() {
    let sections = "greeting = ''\n[greeter]\nword = 'hi'\nname = 'me'";
    let mut process = Program::start("feature", sections, &["--set", "greeter.mark=!"]);
    let request = "GET /greeter HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
    let answer = process.exchange_with("serving HTTP address=", request);
    assert!(answer.starts_with("HTTP/1.1 200") && answer.ends_with("hi you!"), "{answer}");
    assert!(process.succeeds());
}

#[test]
fn the_metrics_of_backups_that_the_alerts_read_are_served() {
    let settings = "greeting = ''\n[backup]\ndirectory = 'backups'\nlog_interval_ms = 1000";
    let mut process = Program::start("routes", settings, &[]);
    let request = "GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
    let served = process.exchange_with("serving HTTP address=", request);
    let deploy = concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy");
    let read = ["prometheus/synod.rules.yml", "grafana/synod.json"]
        .map(|file| std::fs::read_to_string(format!("{deploy}/{file}")).unwrap())
        .concat();
    let words = read.split(|letter: char| !letter.is_ascii_lowercase() && letter != '_');
    let names: Vec<_> = words.filter(|word| word.starts_with("synod_backup_")).collect();
    assert!(!names.is_empty() && names.iter().all(|name| served.contains(&format!("\n{name} "))), "{served}");
    assert!(process.succeeds());
}

#[test]
fn a_server_of_the_program_gets_the_port_and_its_end_stops_the_node() {
    let mut process = Program::start("own", "greeting = ''", &[]);
    assert_eq!(process.exchange(""), "node-1");
    assert_eq!(process.child.stderr.after("greeter: listen.app: "), "cannot serve: one client is enough");
    assert!(!process.succeeds());
}

#[test]
#[ignore = "slow"]
fn a_wrong_setting_or_a_failed_hook_ends_the_process_with_its_cause() {
    for (program, section, options, cause) in [
        ("routes", "", &[][..], "node.toml: app: missing field `greeting`"),
        ("routes", "greeting = ''", &["--set", "app.times=x"], "--set app.times: app.times: invalid type"),
        (
            "routes",
            "greeting = ''",
            &["--set", "listen.app=x"],
            "--set listen.app: listen.app: \"x\" is no address",
        ),
        ("feature", "greeting = ''\n[greter]", &[], "unknown field `greter`"),
        ("feature", "greeting = ''\n[greeter]\nwort = ''", &[], "node.toml: greeter.wort: unknown field"),
        ("feature", "greeting = ''", &["--set", "greter.word=x"], "there is no key \"greter.word\""),
        ("routes", "greeting = ''", &["--set", "listen.app_key=a.pem"], "together with listen.app_key"),
        ("routes", "greeting = ''\n[greeter]", &[], "unknown field `greeter`"),
        ("routes", "greeting = ''\n[backup]\nkeep = 3", &[], "node.toml: backup.directory: is missing"),
        ("routes", "greeting = ''\n[backup]\nbucket = 'b'", &[], "backup.bucket: unknown field"),
        ("backup", "greeting = ''\n[backup]\nbucket = 'b'", &[], "cannot start the feature backup: b"),
        ("hook", "greeting = ''", &[], "greeter: cannot run the start hook: no database"),
    ] {
        let mut process = Program::start(program, section, options);
        process.child.stderr.after(cause);
        assert!(!process.succeeds(), "{cause}");
    }
}
