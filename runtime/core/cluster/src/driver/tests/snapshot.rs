//! Applying, and snapshots: written, found again, sent and installed in the order of writes.

use std::sync::{Arc, Mutex};
use std::thread::{ThreadId, current};

use bytes::Bytes;
use futures_util::FutureExt;
use synod_protocols::log::{Entries, SnapshotMeta};
use synod_protocols::{LogIndex, NodeId, SessionId};
use synod_storage::{Disk, RealDisk, SimDisk, ThreadWorker};
use synod_wire::address::MachineId;
use tokio::time::sleep;

use super::toy::{Command, Reply, Toy, ToyConfig};
use super::world::{ANSWERED_AT_LENGTH, JOB, Node, Sum, found, run, store_with};
use crate::driver::{Effected, Frozen, Host, Limits, Thaw, Thawed};

fn result(index: u64, sum: u64) -> (LogIndex, Bytes) {
    (LogIndex(index), Bytes::copy_from_slice(&sum.to_le_bytes()))
}

#[test]
fn entries_take_effect_on_the_host_and_a_snapshot_brings_the_state_back() {
    run(async {
        let node = Node::new().await;
        let (a, sum) = node.machine("a").await;
        for number in [1, 2] {
            node.driver.command(a, Command::Append(number), 8).await.unwrap();
        }
        let applied = node.driver.command(a, Command::Apply, 0).await;
        assert_eq!(applied, Ok(Reply::Results(vec![result(1, 1), result(2, 3)])));
        assert_eq!(node.driver.command(a, Command::Take, 0).await, Ok(Reply::Done));
        assert_eq!(sum.0.lock().unwrap().0, 3);
        let disk = node.disk.crash(1);
        drop(node);
        let node = Node::on(disk, Limits::default()).await;
        let (_, sum) = node.machine("a").await;
        assert_eq!(sum.0.lock().unwrap().0, 3, "from the snapshot");
    });
}

#[test]
fn a_snapshot_is_written_only_when_the_log_has_caught_up() {
    run(async {
        let node = Node::new().await;
        let (a, _) = node.machine("a").await;
        let append = node.driver.command(a, Command::Append(1), 8);
        let take = async {
            sleep(JOB / 4).await;
            node.driver.command(a, Command::Take, 0).await
        };
        let early = async {
            // Begun at once, it would be there by now.
            sleep(JOB * 3 / 2).await;
            assert_eq!(node.store.snapshots().newest(a), None);
        };
        let (append, take, ()) = tokio::join!(append, take, early);
        assert_eq!((append, take), (Ok(Reply::Done), Ok(Reply::Done)));
        assert_eq!(node.store.snapshots().newest(a).unwrap().index, LogIndex(1));
    });
}

#[test]
fn what_comes_after_a_long_answer_takes_effect_when_that_has_left() {
    run(async {
        let node = Node::new().await;
        let (a, _) = node.machine("a").await;
        for number in [1, ANSWERED_AT_LENGTH, 2] {
            node.driver.command(a, Command::Append(number), 8).await.unwrap();
        }
        let Ok(Reply::Results(results)) = node.driver.command(a, Command::Apply, 0).await else {
            panic!("it is applied")
        };
        assert_eq!((&results[0], results[1].1.len(), &results[2]), (&result(1, 1), 4 << 20, &result(3, 80)));
        let Ok(Reply::Told { heard, .. }) = node.driver.command(a, Command::Tell, 0).await else {
            panic!("not told")
        };
        assert!(heard.contains(&"applied 2 first".to_owned()), "{heard:?}");
    });
}

