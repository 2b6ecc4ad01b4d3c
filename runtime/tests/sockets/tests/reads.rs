//! Live reads and followers that a socket forwards, and the rights that keep it open.

use serde_json::Value;
use synod::services::entities::Collection;
use synod_app::SimClient;
use synod_app::prelude::*;
use synod_app::sockets::{SimSocket, Socket, SocketResponse, Upgrade};
use tokio::time::{sleep, timeout};

use crate::harness::{SECOND, metric, open, run, settled};

const POSTS: Collection<u64, String> = Collection::new("posts");

#[derive(Clone, Copy, Default, PartialEq, Eq, Wire, Serialize, Deserialize)]
pub(crate) enum Mode {
    #[default]
    Open,
    /// Its posts give an `Err`.
    Closed,
    /// Reading its posts panics.
    Broken,
}

#[derive(Default, Serialize, Deserialize)]
struct Board {
    posts: u64,
    mode: Mode,
}

#[entity("board")]
impl Board {
    fn apply(&mut self, mode: Option<Mode>) {
        match mode {
            Some(mode) => self.mode = mode,
            None => self.posts += 1,
        }
    }

    pub(crate) fn post(board: &mut Live<Self>, bytes: usize) {
        board.persist(None);
        let number = board.posts;
        POSTS.put(board, number, "x".repeat(bytes));
    }

    pub(crate) fn enter(board: &mut Live<Self>, mode: Mode) {
        board.persist(Some(mode));
    }

    pub(crate) fn is_open(&self) -> bool {
        self.mode == Mode::Open
    }

    pub(crate) fn posts(board: &Live<Self>) -> Result<Vec<(u64, String)>, String> {
        match board.mode {
            Mode::Open => Ok(POSTS.range(..).page(board, 3).rows),
            Mode::Closed => Err("closed".to_owned()),
            Mode::Broken => panic!("on purpose"),
        }
    }
}

#[derive(Clone)]
struct Viewer {
    node: Node,
    socket: Socket,
}

#[actor("viewer")]
impl Viewer {
    /// Follows the last two posts of this board, or none.
    pub(crate) fn show(&self, id: u32) {
        if id == 0 {
            self.socket.stop_forwarding("posts");
        } else {
            self.socket.forward("posts", board(&self.node, id).posts().follow().tail(2));
        }
    }
}

fn board(node: &Node, id: u32) -> BoardRef {
    node.entities_of::<Board>().unwrap().get(id.to_string())
}

async fn view(node: Data<Node>, id: Path<u32>, upgrade: Upgrade) -> HttpResult<SocketResponse> {
    let viewer = Viewer { node: node.get_ref().clone(), socket: upgrade.socket() };
    viewer.show(id.into_inner());
    upgrade.accept(viewer, ViewerRef::show).await
}

/// The board 1, while the boards 8 and 9 are open.
async fn guarded(node: Data<Node>, upgrade: Upgrade) -> HttpResult<SocketResponse> {
    let viewer = Viewer { node: node.get_ref().clone(), socket: upgrade.socket() };
    for id in [8, 9] {
        viewer.socket.only_while(board(&node, id).is_open().live()).await?;
    }
    viewer.show(1);
    upgrade.accept(viewer, ViewerRef::show).await
}

/// Requires the board 8 more often than a socket has reads, and no longer the board 9. It also accepts a client without the right.
async fn lenient(node: Data<Node>, upgrade: Upgrade) -> HttpResult<SocketResponse> {
    let viewer = Viewer { node: node.get_ref().clone(), socket: upgrade.socket() };
    for id in [8; 101].into_iter().chain([9]) {
        if viewer.socket.only_while(board(&node, id).is_open().live()).await.is_err() {
            break;
        }
    }
    viewer.socket.stop_checking(board(&node, 9).is_open().live());
    viewer.show(1);
    upgrade.accept(viewer, ViewerRef::show).await
}

/// So many reads of whether the board 1 is open, and two that fail.
async fn many(node: Data<Node>, count: Path<u32>, upgrade: Upgrade) -> HttpResult<SocketResponse> {
    let socket = upgrade.socket();
    socket.forward("a \"", board(&node, 1).is_open().live());
    socket.forward("writes", board(&node, 1).post(0).live());
    for number in 0..count.into_inner() {
        socket.forward(&format!("r{number}"), board(&node, 1).is_open().live());
    }
    upgrade.accept(Viewer { node: node.get_ref().clone(), socket }, ViewerRef::show).await
}

