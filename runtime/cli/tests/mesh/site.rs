//! A node with the mesh and the API gateway, sidecars, a program, and a client of mutual TLS.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::Command;
use std::sync::Arc;
use std::time::SystemTime;
use std::{fs, thread};

use rcgen::{CertificateParams, Issuer, KeyPair, SanType};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use synod_http::internal::token_hash;
use synod_testkit::{Ports, Process, TIMEOUT, http, run, until};
use tempfile::TempDir;

/// Positions of ports.
pub(super) const NODE: usize = 0;
pub(super) const GATEWAY: usize = 1;
pub(super) const STOCK: usize = 2;
pub(super) const CALL: usize = 3;
pub(super) const SPARE: usize = 4;

pub(super) const RULES: &str = "
[[allow]]
name = 'items'
from = ['web', 'synod-gateway']
to = 'stock'
methods = ['GET', 'POST']
paths = ['/items/{*rest}']
[[allow]]
name = 'elsewhere'
from = ['*']
to = 'stock2'
";

/// The token of each client is its name.
pub(super) struct Site {
    pub(super) node: Option<Process>,
    pub(super) ports: Ports,
    root: TempDir,
}

pub(super) type TlsStream = StreamOwned<ClientConnection, TcpStream>;

impl Site {
    pub(super) fn without_node() -> Self {
        let site = Self { node: None, ports: Ports::reserve(), root: tempfile::tempdir().unwrap() };
        for line in [
            "ca init --dir . --cluster shop",
            "ca issue --dir . --name a",
            "mesh init --dir . --domain shop",
            "mesh init --dir other --domain shop",
        ] {
            run(&mut site.command("admin", line)).success();
        }
        let client = |name: &str, rights: &str| {
            format!("[[client]]\nname = '{name}'\ntoken_sha256 = '{}'\n{rights}\n", token_hash(name))
        };
        let services = ["web", "stock", "stock2"].map(|it| client(it, &format!("service = '{it}'"))).concat();
        site.write(
            "tokens.toml",
            &(services + &client("admin", "read = ['']\nwrite = ['']\nadminister = true")),
        );
        let [node, gateway] = [NODE, GATEWAY].map(|it| site.ports.address(it));
        site.write("node.toml", &format!(
            "cluster = 'shop'\nnode = 'a'\ndirectory = 'data'\nlisten = {{ quic = '{node}', http = '{node}' }}\n\
             tls = {{ authority = 'ca.pem', certificate = 'a.pem', key = 'a-key.pem' }}\nhttp.tokens = 'tokens.toml'\n\
             mesh = {{ authority = 'mesh.pem', key = 'mesh-key.pem' }}\nproxy = {{ listen = '{gateway}', workers = 1 }}"
        ));
        site
    }

    /// With [`RULES`], and the sidecars of `stock` and `web`.
    pub(super) fn start() -> (Self, [Process; 2]) {
        let mut site = Self::without_node();
        site.start_node("");
        site.apply(RULES);
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        site.write("program", &listener.local_addr().unwrap().to_string());
        thread::spawn(move || listener.incoming().flatten().for_each(|it| drop(thread::spawn(|| serve(it)))));
        let sidecars = site.start_sidecars();
        (site, sidecars)
    }

    pub(super) fn start_node(&mut self, options: &str) {
        self.node =
            Some(Process::spawn(&mut self.command("", &format!("node --config node.toml {options}"))));
        until("the node is ready", || http::get(self.ports.address(NODE), "/readyz"));
    }

    pub(super) fn start_sidecars(&self) -> [Process; 2] {
        let [listen, call] = [STOCK, CALL].map(|it| self.ports.address(it));
        let stock =
            self.sidecar("stock", &format!("--dir stock --listen {listen} --app {}", self.read("program")));
        let web = self.sidecar("web", &format!("--dir web --call stock={call}"));
        until("web reaches stock", || http::get(call, "/items/1"));
        [stock, web]
    }

    pub(super) fn sidecar(&self, service: &str, options: &str) -> Process {
        let line = format!("sidecar --service {service} --addr {} {options}", self.ports.address(NODE));
        let mut sidecar = Process::spawn(&mut self.command(service, &line));
        sidecar.stderr.line_with("the sidecar is serving");
        sidecar
    }

    pub(super) fn command(&self, token: &str, line: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_synod"));
        command.args(line.split_whitespace()).current_dir(self.root.path()).env("SYNOD_TOKEN", token);
        command
    }

    /// Runs a command as the administrator, and checks its success and some words of its output.
    #[track_caller]
    pub(super) fn check(&self, line: &str, succeeds: bool, words: &str) {
        let line = format!("{line} --timeout 120 --addr {}", self.ports.address(NODE));
        let (done, said) = run(&mut self.command("admin", &line)).outcome();
        assert!(done == succeeds && said.contains(words), "{line}: {said}");
    }

