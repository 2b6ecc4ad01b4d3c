//! Scripted runs of three causal replicas.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use synod_protocols::sim::{Disk, Fault, World, WorldConfig, Write};
use synod_protocols::store::causal::{Causal, CausalCommand, CausalReply, CausalStatus, Config, Error};
use synod_protocols::store::{Conflicts, Context, Found, Stamp};
use synod_protocols::{NodeId, Outcome, StoreId, WriteId};

const TIMEOUT: Duration = Duration::from_secs(2);

struct Cluster {
    world: World<Causal, ()>,
    /// The wall clock of the next writes.
    wall: u64,
    w: usize,
}

impl Cluster {
    fn new(conflicts: Conflicts, log_bytes: usize) -> Self {
        let nodes: BTreeSet<NodeId> = (1..=3).map(NodeId).collect();
        let config = |id: &NodeId| {
            let mut config = Config::new(*id, StoreId(1), nodes.clone(), conflicts);
            (config.log_bytes, config.siblings_max) = (log_bytes, 4);
            config.comparison_pause = Duration::from_secs(5);
            config
        };
        let world = World::new(1, WorldConfig::calm(), nodes.iter().map(config).collect());
        let mut cluster = Self { world, wall: 0, w: 1 };
        cluster.pass(300);
        cluster
    }

    fn with_siblings() -> Self {
        Self::new(Conflicts::Siblings, 1 << 20)
    }

    fn pass(&mut self, millis: u64) {
        let until = self.world.now().after(Duration::from_millis(millis));
        while self.world.next_time().is_some_and(|next| next <= until) {
            self.world.step().unwrap();
        }
        self.world.wait(until);
    }

    fn strike(&mut self, fault: Fault) {
        self.world.plan(self.world.now(), fault);
        self.pass(1);
    }

    fn ask(&mut self, node: u64, command: CausalCommand) -> CausalReply {
        let (token, began) = (self.world.submit(NodeId(node), command).unwrap(), self.world.now());
        while self.world.now().since(began) < Duration::from_secs(60) {
            self.world.step().unwrap();
            if let Some(answer) = self.world.answers().iter().find(|answer| answer.token == token) {
                return answer.reply.clone();
            }
        }
        panic!("node {node} does not answer");
    }

    fn try_read(&mut self, node: u64, key: &str, after: &Context) -> Result<Found, Error> {
        match self.ask(node, CausalCommand::Read { key: bytes(key), after: after.clone(), timeout: TIMEOUT })
        {
            CausalReply::Found(found) => Ok(found),
            CausalReply::Failed(error) => Err(error),
            other => panic!("{other:?}"),
        }
    }

    fn read(&mut self, node: u64, key: &str) -> Found {
        self.try_read(node, key, &Context::default()).unwrap()
    }

    /// The empty value deletes.
    fn try_write(&mut self, node: u64, key: &str, value: &str, context: &Context) -> Result<Context, Error> {
        let (key, value) = (bytes(key), Some(bytes(value)).filter(|value| !value.is_empty()));
        let (context, after, wall) = (context.clone(), Context::default(), Stamp(self.wall));
        match self
            .ask(node, CausalCommand::Write { key, value, context, after, w: self.w, wall, timeout: TIMEOUT })
        {
            CausalReply::Written(context) => Ok(context),
            CausalReply::Failed(error) => Err(error),
            other => panic!("{other:?}"),
        }
    }

    fn write(&mut self, node: u64, key: &str, value: &str) -> Context {
        self.try_write(node, key, value, &Context::default()).unwrap()
    }

    fn write_anew(&mut self, node: u64, key: &str) {
        let context = self.read(node, key).context;
        self.try_write(node, key, "new", &context).unwrap();
    }

    fn delete(&mut self, node: u64, key: &str) {
        let context = self.read(node, key).context;
        self.try_write(node, key, "", &context).unwrap();
    }

    fn sync(&mut self, node: u64) -> Vec<NodeId> {
        match self.ask(node, CausalCommand::Sync { timeout: Duration::from_secs(30) }) {
            CausalReply::Synced { unreachable } => unreachable,
            other => panic!("{other:?}"),
        }
    }

