//! Nodes of the shop with their own files, as in production, and the operator's commands.

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};

use synod_app::prelude::serde_json::{self, Value, json};
use synod_app::synod::transport::{Authority, PeerName, Role, Validity};
use synod_testkit::{Ports, until};
use tempfile::TempDir;

use crate::{SHARDS, Shop};

/// A folder with the files of the voter `east`, and of `west`, which joins it.
pub struct Site {
    /// `SHOP_SHARDS` of the nodes that start from now on.
    pub shards: Option<u32>,
    root: TempDir,
    addresses: Value,
    _ports: Ports,
}

impl Site {
    pub fn new() -> Self {
        let (root, mut addresses) = (tempfile::tempdir().unwrap(), json!({}));
        let authority = Authority::create("shop", Validity::days(1)).unwrap();
        let ports = Ports::reserve();
        let first = ports.port(0);
        let joins = format!("join = '127.0.0.1:{first}'");
        for (name, first, entry) in [("east", first, ""), ("west", first + 3, &*joins)] {
            let credential = authority.issue(&PeerName::new(name).unwrap(), Role::Member, Validity::days(1));
            credential.unwrap().save(&root.path().join(format!("{name}-tls"))).unwrap();
            let [quic, http, app] = [0, 1, 2].map(|offset| format!("127.0.0.1:{}", first + offset));
            let text = format!(
                "cluster = 'shop'\nnode = '{name}'\ndirectory = '{name}'\n{entry}\n\
                 [listen]\nquic = '{quic}'\nhttp = '{http}'\napp = '{app}'\n\
                 [tls]\nauthority = '{name}-tls/ca.pem'\n\
                 certificate = '{name}-tls/{name}.pem'\nkey = '{name}-tls/{name}-key.pem'\n"
            );
            fs::write(root.path().join(format!("{name}.toml")), text).unwrap();
            addresses[name] = json!({ "http": http, "app": app });
        }
        Self { shards: Some(SHARDS), root, addresses, _ports: ports }
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    /// The names in a folder, sorted.
    pub fn names(&self, folder: &str) -> Vec<String> {
        let entries = fs::read_dir(self.path(folder)).into_iter().flatten();
        let mut names: Vec<_> = entries.map(|it| it.unwrap().file_name().into_string().unwrap()).collect();
        names.sort();
        names
    }

    /// The names in the folder, without directories that have only the mark of a failed restore.
    pub fn written(&self) -> Vec<String> {
        let is_only_marked = |name: &str| {
            self.names(name) == ["restoring"] && self.names(&format!("{name}/restoring")).is_empty()
        };
        self.names(".").into_iter().filter(|name| !is_only_marked(name)).collect()
    }

    /// Starts a node with these `--set` options, and waits until it is ready.
    pub fn start(&self, name: &str, set: &[&str]) -> Shop {
        let config = self.path(&format!("{name}.toml"));
        let set = set.iter().flat_map(|setting| ["--set", setting]);
        let mut shop = Shop::spawn(
            &["--config", config.to_str().unwrap()].into_iter().chain(set).collect::<Vec<_>>(),
            self.shards,
        );
        shop.nodes = vec![self.addresses[name].clone()];
        until("the node is ready", || shop.text("/readyz"));
        shop
    }

    /// Runs a command of the shop in the folder.
    pub fn run(&self, line: &str, input: impl Into<Stdio>) -> Output {
        let mut command = Command::new(env!("CARGO_BIN_EXE_shop"));
        command.args(line.split(' ')).current_dir(self.root.path()).stdin(input).output().unwrap()
    }

    /// The JSON that a successful command prints.
    pub fn json(&self, line: &str) -> Value {
        let output = self.run(&format!("{line} --json"), Stdio::null());
        assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
        serde_json::from_slice(&output.stdout).unwrap()
    }

    /// Expects one sentence with this cause, and no change in the folder.
    pub fn refuses(&self, line: &str, cause: &str) {
        let (before, output) = (self.written(), self.run(line, Stdio::null()));
        let said = String::from_utf8(output.stderr).unwrap();
        assert!(
            !output.status.success() && said.lines().count() == 1 && said.contains(cause),
            "{line}: {said}"
        );
        assert_eq!((self.written(), output.stdout), (before, Vec::new()), "{line}");
    }
}

impl Shop {
    /// The operator's addresses, for `--addr`.
    pub fn addresses(&self) -> String {
        self.nodes.iter().map(|node| node["http"].as_str().unwrap()).collect::<Vec<_>>().join(",")
    }

    /// The body that the first node's operator port gives with status 200.
    pub fn text(&self, path: &str) -> Option<String> {
        let answer = self.agent.get(format!("http://{}{path}", self.nodes[0]["http"].as_str()?)).call();
        answer.ok().filter(|answer| answer.status() == 200)?.body_mut().read_to_string().ok()
    }
}
