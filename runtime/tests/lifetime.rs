//! Whole nodes on the operating system's clock, network and disk: what they show, and that nothing of one is left when it has gone.

use std::fs::{self, File};
use std::net::{SocketAddr, UdpSocket};
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use synod::internal::storage::{BackupReader, OpenError};
use synod::node::{
    LinkThread, Node, NodeBuilder, NodeConfig, NodeOperations, RestingFault, Restored, StartError,
    StoppedNode,
};
use synod::services::kv::{Call, Consistency, Expect, Put};
use synod::transport::{Authority, Identity, PeerName, Role, Validity};
use tokio::time::{Instant, sleep};

use crate::counter::Counter;

pub(crate) const TIMEOUT: Duration = Duration::from_secs(20);
pub(crate) const GRACE: Duration = Duration::from_secs(1);

#[expect(clippy::disallowed_methods, reason = "the test is the caller that has the system")]
pub(crate) fn run(test: impl Future<Output = ()>) {
    actix_rt::System::new().block_on(test.boxed_local());
}

pub(crate) fn authority() -> Authority {
    Authority::create("test", Validity::days(1)).expect("an authority")
}

fn identity(authority: &Authority, name: &str, role: Role) -> Identity {
    let peer = PeerName::new(name).expect("a name");
    let credential = authority.issue(&peer, role, Validity::days(1)).expect("a credential");
    Identity::from_credential(&credential).expect("an identity")
}

pub(crate) fn builder(authority: &Authority, name: &str) -> NodeBuilder {
    let identity = identity(authority, name, Role::Member);
    Node::builder("test", name).tls(identity).bind(SocketAddr::from(([127, 0, 0, 1], 0)))
}

/// Starts a node on a directory that its predecessor is about to leave.
async fn start_after(authority: &Authority, directory: &Path) -> Node {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match builder(authority, "a").directory(directory).start().await {
            Ok(node) => return node,
            Err(StartError::Store { source: OpenError::Locked(_), .. }) if Instant::now() < deadline => {
                sleep(Duration::from_millis(10)).await;
            }
            Err(error) => panic!("{error}"),
        }
    }
}

#[test]
fn a_node_that_has_gone_leaves_its_directory_to_the_next_of_its_process() {
    run(async {
        let (authority, directory) = (authority(), tempfile::tempdir().expect("a directory"));
        let node = start_after(&authority, directory.path()).await;
        let kv = node.kv("kv", ["a"]).await.expect("a map");
        let put = Put { key: "k".into(), value: Bytes::from_static(b"v"), lease: None, expect: Expect::Any };
        kv.put(put, Call::default()).await.expect("written");
        node.shutdown(GRACE).await;
        drop((kv, node));

        let node = start_after(&authority, directory.path()).await;
        let kv = node.kv("kv", ["a"]).await.expect("a map");
        let read = kv.get("k", Consistency::Linearizable).await.expect("read");
        assert_eq!(read.value.expect("there").value, Bytes::from_static(b"v"));
        node.shutdown(GRACE).await;
    });
}

#[test]
fn an_empty_path_is_no_directory() {
    run(async {
        let refused = builder(&authority(), "a").directory("").start().await.err().expect("no place");
        assert!(refused.to_string().contains("its path is empty"), "{refused}");
    });
}

/// The configuration of the node `a`, which keeps its data in `directory`.
fn config(root: &Path, directory: &str) -> NodeConfig {
    let text = format!(
        r#"cluster = "test"
        node = "a"
        directory = "{directory}"
        [listen]
        quic = "127.0.0.1:0"
        [tls]
        authority = "ca.pem"
        certificate = "a.pem"
        key = "a.key""#
    );
    NodeConfig::parse(&text, "node.toml", root, &[]).expect("a configuration")
}