fn app() -> App {
    let app = App::new("boards").shards(1).entity::<Board>();
    app.get("/view/{id}", view).get("/guarded", guarded).get("/lenient", lenient).get("/many/{count}", many)
}

async fn post(node: &Node, id: u32, count: usize, bytes: usize) {
    for _ in 0..count {
        board(node, id).post(bytes).deadline(30 * SECOND).await.unwrap();
    }
}

async fn next(socket: &mut SimSocket) -> Value {
    timeout(60 * SECOND, socket.receive::<Value>()).await.expect("no frame comes").unwrap()
}

/// The numbers of the posts up to `last`, and the cursor after them.
async fn posts_up_to(last: u64, socket: &mut SimSocket) -> (Vec<u64>, String) {
    let mut numbers = Vec::new();
    loop {
        let frame = next(socket).await;
        assert!(frame["read"] == "posts" && frame.get("error").is_none(), "{frame}");
        numbers.extend(frame["data"].as_array().into_iter().flatten().map(|row| row[0].as_u64().unwrap()));
        if numbers.last() == Some(&last) {
            return (numbers, frame["cursor"].as_str().unwrap().to_owned());
        }
    }
}

fn failure(frame: &Value) -> Value {
    json!([frame["status"], frame["cause"], frame["retry"]])
}

#[test]
#[ignore = "slow"]
fn a_client_that_reconnects_gets_each_row_once_whichever_node_fails() {
    const NAMES: [&str; 3] = ["n1", "n2", "n3"];
    run(1, &NAMES, app, async |cluster| {
        let mut first = open(&cluster, "n1", "/view/1").await;
        let mut cursor = next(&mut first).await["cursor"].as_str().unwrap().to_owned();
        drop(first);
        for (round, last) in [(0, 5), (1, 10), (2, 15)] {
            let (name, other) = (NAMES[round], NAMES[(round + 1) % 3]);
            let node = cluster.node(name).await;
            post(&node, 1, 4, 1).await;
            let mut socket = open(&cluster, name, &format!("/view/1?after.posts={cursor}")).await;
            cluster.kill(other);
            post(&node, 1, 1, 1).await;
            let (numbers, after) = posts_up_to(last, &mut socket).await;
            assert_eq!(numbers, Vec::from_iter(last - 4..=last));
            cursor = after;
            cluster.restart(other);
            cluster.node(other).await;
            sleep(5 * SECOND).await;
        }
    });
}

#[test]
fn a_cursor_counts_only_for_its_own_read_and_only_once() {
    run(1, &["n1"], app, async |cluster| {
        let node = cluster.node("n1").await;
        post(&node, 1, 3, 1).await;
        let (numbers, cursor) = posts_up_to(3, &mut open(&cluster, "n1", "/view/1").await).await;
        assert_eq!(numbers, [2, 3]);
        post(&node, 1, 3, 1).await;
        post(&node, 2, 9, 1).await;
        let plain = cursor.split_once('-').unwrap().0;
        for (given, first) in [(cursor.as_str(), 4), (plain, 4), ("start", 1), ("", 5)] {
            let mut socket = open(&cluster, "n1", &format!("/view/1?after.posts={given}")).await;
            assert_eq!(posts_up_to(6, &mut socket).await.0, Vec::from_iter(first..=6_u64), "{given}");
        }
        for (id, given) in [(2, cursor.as_str()), (1, "7"), (1, "r0%22")] {
            let mut socket = open(&cluster, "n1", &format!("/view/{id}?after.posts={given}")).await;
            assert_eq!(failure(&next(&mut socket).await), json!([400, "bad_cursor", false]), "{given}");
        }

        let mut socket = open(&cluster, "n1", &format!("/view/1?after.posts={cursor}")).await;
        posts_up_to(6, &mut socket).await;
        socket.send(&2);
        assert_eq!(next(&mut socket).await["stopped"], true);
        assert_eq!(posts_up_to(9, &mut socket).await.0, [8, 9]);
        post(&node, 1, 1, 1).await;
        socket.send(&0);
        assert_eq!(settled(&mut socket).await, [json!({ "read": "posts", "stopped": true })]);
        assert_eq!(metric(&node, "synod_live_readers"), 0);
    });
}

