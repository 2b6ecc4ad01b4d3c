//! The feature in a node that is a process: its settings, its certificate and its shutdown. The test binary starts itself for that.

use std::fs::{self, File};
use std::io::Write;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use clap::Parser;
use rustls::pki_types::CertificateDer;
use rustls::{ClientConfig, RootCertStore};
use synod_app::internal::{NodeOptions, run_node};
use synod_app::{App, Feature};
use synod_commands::processes::{Place, prepare};
use synod_proxy::Proxy;
use synod_testkit::{Ports, Process, child_arguments, http, test_as_child, until};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::harness::{GET, OK, Wire, assert_has, soon};

#[derive(Parser)]
pub(crate) struct Arguments {
    #[command(flatten)]
    pub(crate) options: NodeOptions,
}

#[test]
#[ignore = "another test runs it as a process"]
fn process() {
    let Some(mut arguments) = child_arguments() else { return };
    let Arguments { options } =
        Arguments::parse_from(["node", "--exit-with-stdin", "--set", "members.voters=[\"node-1\"]"]);
    assert!(run_node(App::new("test").feature::<Proxy>(), arguments.remove(0).into(), options).is_ok());
}

pub(crate) fn write_certificate(folder: &Path) -> CertificateDer<'static> {
    let made = rcgen::generate_simple_self_signed(["shop.example".to_owned()]).unwrap();
    fs::write(folder.join("shop-key.pem"), made.signing_key.serialize_pem()).unwrap();
    fs::write(folder.join("shop.pem"), made.cert.pem()).unwrap();
    made.cert.der().clone()
}

/// Succeeds only if the gateway shows this certificate and chooses this protocol.
pub(crate) async fn connect(
    address: SocketAddr,
    trusted: &CertificateDer<'static>,
    protocol: &str,
) -> TlsStream<TcpStream> {
    let mut roots = RootCertStore::empty();
    roots.add(trusted.clone()).unwrap();
    let config = ClientConfig::builder_with_provider(Arc::new(synod::transport::crypto_provider()));
    let mut config = config
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    config.alpn_protocols = vec![protocol.into()];
    let (connector, stream) =
        (TlsConnector::from(Arc::new(config)), TcpStream::connect(address).await.unwrap());
    let stream = soon(connector.connect("shop.example".try_into().unwrap(), stream)).await.unwrap();
    assert_eq!(stream.get_ref().1.alpn_protocol(), Some(protocol.as_bytes()));
    stream
}

