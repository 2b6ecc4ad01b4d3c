//! Protocols without records: nodes without a directory host them. And commands that wait are counted with their payload.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::marker::PhantomData;
use std::time::Duration;

use futures_util::future::join_all;
use serde::de::DeserializeOwned;
use synod::env::Env;
use synod::prelude::*;
use synod::protocols::delivery::{self, Delivery};
use synod::protocols::raft::{self, Raft};

const TIMEOUT: Duration = Duration::from_secs(10);

/// Lets a peer answer before it replies to a command with the length of its payload.
#[derive(Clone, Debug)]
struct Echo<R> {
    peer: NodeId,
    waiting: BTreeMap<u64, (Token, usize)>,
    last: u64,
    record: PhantomData<R>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Call {
    Ping(u64),
    Pong(u64),
}

/// The record of a protocol that keeps something.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Kept;

impl Placed for Kept {
    fn place(&self) -> Place {
        Place::Cell(0)
    }
}

impl<R> Protocol for Echo<R>
where
    R: Clone + Debug + Serialize + DeserializeOwned + Placed + Send + 'static,
{
    const NAME: &'static str = "test.echo";
    type Config = NodeId;
    type Message = Call;
    type Command = Bytes;
    type Reply = usize;
    type Event = ();
    type Record = R;

    fn restore(peer: NodeId, _seed: u64, _recovered: Recovered<R>) -> Self {
        Self { peer, waiting: BTreeMap::new(), last: 0, record: PhantomData }
    }

    fn handle(&mut self, _now: Timestamp, input: Input<Self>, out: &mut Outbox<Self>) {
        match input {
            Input::Command { token, command } => {
                self.last += 1;
                self.waiting.insert(self.last, (token, command.len()));
                out.send(self.peer, Call::Ping(self.last));
            }
            Input::Message { from, message: Call::Ping(number), .. } => out.send(from, Call::Pong(number)),
            Input::Message { message: Call::Pong(number), .. } => {
                if let Some((token, bytes)) = self.waiting.remove(&number) {
                    out.reply(token, bytes);
                }
            }
            _ => {}
        }
    }

    fn next_deadline(&self) -> Option<Timestamp> {
        None
    }

    fn payload_bytes(command: &Bytes) -> usize {
        command.len()
    }
}

async fn hosted(node: &Node, peer: &Node) -> Machine<Echo<NoRecord>> {
    node.host("echo", peer.id(), || Box::new(PlainHost)).await.expect("it keeps nothing")
}

/// Hosts the protocol on two nodes that are linked, and has one ask the other.
async fn echo(a: &Node, b: &Node) -> Machine<Echo<NoRecord>> {
    let (near, _far) = (hosted(a, b).await, hosted(b, a).await);
    let asked = async {
        // The first ones may be lost: the link, and what each node speaks, have to be known.
        loop {
            let reply = actix::clock::timeout(TIMEOUT / 100, near.command(Bytes::from_static(b"four"))).await;
            if let Ok(reply) = reply {
                return reply;
            }
        }
    };
    assert_eq!(actix::clock::timeout(TIMEOUT, asked).await.expect("the other node answers"), Ok(4));
    near
}

#[test]
#[expect(clippy::disallowed_methods, reason = "real nodes run in the system of the test")]
fn nodes_without_a_directory_host_protocols_without_records_and_no_others() {
    actix::System::new().block_on(async {
        let authority = Authority::create("test", Validity::days(1)).unwrap();
        let builder = |name| Node::builder("test", name).tls(Identity::brief(&authority, name).unwrap());
        let a = builder("a").start().await.unwrap();
        let b = builder("b").join([a.address().to_string()]).start().await.unwrap();
        echo(&a, &b).await;
        let refused = a.host::<Echo<Kept>>("kept", b.id(), || Box::new(PlainHost)).await;
        assert!(matches!(refused, Err(ServiceError::NoDirectory)));
        assert!(matches!(a.kv("kv", ["a"]).await, Err(ServiceError::NoDirectory)));
        a.shutdown(TIMEOUT).await;
        b.shutdown(TIMEOUT).await;
    });
}

#[test]
fn large_commands_are_refused_before_they_fill_the_memory() {
    simulate(1, &["a", "b"], |simulation| async move {
        let world = |place: usize| Env { disk: None, ..simulation.boot(&simulation.names()[place]) };
        let a = Node::builder("test", "a").env(world(0)).start().await.unwrap();
        let b = Node::builder("test", "b").env(world(1)).join([a.address().to_string()]);
        let b = b.start().await.unwrap();
        let machine = echo(&a, &b).await;
        // All clones share these bytes: the test itself needs no more.
        let large = Bytes::from(vec![0; 1 << 20]);
        let asked = tokio::time::Instant::now();
        let replies = join_all((0..1_000).map(|_| async {
            let reply = machine.command(large.clone()).await;
            (reply, asked.elapsed())
        }));
        let replies = replies.await;
        let taken = replies.iter().filter(|(reply, _)| *reply == Ok(1 << 20)).count();
        assert_eq!(taken, 31, "32 MiB, what a command takes besides included");
        let refused = replies.iter().filter(|reply| **reply == (Err(CommandError::Busy), Duration::ZERO));
        assert_eq!(refused.count(), 1_000 - taken, "the others are refused at once");
    });
}

#[test]
fn commands_of_raft_and_of_queues_count_with_their_payload() {
    let payload = Bytes::from_static(b"twelve bytes");
    let proposal = raft::Command::Propose { session: None, payload: payload.clone() };
    assert_eq!(Raft::payload_bytes(&proposal), 12);
    assert_eq!(Delivery::payload_bytes(&delivery::Command::Send(payload)), 12);
}
