//! Tests which thread receives the replies to consecutive requests.

use std::net::UdpSocket;
use std::sync::Arc;
use std::sync::mpsc::channel;
use std::thread::{self, ThreadId};
use std::time::Duration;

use synod_transport::{Address, CloseReason, FlushThread, Lane, Link};

use crate::members::{authority, member, run};
use crate::recorder::{Node, TIMEOUT};

const LANE: Lane = Lane::Ordered(1);

struct Pair {
    a: Node,
    b: Node,
    there: Arc<dyn Link>,
    back: Arc<dyn Link>,
    exchanges: usize,
}

impl Pair {
    async fn new() -> Self {
        let authority = authority();
        let [a, b] = ["a", "b"].map(|node| member(&authority, node));
        a.transport.connect(Address { endpoint: b.transport.local_address().to_string(), name: None });
        let (there, back) = (a.recorder.link(0).await, b.recorder.link(0).await);
        Self { a, b, there, back, exchanges: 0 }
    }

    /// One question and its answer; gives the thread that heard the answer.
    async fn exchange(&mut self) -> ThreadId {
        self.exchanges += 1;
        let (told, hears) = channel();
        *self.a.recorder.before.lock().expect("no test panics here") =
            Some(Box::new(move || told.send(thread::current().id()).expect("the test waits")));
        self.there.hold(LANE, &mut |out| out.extend_from_slice(b"how much?")).expect("there is room");
        self.there.flush(LANE, FlushThread::Alone);
        self.b.recorder.frames(LANE, self.exchanges).await;
        self.back.send(LANE, &mut |out| out.extend_from_slice(b"so much")).expect("there is room");
        self.a.recorder.frames(LANE, self.exchanges).await;
        hears.try_recv().expect("it was heard")
    }

    /// Asks until this thread hears the answers itself.
    async fn exchange_alone(&mut self) {
        let heard = async { while self.exchange().await != thread::current().id() {} };
        tokio::time::timeout(TIMEOUT, heard).await.expect("this thread hears its answers");
    }
}

#[test]
#[ignore = "slow"]
fn whoever_asks_one_question_after_the_other_hears_the_answers_itself_until_it_is_silent() {
    run(async {
        let mut pair = Pair::new().await;
        assert_ne!(pair.exchange().await, thread::current().id(), "the links have a thread of their own");
        pair.exchange_alone().await;
        let silent = async {
            // Longer each time: it is given some milliseconds.
            for pause in 1.. {
                tokio::time::sleep(Duration::from_millis(pause)).await;
                if pair.exchange().await != thread::current().id() {
                    return;
                }
            }
        };
        tokio::time::timeout(TIMEOUT, silent).await.expect("the links' thread hears again");
    });
}

#[test]
#[ignore = "slow"]
fn a_thread_that_hears_the_links_and_blocks_does_not_block_them() {
    run(async {
        let mut pair = Pair::new().await;
        pair.exchange_alone().await;
        let (told, hears) = channel();
        *pair.a.recorder.before.lock().expect("no test panics here") =
            Some(Box::new(move || told.send(thread::current().id()).expect("the test waits")));
        pair.back.send(LANE, &mut |out| out.extend_from_slice(b"and another thing")).expect("there is room");
        let heard = hears.recv_timeout(TIMEOUT).expect("it is heard while this thread waits for it");
        assert_ne!(heard, thread::current().id());
    });
}

#[test]
#[ignore = "slow"]
fn the_address_is_free_after_the_end_whichever_thread_heard_the_links() {
    run(async {
        let mut pair = Pair::new().await;
        pair.exchange_alone().await;
        let address = pair.a.transport.local_address();
        pair.a.transport.close(CloseReason::Shutdown, Duration::from_secs(1)).await;
        UdpSocket::bind(address).expect("nobody has it");
    });
}
