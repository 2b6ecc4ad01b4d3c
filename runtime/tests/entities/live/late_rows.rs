//! A follower's read ends if its collection gets a new key below its cursor, and only then.

use std::error::Error;
use std::sync::atomic::{AtomicBool, Ordering};

use synod::prelude::*;
use synod::services::entities::{Collection, LiveRead, LiveReadError, RowCursor, RowPage};
use synod::sim::{Boot, SimCluster};
use tokio::time::{sleep, timeout};

use super::rooms::{SECOND, assert_silent, next};
use crate::entities::world::{NAMES, TIMEOUT, run_cluster};

/// By thread and time.
const NOTES: Collection<(u8, u64), ()> = Collection::new("notes");

type NoteRead = LiveRead<RowPage<(u8, u64), ()>>;

#[derive(Default, Serialize, Deserialize)]
struct Board;

#[entity("board")]
impl Board {
    fn apply(&mut self, (): ()) {}

    pub(crate) fn put(board: &mut Live<Self>, thread: u8, times: Vec<u64>) {
        times.into_iter().for_each(|time| NOTES.put(board, (thread, time), ()));
    }

    pub(crate) fn remove(board: &mut Live<Self>, time: u64) {
        NOTES.remove(board, (0, time));
    }

    pub(crate) fn replace_all(board: &mut Live<Self>, time: u64) {
        NOTES.clear(board);
        NOTES.put(board, (0, time), ());
    }

    pub(crate) fn wipe(board: &mut Live<Self>) {
        board.delete();
    }

    pub(crate) fn all(board: &Live<Self>) -> RowPage<(u8, u64), ()> {
        NOTES.range(..).page(board, 100)
    }

    pub(crate) fn thread(board: &Live<Self>, thread: u8) -> RowPage<(u8, u64), ()> {
        NOTES.prefix(thread).page(board, 100)
    }
}

