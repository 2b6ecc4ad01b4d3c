//! The command `deploy`, and the HTTP API of the cluster for development. `.ci/checks/shop_deploy.py` deploys to several machines.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use synod_testkit::{Ports, Process, http, run, until};
use tempfile::TempDir;
use ureq::tls::{Certificate, RootCerts, TlsConfig};

use crate::{RAFT_TIMING, Shop};

const THREE: &str = "a=192.0.2.1 b=192.0.2.2 c=C.example";

/// The folder in which an operator runs the commands.
struct OperatorFolder(TempDir);

impl OperatorFolder {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn shop(&self, line: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_shop"));
        command.current_dir(self.0.path()).envs(RAFT_TIMING).args(line.split(' '));
        command
    }

    fn deploy(&self, line: &str) -> String {
        run(&mut self.shop(&format!("deploy {line}"))).success()
    }

    fn refuses(&self, line: &str, cause: &str) {
        let done = run(&mut self.shop(&format!("deploy {line}")));
        assert_eq!((done.status.code(), done.stderr.lines().count()), (Some(1), 1), "{line}: {done:?}");
        assert!(done.stderr.contains(cause), "{line}: {done:?}");
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.0.path().join("deployment").join(name)).unwrap()
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.0.path().join(name), text).unwrap();
    }

    fn has(&self, name: &str, parts: &[&str]) {
        let text = self.read(name);
        parts.iter().for_each(|part| assert!(text.contains(part), "{name} lacks {part}:\n{text}"));
    }
}

#[test]
fn bad_input_gets_one_sentence_and_writes_nothing() {
    let folder = OperatorFolder::new();
    folder.write("typo.toml", "raft.tempo = 1");
    folder.write("broken.toml", "\n[app");
    folder.write("name.toml", "node = 'b'");
    for (line, cause) in [
        ("192.0.2.1", "write NAME=ADDRESS"),
        ("../a=192.0.2.1", "a name has"),
        ("ca=192.0.2.1", "the authority"),
        ("a=", "neither an IP address"),
        ("a=192.0.2.256", "neither an IP address"),
        ("a=x;\ny", "neither an IP address"),
        ("a=-x", "neither an IP address"),
        ("a=192.0.2.1:7400", "without scheme, port"),
        ("a=0.0.0.0", "cannot dial"),
        ("a=b.shop.synod", "identify nodes"),
        ("a=192.0.2.1 a=192.0.2.2", "this name already"),
        ("a=192.0.2.1 b=::ffff:192.0.2.1", "this address already"),
        ("a=192.0.2.1 b=localhost", "loopback for all"),
        ("a=192.0.2.1 b=2001:db8::1", "IPv6 addresses for all"),
        ("a=192.0.2.1 b=192.0.2.2", "give three"),
        ("a=192.0.2.1 --port 8080", "the same port"),
        ("a=::1 b=::1 --port 65535", "no ports are left"),
        ("a=192.0.2.1 --settings typo.toml", "tempo"),
        ("a=192.0.2.1 --settings broken.toml", "--settings: line 2"),
        ("a=192.0.2.1 --settings name.toml", "remove the key node"),
        ("a=192.0.2.1 --service mail", "no service"),
        ("a=192.0.2.1 --out .", "not empty"),
        ("a=192.0.2.1 --add", "no deployment"),
        ("--renew", "no deployment"),
    ] {
        folder.refuses(line, cause);
        assert_eq!(fs::read_dir(folder.0.path()).unwrap().count(), 3, "{line}");
    }
}

