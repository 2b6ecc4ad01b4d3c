//! From a stopped replica's disk to a file, and from the file to the disks of another group.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use synod_cluster::driver::{Host, encode_records};
use synod_cluster::groups::Listed;
use synod_cluster::kv::{Answer, Command, Expect, Map, Put, Query, Txn};
use synod_cluster::node::Founders;
use synod_cluster::replicated::{ReplicaHost, SharedReplica, pack};
use synod_cluster::stopped_replica::at_rest::{AtRest, query_at_rest, state_at_rest};
use synod_cluster::stopped_replica::error::OfflineFault;
use synod_cluster::stopped_replica::restore::restore;
use synod_protocols::log::{Body, Entry, SessionTag, SnapshotMeta};
use synod_protocols::raft::{Duty, Member, Membership, Raft, Record};
use synod_protocols::session::SessionLimits;
use synod_protocols::{ClientId, LogIndex, LogTime, NodeId, Protocol, Recovered, Term};
use synod_storage::{
    BackupHeader, BackupReader, DamagedLog, Disk, LogOptions, OpenStore, SimDisk, Store, Worker, Write,
    write_backup,
};
use synod_telemetry::Metrics;
use synod_transport::PeerName;
use synod_wire::address::{MachineId, node_id};

use super::{MapFate, Remains, recover, survey};

/// Does a job at once.
struct AtOnce;

impl Worker for AtOnce {
    fn submit(&self, job: Box<dyn FnOnce() + Send>) {
        job();
    }
}

async fn open(disk: &SimDisk) -> Store {
    let request = OpenStore {
        disk: Arc::new(disk.clone()),
        log_worker: Arc::new(AtOnce),
        snapshot_worker: Arc::new(AtOnce),
        options: LogOptions::sim(),
        damaged: DamagedLog::Refuse,
        seed: 1,
        metrics: Metrics::default(),
    };
    Store::opened(request).await.expect("the disk opens").0
}

fn kv() -> MachineId {
    MachineId::of(Raft::NAME, "kv")
}

fn row(index: u64, key: &str) -> Entry {
    let put = Command::Put(Put {
        key: key.into(),
        value: Bytes::from(vec![index as u8; 3]),
        expect: Expect::Any,
        lease: None,
    });
    let session = Some(SessionTag { client: ClientId(index), sequence: 1 });
    let body = Body::Command { session, payload: pack(&put).expect("it can be encoded") };
    Entry { term: Term(2 + index / 3), index: LogIndex(index), time: LogTime(index * 10), body }
}

fn write(store: &Store, writes: Vec<Write>) {
    store.log().write(vec![(kv(), writes)], |result| result.expect("it is written"));
}

/// A disk with a snapshot up to 4 and a log up to 6, of which nothing says how far it is committed.
async fn stopped() -> SimDisk {
    let disk = SimDisk::default();
    let store = open(&disk).await;
    let entries: Vec<_> = (1..=6).map(|index| row(index, &format!("k{index}"))).collect();
    let records: Vec<_> = entries.iter().cloned().map(Record::Entry).collect();
    write(&store, encode_records::<Raft>(&records.into()).unwrap());
    let mut host = ReplicaHost::new(Arc::new(SharedReplica::new(Map::default(), limits())), Arc::default());
    host.apply(entries[..4].to_vec().into());
    let frozen = host.snapshot();
    let meta = stopped_meta();
    store.snapshots().take(kv(), meta, |out| frozen.write_to(out), |taken| drop(taken.expect("it is taken")));
    write(&store, vec![Write::Compact { upto: LogIndex(2) }]);
    store.close().await.expect("it closes");
    disk
}

fn stopped_meta() -> SnapshotMeta {
    SnapshotMeta { index: LogIndex(4), term: Term(3), time: LogTime(40), configuration: Bytes::new() }
}

fn limits() -> SessionLimits {
    SessionLimits::default()
}

async fn at_rest(disk: &SimDisk) -> Result<AtRest, OfflineFault> {
    state_at_rest(&open(disk).await, "kv", Map::default(), limits()).await
}

async fn at_rest_of(store: &Store) -> AtRest {
    state_at_rest(store, "kv", Map::default(), limits()).await.expect("a state")
}

fn bytes(at_rest: AtRest) -> Vec<u8> {
    let mut bytes = Vec::new();
    at_rest.state.write_to(&mut bytes).expect("memory takes it");
    bytes
}

fn header(rest: &AtRest) -> BackupHeader {
    BackupHeader {
        cluster: "shop".into(),
        service: "kv".into(),
        node: "node-1".into(),
        program: "1".into(),
        members: Vec::new(),
        machine: rest.machine,
        index: rest.meta.index,
        term: rest.meta.term,
        time: rest.meta.time,
    }
}