#[test]
fn a_received_snapshot_replaces_state_and_log_before_later_writes() {
    run(async {
        let (near, far) = (Node::new().await, Node::new().await);
        let ((a, _), (b, sum)) = (near.machine("a").await, far.machine("a").await);
        assert_eq!(a, b, "the machines of a group have one id");
        for number in 1..=5 {
            near.driver.command(a, Command::Append(number), 8).await.unwrap();
        }
        for number in [90, 91, 92, 93, 94, 95, 96] {
            far.driver.command(b, Command::Append(number), 8).await.unwrap();
        }
        near.driver.command(a, Command::Apply, 0).await.unwrap();
        near.driver.command(a, Command::Take, 0).await.unwrap();
        assert_eq!(near.driver.command(a, Command::Send, 0).await, Ok(Reply::Failed), "no link");
        *near.post.far.lock().unwrap() = Some(far.post.inbox());
        assert_eq!(near.driver.command(a, Command::Send, 0).await, Ok(Reply::Done));
        while sum.0.lock().unwrap().1.last() != Some(&1000) {
            sleep(JOB).await;
        }
        assert_eq!(sum.0.lock().unwrap().0, 1015, "the sender's state, and what came after it");
        let Ok(Reply::Told { heard, .. }) = far.driver.command(b, Command::Tell, 0).await else {
            panic!("not told")
        };
        let order: Vec<_> = heard.iter().skip_while(|line| *line != "received Snapshot").collect();
        assert_eq!(order[..4], ["received Snapshot", "persisted 8", "installed 5", "applied 6"]);
        // What was held back goes to the log before the entry that takes effect beside it brings about more.
        assert_eq!(order[4..], ["persisted 11"]);
        assert_eq!(far.driver.command(b, Command::Load, 0).await, Ok(Reply::Loaded(vec![1000, 2000, 3000])));
        let disk = far.disk.crash(1);
        drop(far);
        assert_eq!(
            found(&disk, b).await,
            (Some(LogIndex(5)), [6, 7, 8].map(LogIndex).to_vec()),
            "nothing of the old log is left"
        );
    });
}

/// A driver that has been given a snapshot, and is about to install it.
async fn receiving() -> (Node, MachineId, Sum) {
    let (near, far) = (Node::new().await, Node::new().await);
    let ((a, _), (b, sum)) = (near.machine("a").await, far.machine("a").await);
    near.driver.command(a, Command::Append(5), 8).await.unwrap();
    near.driver.command(a, Command::Apply, 0).await.unwrap();
    near.driver.command(a, Command::Take, 0).await.unwrap();
    // What it contradicts.
    for number in 90..97 {
        far.driver.command(b, Command::Append(number), 8).await.unwrap();
    }
    *near.post.far.lock().unwrap() = Some(far.post.inbox());
    assert_eq!(near.driver.command(a, Command::Send, 0).await, Ok(Reply::Done));
    loop {
        let told = far.driver.command(b, Command::Tell, 0).await;
        if matches!(told, Ok(Reply::Told { heard, .. }) if heard.iter().any(|line| line == "received Snapshot"))
        {
            return (far, b, sum);
        }
        sleep(JOB / 10).await;
    }
}

#[test]
fn a_node_that_dies_while_a_snapshot_is_installed_relies_on_none_that_is_not_in_place() {
    // The machine lets its log forget what the snapshot contains as soon as it has come.
    for jobs in 0..16 {
        for seed in 0..3 {
            run(async move {
                let (node, machine, _) = receiving().await;
                sleep(JOB * jobs).await;
                let disk = node.disk.crash(seed);
                drop(node);
                let (snapshot, entries) = found(&disk, machine).await;
                assert!(jobs < 15 || snapshot == Some(LogIndex(1)), "it is in place by then");
                let is_continued = entries.last().is_none_or(|last| *last <= LogIndex(4));
                assert!(snapshot.is_none() || is_continued, "the old log is taken for its continuation");
            });
        }
    }
}

#[test]
fn a_snapshot_is_installed_behind_the_writes_that_came_before_it() {
    for delay in 0..20 {
        run(async move {
            let (near, far) = (Node::new().await, Node::new().await);
            let ((a, _), (b, sum)) = (near.machine("a").await, far.machine("a").await);
            for command in [Command::Append(5), Command::Apply, Command::Take] {
                near.driver.command(a, command, 8).await.unwrap();
            }
            *near.post.far.lock().unwrap() = Some(far.post.inbox());
            // There is always a write at the disk and one that waits for it.
            let writes = (0..40).map(|number| {
                let driver = far.driver.clone();
                async move {
                    sleep(JOB * number / 3).await;
                    driver.command(b, Command::Append(1), 8).await
                }
            });
            let sending = async {
                sleep(JOB * delay / 4).await;
                near.driver.command(a, Command::Send, 0).await
            };
            let (written, sent) = tokio::join!(futures_util::future::join_all(writes), sending);
            assert_eq!(sent, Ok(Reply::Done));
            assert!(written.iter().all(|reply| *reply == Ok(Reply::Done)), "the log went on: {written:?}");
            while sum.0.lock().unwrap().1.last() != Some(&1000) && sum.0.lock().unwrap().0 == 0 {
                sleep(JOB).await;
            }
            assert_eq!(far.driver.command(b, Command::Append(7), 8).await, Ok(Reply::Done), "delay {delay}");
        });
    }
}