async fn operate(address: SocketAddr, request: &str, body: &str) -> String {
    let request = format!("{request} HTTP/1.0\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    Wire::connect(address, &request).await.rest().await
}

#[tokio::test]
#[ignore = "slow"]
async fn a_request_outlives_a_change_of_the_certificate_and_the_start_of_a_shutdown() {
    let (root, any) = (tempfile::tempdir().unwrap(), SocketAddr::from(([127, 0, 0, 1], 0)));
    let ports = Ports::reserve();
    let places = Place::all(root.path(), &[any], &[ports.port(0)]);
    prepare(root.path(), &places).unwrap();
    let (config, instance) = (places[0].config(), TcpListener::bind(any).await.unwrap());
    let section = "[proxy]\nlisten = '127.0.0.1:0'\ncertificate = 'shop.pem'\nkey = 'shop-key.pem'\nshutdown_timeout_ms = 99000";
    write!(File::options().append(true).open(&config).unwrap(), "{section}").unwrap();
    let folder = config.parent().unwrap();
    let mut command = test_as_child("data_path::node::process", &[config.to_str().unwrap()]);
    command.env("SYNOD_LISTEN_TRUSTED_PROXIES", "10.0.0.0/8,127.0.0.1");
    let (old, mut node) = (write_certificate(folder), Process::spawn(command.env("SYNOD_LOG", "info")));
    let address = node.stderr.after("serving the API gateway address=").parse().unwrap();
    let operator = node.stderr.after("serving HTTP address=").parse().unwrap();
    let routes = format!(
        "[[route]]\nname = 'a'\npath = '/'\nmethods = ['GET']\nauth = 'none'\ntimeout = '9m'\nto = {{ addresses = ['{}'] }}",
        instance.local_addr().unwrap()
    );
    assert_has(
        &operate(operator, "PUT /config/synod-proxy?format=toml&timeout_ms=40000", &routes).await,
        &[" 200 "],
    );

    fs::write(folder.join("shop.pem"), "no certificate").unwrap();
    node.stderr.after("keeps its old certificate");
    assert_has(&operate(operator, "GET /status", "").await, &["keeps its old certificate", "shop.pem"]);
    let mut client = connect(address, &old, "http/1.1").await;
    let forwarded = GET.replace("\r\n\r\n", "\r\nx-forwarded-for: 192.0.2.1\r\n\r\n");
    client.write_all(forwarded.as_bytes()).await.unwrap();
    let mut instance = Wire(tokio::io::BufReader::new(soon(instance.accept()).await.unwrap().0));
    assert_has(
        &instance.head().await,
        &["x-forwarded-proto: https", "x-forwarded-for: 192.0.2.1, 127.0.0.1"],
    );

    let new = write_certificate(folder);
    node.stderr.after("uses a new certificate");
    connect(address, &new, "h2").await;

    // The node's own files are read again too, without a signal.
    let file: toml::Table = fs::read_to_string(&config).unwrap().parse().unwrap();
    let own = folder.join(file["tls"]["certificate"].as_str().unwrap());
    fs::write(folder.join("next.pem"), fs::read_to_string(&own).unwrap() + "\n").unwrap();
    for (target, words) in [("shop.pem", "was not renewed"), ("next.pem", "was renewed")] {
        std::os::unix::fs::symlink(folder.join(target), folder.join("link")).unwrap();
        fs::rename(folder.join("link"), &own).unwrap();
        node.stderr.after(words);
    }

    let mut idle = connect(address, &new, "http/1.1").await;
    assert_has(&refused_post(&mut idle).await, &[" 405 "]);
    node.stdin = None;
    node.stderr.after("waiting for the open requests");
    if cfg!(target_os = "linux") {
        until("the port refuses", || std::net::TcpStream::connect(address).err());
    }
    // A load balancer may be sending a request on an idle connection.
    while !refused_post(&mut idle).await.contains("connection: close") {}
    instance.send(OK).await;
    let mut answer = String::new();
    soon(client.read_to_string(&mut answer)).await.unwrap();
    assert_has(&answer, &["200 OK", "\r\n\r\nok"]);
    assert!(node.wait().success());
}

/// The answer to a request that reaches no instance.
async fn refused_post(client: &mut TlsStream<TcpStream>) -> String {
    client.write_all(b"POST / HTTP/1.1\r\nhost: shop.example\r\ncontent-length: 0\r\n\r\n").await.unwrap();
    let mut answer = String::new();
    while !answer.ends_with('}') {
        answer.push(soon(client.read_u8()).await.unwrap().into());
    }
    answer
}

#[test]
fn a_wrong_setting_is_named_before_the_node_starts() {
    let (folder, taken) = (tempfile::tempdir().unwrap(), std::net::TcpListener::bind("127.0.0.1:0").unwrap());
    for (section, key, reason) in [
        ("workers = 0", "proxy.workers", "1 to 1024"),
        ("idle_timeout_ms = 0", "proxy.idle_timeout_ms", "has to be 10 to"),
        ("listen = '127.0.0.1:0'\nlisten_http = '127.0.0.1:0'", "proxy.listen_http", "with a certificate"),
        (
            "listen = '127.0.0.1:0'\ncertificates = [{ certificate = 'a.pem', key = 'b' }]",
            "proxy.certificates",
            "a.pem",
        ),
        ("key = 'a'", "proxy.key", "needs proxy.certificate"),
        ("listen = '127.0.0.1:0'\ncertificate = 'a.pem'\nkey = 'b.pem'", "proxy.certificate", "a.pem"),
        (&format!("listen = '{}'", taken.local_addr().unwrap()), "proxy.listen", "cannot listen"),
    ] {
        let fault = Proxy::prepare(&mut toml::from_str(section).unwrap(), Some(folder.path())).unwrap_err();
        assert!(fault.0 == key && fault.1.contains(reason), "{fault:?}");
    }
    let network = toml::from_str::<<Proxy as Feature>::Settings>("trusted_proxies = ['10.0.0.0/33']");
    assert_has(&network.err().unwrap().to_string(), &["is no IP address"]);
}

#[test]
#[ignore = "slow"]
fn a_gateway_is_ready_without_the_first_map_also_after_its_restart() {
    let (root, any) = (tempfile::tempdir().unwrap(), SocketAddr::from(([127, 0, 0, 1], 0)));
    let ports = Ports::reserve();
    let operators = [2, 3].map(|index| SocketAddr::new(any.ip(), ports.port(index)));
    let places = Place::all(root.path(), &operators, &[ports.port(0), ports.port(1)]);
    prepare(root.path(), &places).unwrap();
    write!(File::options().append(true).open(places[1].config()).unwrap(), "[proxy]\nlisten = '{any}'")
        .unwrap();
    let start = |place: &Place| {
        let mut command = test_as_child("data_path::node::process", &[place.config().to_str().unwrap()]);
        let mut node = Process::spawn(command.env("SYNOD_LOG", "info"));
        let operator: SocketAddr = node.stderr.after("serving HTTP address=").parse().unwrap();
        for probe in ["/readyz", "/servingz"] {
            until(probe, || http::get(operator, probe));
        }
        node
    };
    let nodes = [start(&places[0]), start(&places[1])];
    let saved = places[1].config().with_file_name("data").join("registry.saved");
    until("the instances are saved", || saved.exists().then_some(()));
    drop(nodes);
    start(&places[1]);
}
