//! Channels and presence across nodes.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use serde_json::Value;
use synod_app::SimClient;
use synod_app::prelude::*;
use synod_app::sockets::{Channel, ChannelError, SimSocket, Socket, SocketResponse, Upgrade};
use tokio::time::sleep;

use crate::harness::{SECOND, metric, open, run, settled};

/// A user that joins the room, and does not appear in it.
const UNSEEN: &str = "/enter/unseen";

/// The presence as a client keeps it.
#[derive(Default)]
pub(crate) struct PresenceView(pub(crate) BTreeMap<String, Value>);

impl PresenceView {
    /// Ignores frames of other kinds.
    pub(crate) fn apply(&mut self, frame: &Value) {
        let Some(present) = frame["present"].as_object() else { return };
        match frame["left"].as_array() {
            Some(left) => {
                for user in left {
                    assert!(self.0.remove(user.as_str().unwrap()).is_some(), "{user} was not present");
                }
            }
            None => self.0.clear(),
        }
        self.0.extend(present.clone());
    }

    fn users_after(&mut self, frames: &[Value]) -> Vec<&str> {
        frames.iter().for_each(|frame| self.apply(frame));
        self.0.keys().map(String::as_str).collect()
    }
}

#[derive(Wire, Serialize, Deserialize)]
pub(crate) enum Order {
    Join { channel: String },
    Leave,
    Appear { user: String, value: String },
}

#[derive(Clone)]
pub(crate) struct Guest {
    node: Node,
    socket: Socket,
}

#[actor("guest")]
impl Guest {
    pub(crate) async fn receive(&mut self, order: Order) {
        let done = match order {
            Order::Join { channel } => {
                self.socket.join(&Channel::<Value>::open(&self.node, &channel).unwrap()).await
            }
            Order::Appear { user, value } => self.socket.appear(&room(&self.node), &user, &value),
            Order::Leave => {
                self.socket.leave(&room(&self.node));
                Ok(())
            }
        };
        if let Err(error) = done {
            self.socket.send(&format!("{error:?}"));
        }
    }
}

async fn enter(node: Data<Node>, user: Path<String>, upgrade: Upgrade) -> HttpResult<SocketResponse> {
    let (node, socket) = (node.get_ref().clone(), upgrade.socket());
    socket.join(&room(&node)).await?;
    if user.as_str() != "unseen" {
        socket.appear(&room(&node), user.as_str(), "online")?;
    }
    upgrade.accept(Guest { node, socket }, GuestRef::receive).await
}

fn app() -> App {
    App::new("channels").get("/enter/{user}", enter)
}

fn room(node: &Node) -> Channel<Value> {
    Channel::open(node, "the \"room\"").unwrap()
}

/// A frame of the room.
fn frame(mut fields: Value) -> Value {
    fields["channel"] = "the \"room\"".into();
    fields
}

fn appear(socket: &SimSocket, user: &str, value: &str) {
    socket.send(&Order::Appear { user: user.to_owned(), value: value.to_owned() });
}

#[test]
fn a_publication_right_after_a_join_reaches_all_members_in_one_frame_for_each_node() {
    run(1, &["a", "b"], app, async |cluster| {
        let names = cluster.simulation().names();
        cluster.simulation().distance(&names[0], &names[1], Duration::from_millis(50));
        let (here, far) = (cluster.node("a").await, cluster.node("b").await);
        let mut first = open(&cluster, "a", UNSEEN).await;
        room(&far).publish(&json!(1)).unwrap();
        assert_eq!(settled(&mut first).await, [frame(json!({ "data": 1 }))]);

        let mut second = open(&cluster, "a", UNSEEN).await;
        second.send(&Order::Join { channel: room(&here).name().to_owned() });
        sleep(SECOND).await;
        room(&here).publish(&json!("near")).unwrap();
        room(&far).publish(&json!("far")).unwrap();
        let both = [frame(json!({ "data": "near" })), frame(json!({ "data": "far" }))];
        assert_eq!(settled(&mut first).await, both);
        assert_eq!(second.received(), both, "a second join changes nothing");
        assert_eq!(metric(&far, "synod_topic_frames_total"), 2);

        first.send(&Order::Leave);
        sleep(SECOND).await;
        room(&far).publish(&json!(2)).unwrap();
        assert_eq!(settled(&mut second).await, [frame(json!({ "data": 2 }))]);
        assert!(first.received().is_empty());

        drop(second);
        sleep(SECOND).await;
        room(&far).publish(&json!(3)).unwrap();
        assert_eq!(metric(&far, "synod_topic_frames_total"), 3, "the node has no member any more");
        assert_eq!(metric(&here, "synod_topics"), 0);
    });
}