#[test]
fn a_snapshot_is_installed_once_the_process_has_files_again() {
    run(async {
        let (node, machine, sum) = receiving().await;
        node.disk.refuse_files(true);
        sleep(std::time::Duration::from_secs(5)).await;
        assert_eq!(sum.0.lock().unwrap().0, 0);
        node.disk.refuse_files(false);
        sleep(std::time::Duration::from_secs(15)).await;
        assert_eq!(sum.0.lock().unwrap().0 % 1000, 5);
        assert_eq!(node.driver.command(machine, Command::Append(7), 8).await, Ok(Reply::Done));
        assert!(node.store.failed().now_or_never().is_none());
    });
}

#[test]
fn a_machine_begins_once_the_process_has_files_again() {
    run(async {
        let node = Node::new().await;
        let (machine, _) = node.machine("a").await;
        for command in [Command::Append(5), Command::Apply, Command::Take] {
            node.driver.command(machine, command, 8).await.unwrap();
        }
        let disk = node.disk.restart();
        drop(node);
        let node = Node::on(disk, Limits::default()).await;
        node.disk.refuse_files(true);
        let relief = async {
            sleep(std::time::Duration::from_secs(5)).await;
            node.disk.refuse_files(false);
        };
        let ((_, sum), ()) = tokio::join!(node.machine("a"), relief);
        assert_eq!(sum.0.lock().unwrap().0 % 1000, 5);
    });
}

#[test]
fn who_runs_the_node_hears_of_a_snapshot_that_cannot_be_installed() {
    run(async {
        let (node, machine, _) = receiving().await;
        let place = format!("snapshots/{:016x}.snapshot", machine.0);
        while !node.disk.fail_reads(std::path::Path::new(&place)) {
            sleep(JOB / 10).await;
        }
        let failure = node.store.failed().await;
        assert!(failure.to_string().starts_with("a could not install a snapshot"), "{failure}");
        assert_eq!(node.driver.command(machine, Command::Append(7), 8).await, Ok(Reply::Failed));
    });
}

#[test]
fn many_snapshots_are_sent_with_few_files() {
    run(async {
        let (near, far) = (Node::new().await, Node::new().await);
        *near.post.far.lock().unwrap() = Some(far.post.inbox());
        let mut machines = Vec::new();
        for number in 0..40 {
            let (machine, _) = near.machine(&number.to_string()).await;
            for command in [Command::Append(1), Command::Apply, Command::Take] {
                near.driver.command(machine, command, 8).await.unwrap();
            }
            machines.push(machine);
        }
        let (before, mut most) = (near.disk.open_files(), 0);
        let sent = machines.iter().map(|machine| near.driver.command(*machine, Command::Send, 0));
        let mut sent = std::pin::pin!(futures_util::future::join_all(sent));
        let replies = loop {
            tokio::select! {
                replies = &mut sent => break replies,
                () = sleep(JOB / 2) => most = near.disk.open_files().max(most),
            }
        };
        assert!(replies.iter().all(|reply| *reply == Ok(Reply::Done)), "{replies:?}");
        assert!((10..=16).contains(&(most - before)), "{most} files were open, {before} before");
    });
}

