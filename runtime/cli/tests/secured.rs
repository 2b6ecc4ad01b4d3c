//! Commands on nodes with tokens and HTTPS, whose certificates have their names and no address.

use std::fs;
use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::process::Command;

use synod_testkit::{Ports, Process, run, until};

#[test]
#[ignore = "slow"]
fn status_verifies_the_names_of_nodes_without_dns() {
    let root = tempfile::tempdir().unwrap();
    let ports = Ports::reserve();
    let synod = |line: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_synod"));
        command.current_dir(root.path()).envs(crate::RAFT_TIMING).args(line.split(' '));
        command.env("SYNOD_ADDR", format!("https://{}", ports.address(10)));
        command.envs([("SYNOD_CA", "ca.pem"), ("SYNOD_TOKEN_FILE", "token")]);
        command
    };
    run(&mut synod("ca init --cluster shop --dir .")).success();
    run(&mut synod("ca init --cluster shop --dir other")).success();
    let token = run(&mut synod("token create --name monitor --file tokens.toml")).success();
    fs::write(root.path().join("token"), token).unwrap();
    let start = |node: usize, shown: usize| {
        run(&mut synod(&format!("ca issue --dir . --name n{node}"))).success();
        let [seed, quic, http] = [0, node, 10 + node].map(|index| ports.address(index));
        let file = format!(
            "cluster = 'shop'\nnode = 'n{node}'\ndirectory = 'n{node}'\njoin = '{seed}'\nmembers.voters = ['n0']\n\
             listen = {{ quic = '{quic}', http = '{http}' }}\n\
             tls = {{ authority = 'ca.pem', certificate = 'n{node}.pem', key = 'n{node}-key.pem' }}\n\
             http = {{ tokens = 'tokens.toml', certificate = 'n{shown}.pem', key = 'n{shown}-key.pem' }}\n"
        );
        fs::write(root.path().join(format!("n{node}.toml")), file).unwrap();
        Process::spawn(&mut synod(&format!("node --config n{node}.toml")))
    };
    let _nodes = [start(0, 0), start(1, 1)];
    until("status reaches both nodes", || {
        let (is_well, text) = run(&mut synod("status")).outcome();
        (is_well && text.contains(&ports.address(11).to_string()) && !text.contains("silent")).then_some(())
    });
    let (is_well, text) = run(&mut synod("status --ca other/ca.pem")).outcome();
    assert!(!is_well && text.contains("certificate"), "{text}");

    let _misnamed = start(2, 1);
    until("status refuses the certificate of another node", || {
        run(&mut synod("status")).stdout.contains("not valid for name").then_some(())
    });
}

#[test]
fn the_token_of_a_shell_for_https_is_not_sent_in_clear_text() {
    let token = tempfile::NamedTempFile::new().unwrap();
    fs::write(token.path(), "synod_secret").unwrap();
    for (scheme, is_sent) in [("http", true), ("https", false)] {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let mut command = Command::new(env!("CARGO_BIN_EXE_synod"));
        command.args(["status", "--addr", &address]).env_remove("SYNOD_TOKEN");
        command.env("SYNOD_ADDR", format!("{scheme}://{address}")).env("SYNOD_TOKEN_FILE", token.path());
        let _status = Process::spawn(&mut command);
        let (stream, _) = until("the command connects", || listener.accept().ok());
        stream.set_nonblocking(false).unwrap();
        let mut head = BufReader::new(stream).lines().map(Result::unwrap).take_while(|line| !line.is_empty());
        assert_eq!(head.any(|line| line.contains("synod_secret")), is_sent, "{scheme}");
    }
}
