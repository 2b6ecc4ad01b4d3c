//! Whole nodes on real threads, whose program blocks. With the default settings, Raft goes on.

use std::num::NonZeroUsize;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::RwLock;
use synod::prelude::*;
use synod::services::SerdeStateMachine;
use synod::services::kv::{Call, Put};
use tokio::time::{sleep, timeout};

use crate::lifetime::{GRACE, TIMEOUT, authority, builder, run};

const NAMES: [&str; 3] = ["a", "b", "c"];

/// While the test holds it, each replica of [`Blocker`] blocks its thread.
static GATE: RwLock<()> = RwLock::new(());
static BLOCKED: AtomicUsize = AtomicUsize::new(0);

#[derive(Clone, Default, Serialize, Deserialize)]
struct Blocker;

impl SerdeStateMachine for Blocker {
    type Command = ();
    type Reply = ();

    fn update(&mut self, (): ()) {
        BLOCKED.fetch_add(1, Ordering::Relaxed);
        drop(GATE.read());
    }
}

#[test]
#[expect(clippy::await_holding_lock, reason = "the lock blocks other threads")]
fn the_map_commits_while_a_state_machine_blocks_all_threads_for_actors() {
    run(async {
        let (authority, root) = (authority(), tempfile::tempdir().unwrap());
        let mut nodes = Vec::<Node>::new();
        for name in NAMES {
            let node = builder(&authority, name).directory(root.path().join(name)).places(NonZeroUsize::MIN);
            nodes.push(node.join(nodes.iter().map(|it| it.address().to_string())).start().await.unwrap());
        }
        let (mut maps, mut blockers) = (Vec::new(), Vec::new());
        for node in &nodes {
            maps.push(node.kv("kv", NAMES).await.unwrap());
            blockers.push(node.replicated("blocker", NAMES, Blocker).await.unwrap());
        }
        let put = async |at: usize| maps[at].put(Put::new("key", "value"), Call::default()).await;
        while put(0).await.is_err() {}

        let gate = GATE.write();
        let blocker = blockers[0].clone();
        let command = actix::spawn(async move { blocker.execute(&(), TIMEOUT).await });
        let committed = async {
            while BLOCKED.load(Ordering::Relaxed) == 0 {
                sleep(GRACE / 100).await;
            }
            // Only the leader needs no actor for a write.
            loop {
                let leader = maps[0].replicated().unwrap().leader().await;
                if put(nodes.iter().position(|it| it.id() == leader).unwrap()).await.is_ok() {
                    break;
                }
            }
        };
        let committed = timeout(TIMEOUT, committed).await;
        drop(gate);
        assert!(committed.is_ok());
        assert_eq!(command.await.unwrap(), Ok(()));
        for node in nodes {
            node.shutdown(GRACE).await;
        }
    });
}