#[test]
fn a_snapshot_whose_stream_broke_goes_on_where_it_stopped() {
    // Broken after the beginning and one chunk, or before anything of use has come; of the same snapshot or, meanwhile, a later one.
    for (breaks_after, later, expected) in [(2, false, 3), (1, false, 3), (0, false, 3), (2, true, 5)] {
        run(async move {
            let (near, far) = (Node::new().await, Node::new().await);
            let ((a, _), (_, sum)) = (near.machine("a").await, far.machine("a").await);
            *near.post.far.lock().unwrap() = Some(far.post.inbox());
            *far.post.far.lock().unwrap() = Some(near.post.inbox());
            *far.post.own.lock().unwrap() = Some(NodeId(2));
            let fill = async |number| {
                near.driver.command(a, Command::Append(number), 8).await.unwrap();
                near.driver.command(a, Command::Apply, 0).await.unwrap();
                near.driver.command(a, Command::Take, 0).await.unwrap();
            };
            fill(5).await;
            *near.post.breaks_after.lock().unwrap() = Some(breaks_after);
            assert_eq!(near.driver.command(a, Command::Send, 0).await, Ok(Reply::Failed), "it breaks");
            sleep(JOB * 5).await;
            assert_eq!(sum.0.lock().unwrap().0, 0);
            if later {
                fill(0).await;
            }
            assert_eq!(near.driver.command(a, Command::Send, 0).await, Ok(Reply::Done));
            while sum.0.lock().unwrap().1.last() != Some(&1000) {
                sleep(JOB).await;
            }
            assert_eq!(sum.0.lock().unwrap().0 % 1000, if later { 10 } else { 5 });
            sleep(JOB * 5).await;
            let files = synod_storage::Disk::list(&far.disk, std::path::Path::new("snapshots")).unwrap();
            assert!(files.iter().all(|file| file.extension() != Some("part".as_ref())), "{files:?}");
            let pieces = near.post.pieces.lock().unwrap().clone();
            assert_eq!(pieces.len(), expected, "broken after {breaks_after}, later {later}: {pieces:?}");
            let chunks = pieces.iter().filter(|size| **size == 16).count();
            assert_eq!(
                chunks,
                if later { 2 } else { 1 },
                "no chunk of one snapshot is sent twice: {pieces:?}"
            );
        });
    }
}

/// Two linked drivers, of which the first has a snapshot with the sum 5. Gives the state of the second.
async fn linked() -> (Node, Node, MachineId, Sum) {
    let (near, far) = (Node::new().await, Node::new().await);
    let ((a, _), (_, sum)) = (near.machine("a").await, far.machine("a").await);
    *near.post.far.lock().unwrap() = Some(far.post.inbox());
    *far.post.far.lock().unwrap() = Some(near.post.inbox());
    *far.post.own.lock().unwrap() = Some(NodeId(2));
    for command in [Command::Append(5), Command::Apply, Command::Take] {
        near.driver.command(a, command, 8).await.unwrap();
    }
    (near, far, a, sum)
}

#[test]
fn a_broken_transfer_goes_on_with_its_replaced_snapshot_for_a_minute_or_until_a_purge() {
    let cases = [(50, false, 2, 2, 1), (70, false, 3, 3, 0), (1, true, 3, 3, 0)];
    for (pause, is_purged, expected_sum, expected_chunks, kept_files) in cases {
        run(async move {
            let (near, _far, a, sum) = linked().await;
            let take = async |number: u64| {
                let snapshots = near.store.snapshots();
                let meta = SnapshotMeta { index: LogIndex(number), ..snapshots.newest(a).unwrap() };
                let state = number.to_le_bytes().repeat(1 << 18);
                snapshots.take(a, meta, move |out| out.write_all(&state), drop);
                sleep(JOB * 5).await;
            };
            take(2).await;
            let files = near.disk.open_files();
            *near.post.breaks_after.lock().unwrap() = Some(2);
            assert_eq!(near.driver.command(a, Command::Send, 0).await, Ok(Reply::Failed), "it breaks");
            take(3).await;
            if is_purged {
                near.driver.free_space(a);
            }
            sleep(std::time::Duration::from_secs(pause)).await;
            assert_eq!(near.disk.open_files(), files + kept_files);
            assert_eq!(near.driver.command(a, Command::Send, 0).await, Ok(Reply::Done));
            sleep(JOB * 100).await;
            assert_eq!(sum.0.lock().unwrap().0 % 1000, expected_sum);
            let chunks = near.post.pieces.lock().unwrap().iter().filter(|size| **size > 1 << 20).count();
            assert_eq!((chunks, near.disk.open_files()), (expected_chunks, files));
        });
    }
}