#[derive(Clone, Copy, Debug)]
enum Change {
    Put(&'static [u64]),
    Remove(u64),
    ReplaceAll(u64),
    Delete,
    Erase,
}

use Change::{Delete, Erase, Put, Remove, ReplaceAll};

/// The changes after a follower has got 10 and 20, and its next rows. `None` if its read ends.
const CASES: &[(&[Change], Option<&[u64]>)] = &[
    (&[Put(&[15])], None),
    (&[Put(&[30, 5])], None),
    (&[Put(&[15]), Put(&[40]), Put(&[30])], None),
    (&[Remove(10), Put(&[15])], None),
    (&[Remove(20), Put(&[15])], None),
    (&[Remove(20), Put(&[20])], None),
    (&[ReplaceAll(10)], None),
    (&[Delete, Put(&[10, 20])], None),
    (&[Erase, Put(&[10, 20])], None),
    (&[Put(&[10, 20, 30])], Some(&[30])),
    (&[Put(&[40, 30])], Some(&[30, 40])),
    (&[Put(&[40]), Put(&[30])], Some(&[30, 40])),
    (&[Remove(10), Remove(20), Put(&[30])], Some(&[30])),
    (&[ReplaceAll(30)], Some(&[30])),
    (&[Delete, Put(&[30])], Some(&[30])),
];

async fn make(node: &Node, id: &str, change: Change) {
    let board = board(node, id);
    match change {
        Put(times) => board.put(0, times.to_vec()).await.unwrap(),
        Remove(time) => board.remove(time).await.unwrap(),
        ReplaceAll(time) => board.replace_all(time).await.unwrap(),
        Delete => board.wipe().await.unwrap(),
        Erase => node.entities().unwrap().erase("board", id, TIMEOUT).await.unwrap(),
    }
}

fn board(node: &Node, id: &str) -> BoardRef {
    node.entities_of::<Board>().unwrap().get(id)
}

/// `None` if the read ends.
async fn next_times(read: &mut NoteRead) -> Option<Vec<u64>> {
    match timeout(TIMEOUT, read.next()).await.expect("the follower gets nothing").unwrap() {
        Ok(page) => Some(page.rows.into_iter().map(|((_, time), ())| time).collect()),
        Err(LiveReadError::Restored) => None,
        Err(error) => panic!("{error}"),
    }
}

/// A follower of a new board, which has got 10 and 20.
async fn follower(node: &Node, id: &str) -> NoteRead {
    board(node, id).put(0, vec![10, 20]).deadline(TIMEOUT).await.unwrap();
    let mut read = board(node, id).all().follow();
    assert_eq!(next_times(&mut read).await, Some(vec![10, 20]));
    read
}

fn kinds() -> Kinds {
    Kinds::default().entity::<Board>()
}

fn on_one_node(test: impl AsyncFnOnce(Node)) {
    let start = async |boot: Boot| {
        let node = boot.builder().start().await?;
        Cluster::found(&node, ["a"]).await?;
        node.host_entities(["a"], kinds(), EntityOptions { shards: 1, ..EntityOptions::default() }).await?;
        Ok::<_, Box<dyn Error>>(node)
    };
    SimCluster::run(1, &["a"], start, async |cluster| {
        let node = cluster.node("a").await;
        cluster.sleep(3 * SECOND).await;
        test(node).await;
    });
}

#[test]
fn an_open_read_ends_at_a_new_key_below_its_cursor() {
    on_one_node(async |node| {
        let (mut read, board) = (follower(&node, "one").await, board(&node, "one"));
        board.put(0, vec![10]).await.unwrap();
        assert_silent(&mut read).await;
        let mut tail = board.all().follow().tail(0);
        assert_eq!(next_times(&mut tail).await, Some(vec![]));
        board.put(0, vec![15]).await.unwrap();
        assert_eq!((next_times(&mut read).await, next_times(&mut tail).await), (None, None));
        assert_eq!(next_times(&mut board.all().follow()).await, Some(vec![10, 15, 20]));
    });
}

#[test]
fn a_resumed_read_ends_only_if_it_has_missed_a_row() {
    on_one_node(async |node| {
        for (number, (changes, expected)) in CASES.iter().enumerate() {
            let id = number.to_string();
            let cursor: RowCursor = follower(&node, &id).await.cursor().to_string().parse().unwrap();
            for change in *changes {
                make(&node, &id, *change).await;
            }
            let mut read = board(&node, &id).all().follow().after(cursor);
            assert_eq!(next_times(&mut read).await.as_deref(), *expected, "{changes:?}");
        }
    });
}

#[test]
fn the_keys_of_a_deleted_or_erased_entity_make_no_later_key_late() {
    on_one_node(async |node| {
        for (id, removal) in [("deleted", Delete), ("erased", Erase)] {
            drop(follower(&node, id).await);
            make(&node, id, Put(&[1_000])).await;
            make(&node, id, removal).await;
            let cursor = follower(&node, id).await.cursor();
            for time in 21..40 {
                board(&node, id).put(0, vec![time]).await.unwrap();
            }
            let mut read = board(&node, id).all().follow().after(cursor);
            assert_eq!(next_times(&mut read).await, Some(Vec::from_iter(21..40)), "{id}");
        }
    });
}

#[test]
fn a_read_of_a_prefix_ends_only_for_its_own_keys() {
    on_one_node(async |node| {
        let (mut all, board) = (follower(&node, "one").await, board(&node, "one"));
        board.put(1, vec![10]).await.unwrap();
        assert_eq!(next_times(&mut all).await, Some(vec![10]));
        let (mut first, mut second) = (board.thread(0).follow(), board.thread(1).follow());
        assert_eq!((next(&mut first).await.rows.len(), next(&mut second).await.rows.len()), (2, 1));
        for time in 21..40 {
            board.put(0, vec![time]).await.unwrap();
        }
        assert_eq!(next_times(&mut all).await, None);
        assert_silent(&mut second).await;
        board.put(1, vec![5]).await.unwrap();
        assert_eq!(next_times(&mut second).await, None);
        let mut times = Vec::new();
        while times.last() != Some(&39) {
            times.extend(next_times(&mut first).await.unwrap());
        }
        assert_eq!(times, Vec::from_iter(21..40));
    });
}

#[test]
#[ignore = "slow"]
fn a_restart_neither_hides_a_late_row_nor_ends_a_read() {
    // With this seed, rows come from the disk.
    run_cluster(&NAMES, 2, async |world| {
        sleep(3 * SECOND).await;
        world.restart(Some(kinds())).await;
        world.rest().await;
        let mut cursors = Vec::new();
        for id in ["before", "after", "never"] {
            cursors.push((id, follower(&world.node("writer"), id).await.cursor()));
        }
        make(&world.node("writer"), "before", Put(&[15])).await;
        world.restart(None).await;
        board(&world.node("writer"), "after").put(0, vec![15]).deadline(TIMEOUT).await.unwrap();
        for (id, cursor) in cursors {
            let mut read = board(&world.node("b"), id).all().follow().after(cursor);
            assert_eq!(next_times(&mut read).await, (id == "never").then(Vec::new), "{id}");
        }
    });
}

#[test]
fn key_logs_wait_for_the_finish_of_an_upgrade() {
    static IS_OLD: AtomicBool = AtomicBool::new(true);
    let start = async |boot: Boot| {
        let is_old = IS_OLD.load(Ordering::Relaxed);
        let builder = if is_old { boot.builder().announce_no_level_5() } else { boot.builder() };
        let node = builder.start().await?;
        Cluster::found(&node, ["a"]).await?;
        node.host_entities(["a"], kinds(), EntityOptions { shards: 1, ..EntityOptions::default() }).await?;
        Ok::<_, Box<dyn Error>>(node)
    };
    SimCluster::run(1, &["a"], start, async |cluster| {
        cluster.sleep(3 * SECOND).await;
        let cursor = follower(&cluster.node("a").await, "one").await.cursor();
        assert_eq!(cursor.to_string().split('.').count(), 2, "release 0.4.0 reads only a key and an era");
        IS_OLD.store(false, Ordering::Relaxed);
        cluster.restart("a");
        cluster.sleep(5 * SECOND).await;
        let node = cluster.node("a").await;
        let mut read = board(&node, "one").all().follow().after(cursor);
        assert_eq!(next_times(&mut read).await, Some(vec![]));
        node.finish_upgrade().await.unwrap();
        make(&node, "one", Put(&[10])).await;
        assert_silent(&mut read).await;
        make(&node, "one", Put(&[15])).await;
        assert_eq!(next_times(&mut read).await, None);
    });
}