    pub(super) fn apply(&self, rules: &str) {
        self.write("rules.toml", rules);
        self.check("mesh apply rules.toml", true, "is released");
    }

    pub(super) fn write(&self, file: &str, text: &str) {
        fs::write(self.root.path().join(file), text).unwrap();
    }

    pub(super) fn read(&self, file: &str) -> String {
        fs::read_to_string(self.root.path().join(file)).unwrap()
    }

    pub(super) fn ask_node(&self, token: &str, line: &str, body: &str) -> (u16, String) {
        let headers = format!("authorization: Bearer {token}\r\ncontent-length: {}", body.len());
        http::answer(
            http::send_raw(self.ports.address(NODE), &format!("{line} HTTP/1.0\r\n{headers}\r\n\r\n{body}"))
                .unwrap(),
        )
        .unwrap()
    }

    /// A certificate and its key in one text, from the authority in `{root}.pem`.
    pub(super) fn certificate(&self, root: &str, path: &str, not_after: SystemTime) -> String {
        let signer = KeyPair::from_pem(&self.read(&format!("{root}-key.pem"))).unwrap();
        let issuer = Issuer::from_ca_cert_pem(&self.read(&format!("{root}.pem")), signer).unwrap();
        let (mut leaf, key) = (CertificateParams::default(), KeyPair::generate().unwrap());
        leaf.subject_alt_names = vec![SanType::URI(format!("spiffe://shop/{path}").try_into().unwrap())];
        leaf.not_after = not_after.into();
        leaf.signed_by(&key, &issuer).unwrap().pem() + &key.serialize_pem()
    }

    /// Connects to the sidecar of `stock`. An empty text stands for no certificate.
    pub(super) fn connect(&self, pem: &str) -> TlsStream {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(
            CertificateDer::pem_slice_iter(self.read("mesh.pem").as_bytes()).flatten(),
        );
        let builder = ClientConfig::builder_with_provider(synod::transport::crypto_provider().into());
        let builder = builder.with_safe_default_protocol_versions().unwrap().with_root_certificates(roots);
        let config = match PrivateKeyDer::from_pem_slice(pem.as_bytes()) {
            Ok(key) => builder
                .with_client_auth_cert(
                    CertificateDer::pem_slice_iter(pem.as_bytes()).flatten().collect(),
                    key,
                )
                .unwrap(),
            Err(_) => builder.with_no_client_auth(),
        };
        let tls = ClientConnection::new(Arc::new(config), "stock.mesh.internal".try_into().unwrap()).unwrap();
        StreamOwned::new(tls, plain(self.ports.address(STOCK)))
    }
}

pub(super) fn plain(address: SocketAddr) -> TcpStream {
    let stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    stream
}

/// Sends a method, a path and further lines of headers. A refused connection has the status 0.
pub(super) fn exchange(stream: &mut (impl Read + Write), request: &str) -> (u16, String) {
    let (line, headers) = request.split_once('\n').unwrap_or((request, "accept: */*"));
    let host = if headers.starts_with("host:") { "" } else { "host: stock\n" };
    let _refused =
        stream.write_all(format!("{line} HTTP/1.1\n{host}{headers}\n\n").replace('\n', "\r\n").as_bytes());
    let (mut reader, mut body) = (BufReader::new(stream), String::new());
    let head = read_head(&mut reader);
    let length = head.iter().find_map(|it| it.strip_prefix("content-length: ")?.parse().ok());
    reader.take(length.unwrap_or(0)).read_to_string(&mut body).unwrap();
    (head.first().and_then(|it| it.get(9..12)?.parse().ok()).unwrap_or(0), body)
}

fn read_head(reader: impl BufRead) -> Vec<String> {
    reader.lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect()
}

/// Answers with the head of the request. A path with `stream` or `socket` gets an answer without an end.
fn serve(mut stream: TcpStream) -> std::io::Result<u64> {
    let head = read_head(BufReader::new(&stream)).join("\n");
    let answer = if head.contains("/stream") {
        "200 OK\r\ntransfer-encoding: chunked\r\n\r\n".to_owned()
    } else if head.contains("/socket") {
        "101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n".to_owned()
    } else {
        let status = if head.contains("/fail") { "500 Failed\r\nsynod-not-executed: 1" } else { "200 OK" };
        format!("{status}\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{head}", head.len())
    };
    stream.write_all(format!("HTTP/1.1 {answer}").as_bytes())?;
    std::io::copy(&mut &stream, &mut &stream)
}