    fn heal(&mut self) {
        self.strike(Fault::Heal);
        self.pass(50);
        assert_eq!(self.sync(1), []);
    }

    fn status(&mut self, node: u64) -> CausalStatus {
        let CausalReply::Status(status) = self.ask(node, CausalCommand::Status) else { panic!("no status") };
        status
    }

    fn set_members(&mut self, epoch: u64, members: &[u64]) {
        for node in [1, 2] {
            self.ask(
                node,
                CausalCommand::SetMembers { epoch, nodes: members.iter().copied().map(NodeId).collect() },
            );
        }
    }

    /// Restarts a node on an empty disk, and returns its volume.
    fn unmount(&mut self, node: u64) -> Disk<Causal> {
        let volume = self.world.nodes()[node as usize - 1].disk().clone();
        self.strike(Fault::LoseDisk(NodeId(node), Duration::ZERO, false));
        volume
    }

    fn mount(&mut self, node: u64, volume: Disk<Causal>) {
        self.world.put_disk_back(NodeId(node), volume);
        self.strike(Fault::Restart(NodeId(node)));
    }

    fn assert_everywhere(&mut self, key: &str, values: &[&str]) {
        for node in 1..=3 {
            assert_eq!(self.read(node, key).values, values, "key {key} at node {node}");
        }
    }
}