fn backup(rest: AtRest) -> Vec<u8> {
    let (disk, path) = (SimDisk::default(), Path::new("file"));
    let (header, meta) = (header(&rest), rest.meta.clone());
    let length = write_backup(&disk, path, &header, meta, |out| rest.state.write_to(out)).unwrap();
    let mut bytes = vec![0; length as usize];
    disk.open(path, false).unwrap().read_at(0, &mut bytes).unwrap();
    bytes
}

#[tokio::test]
async fn the_state_at_rest_is_the_snapshot_and_all_of_the_log_above_it() {
    let rest = at_rest(&stopped().await).await.unwrap();
    assert_eq!((rest.meta.index, rest.meta.term, rest.meta.time), (LogIndex(6), Term(4), LogTime(60)));
    let mut all = ReplicaHost::new(Arc::new(SharedReplica::new(Map::default(), limits())), Arc::default());
    all.apply((1..=6).map(|index| row(index, &format!("k{index}"))).collect());
    let mut expected = Vec::new();
    all.snapshot().write_to(&mut expected).unwrap();
    assert_eq!(bytes(rest), expected);
    let nothing = at_rest(&SimDisk::default()).await.unwrap_err();
    assert_eq!(nothing.to_string(), "it holds nothing of the service \"kv\"");
}

#[tokio::test]
async fn what_a_witness_keeps_is_no_state() {
    let withheld = (1..=3).map(|index| Record::Entry(row(index, "k").withheld())).collect();
    let anchor = vec![Record::Anchor(stopped_meta())];
    for (records, forgotten) in [(withheld, LogIndex::ZERO), (anchor, stopped_meta().index)] {
        let disk = SimDisk::default();
        let store = open(&disk).await;
        let mut writes = encode_records::<Raft>(&records.into()).unwrap();
        writes.push(Write::Compact { upto: forgotten });
        write(&store, writes);
        store.close().await.expect("it closes");
        let fault = at_rest(&disk).await.unwrap_err().to_string();
        assert!(fault.contains("a witness"), "{fault}");
    }
}

#[tokio::test]
async fn the_end_of_a_log_that_replaces_a_damaged_one_may_be_missing_until_the_group_names_it() {
    let (node, disk) = (NodeId(1), stopped().await);
    let store = open(&disk).await;
    assert!(!at_rest_of(&store).await.may_lack_the_end(&store, node));

    let disk = SimDisk::default();
    disk.create_directory(Path::new("log.damaged-1")).unwrap();
    let mut store = open(&disk).await;
    let own = Member { store: Some(store.log().store_id()), ..Member::new(Duty::Learner) };
    let leader = (NodeId(2), Member::new(Duty::Voter));
    let taken_in = Membership::new([(node, own), leader].into_iter().collect()).encode();
    let taken_in = Entry { body: Body::Configuration(taken_in), ..row(2, "k") };
    for (entry, may_lack) in [(row(1, "k"), true), (taken_in, false), (row(3, "k"), false)] {
        write(&store, encode_records::<Raft>(&vec![Record::Entry(entry)].into()).unwrap());
        store.close().await.expect("it closes");
        store = open(&disk).await;
        assert_eq!(at_rest_of(&store).await.may_lack_the_end(&store, node), may_lack);
    }
}

#[tokio::test]
async fn a_restored_disk_starts_a_member_that_goes_on_where_the_backup_ends() {
    let rest = at_rest(&stopped().await).await.unwrap();
    let (meta, file) = (rest.meta.clone(), backup(rest));
    let expected = bytes(at_rest(&stopped().await).await.unwrap());
    let target = SimDisk::default();
    let store = open(&target).await;
    let reader = BackupReader::open(io::Cursor::new(file), Path::new("file")).unwrap();
    let voters = [NodeId(7), NodeId(8), NodeId(9)];
    restore(&store, "kv", voters.into(), reader).await.unwrap();
    store.close().await.unwrap();

    let target = target.crash(3);
    let restored = at_rest(&target).await.unwrap();
    let index = LogIndex(1 << 40);
    assert_eq!(
        (restored.meta.index, restored.meta.term),
        (index, meta.term),
        "beyond all that was given out"
    );
    assert_eq!(bytes(restored), expected, "sessions and rows, byte for byte");

    let found = open(&target).await.recover(kv()).unwrap();
    assert_eq!(found.after, found.last, "no entry stands above the snapshot");
    let records = |bodies: Vec<Bytes>| {
        bodies.iter().map(|body| synod_wire::decode::<Record>(body, 1 << 20).unwrap()).collect::<Vec<_>>()
    };
    let cells = records(found.cells.into_iter().map(|(_, body)| body).collect());
    let recovered = Recovered { cells, snapshot: found.snapshot, ..Recovered::default() };
    // Another set of voters in the settings counts for nothing: the disk knows better.
    let settings = synod_protocols::raft::Config::lan(NodeId(7), [NodeId(7)].into());
    let status = <Raft as Protocol>::restore(settings.into(), 1, recovered).status();
    assert_eq!(status.voters, voters.into());
    assert_eq!((status.term, status.commit, status.last_index), (meta.term, index, index));
}