/// A backup of a sum of seven, which a node has left behind.
async fn backed_up(authority: &Authority, root: &Path) -> PathBuf {
    let node = start_after(authority, &root.join("old")).await;
    let sum = node.replicated("sum", ["a"], Counter::default()).await.expect("a service");
    assert_eq!(sum.execute(&7, TIMEOUT).await, Ok(7));
    node.shutdown(GRACE).await;
    drop((sum, node));
    let file = root.join("sum.backup");
    let deadline = Instant::now() + TIMEOUT;
    let taken = loop {
        match config(root, "old").back_up("sum", Counter::default(), &file).await {
            Err(RestingFault::Open { source: OpenError::Locked(_), .. }) if Instant::now() < deadline => {
                sleep(Duration::from_millis(10)).await;
            }
            taken => break taken.expect("a backup"),
        }
    };
    assert_eq!((taken.header.service.as_str(), taken.may_lack_the_end), ("sum", false));
    file
}

async fn restored(config: &NodeConfig, file: &Path) -> Result<Restored, RestingFault> {
    let backup = BackupReader::open(File::open(file).expect("it is there"), file).expect("a backup");
    config.restore("sum", backup).await
}

/// Starts a node on what was restored, and looks whether it goes on from there.
async fn goes_on(authority: &Authority, directory: &Path) {
    let node = start_after(authority, directory).await;
    let sum = node.replicated("sum", ["a"], Counter::default()).await.expect("a service");
    assert_eq!(sum.execute(&1, TIMEOUT).await, Ok(8));
    node.shutdown(GRACE).await;
}

/// As an application does it whose state machine is not the map: the directory of a node that has stopped, and that of a new cluster's.
#[test]
fn a_service_of_an_applications_own_is_backed_up_and_restored() {
    run(async {
        let (authority, root) = (authority(), tempfile::tempdir().expect("a directory"));
        let file = backed_up(&authority, root.path()).await;
        let new = restored(&config(root.path(), "new"), &file).await.expect("a directory");
        new.keep().expect("in its place");
        goes_on(&authority, &root.path().join("new")).await;
    });
}

/// What is in a directory but the files that claim and probe it.
fn names(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).expect("it is there").map(|entry| entry.expect("an entry"));
    let mut names: Vec<_> = entries.map(|entry| entry.file_name().into_string().expect("text")).collect();
    names.retain(|name| name != "LOCK" && name != "probe");
    names.sort();
    names
}

#[test]
fn a_restore_fills_a_new_volume_after_however_many_attempts_and_no_directory_with_data() {
    run(async {
        let (authority, root) = (authority(), tempfile::tempdir().expect("a directory"));
        let file = backed_up(&authority, root.path()).await;
        let (volume, config) = (root.path().join("volume"), config(root.path(), "volume"));
        fs::create_dir_all(volume.join("lost+found")).expect("a volume");
        // Killed at once, in the middle, and while it put the state in place.
        for left in [&[][..], &["restoring/log", "restoring/snapshots"], &["restoring/log", "snapshots"]] {
            for path in left {
                fs::create_dir_all(volume.join(path)).expect("it is left");
                fs::write(volume.join(path).join("half"), "of something").expect("it is left");
            }
            if !left.is_empty() {
                let refused =
                    builder(&authority, "a").directory(&volume).start().await.err().expect("it is half");
                assert!(refused.to_string().contains("run `synod restore` again"), "{refused}");
            }
            config.begin_restore().expect("there is room");
            let given_up = restored(&config, &file).await.expect("a directory");
            assert_eq!(names(&volume), ["lost+found", "restoring"]);
            drop(given_up);
            assert_eq!(names(&volume.join("restoring")), [""; 0]);
        }
        restored(&config, &file).await.expect("a directory").keep().expect("in its place");
        assert_eq!(names(&volume), ["log", "lost+found", "snapshots"]);
        goes_on(&authority, &volume).await;

        let notes = root.path().join("notes");
        fs::create_dir_all(notes.join("restoring")).expect("a directory");
        fs::write(notes.join("a.txt"), "mine").expect("a file");
        for directory in ["volume", "notes", "old"] {
            let before = names(&root.path().join(directory));
            let config = self::config(root.path(), directory);
            assert!(matches!(config.begin_restore(), Err(RestingFault::Occupied { .. })));
            assert!(matches!(restored(&config, &file).await, Err(RestingFault::Occupied { .. })));
            assert_eq!(names(&root.path().join(directory)), before);
        }
    });
}

