//! The five guarantees of sockets, under a kill, an orderly stop, a broken link, a stalled client and a deploy with a changed type.
//!
//! Clients post, follow the posts, and reconnect to any node. Each node publishes numbers. The seed chooses the order of the faults.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::join_all;
use parking_lot::Mutex;
use serde_json::Value;
use synod::node::Service;
use synod::protocols::prng::Prng;
use synod::protocols::sim::FaultKind;
use synod::services::entities::{Collection, RowPage};
use synod::sim::{Boot, SimCluster, for_each_seed};
use synod_app::SimClient;
use synod_app::prelude::*;
use synod_app::sockets::{Channel, SimSocket, Socket, SocketConfig, SocketResponse, Upgrade};
use tokio::time::sleep;

use crate::channels::PresenceView;
use crate::harness::{SECOND, metric};

const NAMES: [&str; 3] = ["a", "b", "c"];
const CLIENTS: u64 = 6;
const TICK: Duration = Duration::from_millis(100);
/// Presence is right so long after a link has broken or was mended.
const SETTLED: Duration = Duration::from_secs(5);
const POSTS: Collection<u64, u64> = Collection::new("posts");

// The program, in two versions.

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Wall {
    length: u64,
}

#[entity("wall", strict)]
impl Wall {
    fn apply(&mut self, length: u64) {
        self.length = length;
    }

    pub(crate) fn post(wall: &mut Live<Self>, post: u64) {
        let key = wall.length;
        wall.persist(key + 1);
        POSTS.put(wall, key, post);
    }

    pub(crate) fn posts(wall: &Live<Self>) -> RowPage<u64, u64> {
        POSTS.range(..).page(wall, 20)
    }

    pub(crate) fn count(&self) -> u64 {
        self.length
    }
}

#[derive(Serialize)]
enum OldNews {
    Tick(usize, u64),
}

#[derive(Serialize)]
enum NewNews {
    Tock { node: usize, number: u64 },
}

#[derive(Clone)]
pub(crate) struct Poster {
    wall: WallRef,
    socket: Socket,
    _alive: Arc<()>,
}

#[actor("poster")]
impl Poster {
    pub(crate) async fn receive(&mut self, post: u64) {
        self.socket.send(&json!({ "began": post }));
        let is_stored = self.wall.post(post).await.is_ok();
        self.socket.send(&json!({ "ended": post, "is_stored": is_stored }));
    }
}

/// One start of the program.
struct Deployed {
    is_new: bool,
    actors: Mutex<Vec<Weak<()>>>,
}

impl Service for Deployed {}

async fn enter(node: Data<Node>, user: Path<String>, upgrade: Upgrade) -> HttpResult<SocketResponse> {
    let (deployed, socket) = (node.service::<Deployed>().unwrap(), upgrade.socket());
    let wall = node.entities_of::<Wall>()?.get("wall");
    if deployed.is_new {
        socket.join(&Channel::<NewNews>::open(&node, "news")?).await?;
    } else {
        socket.join(&Channel::<OldNews>::open(&node, "news")?).await?;
    }
    socket.appear(&Channel::<()>::open(&node, "news")?, user.as_str(), &deployed.presence_value())?;
    socket.forward("posts", wall.posts().follow());
    let alive = Arc::new(());
    deployed.actors.lock().push(Arc::downgrade(&alive));
    upgrade.accept(Poster { wall, socket, _alive: alive }, PosterRef::receive).await
}

impl Deployed {
    fn presence_value(&self) -> Value {
        if self.is_new { json!({ "status": "online" }) } else { json!("online") }
    }
}

async fn start(boot: Boot, is_new: bool) -> Result<Node, Box<dyn std::error::Error>> {
    let app = App::new("sweep").entity::<Wall>().shards(2).get("/enter/{user}", enter).routes(|routes| {
        routes.app_data(SocketConfig::default().queue_bytes_max(32 << 10));
    });
    let node = app.start_simulated(boot, "").await?;
    node.add_service(Arc::new(Deployed { is_new, actors: Mutex::default() }));
    Ok(node)
}

// The clients, which check what they get.

struct World {
    cluster: SimCluster,
    upgraded: Rc<RefCell<BTreeSet<String>>>,
    running: RefCell<BTreeMap<usize, Rc<Process>>>,
    clients: Vec<RefCell<Client>>,
    /// How many numbers each node has published, in all its starts.
    published: Cell<[u64; 3]>,
    stored_posts: RefCell<BTreeSet<u64>>,
    /// Whether clients post and nodes publish.
    is_busy: Cell<bool>,
    /// Whether all links are stable, so that nothing may be missed.
    is_calm: Cell<bool>,
    seen: RefCell<BTreeSet<String>>,
    rng: RefCell<Prng>,
}