fn bytes(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

#[test]
fn both_sides_write_and_agree_after_a_sync() {
    let mut it = Cluster::with_siblings();
    it.strike(Fault::CutOff(NodeId(3)));
    it.write(1, "cart", "tea");
    it.wall = 9;
    it.write(3, "cart", "milk");
    assert_eq!(it.sync(2), [NodeId(3)]);
    assert_eq!((it.status(1).unreplicated, it.status(3).unreplicated), (0, 1));
    it.heal();
    it.assert_everywhere("cart", &["tea", "milk"]);
    let context = it.read(2, "cart").context;
    it.try_write(3, "cart", "both", &context).unwrap();
    it.sync(3);
    it.assert_everywhere("cart", &["both"]);
}

#[test]
fn a_sync_that_a_member_joins_late_names_it_or_spreads_its_writes() {
    let mut outcomes = BTreeSet::new();
    for stall in (1_000..2_500).step_by(50) {
        let mut it = Cluster::with_siblings();
        it.strike(Fault::Stall(NodeId(2), Duration::from_millis(stall)));
        it.write(1, "cart", "tea");
        it.pass(10);
        it.strike(Fault::CutOff(NodeId(3)));
        it.write(3, "list", "milk");
        it.world.plan(it.world.now().after(Duration::from_millis(1_500)), Fault::Heal);
        let unreachable = it.sync(1);
        if unreachable.is_empty() {
            it.assert_everywhere("list", &["milk"]);
        }
        outcomes.insert(unreachable);
    }
    assert_eq!(outcomes, [vec![], vec![NodeId(3)]].into());
}

/// MongoDB's drivers sent the token with reads only (DRIVERS-3274).
#[test]
fn a_token_from_the_other_side_fails_reads_and_writes_at_the_deadline() {
    let mut it = Cluster::with_siblings();
    it.strike(Fault::CutOff(NodeId(3)));
    let (token, began) = (it.write(1, "photo", "cat"), it.world.now());
    assert_eq!(it.try_read(3, "album", &token), Err(Error::Behind));
    assert!((TIMEOUT..TIMEOUT + Duration::from_millis(1)).contains(&it.world.now().since(began)));
    assert_eq!(it.try_write(3, "album", "photo", &token), Err(Error::Behind));
    assert_eq!(Error::Behind.outcome(), Outcome::NotExecuted);
    it.heal();
    it.assert_everywhere("album", &[]);
}

#[test]
fn a_context_replaces_only_what_its_request_showed() {
    let mut it = Cluster::with_siblings();
    it.write(1, "k", "theirs");
    let of_another_key = it.read(1, "other").context;
    let of_own_write = it.try_write(1, "k", "mine", &of_another_key).unwrap();
    it.try_write(1, "k", "mine again", &of_own_write).unwrap();
    assert_eq!(it.read(1, "k").values, ["theirs", "mine again"]);
}

#[test]
fn a_write_waits_for_its_dependency_and_goes_with_it() {
    let mut it = Cluster::with_siblings();
    it.strike(Fault::CutOff(NodeId(1)));
    let photo = it.write(1, "photo", "cat");
    it.strike(Fault::HealNode(NodeId(1)));
    // Only this one is pushed, and the disk is lost before anybody pulls.
    let album = it.try_write(1, "album", "photo", &photo).unwrap();
    it.pass(5);
    it.strike(Fault::LoseDisk(NodeId(1), Duration::from_millis(1), false));
    it.pass(5);
    it.write(1, "later", "kept");
    it.heal();
    it.assert_everywhere("album", &[]);
    it.assert_everywhere("later", &["kept"]);
    assert_eq!(it.try_read(2, "album", &album), Err(Error::TokenLost));
}

/// Riak reused the counters of a lost disk, and new writes vanished (riak_kv#679).
#[test]
fn a_new_disk_is_refilled_and_reuses_no_counter() {
    let mut it = Cluster::with_siblings();
    it.w = 2;
    it.write(1, "k", "old");
    it.pass(1_000);
    it.strike(Fault::CutOff(NodeId(1)));
    it.strike(Fault::LoseDisk(NodeId(1), Duration::from_millis(1), false));
    it.pass(5);
    it.wall = 9;
    let error = it.try_write(1, "k", "new", &Context::default()).unwrap_err();
    assert_eq!(
        (error, error.outcome()),
        (Error::TooFewReplicas { answered: 1, needed: 2 }, Outcome::Unknown)
    );
    assert!(!it.status(1).has_caught_up);
    it.heal();
    it.assert_everywhere("k", &["old", "new"]);
    it.pass(200);
    let status = it.status(1);
    assert!(status.has_caught_up && status.snapshots == 1 && status.missing == 0, "{status:?}");
}

/// Node 1 writes `old` and `forgotten`, and then stops with a copy of its disk from between them.
fn with_older_copy(before_forgotten: impl FnOnce(&mut Cluster)) -> Cluster {
    let mut it = Cluster::with_siblings();
    it.write(1, "k", "old");
    it.pass(500);
    let copy = it.world.nodes()[0].disk().clone();
    before_forgotten(&mut it);
    it.wall = 5;
    it.write(1, "k", "forgotten");
    it.pass(20);
    it.world.put_disk_back(NodeId(1), copy);
    it.wall = 9;
    it
}

#[test]
fn an_older_copy_of_a_disk_reuses_no_counter() {
    for cut_off in [None, Some(1), Some(2)] {
        let mut it = with_older_copy(|it| it.strike(Fault::CutOff(NodeId(3))));
        it.strike(Fault::Heal);
        cut_off.into_iter().for_each(|node| it.strike(Fault::CutOff(NodeId(node))));
        it.strike(Fault::Restart(NodeId(1)));
        it.write(1, "k", "new");
        it.heal();
        it.assert_everywhere("k", &["old", "forgotten", "new"]);
    }
}

#[test]
fn an_older_copy_reuses_no_counter_of_a_push_that_waits_for_a_lost_write() {
    let mut it = with_older_copy(|it| {
        it.strike(Fault::CutOff(NodeId(1)));
        it.write(1, "k", "lost");
        it.strike(Fault::Heal);
    });
    it.strike(Fault::Restart(NodeId(1)));
    for (wall, value) in [(10, "new"), (11, "newer")] {
        it.wall = wall;
        it.write(1, "k", value);
    }
    it.heal();
    it.assert_everywhere("k", &["old", "new", "newer"]);
}

#[test]
fn a_restart_lengthens_tokens_only_while_a_member_is_unreachable() {
    let mut it = Cluster::with_siblings();
    let restart_and_write = |it: &mut Cluster| {
        it.pass(200);
        it.strike(Fault::Crash(NodeId(1)));
        it.strike(Fault::Restart(NodeId(1)));
        it.write_anew(1, "k");
        it.read(1, "k").context.clock().dots().len()
    };
    assert_eq!([(); 3].map(|()| restart_and_write(&mut it)), [1; 3]);
    it.strike(Fault::CutOff(NodeId(3)));
    assert_eq!(restart_and_write(&mut it), 2);
    it.heal();
    assert_eq!(restart_and_write(&mut it), 2);
}

#[test]
fn a_member_that_lags_beyond_the_log_merges_a_snapshot_and_revives_nothing() {
    let mut it = Cluster::new(Conflicts::Siblings, 4 << 10);
    // More keys than one step of a merge lists, and more than the first page has.
    for key in 0..2_100 {
        it.write(3, &format!("{key:04}"), "old");
    }
    it.sync(1);
    it.strike(Fault::CutOff(NodeId(3)));
    it.delete(3, "0001");
    it.write(3, "lonely", "kept");
    (2..2_100).step_by(3).for_each(|key| it.delete(1, &format!("{key:04}")));
    it.pass(300);
    assert!(it.status(1).log_bytes <= 4 << 10);
    it.heal();
    assert_eq!(it.status(3).snapshots, 1);
    for (key, values) in
        [("0000", &["old"][..]), ("0001", &[]), ("0002", &[]), ("2099", &[]), ("lonely", &["kept"])]
    {
        it.assert_everywhere(key, values);
    }
    assert_eq!([1, 2, 3].map(|node| it.status(node).keys), [1_400; 3]);
    let scan = CausalCommand::Scan { after: Some(bytes("2096")), limit: 9, timeout: TIMEOUT };
    assert_eq!(it.ask(3, scan), CausalReply::Keys(["2097", "2098", "lonely"].map(bytes).into()));
}

#[test]
fn a_merge_that_a_crash_interrupts_ends_without_its_source() {
    let mut it = Cluster::new(Conflicts::Siblings, 1 << 10);
    (0..100).for_each(|key| drop(it.write(1, &format!("{key:02}"), "old")));
    it.sync(1);
    it.strike(Fault::CutOff(NodeId(3)));
    (0..100).rev().for_each(|key| it.write_anew(1, &format!("{key:02}")));
    it.pass(300);
    let first_key = |it: &Cluster| it.world.nodes()[2].disk().durable().keyed(b"v/00").cloned();
    let (old, began) = (first_key(&it), it.world.now());
    it.strike(Fault::Heal);
    while first_key(&it) == old && it.world.now().since(began) < TIMEOUT {
        it.world.step().unwrap();
    }
    for fault in [Fault::Crash, Fault::CutOff, Fault::Restart] {
        it.strike(fault(NodeId(3)));
    }
    assert_eq!(["00", "99"].map(|key| it.read(3, key).values), [["new"], ["new"]]);
}

#[test]
fn a_write_at_a_node_with_a_slow_clock_wins_over_what_its_predecessor_beat() {
    let mut it = Cluster::new(Conflicts::LastWriterWins, 1 << 20);
    it.strike(Fault::CutOff(NodeId(3)));
    it.wall = 50;
    it.write(3, "k", "concurrent");
    it.wall = 100;
    let first = it.write(1, "k", "first");
    it.wall = 0;
    it.try_write(2, "k", "second", &first).unwrap();
    it.heal();
    it.assert_everywhere("k", &["second"]);
}

#[test]
fn a_tombstone_stays_until_all_have_it_and_defeats_an_older_write() {
    let mut it = Cluster::new(Conflicts::LastWriterWins, 1 << 20);
    it.strike(Fault::CutOff(NodeId(3)));
    it.write(3, "k", "older");
    it.wall = 100;
    it.delete(1, "k");
    it.pass(20_000);
    assert_eq!(it.status(1).tombstones, 1);
    it.heal();
    it.assert_everywhere("k", &[]);
    it.pass(10_000);
    it.assert_everywhere("k", &[]);
    assert_eq!(
        [1, 2, 3].map(|node| it.status(node)).map(|it| it.tombstones + it.keys + it.log_bytes),
        [0; 3]
    );
}

#[test]
fn requests_beyond_the_limits_are_refused() {
    let mut it = Cluster::with_siblings();
    let (none, long) = (Context::default(), "x".repeat(Config::VALUE_BYTES_MAX + 1));
    assert_eq!(it.try_write(1, "k", &long, &none), Err(Error::TooLarge));
    assert_eq!(it.try_read(1, &long[..=Config::KEY_BYTES_MAX], &none), Err(Error::TooLarge));
    (0..4).for_each(|_| drop(it.write(1, "k", "blind")));
    assert_eq!(it.try_write(1, "k", "blind", &none), Err(Error::TooManySiblings));
    let context = it.read(1, "k").context;
    it.try_write(1, "k", "merged", &context).unwrap();
    it.w = 4;
    assert_eq!(it.try_write(1, "k", "v", &none), Err(Error::InvalidQuorum { replicas: 3 }));
    it.w = 1;
    it.strike(Fault::FillDisk(NodeId(1), TIMEOUT));
    assert_eq!(it.try_write(1, "k", "v", &none), Err(Error::NoSpace));
    assert_eq!(it.read(1, "k").values, ["merged"]);
}

/// Node 3 writes `k` and `only` while it is cut off. Then the others remove it, and delete `k` at the time 100.
fn with_removed_writer(wall: u64) -> Cluster {
    let mut it = Cluster::new(Conflicts::LastWriterWins, 1 << 20);
    it.strike(Fault::CutOff(NodeId(3)));
    it.wall = wall;
    it.write(3, "k", "apart");
    it.write(3, "only", "apart");
    it.set_members(1, &[1, 2]);
    it.wall = 100;
    it.delete(1, "k");
    it.pass(12_000);
    assert_eq!(it.status(1).tombstones, 0);
    it
}

#[test]
fn a_removed_node_undoes_a_delete_only_with_the_word_of_the_operator() {
    let mut it = with_removed_writer(10);
    // One node knows of the removed tombstone from its disk, and one from a snapshot.
    it.strike(Fault::Crash(NodeId(1)));
    it.strike(Fault::Restart(NodeId(1)));
    it.unmount(2);
    it.pass(2_000);
    it.strike(Fault::Heal);
    it.pass(20_000);
    assert!(it.read(1, "k").values.is_empty() && it.read(2, "k").values.is_empty());
    assert_eq!(it.try_read(3, "k", &Context::default()), Err(Error::Outdated));
    assert!(it.status(3).is_outdated && it.status(3).has_last_copy);
    it.ask(3, CausalCommand::AcceptLateWrites);
    it.heal();
    it.assert_everywhere("only", &["apart"]);
}

#[test]
fn a_node_that_joins_again_passes_no_late_write_from_its_log() {
    let mut it = with_removed_writer(10);
    it.set_members(2, &[1, 2, 3]);
    it.strike(Fault::Heal);
    // It cannot store a snapshot yet, from which it would learn that it is outdated.
    it.strike(Fault::FillDisk(NodeId(3), Duration::from_secs(2)));
    it.pass(20_000);
    assert!(it.read(1, "k").values.is_empty() && it.read(2, "k").values.is_empty());
    assert!(it.status(3).is_outdated);
}

#[test]
fn a_removed_node_whose_writes_are_later_than_the_deletes_returns_by_itself() {
    let mut it = with_removed_writer(200);
    it.set_members(2, &[1, 2, 3]);
    it.heal();
    it.assert_everywhere("k", &["apart"]);
}

#[test]
fn volumes_that_return_bring_their_last_copies_and_no_deleted_key() {
    for (conflicts, absent) in [(Conflicts::Siblings, 1..=3), (Conflicts::LastWriterWins, 2..=3)] {
        let mut it = Cluster::new(conflicts, 1 << 20);
        it.write(1, "deleted", "old");
        it.sync(1);
        it.strike(Fault::CutOff(NodeId(3)));
        it.delete(1, "deleted");
        it.wall = 100;
        it.write(3, "only", "kept");
        it.pass(300);
        assert_eq!([1, 3].map(|node| it.status(node).has_last_copy), [false, true]);
        let volumes: Vec<_> = absent.map(|node| (node, it.unmount(node))).collect();
        it.heal();
        it.pass(10_000);
        volumes.into_iter().for_each(|(node, volume)| it.mount(node, volume));
        it.heal();
        it.assert_everywhere("only", &["kept"]);
        it.assert_everywhere("deleted", &[]);
    }
}

#[test]
fn a_new_disk_is_behind_until_it_has_the_writes_of_all_reachable_members() {
    let mut it = Cluster::with_siblings();
    it.write(1, "k", "old");
    it.pass(500);
    for node in [2, 3] {
        it.unmount(node);
        it.strike(Fault::FillDisk(NodeId(node), Duration::from_secs(5)));
    }
    it.pass(2_000);
    assert!(it.status(2).is_behind && it.status(1).has_last_copy);
    it.pass(5_000);
    assert!(!it.status(2).is_behind && !it.status(1).has_last_copy);
}

#[test]
fn the_last_writer_wins_again_after_a_clock_was_wrong() {
    const NOW: u64 = 1_800_000_000_000_000;
    let mut it = Cluster::new(Conflicts::LastWriterWins, 1 << 20);
    for (round, wrong) in (1..).zip([NOW + 86_400_000_000, NOW + 20_000_000, 0, u64::MAX]) {
        it.wall = wrong;
        it.write(2, "k", "wrong");
        it.sync(2);
        it.strike(Fault::CutOff(NodeId(3)));
        it.wall = NOW + round * 1_000;
        (0..3).for_each(|_| drop(it.write(1, "k", "earlier")));
        it.wall += 500;
        let token = it.write(3, "k", "later");
        assert_eq!(token.to_string().parse(), Ok(token));
        it.heal();
        it.assert_everywhere("k", &["later"]);
    }
}

#[test]
fn a_comparison_finds_values_that_a_replica_with_the_same_vector_lacks() {
    for conflicts in [Conflicts::Siblings, Conflicts::LastWriterWins] {
        let mut it = Cluster::new(conflicts, 1 << 20);
        (0..100).for_each(|key| drop(it.write(1, &format!("{key:02}"), "kept")));
        it.pass(500);
        let mut disk = it.unmount(2);
        for key in ["v/00", "v/57", "v/99"] {
            disk.write(it.world.now(), Write::Keyed { id: WriteId::ZERO, key: bytes(key), record: None })
                .unwrap();
            disk.finish_sync();
        }
        it.mount(2, disk);
        assert!(it.read(2, "57").values.is_empty());
        it.pass(10_000);
        it.assert_everywhere("57", &["kept"]);
        assert_eq!([1, 2, 3].map(|node| it.status(node).repaired), [0, 3, 0]);
    }
}

#[test]
fn the_pages_of_a_client_are_one_snapshot() {
    let mut it = Cluster::with_siblings();
    let keys: Vec<String> = (0..60).map(|key| format!("{key:02}")).collect();
    keys.iter().for_each(|key| drop(it.write(1, key, "old")));
    let page = |after| CausalCommand::Snapshot { id: 7, after, timeout: TIMEOUT };
    let (mut read, mut after) = (Vec::new(), None);
    while read.is_empty() || after.is_some() {
        let CausalReply::Page { entries, until } = it.ask(1, page(after)) else { panic!("no page") };
        read.extend(entries);
        after = until;
        it.delete(2, "58");
        ["59", "60"].into_iter().for_each(|key| it.write_anew(1, key));
        it.pass(5_000);
    }
    assert_eq!(read, keys.iter().map(|key| (bytes(key), vec![bytes("old")])).collect::<Vec<_>>());
    assert_eq!(it.ask(1, page(Some(bytes("10")))), CausalReply::Failed(Error::SnapshotEnded));
}
