//! The order in which things are written, made durable, named, told and removed: whenever the power goes, what is there has to be enough for
//! what was said.
//!
//! Each test holds the whole order. A step that is missing or stands elsewhere fails it, whatever a crash at random would find.

use super::*;
use crate::backup::{BackupHeader, write_backup};
use crate::traced::Traced;

const OTHER: MachineId = MachineId(0xB);

/// A store on a disk that notes what is done to it.
struct Scene {
    disk: Traced,
    worker: Arc<Steps>,
    store: Store,
}

impl Scene {
    fn open(disk: &SimDisk, damaged: DamagedLog) -> Self {
        let (disk, worker) = (Traced::new(disk.clone()), Arc::new(Steps::default()));
        let request = OpenStore {
            disk: Arc::new(disk.clone()),
            log_worker: worker.clone(),
            snapshot_worker: worker.clone(),
            options: LogOptions { segment_bytes: 4096, kept_for_cells: 1024, zeros_ahead: 0 },
            damaged,
            seed: 1,
            metrics: Metrics::default(),
        };
        let (store, _) = worker.wait(Store::opened(request)).unwrap();
        Self { disk, worker, store }
    }

    /// A store that was just made.
    fn new() -> Self {
        let scene = Self::open(&SimDisk::default(), DamagedLog::Refuse);
        scene.disk.take();
        scene
    }

    /// What is to be called when something is done, so that it is noted.
    fn told<T>(&self) -> impl FnOnce(Result<T, SnapshotFault>) + Send + 'static {
        let disk = self.disk.clone();
        move |outcome| disk.note(if outcome.is_ok() { "tell" } else { "refuse" })
    }

    fn write(&self, machine: MachineId, writes: Vec<Write>) {
        let disk = self.disk.clone();
        self.store.log().write(vec![(machine, writes)], move |written| {
            written.unwrap();
            disk.note("tell");
        });
        self.worker.run();
    }

    /// Receives a snapshot from a peer.
    fn receive(&self, index: u64) {
        let stream = sent(index);
        self.worker.wait(async {
            let mut receiver = self.store.snapshots().receive(M, PEER);
            receiver.write(stream.into()).await.unwrap();
            receiver.finish().await.unwrap();
        });
    }

    #[track_caller]
    fn expect(&self, order: &str) {
        self.worker.run();
        let steps = self.disk.take();
        let expected: Vec<_> = order.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
        assert!(steps == expected, "the order is\n{}", steps.join("\n"));
    }
}

#[test]
fn a_log_is_there_when_it_is_used() {
    let scene = Scene::open(&SimDisk::default(), DamagedLog::Refuse);
    scene.expect(
        "make snapshots
        sync names in the root
        sync names in snapshots
        make log
        sync names in the root
        reserve log/1
        write log/1
        sync log/1
        rename log/1.spare log/1.segment
        sync names in log
        reserve log/2",
    );
}

#[test]
fn a_write_is_told_when_it_is_durable() {
    let scene = Scene::new();
    scene.write(M, entries(1..=3));
    // What says that it is durable need not be so by itself, unless the node ends in order.
    scene.expect(
        "write log/1
        sync log/1
        tell
        write log/1",
    );
    scene.worker.wait(scene.store.close()).unwrap();
    scene.expect(
        "sync log/1
        unlock",
    );
}

#[test]
fn a_segment_ends_when_the_next_one_is_there_and_goes_when_nothing_needs_it() {
    let scene = Scene::new();
    let cell = || vec![Write::Cell { key: 1, body: vec![7; 2000].into() }];
    scene.write(OTHER, entries(1..=1));
    scene.write(M, cell());
    scene.write(M, cell());
    scene.write(M, cell());
    scene.disk.take();
    scene.write(M, cell());
    scene.expect(
        "reserve log/5
        write log/4
        sync log/4
        rename log/4.spare log/4.segment
        sync names in log
        write log/3
        sync log/3
        write log/4
        sync log/4
        tell
        write log/4
        sync log/4
        remove log/1.segment
        sync names in log
        write log/4
        sync log/4
        remove log/2.segment
        sync names in log
        write log/4
        sync log/4
        remove log/3.segment
        sync names in log",
    );
}