struct Process {
    index: usize,
    node: Node,
    deployed: Arc<Deployed>,
    /// The code with which its sockets have to end.
    close_code: Cell<Option<u16>>,
}

#[derive(Default)]
struct Client {
    connection: Option<Connection>,
    cursor: String,
    rows: Vec<u64>,
}

struct Connection {
    socket: SimSocket,
    process: Rc<Process>,
    user: String,
    presence: PresenceView,
    /// For each node, the number after the last one that came.
    next: [u64; 3],
    /// For each node, the numbers below this one were published before the join or before a `missed`.
    excused: [u64; 3],
    sent_posts: Vec<u64>,
    /// How many beginnings and ends of handling the actor has reported.
    reports: usize,
    was_stalled: bool,
}

impl World {
    async fn run_client(&self, id: u64) {
        let client = &self.clients[id as usize];
        for tick in 0..u64::MAX {
            sleep(TICK).await;
            let unique = tick * CLIENTS + id;
            if client.borrow().connection.is_none() {
                let cursor = client.borrow().cursor.clone();
                let connection = self.connect(format!("user-{unique}"), &cursor).await;
                client.borrow_mut().connection = connection;
            }
            self.take_frames(&mut client.borrow_mut());
            if let Some(connection) = &mut client.borrow_mut().connection
                && self.is_busy.get()
                && self.rng.borrow_mut().chance(0.1)
            {
                connection.socket.send(&unique);
                connection.sent_posts.push(unique);
            }
        }
    }

    /// Each connection has a user of its own, so that a later one hides no ghost.
    async fn connect(&self, user: String, cursor: &str) -> Option<Connection> {
        let index = self.below(3);
        let process = self.running.borrow().get(&index)?.clone();
        let path = format!("/enter/{user}?after.posts={cursor}");
        let opened = SimClient::of(&process.node).socket(&path).await;
        assert!(opened.is_ok() || process.close_code.get().is_some(), "{opened:?}");
        Some(Connection {
            socket: opened.ok()?,
            process,
            user,
            presence: PresenceView::default(),
            next: [0; 3],
            excused: self.published.get(),
            sent_posts: Vec::new(),
            reports: 0,
            was_stalled: false,
        })
    }

    fn take_frames(&self, client: &mut Client) {
        while let Some(connection) = &mut client.connection {
            let Some(next) = connection.socket.receive::<Value>().now_or_never() else { return };
            match next {
                Ok(frame) if frame["read"].is_string() => client.check_rows(&frame),
                Ok(frame) if frame["channel"].is_string() => self.check_channel(connection, &frame),
                Ok(frame) => self.check_handling(connection, &frame),
                Err(end) => {
                    let expected =
                        if connection.was_stalled { Some(1013) } else { connection.process.close_code.get() };
                    assert_eq!(Some(end.code), expected, "{}: {end}", connection.user);
                    self.note(&format!("closed with {}", end.code));
                    client.connection = None;
                }
            }
        }
    }

    /// The actor gets a client's messages one at a time, in order and at most once.
    fn check_handling(&self, connection: &mut Connection, frame: &Value) {
        let post = connection.sent_posts[connection.reports / 2];
        assert_eq!(frame[["began", "ended"][connection.reports % 2]], post, "{frame}");
        connection.reports += 1;
        if frame["is_stored"] == true {
            self.stored_posts.borrow_mut().insert(post);
        }
    }

    /// Each publication comes once and in order, or a `missed` comes after it and before the next.
    fn check_channel(&self, connection: &mut Connection, frame: &Value) {
        connection.presence.apply(frame);
        if frame["missed"] == true {
            assert!(!self.is_calm.get(), "{}: `missed` without a cause", connection.user);
            connection.excused = self.published.get();
            self.note("missed");
        }
        let (tick, tock) = (&frame["data"]["Tick"], &frame["data"]["Tock"]);
        if tock.is_object() && !connection.process.deployed.is_new {
            self.note("the new type at an old node");
        }
        let (node, number) =
            if tock.is_object() { (&tock["node"], &tock["number"]) } else { (&tick[0], &tick[1]) };
        let (Some(node), Some(number)) = (node.as_u64().map(|it| it as usize), number.as_u64()) else {
            return;
        };
        let (next, excused) = (connection.next[node], connection.excused[node]);
        assert!(
            (next..=next.max(excused)).contains(&number),
            "{}: {frame} in place of {next}",
            connection.user
        );
        connection.next[node] = number + 1;
    }