#[test]
fn presence_is_a_whole_list_and_then_differences_and_a_user_leaves_with_the_last_socket() {
    run(2, &["a", "b"], app, async |cluster| {
        let changed = |present: Value| [frame(json!({ "present": present, "left": [] }))];
        let mut ann = open(&cluster, "a", "/enter/ann").await;
        assert_eq!(settled(&mut ann).await, [frame(json!({ "present": { "ann": "online" } }))]);
        let without_sockets = room(&cluster.node("b").await).present().await.unwrap();
        assert_eq!(json!(without_sockets), json!({ "ann": "online" }));

        let mut bob = open(&cluster, "b", "/enter/bob").await;
        assert_eq!(
            settled(&mut bob).await,
            [frame(json!({ "present": { "ann": "online", "bob": "online" } }))]
        );
        assert_eq!(ann.received(), changed(json!({ "bob": "online" })));

        let second_tab = open(&cluster, "a", "/enter/bob").await;
        assert!(settled(&mut ann).await.is_empty());
        appear(&second_tab, "bob", "\"away\"");
        assert_eq!(settled(&mut ann).await, changed(json!({ "bob": "\"away\"" })));
        let here = cluster.node("a").await;
        assert_eq!(metric(&here, "synod_app_socket_presences"), 2);
        drop(second_tab);
        assert_eq!(settled(&mut ann).await, changed(json!({ "bob": "online" })));
        drop(bob);
        assert_eq!(settled(&mut ann).await, [frame(json!({ "present": {}, "left": ["bob"] }))]);

        ann.send(&Order::Leave);
        assert_eq!(settled(&mut ann).await, [frame(json!({ "present": {} }))]);
        assert!(room(&cluster.node("b").await).present().await.unwrap().is_empty());
        assert_eq!(metric(&here, "synod_app_socket_presences"), 0);
    });
}

#[test]
#[ignore = "slow"]
fn a_partition_a_kill_and_a_stop_leave_no_ghost_and_a_new_node_learns_who_is_there() {
    run(3, &["a", "b", "c"], app, async |cluster| {
        let missed = frame(json!({ "missed": true }));
        let mut ann = open(&cluster, "a", "/enter/ann").await;
        let (_bob, _cyd) = (open(&cluster, "b", "/enter/bob").await, open(&cluster, "c", "/enter/cyd").await);
        let mut view = PresenceView::default();
        assert_eq!(view.users_after(&settled(&mut ann).await), ["ann", "bob", "cyd"]);
        let mut expect = async |seconds: u32, users: &[&str]| {
            sleep(seconds * SECOND).await;
            let frames = ann.received();
            assert_eq!(view.users_after(&frames), users);
            frames
        };

        cluster.partition(&["b"]);
        assert!(expect(5, &["ann", "cyd"]).await.contains(&missed));
        cluster.heal();
        assert!(expect(5, &["ann", "bob", "cyd"]).await.contains(&missed));
        room(&cluster.node("b").await).publish(&json!(1)).unwrap();
        assert_eq!(expect(1, &["ann", "bob", "cyd"]).await, [frame(json!({ "data": 1 }))]);

        cluster.kill("c");
        assert!(expect(5, &["ann", "bob"]).await.contains(&missed));
        cluster.restart("c");
        cluster.node("c").await;
        expect(5, &["ann", "bob"]).await;
        let mut newcomer = open(&cluster, "c", UNSEEN).await;
        let everybody = frame(json!({ "present": { "ann": "online", "bob": "online" } }));
        assert_eq!(settled(&mut newcomer).await, [everybody]);

        cluster.node("b").await.shutdown(5 * SECOND).await;
        expect(1, &["ann"]).await;
    });
}

#[test]
#[ignore = "slow"]
fn a_thousand_joins_in_a_second_share_a_few_frames() {
    run(4, &["a", "b"], app, async |cluster| {
        let mut watcher = open(&cluster, "a", UNSEEN).await;
        let cluster = &cluster;
        let joins = (0..1_000_u32).map(|number| async move {
            sleep(Duration::from_millis(number.into())).await;
            open(cluster, ["a", "b"][number as usize % 2], &format!("/enter/user-{number}")).await
        });
        let mut sockets = join_all(joins).await;
        sleep(SECOND).await;
        for frames in [watcher.received(), sockets[1].received(), sockets[999].received()] {
            assert_eq!(PresenceView::default().users_after(&frames).len(), 1_000);
            assert!(frames.len() <= 8, "{} frames", frames.len());
        }
    });
}