#[test]
fn later_calls_keep_keys_tokens_and_edited_files() {
    let folder = OperatorFolder::new();
    folder.write("settings.toml", "backup.directory = 's3://backups/shop'");
    let said = folder.deploy(&format!("{THREE} --port 3000 --settings settings.toml"));
    assert!(!said.contains("no place for backups"), "{said}");
    folder.write("deployment/a/node.toml", "edited");
    folder.write("deployment/shop-site.conf", "edited");
    let kept =
        ["ca/ca-key.pem", "a/a-key.pem", "operator.token", "tokens.toml", "a/node.toml", "shop-site.conf"];
    let before = kept.map(|name| folder.read(name));
    let certificate = folder.read("a/a.pem");

    folder.refuses(THREE, "use --add");
    folder.refuses("--add a=192.0.2.9", "this name already");
    folder.deploy("--add d=192.0.2.4");
    folder.has(
        "d/node.toml",
        &[r#"voters = ["a", "b", "c"]"#, "c.example:7400", "192.0.2.4:3000", "s3://backups"],
    );
    folder.has("shop-upstream.conf", &["192.0.2.1:3000", "192.0.2.4:3000"]);
    assert!(folder.deploy("--renew").contains("scp ./deployment/d/d.pem root@192.0.2.4:/etc/shop/"));
    assert_ne!(folder.read("a/a.pem"), certificate);
    folder.has("ca/a.issued.pem", &[&certificate, &folder.read("a/a.pem")]);
    folder.deploy("--remove a");
    assert!(!folder.read("operator.env").contains("192.0.2.1"));
    folder.refuses("--add a=192.0.2.1", "not overwritten");

    assert_eq!(kept.map(|name| folder.read(name)), before);
    for name in kept {
        let file = fs::metadata(folder.0.path().join("deployment").join(name)).unwrap();
        assert_eq!(file.permissions().mode() & 0o077, 0, "{name}");
    }
}

#[test]
fn node_files_trust_the_load_balancer_and_the_gateways() {
    let folder = OperatorFolder::new();
    let said = folder.deploy(&format!("{THREE} --service gateway --trusted-proxies 10.0.0.9,fd00::/64"));
    assert!(!said.contains("Without --trusted-proxies"), "{said}");
    folder.deploy("--add --service stock d=192.0.2.4");
    for name in ["a/node.toml", "d/node.toml"] {
        folder.has(name, &[r#"trusted_proxies = ["10.0.0.9", "fd00::/64", "192.0.2.1", "192.0.2.2"]"#]);
    }
    assert!(OperatorFolder::new().deploy(THREE).contains("Without --trusted-proxies"));
}

#[test]
fn services_found_their_own_pools_and_only_the_gateway_is_balanced() {
    let folder = OperatorFolder::new();
    assert!(folder.deploy(&format!("{THREE} --service orders")).contains("no place for backups"));
    folder.deploy("--add --service stock d=192.0.2.4");
    folder.deploy("--add --service gateway e=192.0.2.5");
    folder.deploy("--add --service stock f=192.0.2.6");
    folder.refuses("--add g=192.0.2.7", "with --service");
    folder.has("f/node.toml", &[r#"founders = ["d"]"#]);
    folder.has("f/shop.service", &["shop --config /etc/shop/node.toml --service stock\n"]);
    folder.has("e/node.toml", &["[proxy]\nbody_timeout_ms = 600000\nlisten = \"192.0.2.5:8000\""]);
    let upstream = folder.read("shop-upstream.conf");
    let servers: Vec<_> = upstream.lines().filter_map(|it| it.strip_prefix("    server ")).collect();
    assert_eq!(
        servers,
        ["192.0.2.5:8000 max_fails=3 fail_timeout=5s;", "192.0.2.5:8000 backup max_fails=0;"]
    );
}

#[test]
#[cfg(target_os = "linux")]
fn a_failed_call_can_be_repeated() {
    let folder = OperatorFolder::new();
    let fails = |line: &str| {
        let full = fs::File::options().write(true).open("/dev/full").unwrap();
        let done = folder.shop(&format!("deploy {line}")).stdout(full).output().unwrap();
        assert_eq!(done.status.code(), Some(1), "{line}: {done:?}");
    };
    fails(THREE);
    folder.write("deployment/notes", "mine");
    folder.refuses("--renew", "no deployment");
    folder.deploy(THREE);
    let kept = ["ca/ca-key.pem", "a/a-key.pem", "operator.token", "notes"];
    let before = kept.map(|name| folder.read(name));
    for line in ["--add d=192.0.2.4", "--renew", "--remove b"] {
        fails(line);
        folder.deploy(line);
    }
    folder.has("d/node.toml", &["192.0.2.4:8000"]);
    assert!(!folder.read("shop-upstream.conf").contains("192.0.2.2"));
    fails("--add e=192.0.2.5");
    folder.refuses("--add b=192.0.2.2", "not overwritten");
    assert_eq!(kept.map(|name| folder.read(name)), before);
}

#[test]
#[ignore = "slow"]
fn a_deployed_node_needs_a_token_and_answers_a_probe_on_the_port_for_clients() {
    for service in ["", " --service gateway"] {
        let folder = OperatorFolder::new();
        let ports = Ports::reserve();
        let [app, api, quic] = [0, 1, 2].map(|index| ports.port(index));
        folder.deploy(&format!("a=127.0.0.1 --port {app} --http-port {api} --quic-port {quic}{service}"));
        folder.deploy("--renew");
        let _node = Process::spawn(&mut folder.shop(&format!("--config deployment/a/node.toml{service}")));
        until("the probe passes", || http::get(ports.address(0), "/servingz"));
        assert_eq!(http::request(ports.address(0), "GET", "/status", "").unwrap().0, 404);

        let authority = Certificate::from_pem(folder.read("ca/ca.pem").as_bytes()).unwrap();
        let provider = std::sync::Arc::new(synod_app::synod::transport::crypto_provider());
        let tls = TlsConfig::builder().unversioned_rustls_crypto_provider(provider);
        let tls = tls.root_certs(RootCerts::new_with_certs(&[authority])).build();
        let agent = ureq::Agent::config_builder()
            .http_status_as_error(false)
            .proxy(None)
            .tls_config(tls)
            .build()
            .new_agent();
        let read_key = |token: &str| {
            let request = agent.get(format!("https://127.0.0.1:{api}/kv/key"));
            let answer = request.header("Authorization", format!("Bearer {}", token.trim())).call().ok()?;
            Some(answer.status().as_u16()).filter(|status| *status != 503)
        };
        let tokens = ["guess".to_owned(), folder.read("monitor.token"), folder.read("operator.token")];
        assert_eq!(tokens.map(|token| until("an answer", || read_key(&token))), [401, 403, 404]);
    }
}

#[test]
fn in_development_only_the_http_api_refuses_a_foreign_host() {
    let shop = Shop::start_nodes(1, &["--nodes", "1"]);
    let status = |port: &str, line: &str, host: &str| {
        let address = shop.nodes[0][port].as_str().unwrap().parse().unwrap();
        let request = format!("{line} HTTP/1.0\r\nHost: {host}\r\nContent-Length: 0\r\n\r\n");
        http::answer(http::send_raw(address, &request).unwrap()).unwrap().0
    };
    for line in ["GET /kv/a", "PUT /kv/a", "PUT /config/a", "GET /services", "GET /ui", "GET /metrics"] {
        assert_eq!(status("http", line, "site.example"), 403, "{line}");
    }
    assert_eq!(status("http", "GET /healthz", "localhost:1"), 200);
    assert_eq!(status("app", "GET /servingz", "site.example"), 404);
}