    /// Each client sees the clients of the nodes that its own is connected to, and no others.
    fn check_presence(&self, broken_link: &[usize]) {
        self.clients.iter().for_each(|client| self.take_frames(&mut client.borrow_mut()));
        let clients: Vec<_> = self.clients.iter().map(RefCell::borrow).collect();
        let connections: Vec<_> =
            clients.iter().map(|it| it.connection.as_ref().expect("it is back")).collect();
        for own in &connections {
            let mut expected = BTreeMap::new();
            for other in &connections {
                let ends = [own.process.index, other.process.index];
                if ends[0] == ends[1] || !ends.iter().all(|end| broken_link.contains(end)) {
                    expected.insert(other.user.clone(), other.process.deployed.presence_value());
                }
            }
            assert_eq!(own.presence.0, expected, "{} at {}", own.user, NAMES[own.process.index]);
        }
    }

    async fn run_publishers(&self) {
        loop {
            sleep(TICK).await;
            let mut published = self.published.get();
            for (&index, process) in self.running.borrow().iter().filter(|_| self.is_busy.get()) {
                let (node, number) = (&process.node, published[index]);
                let sent = if process.deployed.is_new {
                    Channel::<NewNews>::open(node, "news")
                        .unwrap()
                        .publish(&NewNews::Tock { node: index, number })
                } else {
                    Channel::<OldNews>::open(node, "news").unwrap().publish(&OldNews::Tick(index, number))
                };
                sent.unwrap();
                published[index] += 1;
            }
            self.published.set(published);
        }
    }

    fn below(&self, bound: usize) -> usize {
        self.rng.borrow_mut().below(bound as u64) as usize
    }

    fn note(&self, event: &str) {
        self.seen.borrow_mut().insert(event.to_owned());
    }
}

impl Client {
    /// A follower gets each row once and in order, also across connections.
    fn check_rows(&mut self, frame: &Value) {
        assert_ne!(frame["retry"], false, "{frame}");
        let Some(rows) = frame["data"]["rows"].as_array() else { return };
        for row in rows {
            assert_eq!(row[0], self.rows.len(), "{frame}");
            self.rows.push(row[1].as_u64().unwrap());
        }
        if !rows.is_empty() {
            self.cursor = frame["cursor"].as_str().expect("rows move the cursor").to_owned();
        }
    }
}

// The faults.

#[derive(Clone, Copy)]
enum Fault {
    Kill,
    Stop,
    BrokenLink,
    Stall,
    Deploy,
}

impl World {
    async fn run_faults(&self) {
        let mut faults = vec![Fault::Kill, Fault::Stop, Fault::BrokenLink, Fault::Stall, Fault::Deploy];
        while !faults.is_empty() {
            self.settle().await;
            let client = &self.clients[self.below(self.clients.len())];
            let index = client.borrow().connection.as_ref().expect("it is back").process.index;
            match faults.swap_remove(self.below(faults.len())) {
                Fault::Kill => self.kill(index).await,
                Fault::Stop => self.stop_and_start(index).await,
                Fault::BrokenLink => self.break_link([index, (index + 1 + self.below(2)) % 3]).await,
                Fault::Stall => stall(client).await,
                Fault::Deploy => self.deploy(index).await,
            }
        }
        self.settle().await;
        sleep(2 * SECOND).await;
        self.is_busy.set(false);
        sleep(2 * SETTLED).await;
    }

    async fn settle(&self) {
        sleep(SETTLED).await;
        self.check_presence(&[]);
        self.is_calm.set(true);
        sleep(self.below(1_000) as u32 * Duration::from_millis(1)).await;
    }

    async fn kill(&self, index: usize) {
        self.retire(index, 1006);
        self.cluster.kill(NAMES[index]);
        sleep(SETTLED).await;
        self.check_presence(&[]);
        self.cluster.restart(NAMES[index]);
        self.admit(index).await;
    }

    async fn stop_and_start(&self, index: usize) {
        self.retire(index, 1012).shutdown(5 * SECOND).await;
        self.cluster.restart(NAMES[index]);
        self.admit(index).await;
    }

    async fn deploy(&self, first: usize) {
        for index in (first..first + 3).map(|it| it % 3) {
            self.upgraded.borrow_mut().insert(NAMES[index].to_owned());
            self.stop_and_start(index).await;
            sleep(SETTLED).await;
        }
    }