#[test]
fn what_exceeds_a_limit_is_refused_and_has_no_effect() {
    run(5, &["a", "b"], app, async |cluster| {
        let (here, there) = (cluster.node("a").await, cluster.node("b").await);
        for (length, error) in [(0, Some(ChannelError::Name)), (200, None), (201, Some(ChannelError::Name))] {
            assert_eq!(Channel::<u8>::open(&here, &"n".repeat(length)).err(), error);
        }
        let mut socket = open(&cluster, "a", UNSEEN).await;
        let refused = room(&here).publish(&json!("x".repeat(256 << 10)));
        assert_eq!(refused, Err(ChannelError::PublicationTooLarge((256 << 10) + 2)));
        appear(&socket, "ann", &"x".repeat(1_018));
        assert_eq!(settled(&mut socket).await, ["EntryTooLarge(1025)"]);

        appear(&socket, "ann", "one");
        assert_eq!(settled(&mut socket).await, [frame(json!({ "present": { "ann": "one" } }))]);
        let topic = there.topic::<Bytes>("synod/channel/the \"room\"").unwrap();
        topic.set_value(Bytes::from(vec![0; 512 << 10]));
        sleep(SECOND).await;
        appear(&socket, "ann", "longer");
        assert_eq!(settled(&mut socket).await, ["PresenceFull"]);
        appear(&socket, "ann", "two");
        assert_eq!(settled(&mut socket).await, [frame(json!({ "present": { "ann": "two" }, "left": [] }))]);

        for number in 0..100 {
            socket.send(&Order::Join { channel: number.to_string() });
        }
        sleep(3 * SECOND).await;
        assert_eq!(socket.received(), ["SocketFull"]);
        assert_eq!(metric(&here, "synod_topics"), 100);
    });
}

#[test]
fn the_sockets_of_one_user_take_the_room_of_one_entry() {
    run(6, &["a", "b"], app, async |cluster| {
        let (here, there) = (cluster.node("a").await, cluster.node("b").await);
        let mut bob = open(&cluster, "a", "/enter/bob").await;
        let topic = there.topic::<Bytes>("synod/channel/the \"room\"").unwrap();
        topic.set_value(Bytes::from(vec![0; 510 << 10]));
        sleep(SECOND).await;
        let elsewhere = SimClient::of(&here).with_header("x-forwarded-for", "192.0.2.1");
        let mut tabs = Vec::new();
        for letter in ["a", "b", "c", "d", "e"] {
            let tab = elsewhere.socket(UNSEEN).await.unwrap();
            appear(&tab, "ann", &letter.repeat(900));
            sleep(SECOND).await;
            tabs.push(tab);
        }
        appear(&bob, "bob", &"x".repeat(900));
        let mut view = PresenceView::default();
        assert_eq!(view.users_after(&settled(&mut bob).await), ["ann", "bob"]);
        assert_eq!((&view.0["ann"], &view.0["bob"]), (&json!("e".repeat(900)), &json!("x".repeat(900))));

        // An earlier value returns when the latest socket leaves, so it keeps its room.
        appear(&tabs[4], "ann", "short");
        let mut late = open(&cluster, "a", UNSEEN).await;
        sleep(SECOND).await;
        appear(&late, "cyd", &"x".repeat(900));
        assert_eq!(settled(&mut late).await.last().unwrap(), "PresenceFull");
        tabs.pop();
        view.users_after(&settled(&mut bob).await);
        assert_eq!(view.0["ann"], "d".repeat(900));
    });
}

#[test]
fn a_client_with_many_names_gets_only_its_share_of_a_presence() {
    run(7, &["a", "b"], app, async |cluster| {
        let (here, there) = (cluster.node("a").await, cluster.node("b").await);
        let from = |address: &str| SimClient::of(&here).with_header("x-forwarded-for", address);
        let mut first = from("192.0.2.1").socket("/enter/tab-0").await.unwrap();
        let topic = there.topic::<Bytes>("synod/channel/the \"room\"").unwrap();
        topic.set_value(Bytes::from(vec![0; 448 << 10]));
        sleep(SECOND).await;
        let mut tabs = Vec::new();
        for name in ["tab-1", "tab-2", "tab-3"] {
            tabs.push(from("192.0.2.1").socket(&format!("/enter/{name}")).await.unwrap());
        }
        assert_eq!(from("192.0.2.1").socket("/enter/tab-4").await.unwrap_err().code, 429);
        let _bob = from("192.0.2.2").socket("/enter/bob").await.unwrap();

        topic.set_value(Bytes::from(vec![0; 480 << 10]));
        sleep(SECOND).await;
        appear(&first, "tab-0", "a longer value");
        assert_eq!(settled(&mut first).await.last().unwrap(), "OverShare");
        assert_eq!(room(&here).present().await.unwrap()["tab-0"], "online");
        tabs.clear();
        sleep(SECOND).await;
        appear(&first, "tab-0", "a longer value");
        sleep(SECOND).await;
        assert_eq!(room(&here).present().await.unwrap()["tab-0"], "a longer value");
    });
}