#[test]
fn a_repeated_transfer_does_not_discard_one_that_waits_for_the_disk() {
    run(async {
        let (near, far, a, sum) = linked().await;
        for _ in 0..30 {
            far.store.snapshots().submit(|| {});
        }
        assert_eq!(near.driver.command(a, Command::Send, 0).await, Ok(Reply::Done));
        *near.post.breaks_after.lock().unwrap() = Some(0);
        assert_eq!(near.driver.command(a, Command::Send, 0).await, Ok(Reply::Failed));
        sleep(JOB * 100).await;
        assert_eq!(sum.0.lock().unwrap().0 % 1000, 5);
    });
}

#[test]
fn a_snapshot_goes_on_where_it_stopped_although_its_receiver_was_started_anew() {
    // The process dies after its stream broke; with what has come, or with damage in it.
    for (breaks_after, damaged, chunks) in [(2, false, 1), (2, true, 2)] {
        run(async move {
            let (near, far) = (Node::new().await, Node::new().await);
            let (a, _) = near.machine("a").await;
            far.machine("a").await;
            *near.post.far.lock().unwrap() = Some(far.post.inbox());
            near.driver.command(a, Command::Append(5), 8).await.unwrap();
            near.driver.command(a, Command::Apply, 0).await.unwrap();
            near.driver.command(a, Command::Take, 0).await.unwrap();
            *near.post.breaks_after.lock().unwrap() = Some(breaks_after);
            assert_eq!(near.driver.command(a, Command::Send, 0).await, Ok(Reply::Failed), "it breaks");
            sleep(JOB * 5).await;
            let disk = far.disk.restart();
            drop(far);
            if damaged {
                let part = format!("snapshots/{:016x}-1.part", a.0);
                assert!(disk.flip(std::path::Path::new(&part), 44, 1));
            }
            let far = Node::on(disk, Limits::default()).await;
            let (_, sum) = far.machine("a").await;
            *near.post.far.lock().unwrap() = Some(far.post.inbox());
            *far.post.far.lock().unwrap() = Some(near.post.inbox());
            *far.post.own.lock().unwrap() = Some(NodeId(2));
            assert_eq!(near.driver.command(a, Command::Send, 0).await, Ok(Reply::Done));
            while sum.0.lock().unwrap().1.last() != Some(&1000) {
                sleep(JOB).await;
            }
            assert_eq!(sum.0.lock().unwrap().0 % 1000, 5);
            let pieces = near.post.pieces.lock().unwrap().clone();
            let sent = pieces.iter().filter(|size| **size == 16).count();
            assert_eq!(sent, chunks, "damaged {damaged}: {pieces:?}");
        });
    }
}

#[test]
fn a_snapshot_that_is_cut_or_malformed_is_counted_and_forgotten() {
    run(async {
        let node = Node::new().await;
        let (a, _) = node.machine("a").await;
        let (near, inbox) = (Node::new().await, node.post.inbox());
        *near.post.far.lock().unwrap() = Some(node.post.inbox());
        for header in [Bytes::new(), Bytes::from_static(&[9]), Bytes::from_static(&[1, 2, 3])] {
            inbox.bulk(NodeId(2), SessionId(1), header, Box::new(Nothing));
        }
        let mut whole = bytes::BytesMut::from(&[1_u8][..]);
        whole.extend_from_slice(&a.0.to_le_bytes());
        whole.extend_from_slice(&[0; 16]);
        synod_wire::encode(&super::toy::Message::Snapshot, synod_wire::Form::Compact, &mut whole).unwrap();
        inbox.bulk(NodeId(2), SessionId(1), whole.freeze(), Box::new(Nothing));
        sleep(JOB * 5).await;
        assert_eq!(node.count("bad_frames_total"), 4);
        assert!(
            matches!(node.driver.command(a, Command::Tell, 0).await, Ok(Reply::Told { heard, .. }) if heard.is_empty())
        );
    });
}

/// A stream that ends at once.
struct Nothing;

impl synod_transport::BulkReceiver for Nothing {
    fn read(
        &mut self,
    ) -> futures_util::future::BoxFuture<'_, Result<Option<Bytes>, synod_transport::LinkError>> {
        Box::pin(std::future::ready(Ok(None)))
    }
}

