//! One node as a process of its own: what its surroundings do to it, and how it ends.

use std::ffi::OsStr;
use std::fs;
use std::io::{BufRead, BufReader, PipeWriter, Write, pipe};
use std::net::{SocketAddr, TcpStream};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::process::{Command, ExitStatus};

use rustix::fs::{OFlags, fcntl_getfl, fcntl_setfl};
use rustix::process::{Pid, Resource, Rlimit, prlimit};
use synod_testkit::{Ports, Process, Signal, http, run, until};

const BINARY: &str = env!("CARGO_BIN_EXE_synod");

/// A cluster of one, killed when dropped.
struct Alone {
    process: Process,
    http: SocketAddr,
}

impl Alone {
    fn start(directory: &Path) -> Self {
        Self::configured(directory, "")
    }

    /// With `more` at the end of its file.
    fn configured(directory: &Path, more: &str) -> Self {
        Self::spawn(&mut prepare(directory, more, ""))
    }

    fn spawn(command: &mut Command) -> Self {
        let mut process = Process::spawn(command);
        Self { http: process.stderr.after("serving HTTP address=").parse().unwrap(), process }
    }

    /// Its log goes to a pipe of the test.
    fn logging_to(directory: &Path, http: SocketAddr, log: PipeWriter) -> Self {
        let mut command = prepare(directory, "", "");
        let process =
            Process::spawn_with_stderr(command.arg(format!("--set=listen.http={http}")), log.into());
        until("the node is ready", || http::get(http, "/readyz"));
        Self { process, http }
    }

    /// The status of a write. A node that ends may give none.
    fn put(&self) -> Option<u16> {
        Some(http::request(self.http, "PUT", "/kv/k?timeout_ms=60000", "v")?.0)
    }

    fn metrics(&self) -> String {
        http::get(self.http, "/metrics").unwrap()
    }

    /// Makes each further write to a file fail.
    fn fail_writes(&self) {
        let nothing = Rlimit { current: Some(1), maximum: Some(1) };
        prlimit(Pid::from_raw(self.process.id().try_into().unwrap()), Resource::Fsize, nothing).unwrap();
    }

    /// Begins a watch and gives the first line of the answer; the watch goes on for as long as the stream lives.
    fn watch(&self) -> (String, BufReader<TcpStream>) {
        let mut stream = TcpStream::connect(self.http).unwrap();
        write!(stream, "GET /kv?watch= HTTP/1.1\r\nhost: {}\r\n\r\n", self.http).unwrap();
        let (mut line, mut stream) = (String::new(), BufReader::new(stream));
        stream.read_line(&mut line).unwrap();
        (line, stream)
    }

    /// Writes another credential of the node over the one it has, asks it to read it, and gives the line about that.
    fn renew(&mut self, directory: &Path, with_key: bool, signal: Signal) -> String {
        let next = directory.join("next");
        issue(directory, &next, "365");
        let take = |file: &str| fs::rename(next.join(file), directory.join(file)).unwrap();
        take("a.pem");
        if with_key {
            take("a-key.pem");
        }
        self.process.signal(signal);
        self.process.stderr.line_with("renewed")
    }

    /// How many lines of its log it says that it has dropped.
    fn dropped(&self) -> u64 {
        let answer = self.metrics();
        let count = answer.lines().find_map(|line| line.strip_prefix("synod_log_lines_dropped_total "));
        count.unwrap_or_else(|| panic!("{answer}")).parse().unwrap()
    }

    /// How the process ended, and its log.
    fn end(mut self) -> (ExitStatus, String) {
        (self.process.wait(), self.process.stderr.whole())
    }
}