#[tokio::test]
async fn a_damaged_backup_is_not_restored() {
    let mut file = backup(at_rest(&stopped().await).await.unwrap());
    let middle = file.len() / 2;
    file[middle] ^= 1;
    let store = open(&SimDisk::default()).await;
    let reader = BackupReader::open(io::Cursor::new(file), Path::new("a.backup")).unwrap();
    let fault = restore(&store, "kv", [NodeId(7)].into(), reader).await.unwrap_err().to_string();
    assert!(fault.contains("a.backup: the backup is damaged: chunk 0"), "{fault}");
    assert_eq!(store.snapshots().newest(kv()), None);
}

fn names() -> [PeerName; 3] {
    ["a", "b", "c"].map(|name| PeerName::new(name).expect("a name"))
}

/// The disk of node a, with the first map and a group that a, b and c have founded.
async fn one_of_three() -> SimDisk {
    let disk = stopped().await;
    let store = open(&disk).await;
    let founding = Membership::founding(&names().iter().map(node_id).collect(), &BTreeSet::new()).encode();
    let group = Listed { name: "orders".into(), founders: Founders::default(), index: LogIndex(7) };
    let [listed, _] = group.refounded(&names()[0]).unwrap();
    let payload = pack(&Command::Txn(Txn { then: vec![listed], ..Txn::default() })).unwrap();
    let listed = Entry { body: Body::Command { session: None, payload }, ..row(7, "") };
    let members = |index| Entry { body: Body::Configuration(founding.clone()), ..row(index, "") };
    let records = |entries: [Entry; 2]| {
        let ballot = Record::Ballot { term: Term(9), vote: None };
        let records: Vec<_> = [ballot].into_iter().chain(entries.map(Record::Entry)).collect();
        encode_records::<Raft>(&records.into()).unwrap()
    };
    write(&store, records([listed, members(8)]));
    let machine = MachineId::of(Raft::NAME, &group.service());
    let writes = records([members(1), row(2, "g")]);
    store.log().write(vec![(machine, writes)], |result| result.expect("it is written"));
    store.close().await.expect("it closes");
    disk
}

async fn remains(disk: &SimDisk, lost: Option<BTreeSet<NodeId>>) -> Remains {
    let store = open(disk).await;
    let remains = survey(&store, &names()[0], names(), lost).await.unwrap();
    store.close().await.expect("it closes");
    remains
}

#[tokio::test]
async fn a_survivor_keeps_what_it_has_and_is_the_only_voter_of_it() {
    let (disk, [own, other, _]) = (one_of_three().await, names());
    let fates = |remains: &Remains| remains.maps.iter().map(|map| map.fate).collect::<Vec<_>>();
    let one_lost = remains(&disk, Some([node_id(&other)].into())).await;
    assert_eq!(fates(&one_lost), [MapFate::Alive; 2], "two of three are a majority");
    let found = remains(&disk, None).await;
    assert_eq!(fates(&found), [MapFate::Recovered; 2]);
    assert_eq!(found.maps[0].voters, ["a", "b", "c"]);

    let store = open(&disk).await;
    recover(&store, &own, &found, Default::default()).await.unwrap();
    let disk = disk.crash(5);
    let after = remains(&disk, None).await;
    assert_eq!((fates(&after), &after.maps[1].voters), (vec![MapFate::Alone; 2], &vec!["a".to_owned()]));
    let group = after.maps[1].group.clone().expect("a group");
    assert_eq!(
        group.founders.voters.as_slice(),
        std::slice::from_ref(&own),
        "who joins again has not founded it"
    );
    for (service, key) in [("kv".to_owned(), "k6"), (group.service(), "g")] {
        let store = open(&disk).await;
        let answer = query_at_rest(&store, &service, Map::default(), Query::Get(key.into())).await.unwrap();
        assert!(matches!(answer, Answer::Value(Some(_))), "{service} {key}");
        store.close().await.expect("it closes");
    }
    let stale = recover(&open(&disk).await, &own, &found, Default::default()).await.unwrap_err();
    assert!(matches!(stale, OfflineFault::Changed), "{stale}");
}