#[test]
fn what_was_found_is_durable_before_it_is_relied_on() {
    let disk = SimDisk::default();
    let node = open(&disk).unwrap();
    node.write(entries(1..=3)).unwrap();
    let segment = Path::new("log/0000000000000001.segment");
    disk.open(segment, false).unwrap().write_at(2000, b"torn").unwrap();
    let scene = Scene::open(&disk.restart(), DamagedLog::Refuse);
    // The torn tail is cut; what no record says to be durable is written again; then a mark says so.
    scene.expect(
        "make snapshots
        sync names in the root
        sync names in snapshots
        remove log/2.spare
        write log/1
        sync log/1
        write log/1
        sync names in log
        sync log/1
        write log/1
        sync log/1
        reserve log/2",
    );
}

#[test]
fn a_snapshot_has_its_name_when_it_is_whole() {
    let scene = Scene::new();
    scene.store.snapshots().take(M, meta(10), |out| out.write_all(&[7; 100]), scene.told());
    scene.expect(
        "cut snapshots/a-1
        write snapshots/a-1
        sync snapshots/a-1
        rename snapshots/a-1.draft snapshots/a.snapshot
        sync names in snapshots
        tell",
    );
}

#[test]
fn the_log_forgets_when_the_snapshot_that_came_is_in_place() {
    let scene = Scene::new();
    scene.receive(30);
    scene.expect(
        "cut snapshots/a-1
        write snapshots/a-1
        sync snapshots/a-1",
    );
    let disk = scene.disk.clone();
    scene.store.log().write(vec![(M, entries(1..=1))], move |_| disk.note("tell"));
    scene.store.snapshots().install(M, PEER, meta(30), scene.told());
    scene.expect(
        "write log/1
        sync log/1
        tell
        rename snapshots/a-1.part snapshots/a.snapshot
        sync names in snapshots
        write log/1
        sync log/1
        tell
        write log/1",
    );
}

#[test]
fn a_removed_machine_is_forgotten_before_its_snapshot_goes() {
    let scene = Scene::new();
    scene.store.snapshots().take(M, meta(10), |out| out.write_all(&[7; 100]), scene.told());
    scene.worker.run();
    scene.disk.take();
    let removal = scene.worker.wait(scene.store.begin_removal(M)).unwrap();
    let disk = scene.disk.clone();
    scene.store.remove(removal, "m", move |removed| {
        removed.unwrap();
        disk.note("tell");
    });
    scene.expect(
        "write log/1
        sync log/1
        tell
        remove snapshots/a.snapshot
        sync names in snapshots
        write log/1",
    );
}

#[test]
fn a_backup_is_told_when_it_is_durable() {
    let (scene, meta) = (Scene::new(), meta(10));
    let header = BackupHeader {
        cluster: "test".into(),
        service: "kv".into(),
        node: "a".into(),
        program: "0".into(),
        members: Vec::new(),
        machine: M,
        index: meta.index,
        term: meta.term,
        time: meta.time,
    };
    write_backup(&scene.disk, Path::new("kv.backup"), &header, meta, |out| out.write_all(&[7; 100])).unwrap();
    scene.expect(
        "cut kv
        write kv
        sync kv",
    );
}

#[test]
fn a_damaged_log_gives_way_to_one_that_is_whole() {
    let disk = SimDisk::default();
    let node = open(&disk).unwrap();
    node.write(entries(1..=3)).unwrap();
    node.worker.wait(node.store.close()).unwrap();
    let disk = disk.restart();
    assert!(disk.flip(Path::new("log/0000000000000001.segment"), 100, 1));
    let scene = Scene::open(&disk, DamagedLog::Repair);
    scene.expect(
        "make snapshots
        sync names in the root
        sync names in snapshots
        make log.repair
        sync names in the root
        reserve log.repair/1
        write log.repair/1
        sync log.repair/1
        rename log.repair/1.spare log.repair/1.segment
        sync names in log.repair
        reserve log.repair/2
        write log.repair/1
        sync log.repair/1
        rename log log.damaged-1
        sync names in the root
        rename log.repair log
        sync names in the root
        remove log/2.spare
        write log/1
        sync names in log
        sync log/1
        write log/1
        sync log/1
        reserve log/2",
    );
}

#[test]
fn a_damaged_snapshot_is_set_aside_for_good() {
    let disk = SimDisk::default();
    let node = open(&disk).unwrap();
    node.take(10).unwrap();
    let disk = disk.restart();
    assert!(disk.flip(Path::new("snapshots/000000000000000a.snapshot"), 100, 1));
    let scene = Scene::open(&disk, DamagedLog::Repair);
    let steps = scene.disk.take();
    let aside = steps.iter().position(|step| step == "rename snapshots/a.snapshot snapshots/a.damaged-1");
    assert_eq!(steps[aside.expect("it is set aside") + 1], "sync names in snapshots");
}