    async fn break_link(&self, ends: [usize; 2]) {
        self.is_calm.set(false);
        let simulation = self.cluster.simulation();
        let [one, other] = ends.map(|end| &simulation.names()[end]);
        simulation.cut_path(one, other);
        simulation.cut_path(other, one);
        sleep(SETTLED).await;
        self.check_presence(&ends);
        self.cluster.heal();
    }

    fn retire(&self, index: usize, close_code: u16) -> Node {
        self.is_calm.set(false);
        let process = self.running.borrow_mut().remove(&index).expect("it runs");
        process.close_code.set(Some(close_code));
        process.node.clone()
    }

    async fn admit(&self, index: usize) {
        let node = self.cluster.node(NAMES[index]).await;
        let deployed = node.service::<Deployed>().unwrap();
        self.running
            .borrow_mut()
            .insert(index, Rc::new(Process { index, node, deployed, close_code: Cell::new(None) }));
    }

    /// All clients have all numbers and all rows, and each post is stored at most once.
    async fn check_complete(&self) {
        let wall = self.cluster.any_node().await.entities_of::<Wall>().unwrap().get("wall");
        let length = wall.count().await.unwrap() as usize;
        let stored = self.stored_posts.borrow();
        assert!(stored.len() > 100, "only {} posts were stored", stored.len());
        for client in &self.clients {
            let Client { connection, rows, .. } = &*client.borrow();
            assert_eq!(connection.as_ref().expect("it is back").next, self.published.get());
            let posts: BTreeSet<u64> = rows.iter().copied().collect();
            assert_eq!((rows.len(), posts.len()), (length, length));
            assert!(posts.is_superset(&stored));
        }
    }

    /// Actors, subscriptions and queues end with their sockets.
    async fn check_no_leak(&self) {
        for (id, client) in self.clients.iter().enumerate() {
            let connection = client.borrow_mut().connection.take().expect("it is back");
            if id % 2 == 0 {
                assert_eq!(connection.socket.close().await.code, 1000);
            }
        }
        sleep(SETTLED).await;
        for process in self.running.borrow().values() {
            assert!(process.deployed.actors.lock().iter().all(|actor| actor.strong_count() == 0));
            for series in ["synod_app_sockets", "synod_app_socket_queue_bytes", "synod_topics"] {
                assert_eq!(metric(&process.node, series), 0, "{series}");
            }
        }
    }
}

/// The links stay calm, so the other clients may miss nothing meanwhile.
async fn stall(client: &RefCell<Client>) {
    if let Some(connection) = &mut client.borrow_mut().connection {
        connection.socket.stall();
        connection.was_stalled = true;
    }
    sleep(12 * SECOND).await;
    client.borrow().connection.as_ref().expect("it has read no close frame").socket.resume();
}

fn run_seed(seed: u64) {
    let upgraded = Rc::<RefCell<BTreeSet<String>>>::default();
    let versions = upgraded.clone();
    let start_node = move |boot: Boot| {
        let is_new = versions.borrow().contains(boot.name());
        start(boot, is_new)
    };
    SimCluster::run(seed, &NAMES, start_node, async move |cluster: SimCluster| {
        cluster.simulation().limit(3_600 * SECOND);
        let world = World {
            cluster,
            upgraded,
            running: RefCell::default(),
            clients: (0..CLIENTS).map(|_| RefCell::default()).collect(),
            published: Cell::default(),
            stored_posts: RefCell::default(),
            is_busy: Cell::new(true),
            is_calm: Cell::new(false),
            seen: RefCell::default(),
            rng: RefCell::new(Prng::fork(seed, 0x50C)),
        };
        for index in 0..NAMES.len() {
            world.admit(index).await;
        }
        tokio::select! {
            biased;
            () = world.run_faults() => {}
            () = world.run_publishers() => {}
            _ = join_all((0..CLIENTS).map(|id| world.run_client(id))) => {}
        }
        world.check_complete().await;
        world.check_no_leak().await;
        let seen = world.seen.take();
        let expected = [
            "closed with 1006",
            "closed with 1012",
            "closed with 1013",
            "missed",
            "the new type at an old node",
        ];
        assert!(seen.iter().eq(expected), "{seen:?}");
        let faults = world.cluster.simulation().faults();
        assert!(
            faults.count(FaultKind::Crash).injected > 0 && faults.count(FaultKind::OneWayCut).injected > 0
        );
    });
}

#[test]
#[ignore = "slow"]
fn each_guarantee_holds_under_faults_and_a_deploy() {
    for_each_seed(0..2, run_seed);
}
