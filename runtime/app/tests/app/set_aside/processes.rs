//! The watchdog on a real process, which the test restarts as a supervisor would.

use std::io::Write;
use std::os::unix::process::ExitStatusExt;
use std::time::Duration;

use clap::Parser;
use rustix::process::{Resource, Rlimit, setrlimit};
use serde_json::Value;
use synod_app::internal::{NodeOptions, run_node};
use synod_commands::processes::{Place, prepare};
use synod_testkit::{Ports, Process, Signal, child_arguments, http, test_as_child, until};
use tempfile::TempDir;

use super::program::{Seen, app};

#[derive(Parser)]
struct Arguments {
    config: std::path::PathBuf,
    limit_s: u64,
    #[command(flatten)]
    options: NodeOptions,
}

#[test]
#[ignore = "another test runs it as a process"]
fn program() {
    let Some(line) = child_arguments() else { return };
    let Arguments { config, limit_s, options } = Arguments::parse_from(line);
    setrlimit(Resource::Core, Rlimit { current: Some(0), maximum: Some(0) }).unwrap();
    let app = app().kinds(move |kinds| kinds.with_blocking_limit(Duration::from_secs(limit_s)));
    assert!(run_node(app.projection("seen", async |node| Ok(Seen(node))), config, options).is_ok());
}

struct Host {
    child: Process,
    command: std::process::Command,
    ports: Ports,
    aborts: usize,
    _root: TempDir,
}

impl Host {
    fn start(limit_s: &str) -> Self {
        let (root, ports) = (tempfile::tempdir().unwrap(), Ports::reserve());
        let mut places = Place::all(root.path(), &[ports.address(1)], &[ports.port(0)]);
        places[0].app = Some(ports.address(2));
        prepare(root.path(), &places).unwrap();
        let config = places[0].config();
        let line = ["buggy", config.to_str().unwrap(), limit_s];
        let mut command = test_as_child("set_aside::processes::program", &line);
        let child = Process::spawn(command.env("SYNOD_LOG", "warn"));
        let mut host = Self { child, command, ports, aborts: 0, _root: root };
        host.wait_for_count("good", 0);
        host
    }

    /// Restarts the process after each abort, until the condition gives a value.
    fn until<T>(&mut self, what: &str, mut condition: impl FnMut(&Self) -> Option<T>) -> T {
        until(what, || {
            if let Some(status) = self.child.status() {
                if status.signal() == Some(Signal::SEGV.as_raw()) {
                    // The standard library says this if the projection and the host both overflow their stacks.
                    self.child.stderr.line_with("deadlock in SIGSEGV handler");
                } else {
                    assert_eq!(status.signal(), Some(Signal::ABORT.as_raw()));
                }
                assert!(self.aborts < 5, "the aborts go on");
                (self.child, self.aborts) = (Process::spawn(&mut self.command), self.aborts + 1);
            }
            condition(self)
        })
    }

    fn restart(&mut self, signal: Signal) {
        self.child.signal(signal);
        self.child.wait();
        self.child = Process::spawn(&mut self.command);
        self.wait_for_count("good", 0);
    }

    fn act(&self, id: &str, what: &str) -> Option<(u16, String)> {
        http::request(self.ports.address(2), "POST", &format!("/{id}/{what}"), "")
    }

    fn get(&self, path: &str) -> Option<String> {
        http::get(self.ports.address(1), path)
    }

    fn wait_for_count(&mut self, id: &str, count: u64) {
        self.until("the item has its count", |host| {
            host.act(id, "count").filter(|it| it.1 == count.to_string())
        });
    }

    fn entries(&self) -> Option<Vec<Value>> {
        serde_json::from_str::<Value>(&self.get("/admin/entities/set-aside")?).unwrap()["entries"]
            .as_array()
            .cloned()
    }

    /// The work of the item `bad` that is set aside.
    fn held(&self) -> Option<String> {
        let entry = self.entries()?.into_iter().find(|entry| entry["state"] == "set_aside")?;
        assert_eq!(entry["entity"], "item/bad");
        self.act("good", "count").filter(|(status, _)| *status == 200)?;
        entry["work"].as_str().map(str::to_owned)
    }