#[test]
fn a_second_snapshot_of_a_peer_does_not_take_the_place_of_one_that_waits_to_be_installed() {
    // Whenever the second one is sent: while the first comes, waits for the disk, or is in place.
    for delay in (0..=500).step_by(20) {
        run(async move {
            let (near, far) = (Node::new().await, Node::new().await);
            let ((a, _), (b, sum)) = (near.machine("a").await, far.machine("a").await);
            for _ in 0..5 {
                near.driver.command(a, Command::Append(1), 8).await.unwrap();
            }
            near.driver.command(a, Command::Apply, 0).await.unwrap();
            near.driver.command(a, Command::Take, 0).await.unwrap();
            *near.post.far.lock().unwrap() = Some(far.post.inbox());
            near.driver.command(a, Command::Send, 0).await.unwrap();
            // The receiver's log is busy for a while.
            for _ in 0..30 {
                far.store.log().read(b, LogIndex(1), LogIndex(1), 1, |_| {});
            }
            sleep(std::time::Duration::from_millis(delay)).await;
            near.driver.command(a, Command::Append(1), 8).await.unwrap();
            near.driver.command(a, Command::Take, 0).await.unwrap();
            // Refused or not: that is for the sender to try again.
            let _ = near.driver.command(a, Command::Send, 0).await;
            sleep(std::time::Duration::from_secs(5)).await;
            let alive = far.driver.command(b, Command::Append(7), 8).await;
            assert_eq!(alive, Ok(Reply::Done), "the machine has stopped, {delay} ms between the two");
            assert!(sum.0.lock().unwrap().0 >= 1005, "a snapshot was taken over, {delay} ms between the two");
        });
    }
}

#[test]
fn the_largest_entry_of_a_group_fits_into_the_largest_message_that_is_taken() {
    let config = synod_protocols::raft::Config::lan(NodeId(1), [NodeId(1)].into());
    assert!(
        config.max_entry_bytes + config.max_append_bytes < crate::driver::network::frame::LARGE_FRAME_BYTES
    );
    let disks: [&dyn Disk; 2] = [&RealDisk::new("").unwrap(), &SimDisk::default()];
    for disk in disks {
        assert!((config.max_entry_bytes as u64) < disk.log_options().segment_bytes / 2);
    }
}

/// Tells on which threads its state is read and put in place, and the one before dropped.
#[derive(Clone, Default)]
struct Whereabouts(Arc<Mutex<Vec<ThreadId>>>);

impl Whereabouts {
    fn note(&self) {
        self.0.lock().unwrap().push(current().id());
    }
}

/// A state that gives way to another one.
struct Previous(Whereabouts);

impl Drop for Previous {
    fn drop(&mut self) {
        self.0.note();
    }
}

impl Host<Toy> for Whereabouts {
    fn apply(&mut self, _entries: Entries) -> Effected {
        Effected::default()
    }

    fn snapshot(&mut self) -> Frozen {
        Frozen::new(|_| Ok(()))
    }

    fn thaw(&self) -> Thaw {
        let threads = self.clone();
        Thaw::new(move |_, _| {
            threads.note();
            Ok(Thawed::new(move || {
                threads.note();
                Previous(threads)
            }))
        })
    }
}

#[test]
fn a_state_is_read_beside_the_drivers_thread_and_put_in_place_on_it_and_the_one_before_is_dropped_beside_it()
{
    run(async {
        let node = Node::new().await;
        let machine = node.machine("a").await.0;
        node.driver.command(machine, Command::Append(1), 8).await.unwrap();
        node.driver.command(machine, Command::Take, 0).await.unwrap();
        let disk = node.disk.crash(1);
        drop(node);
        let worker = Arc::new(ThreadWorker::start("snapshots").unwrap());
        let store = store_with(&disk, worker).await;
        let node = Node::keeping(disk, store, Limits::default());
        let host = Whereabouts::default();
        let (given, config) = (host.clone(), ToyConfig { peers: vec![NodeId(2)] });
        node.driver.create("a", config, move || Box::new(given)).await.unwrap();
        // What the worker was given before is done then.
        node.driver.command(machine, Command::Take, 0).await.unwrap();
        let threads = host.0.lock().unwrap().clone();
        assert_eq!(threads.len(), 3);
        assert!(threads[0] != current().id() && threads[1] == current().id(), "{threads:?}");
        assert_eq!(threads[2], threads[0], "the worker's");
    });
}