/// Writes the files of a node, with `more` at the end of its own. Returns the command that runs it after the shell has done `before`.
fn prepare(directory: &Path, more: &str, before: &str) -> Command {
    for line in ["ca init --cluster alone --dir", "ca issue --name a --dir"] {
        run(Command::new(BINARY).args(line.split(' ')).arg(directory)).success();
    }
    let file = directory.join("node.toml");
    let text = "cluster = \"alone\"\nnode = \"a\"\ndirectory = \"data\"\n\
         [listen]\nquic = \"127.0.0.1:0\"\nhttp = \"127.0.0.1:0\"\n\
         [tls]\nauthority = \"ca.pem\"\ncertificate = \"a.pem\"\nkey = \"a-key.pem\"\n";
    fs::write(&file, [text, more].concat()).unwrap();
    // In a session of its own it has no terminal, and it ignores no signal, wherever the tests run.
    let mut command = Command::new("setsid");
    command.args(["env", "--default-signal", "sh", "-c", &format!("{before} exec \"$@\""), "sh"]);
    command.args([BINARY, "node", "--config"]).arg(file);
    command
}

/// Fills a pipe, as a reader does that has stopped reading.
fn fill(pipe: &mut PipeWriter) {
    let flags = fcntl_getfl(&*pipe).unwrap();
    fcntl_setfl(&*pipe, flags | OFlags::NONBLOCK).unwrap();
    while pipe.write(b".").is_ok() {}
    fcntl_setfl(&*pipe, flags).unwrap();
}

/// Writes another credential of the node, which is valid for so many days, to a directory of its own.
fn issue(authority: &Path, out: &Path, days: &str) {
    let mut command = Command::new(BINARY);
    command.args(["ca", "issue", "--name", "a", "--days", days, "--dir"]).arg(authority);
    let issued = command.arg("--out").arg(out).output();
    assert!(issued.as_ref().is_ok_and(|output| output.status.success()), "{issued:?}");
}