#[test]
fn cursors_in_the_first_message_resume_the_reads_that_wait_for_them() {
    const PATH: &str = "/view/1?after.*=message";
    run(1, &["n1"], app, async |cluster| {
        let node = cluster.node("n1").await;
        post(&node, 1, 3, 1).await;
        let (_, cursor) = posts_up_to(3, &mut open(&cluster, "n1", "/view/1").await).await;
        post(&node, 1, 3, 1).await;
        // It is larger than any later message may be.
        let padding = "0".repeat(100 << 10);
        let mut many: Vec<_> =
            (0..50).map(|number| json!([format!("other-{number}"), "0".repeat(2_000)])).collect();
        many.push(json!(["posts", cursor]));
        let held_kilobytes = || metric(&node, "synod_app_socket_queue_bytes") / 1_000;
        for (cursors, first, unused_kilobytes) in [(json!(many), 4, 105), (json!([]), 5, 0)] {
            let mut socket = open(&cluster, "n1", PATH).await;
            assert_eq!(settled(&mut socket).await, [json!({ "cursors": "awaited" })]);
            socket.send(&cursors);
            assert_eq!(posts_up_to(6, &mut socket).await.0, Vec::from_iter(first..=6_u64));
            assert_eq!(held_kilobytes(), unused_kilobytes);
            socket.send(&1);
            assert_eq!(next(&mut socket).await["stopped"], true);
            assert_eq!(posts_up_to(6, &mut socket).await.0, [5, 6], "a cursor counts once");
            socket.send(&padding);
            assert_eq!(socket.closed().await.code, 1009);
            drop(socket);
            cluster.sleep(5 * SECOND).await;
        }
        let too_many = json!(vec![["posts", "start"]; 101]);
        for wrong in [json!(1), too_many, json!([["posts", padding]]), json!([["no name", "start"]])] {
            let mut socket = open(&cluster, "n1", PATH).await;
            socket.send(&wrong);
            assert_eq!(socket.closed().await.code, 1007);
        }
    });
}

#[test]
fn a_follower_goes_on_after_a_failure_that_passes_and_ends_at_an_err() {
    run(1, &["n1"], app, async |cluster| {
        let node = cluster.node("n1").await;
        post(&node, 1, 1, 1).await;
        let mut socket = open(&cluster, "n1", "/view/1").await;
        posts_up_to(1, &mut socket).await;
        board(&node, 1).enter(Mode::Broken).await.unwrap();
        assert_eq!(failure(&next(&mut socket).await), json!([502, "panicked", true]));
        post(&node, 1, 4, 1).await;
        board(&node, 1).enter(Mode::Open).await.unwrap();
        while next(&mut socket).await != json!({ "read": "posts", "live": true }) {}
        assert_eq!(posts_up_to(5, &mut socket).await.0, [2, 3, 4, 5]);

        board(&node, 1).enter(Mode::Closed).await.unwrap();
        let end =
            json!({ "read": "posts", "status": 400, "cause": "refused", "error": "closed", "retry": false });
        assert_eq!(settled(&mut socket).await, [end]);
        assert_eq!(metric(&node, "synod_live_readers"), 0);
    });
}

#[test]
fn a_socket_has_a_hundred_reads_and_a_bad_one_ends_no_other() {
    run(1, &["n1"], app, async |cluster| {
        post(&cluster.node("n1").await, 1, 1, 1).await;
        let mut socket = open(&cluster, "n1", "/many/100").await;
        let frames = settled(&mut socket).await;
        let of = |name: &str| frames.iter().find(|frame| frame["read"] == name).unwrap().clone();
        assert_eq!(frames.len(), 102);
        assert_eq!(of("r98"), json!({ "read": "r98", "data": true }));
        assert_eq!(failure(&of("r99")), json!([400, "bad_value", false]));
        assert_eq!(failure(&of("a \"")), json!([400, "bad_value", false]));
        assert_eq!(failure(&of("writes")), json!([502, "not_read_only", false]));
        // The read that has failed has left its place.
        socket.send(&1);
        assert_eq!(posts_up_to(1, &mut socket).await.0, [1]);
    });
}