    fn decide(&self, change: &str, work: &str) {
        let path =
            format!("/admin/entities/set-aside/{change}?kind=item&id=bad&work={work}&timeout_ms=60000");
        assert_eq!(
            http::request(self.ports.address(1), "POST", &path, ""),
            Some((200, r#"{"changed":1}"#.into()))
        );
    }

    fn begin_to_block(&mut self) -> std::net::TcpStream {
        let request = http::send(self.ports.address(2), "POST", "/bad/block", "").unwrap();
        self.child.stderr.line_with("the handler blocks");
        request
    }
}

#[test]
#[ignore = "medium"]
fn a_step_that_aborts_three_times_waits_for_its_release() {
    let mut host = Host::start("600");
    host.act("bad", "import");
    assert_eq!((host.until("it is set aside", Host::held).as_str(), host.aborts), ("workflow/import", 3));
    host.until("it pauses", |it| {
        it.get("/admin/workflows?state=paused").filter(|it| it.contains("set aside"))
    });
    let status = host.get("/status").unwrap();
    assert!(status.contains("is set aside, because a workflow aborted"));
    assert!(!status.contains("item/bad") && !status.contains("workflow/import"), "{status}");
    assert!(host.get("/metrics").unwrap().contains("synod_set_aside_work{state=\"set_aside\"} 1\n"));
    host.command.env("IS_MENDED", "1");
    host.restart(Signal::KILL);
    host.decide("release", "workflow/import");
    host.wait_for_count("bad", 2);
}

#[test]
#[ignore = "slow"]
fn a_reminder_that_aborts_is_kept_until_it_is_skipped() {
    let mut host = Host::start("600");
    host.act("bad", "remind");
    let work = host.until("it is set aside", Host::held);
    host.until("it fails", |it| it.get("/admin/entities/sends").filter(|it| it.contains("quarantined")));
    host.decide("skip", &work);
    let report = |host: &Host| host.get("/admin/entities/entity?kind=item&id=bad");
    host.until("it is dropped", |host| report(host).filter(|it| it.contains("\"pending_count\":0")));
    host.wait_for_count("bad", 1);
    assert_eq!(host.aborts, 3);
}

#[test]
#[ignore = "slow"]
fn an_entity_that_aborts_for_different_messages_or_at_waking_is_set_aside() {
    for (first, repeated, work) in [("add", "overflow", "all"), ("wake", "add", "wake")] {
        let mut host = Host::start("600");
        host.act("bad", first);
        host.restart(Signal::KILL);
        let repeat =
            |host: &Host| host.act("bad", &format!("{repeated}-{}", host.aborts)).and_then(|_| host.held());
        assert_eq!(host.until("it is set aside", repeat), work);
        // The other threads of a process still answer while it records its last abort.
        assert_eq!(host.until("it has aborted", |host| Some(host.aborts).filter(|it| *it >= 3)), 3);
    }
}

#[test]
fn an_event_that_aborts_a_projection_can_be_skipped() {
    let mut host = Host::start("600");
    host.act("bad", "add");
    host.until("it is projected", |host| host.get("/kv/seen/bad/1"));
    host.act("bad", "project");
    let work = host.until("it is set aside", Host::held);
    assert!(work.starts_with("projection/seen/2-"), "{work}");
    host.act("bad", "add");
    host.decide("skip", &work);
    host.until("it goes on", |host| host.get("/kv/seen/bad/3"));
    assert_eq!(host.get("/kv/seen/bad/2"), None);
}

#[test]
#[ignore = "slow"]
fn a_handler_that_hangs_is_set_aside_and_its_node_restarts_itself() {
    for what in ["block", "spin"] {
        let mut host = Host::start("1");
        host.act("bad", what);
        host.child
            .stderr
            .line_with("restarting, because the entity \"item/bad\" hangs: the handler of item.Act");
        assert!(host.until("it is set aside", Host::held).starts_with("message/"));
        assert!(host.act("bad", what).unwrap().1.contains("quarantined"));
        host.wait_for_count("bad", 0);
        assert_eq!(host.aborts, 0);
    }
}

#[test]
fn signals_from_outside_count_against_no_work() {
    let mut host = Host::start("600");
    for signal in [Signal::KILL, Signal::ABORT] {
        let _request = host.begin_to_block();
        host.restart(signal);
        assert_eq!(host.until("it answers", Host::entries), [Value::Null; 0]);
    }
}

#[test]
#[ignore = "slow"]
fn the_time_of_a_paused_process_does_not_count() {
    let mut host = Host::start("6");
    let _request = host.begin_to_block();
    host.child.signal(Signal::STOP);
    std::thread::sleep(Duration::from_secs(7));
    host.child.signal(Signal::CONT);
    assert!(host.child.stderr.line_with("has blocked its thread").contains("item/bad"));
    writeln!(host.child.stdin.as_mut().unwrap()).unwrap();
    host.wait_for_count("good", 0);
    assert_eq!(host.until("it answers", Host::entries), [Value::Null; 0]);
}