#[test]
fn no_node_starts_where_a_restore_into_an_absent_directory_has_failed_or_was_killed() {
    run(async {
        let (authority, root) = (authority(), tempfile::tempdir().expect("a directory"));
        let (file, config) = (backed_up(&authority, root.path()).await, config(root.path(), "data"));
        let [data, saved] = ["data", "saved"].map(|name| root.path().join(name));
        let is_refused = async || {
            let refused = builder(&authority, "a").directory(&data).start().await.err().expect("it is half");
            assert!(refused.to_string().contains("run `synod restore` again"), "{refused}");
        };
        config.begin_restore().expect("there is room");
        is_refused().await;
        drop(restored(&config, &file).await.expect("a directory"));
        is_refused().await;

        // A process that is killed cleans nothing up.
        let killed = restored(&config, &file).await.expect("a directory");
        fs::rename(&data, &saved).expect("the restore has made it");
        drop(killed);
        fs::rename(&saved, &data).expect("it is back");
        is_refused().await;
        restored(&config, &file).await.expect("a directory").keep().expect("in its place");
        goes_on(&authority, &data).await;
    });
}

#[test]
fn the_metrics_show_whom_the_network_refused() {
    run(async {
        let node = builder(&authority(), "a").start().await.expect("a node");
        let refusals = |kind: &str| {
            let text = node.metrics().render();
            let name = format!("synod_link_refusals_total{{kind=\"{kind}\"}} ");
            let line = text.lines().find_map(|line| line.strip_prefix(&name).map(str::to_owned));
            line.unwrap_or_else(|| panic!("no {name} in {text}")).parse::<u64>().expect("a number")
        };
        assert_eq!((refusals("expired"), refusals("wrong_authority")), (0, 0));

        let endpoint = node.system().transport().local_address().to_string();
        let stranger = builder(&authority(), "b").join([endpoint]).start().await.expect("a stranger");
        let deadline = Instant::now() + TIMEOUT;
        while refusals("wrong_authority") == 0 && refusals("refused_by_peer") == 0 {
            assert!(Instant::now() < deadline, "{}", node.metrics().render());
            sleep(Duration::from_millis(10)).await;
        }
        stranger.shutdown(GRACE).await;
        node.shutdown(GRACE).await;
    });
}

#[test]
fn links_work_on_whatever_thread_and_leave_their_address_free() {
    run(async {
        let authority = authority();
        for links in [LinkThread::Shared, LinkThread::Own, LinkThread::WithProtocols, LinkThread::Callers] {
            let directory = tempfile::tempdir().expect("a directory");
            let node = builder(&authority, "a").link_thread(links).directory(directory.path());
            let node = node.open_to_clients("kv").start().await.expect("a node");
            let _served = node.kv("kv", ["a"]).await.expect("a map");
            let address = node.system().transport().local_address();

            let client = Node::client("test", "c").tls(identity(&authority, "c", Role::Client));
            let client = client.link_thread(links).peer("a", address.to_string()).expect("a name");
            let client = client.start().await.expect("a client");
            let kv = client.remote_kv("kv", ["a"]).expect("a map");
            let (key, value) = (format!("{links:?}"), Bytes::from_static(b"v"));
            let put = Put { key: key.clone(), value: value.clone(), lease: None, expect: Expect::Absent };
            kv.put(put, Call::default()).await.expect("written");
            let read = kv.get(&key, Consistency::Linearizable).await.expect("read");
            assert_eq!(read.value.expect("there").value, value, "{links:?}");

            client.shutdown(GRACE).await;
            node.shutdown(GRACE).await;
            UdpSocket::bind(address).unwrap_or_else(|error| panic!("{links:?}: {address}: {error}"));
        }
    });
}