#[test]
#[ignore = "slow"]
fn a_slow_client_gets_more_rows_than_its_queue_holds() {
    run(1, &["n1"], app, async |cluster| {
        let node = cluster.node("n1").await;
        let mut socket = open(&cluster, "n1", "/view/1").await;
        next(&mut socket).await;
        socket.stall();
        post(&node, 1, 40, 50_000).await;
        sleep(2 * SECOND).await;
        socket.resume();
        assert_eq!(posts_up_to(40, &mut socket).await.0, Vec::from_iter(1..=40_u64));
    });
}

#[test]
#[ignore = "slow"]
fn followers_that_lag_catch_up_while_others_are_at_the_head_and_writes_go_on() {
    run(1, &["n1", "n2"], app, async |cluster| {
        let node = cluster.node("n1").await;
        post(&node, 1, 60, 1).await;
        let mut sockets = Vec::new();
        for number in 0..20 {
            let path = if number < 10 { "/view/1" } else { "/view/1?after.posts=start" };
            sockets.push(open(&cluster, ["n1", "n2"][number % 2], path).await);
            post(&node, 1, 1, 1).await;
        }
        for _ in 0..40 {
            post(&node, 1, 1, 1).await;
            sleep(SECOND / 25).await;
        }
        for socket in &mut sockets {
            let frames = socket.received();
            let rows = frames.iter().filter_map(|frame| frame["data"].as_array()).flatten();
            let numbers = Vec::from_iter(rows.map(|row| row[0].as_u64().unwrap()));
            assert!(numbers.last() >= Some(&118), "{numbers:?}");
            assert!(numbers.windows(2).all(|pair| pair[1] == pair[0] + 1), "{numbers:?}");
        }
    });
}

#[test]
fn a_socket_closes_with_any_of_its_rights_and_the_next_is_refused() {
    run(1, &["n1"], app, async |cluster| {
        let node = cluster.node("n1").await;
        post(&node, 1, 1, 1).await;
        for id in [8, 9] {
            let mut socket = open(&cluster, "n1", "/guarded").await;
            posts_up_to(1, &mut socket).await;
            board(&node, id).enter(Mode::Closed).await.unwrap();
            assert_eq!(timeout(SECOND, socket.closed()).await.unwrap().code, 4403);
            assert_eq!(SimClient::of(&node).socket("/guarded").await.unwrap_err().code, 403);
            board(&node, id).enter(Mode::Open).await.unwrap();
        }
        sleep(SECOND).await;
        assert_eq!(metric(&node, "synod_live_readers"), 0);
    });
}

#[test]
fn a_repeated_right_counts_once_and_one_that_is_undone_not_at_all() {
    run(1, &["n1"], app, async |cluster| {
        let node = cluster.node("n1").await;
        post(&node, 1, 1, 1).await;
        let mut socket = open(&cluster, "n1", "/lenient").await;
        board(&node, 9).enter(Mode::Closed).await.unwrap();
        sleep(SECOND).await;
        post(&node, 1, 1, 1).await;
        assert_eq!(posts_up_to(2, &mut socket).await.0, [1, 2]);
        sleep(SECOND).await;
        assert_eq!(metric(&node, "synod_live_readers"), 2);
        board(&node, 8).enter(Mode::Closed).await.unwrap();
        assert_eq!(timeout(SECOND, socket.closed()).await.unwrap().code, 4403);
        let mut refused = open(&cluster, "n1", "/lenient").await;
        assert_eq!(refused.receive::<Value>().await.unwrap_err().code, 4403);
    });
}

#[test]
#[ignore = "slow"]
fn a_node_that_is_cut_off_says_so_and_then_sends_its_clients_elsewhere() {
    run(1, &["n1", "n2"], app, async |cluster| {
        post(&cluster.node("n1").await, 1, 1, 1).await;
        let mut socket = open(&cluster, "n1", "/view/1").await;
        let mut with_right = open(&cluster, "n1", "/guarded").await;
        posts_up_to(1, &mut socket).await;
        sleep(SECOND).await;
        cluster.partition(&["n1"]);
        assert_eq!(next(&mut socket).await, json!({ "read": "posts", "live": false }));
        assert_eq!(timeout(5 * SECOND, with_right.closed()).await.unwrap().code, 1013);
        cluster.heal();
        assert_eq!(next(&mut socket).await, json!({ "read": "posts", "live": true }));
        cluster.partition(&["n1"]);
        assert_eq!(timeout(60 * SECOND, socket.closed()).await.unwrap().code, 1013);
    });
}