#[test]
fn the_command_lists_the_actors_of_a_node() {
    let directory = tempfile::tempdir().unwrap();
    let node = Alone::start(directory.path());
    assert_eq!(node.put(), Some(201));
    let line = format!("actors --timeout 60 --addr {}", node.http);
    let table = run(Command::new(BINARY).args(line.split(' '))).success();
    assert!(table.contains("Raft") && table.contains("failure detector"), "{table}");
    let json = run(Command::new(BINARY).args(line.split(' ')).arg("--json")).success();
    assert!(json.contains(r#""role":"Raft","name":"kv""#), "{json}");
}

#[test]
fn a_node_whose_log_has_failed_says_so_and_ends() {
    let directory = tempfile::tempdir().unwrap();
    let node = Alone::start(directory.path());
    assert_eq!(node.put(), Some(201));
    node.fail_writes();
    let answer = node.put();
    assert!(matches!(answer, None | Some(503)), "{answer:?}");
    let (status, said) = node.end();
    assert_eq!(status.code(), Some(1), "{said}");
    let last = said.lines().last().unwrap();
    let told = ["synod: the log has failed", "node has to be started again", "data", "File too large"];
    assert!(told.iter().all(|part| last.contains(part)), "{said}");
    // The store of registers may be the first to write.
    assert!(last.contains("log/") || last.contains("keys/"), "{said}");
}

#[test]
fn the_file_of_a_node_with_stores_serves_for_a_backup_of_its_directory() {
    let directory = tempfile::tempdir().unwrap();
    let node = Alone::configured(directory.path(), "[stores]\n");
    assert_eq!(node.put(), Some(201));
    drop(node);
    let mut backup = Command::new(BINARY);
    backup.args(["backup", "a.backup", "--map", "--config", "node.toml"]).current_dir(directory.path());
    let output = backup.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[test]
fn a_node_has_as_many_connections_as_its_file_says() {
    let directory = tempfile::tempdir().unwrap();
    let node = Alone::configured(directory.path(), "[http]\nconnections_max = 4\n");
    assert_eq!(node.put(), Some(201));
    let watches: Vec<_> = (0..4).map(|_| node.watch()).collect();
    let begun = watches.iter().map(|(line, _)| line.contains("200")).collect::<Vec<_>>();
    assert_eq!(begun, [true, true, true, false], "watches have three quarters of the connections");
}

#[test]
fn a_node_takes_another_certificate_and_goes_on_and_keeps_its_own_when_it_cannot() {
    let directory = tempfile::tempdir().unwrap();
    let mut node = Alone::start(directory.path());
    let taken = node.renew(directory.path(), true, Signal::USR1);
    assert!(taken.contains("the identity was renewed") && taken.contains("serial"), "{taken}");
    let refused = node.renew(directory.path(), false, Signal::USR1);
    assert!(refused.contains("was not renewed") && refused.contains("does not belong"), "{refused}");
    assert_eq!(node.put(), Some(201));
}

#[test]
fn a_node_tells_when_its_certificates_expire() {
    let directory = tempfile::tempdir().unwrap();
    let mut node = Alone::start(directory.path());
    let next = directory.path().join("next");
    issue(directory.path(), &next, "5");
    for file in ["a.pem", "a-key.pem"] {
        fs::rename(next.join(file), directory.path().join(file)).unwrap();
    }
    node.process.signal(Signal::USR1);
    let warned = node.process.stderr.line_with("expires in ");
    assert!(warned.contains("WARN") && warned.contains("the node's certificate"), "{warned}");
    node.process.stderr.line_with("the identity was renewed");
    let metrics = node.metrics();
    let left = |purpose: &str| {
        let begun = format!("synod_certificate_left_seconds{{purpose=\"{purpose}\",");
        let line = metrics.lines().find(|line| line.starts_with(&begun)).unwrap();
        line.rsplit_once(' ').unwrap().1.parse::<i64>().unwrap()
    };
    let day = 86_400;
    assert!((4 * day..=5 * day).contains(&left("node")), "{metrics}");
    assert!((3_649 * day..=3_650 * day).contains(&left("authority")), "{metrics}");
}

#[test]
fn a_step_of_an_import_whose_answer_was_lost_is_answered_again() {
    let directory = tempfile::tempdir().unwrap();
    let node = Alone::start(directory.path());
    // As many rows as an import writes in one step: of more, the node would forget the answer.
    let put = |row| format!("{{\"put\":{{\"key\":\"{row}\",\"value\":\"eA==\"}}}}");
    let body = format!("{{\"then\":[{}]}}", (0..256).map(put).collect::<Vec<_>>().join(","));
    let ask = || {
        let head = "POST /txn?timeout_ms=60000 HTTP/1.0\r\nidempotency-key: once\r\n";
        let request = format!("{head}content-length: {}\r\n\r\n{body}", body.len());
        http::send_raw(node.http, &request).and_then(http::answer).unwrap().1
    };
    let first = ask();
    assert_eq!(first.matches("\"created\":true").count(), 256, "{first}");
    assert_eq!(ask(), first);
}

#[test]
fn a_variable_that_is_named_almost_like_a_key_is_refused_and_those_of_others_are_not() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("node.toml");
    let text = "cluster = \"alone\"\nnode = \"a\"\ndirectory = \"data\"\n[listen]\nquic = \"127.0.0.1:0\"\n\
         [tls]\nauthority = \"ca.pem\"\ncertificate = \"a.pem\"\nkey = \"a-key.pem\"\n";
    fs::write(&file, text).unwrap();
    // A backup of a node that has never run ends as soon as the configuration was taken.
    let set = |variable: &str, value: &[u8]| {
        let backup = directory.path().join("kv.backup");
        let mut command = Command::new(BINARY);
        command
            .args(["backup", "--map"])
            .arg(backup)
            .arg("--config")
            .arg(&file)
            .env(variable, OsStr::from_bytes(value));
        String::from_utf8(command.output().unwrap().stderr).unwrap()
    };
    let said = |variable: &str| set(variable, b"nobody");
    for misnamed in ["SYNOD_HTTP_BACKUPS", "SYNOD_PEERS_B", "SYNOD_NODES"] {
        let refusal = format!("environment variable {misnamed}: there is no key");
        assert!(said(misnamed).contains(&refusal), "{}", said(misnamed));
    }
    // Kubernetes names its services like this.
    let foreign = ["SYNOD_LOG", "SYNOD_SEEDS", "SYNOD_HTTP_SERVICE_HOST", "SYNOD_HTTP_PORT_8080_TCP_ADDR"];
    for foreign in foreign {
        assert!(said(foreign).contains("there is no data of a node"), "{}", said(foreign));
    }
    let nothing = "data: there is no data of a node";
    for (variable, value, told) in [
        ("SYNOD_PORT", &b"tcp://10.0.0.1:7400"[..], nothing),
        ("SYNOD_DIRECTORY", b"", nothing),
        ("SYNOD_NODE", b" \n", nothing),
        ("CHEESE", b"K\xe4se", nothing),
        ("SYNOD_DIRECTORY", b"/K\xe4se", "environment variable SYNOD_DIRECTORY: directory: is no UTF-8"),
        (
            "SYNOD_RAFT_HEARTBEAT_MS",
            b"50ms",
            "environment variable SYNOD_RAFT_HEARTBEAT_MS: raft.heartbeat_ms: \"50ms\" is",
        ),
    ] {
        assert!(set(variable, value).contains(told), "{}", set(variable, value));
    }
}

#[test]
fn a_node_goes_on_when_its_log_has_no_reader() {
    let directory = tempfile::tempdir().unwrap();
    let (ports, (reader, log)) = (Ports::reserve(), pipe().unwrap());
    let node = Alone::logging_to(directory.path(), ports.address(0), log);
    drop(reader);
    until("the line about a renewal is dropped", || {
        node.process.signal(Signal::USR1);
        (node.dropped() > 0).then_some(())
    });
    assert_eq!(node.put(), Some(201));
    node.process.signal(Signal::TERM);
    assert_eq!(node.end().0.code(), Some(0));
}

#[test]
fn a_node_goes_on_and_ends_when_the_reader_of_its_log_does_not_read() {
    let directory = tempfile::tempdir().unwrap();
    let (ports, (_reader, mut log)) = (Ports::reserve(), pipe().unwrap());
    let node = Alone::logging_to(directory.path(), ports.address(0), log.try_clone().unwrap());
    fill(&mut log);
    node.process.signal(Signal::USR1);
    assert_eq!(node.put(), Some(201));
    // It has something to complain about, too.
    node.fail_writes();
    node.put();
    assert_eq!(node.end().0.code(), Some(1));
}

#[test]
fn a_node_does_not_begin_without_the_file_that_says_who_may_do_what() {
    let directory = tempfile::tempdir().unwrap();
    prepare(directory.path(), "", "");
    let mut node = Command::new(BINARY);
    let node = node.args(["node", "--config", "node.toml", "--set", "http.tokens=tokens.toml"]);
    let ended = node.current_dir(directory.path()).output().unwrap();
    let said = String::from_utf8_lossy(&ended.stderr);
    assert!(ended.status.code() == Some(1) && said.contains("tokens.toml: No such file"), "{said}");
    assert!(!directory.path().join("data").exists(), "it has begun");
}

#[test]
fn a_node_serves_dns_only_if_told_and_does_not_begin_with_bad_settings_for_it() {
    let directory = tempfile::tempdir().unwrap();
    let node = Alone::spawn(prepare(directory.path(), "", "").env("SYNOD_DNS_NAME", "of a script"));
    let began = node.process.stderr.so_far();
    assert!(!began.contains("DNS"), "{began}");
    let taken = format!("dns.listen={}", node.http);
    for (set, words) in [("dns.domain=a..b", "dns.domain: "), ("dns.domain=a", "dns.listen: cannot listen")] {
        let mut other = Command::new(BINARY);
        let other = other.args(["node", "--config", "node.toml", "--set", &taken, "--set", set]);
        let ended = other.current_dir(directory.path()).output().unwrap();
        let said = String::from_utf8_lossy(&ended.stderr);
        assert!(ended.status.code() == Some(1) && said.contains(words), "{said}");
    }
}

#[test]
fn a_node_that_cannot_start_ends_although_nobody_reads_why() {
    let directory = tempfile::tempdir().unwrap();
    prepare(directory.path(), "", "");
    let (_reader, mut log) = pipe().unwrap();
    fill(&mut log);
    // It needs about 40 files. With fewer, some of its threads panic.
    let mut node = Command::new("sh");
    node.args(["-c", "ulimit -n 32; exec \"$0\" node --config node.toml", BINARY])
        .current_dir(directory.path());
    assert_eq!(Process::spawn_with_stderr(&mut node, log.into()).wait().code(), Some(1));
}

#[test]
fn a_node_ends_in_order_when_its_terminal_goes() {
    let directory = tempfile::tempdir().unwrap();
    prepare(directory.path(), "", "");
    let log = directory.path().join("log");
    let node = "exec \"$SYNOD\" node --config node.toml 2>log";
    let mut command = Command::new("env");
    command
        .args(["--default-signal", "script", "--quiet", "--command", node, "/dev/null"])
        .env("SYNOD", BINARY)
        .current_dir(directory.path());
    let terminal = Process::spawn(&mut command);
    let logged = |text: &str| until(text, || fs::read_to_string(&log).ok().filter(|it| it.contains(text)));
    logged("serving HTTP");
    terminal.signal(Signal::KILL);
    logged("reason=\"SIGHUP\"");
    logged("closing the links");
}

#[test]
fn signals_at_once_are_one_wish_and_a_later_one_insists() {
    let directory = tempfile::tempdir().unwrap();
    let node = Alone::start(directory.path());
    // A stopped process gets both signals at once, however slow the test is.
    for signal in [Signal::STOP, Signal::INT, Signal::TERM, Signal::CONT] {
        node.process.signal(signal);
    }
    let (status, said) = node.end();
    assert!(status.code() == Some(0) && said.contains("closing the links"), "{said}");
    let another = tempfile::tempdir().unwrap();
    let mut node = Alone::start(another.path());
    // A request that never ends holds the end in order up. The node has begun with it once it asks for the rest.
    let mut stream = TcpStream::connect(node.http).unwrap();
    let head = "PUT /kv/k HTTP/1.1\r\nhost: 127.0.0.1\r\nexpect: 100-continue\r\ncontent-length: 9\r\n\r\n";
    stream.write_all(head.as_bytes()).unwrap();
    let mut line = String::new();
    BufReader::new(&stream).read_line(&mut line).unwrap();
    assert!(line.contains("100 Continue"), "{line}");
    until("the node ends", || {
        node.process.signal(Signal::TERM);
        node.process.status()
    });
    let (status, said) = node.end();
    assert!(status.code() == Some(1) && said.contains("ended before everything was closed"), "{said}");
}

#[test]
fn signals_of_other_servers_end_no_node_and_ignored_ones_stay_ignored() {
    let directory = tempfile::tempdir().unwrap();
    let mut command = prepare(directory.path(), "", "trap '' INT;");
    let mut node = Alone::spawn(command.env("CHEESE", OsStr::from_bytes(b"K\xe4se")));
    let status = fs::read_to_string(format!("/proc/{}/status", node.process.id())).unwrap();
    let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:")).unwrap();
    let ignored = u64::from_str_radix(ignored.trim(), 16).unwrap();
    assert!(ignored & 1 << (Signal::INT.as_raw() - 1) != 0, "{ignored:x}");
    let data = directory.path().join("data");
    let began = node.process.stderr.so_far();
    assert!(began.contains(&format!("directory={}\n", data.display())), "{began}");
    for harmless in [Signal::USR2, Signal::PIPE, Signal::WINCH, Signal::INT] {
        node.process.signal(harmless);
    }
    let taken = node.renew(directory.path(), true, Signal::HUP);
    assert!(taken.contains("the identity was renewed"), "{taken}");
    assert_eq!(node.put(), Some(201));
}
