//! Counts messages, signatures, syncs and memory: of a block, of an idle group, and of a member that floods.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use synod_protocols::bft::simulation::{BftCluster, ClusterPlan};
use synod_protocols::bft::{
    BftCommand, BftRefusal, BftReply, BlockId, BlockSlot, Hash256, Message, SignedRequest, Statement,
};
use synod_protocols::{Input, NodeId, SessionId};

use super::group::{all, four, serve};
use super::script::Script;

/// Messages, signatures, checks of signatures, and syncs, of the whole group.
fn costs(cluster: &mut BftCluster, calls: usize) -> [u64; 4] {
    let totals = |cluster: &BftCluster| {
        let counts = cluster.keys.iter().map(|key| key.counts());
        let (signed, checked) =
            counts.fold((0, 0), |sum, (signed, checked)| (sum.0 + signed, sum.1 + checked));
        [signed, checked, cluster.processes.iter().map(|process| process.syncs).sum()]
    };
    let (before, mut messages) = (totals(cluster), 0);
    (0..calls).for_each(|_| _ = cluster.call(0));
    cluster.run(Duration::from_millis(20), |packet| {
        (messages, packet.delay) = (messages + 1, Duration::from_millis(2));
        true
    });
    assert_eq!(cluster.open_calls(), [0_usize; 0]);
    let after = totals(cluster);
    [messages, after[0] - before[0], after[1] - before[1], after[2] - before[2]]
}

#[test]
fn a_block_costs_a_member_two_votes_two_syncs_and_two_quorums_of_checks() {
    for (members, faults) in [(4, 1), (7, 2)] {
        let mut cluster = BftCluster::new(1, &ClusterPlan::new(members, faults, Vec::new()));
        cluster.run(BftCluster::TIMEOUT, all);
        let (n, others) = (members as u64, 2 * faults as u64);
        assert_eq!(costs(&mut cluster, 1), [2 * n * (n - 1), n * (2 + 1), n * (2 * others + 1), 2 * n]);
        // A further request costs the check of the client's signature, and the signature of the reply.
        assert_eq!(costs(&mut cluster, 50), [2 * n * (n - 1), n * (2 + 50), n * (2 * others + 50), 2 * n]);
    }
}

#[test]
fn an_idle_group_sends_nothing_and_has_no_timer() {
    let mut cluster = BftCluster::new(1, &four());
    serve(&mut cluster, 3, all);
    cluster.run(BftCluster::TIMEOUT, all);
    assert!(cluster.processes.iter().all(|process| process.deadline().is_none()));
    cluster.run(Duration::from_secs(3600), |packet| panic!("{packet:?}"));
}

#[test]
#[ignore = "slow"]
fn honest_members_are_not_throttled_under_load() {
    let mut cluster = BftCluster::new(1, &four());
    for _ in 0..1200 {
        cluster.call(0);
        cluster.run(Duration::from_micros(100), |packet| {
            packet.delay = Duration::from_micros(20);
            true
        });
    }
    cluster.settle(BftCluster::TIMEOUT / 8, all);
    assert_eq!(cluster.violation, None);
    assert!(cluster.processes.iter().all(|process| process.status().throttled == 0));
}

#[test]
fn a_flood_costs_bounded_memory_disk_and_checks_and_others_are_still_heard() {
    type Flood = fn(&Script, BlockId) -> Message;
    let floods: [Flood; 5] = [
        |script, id| Message::Vote(script.vote(0, Statement::Notarize(id))),
        |script, id| {
            let mut vote = script.vote(0, Statement::Finalize(id));
            vote.signer = ClusterPlan::member(1).key;
            Message::Vote(vote)
        },
        |script, id| {
            Message::Propose(Box::new(script.proposal(&script.block(0, script.base(), &[id.slot.height]))))
        },
        |script, id| Message::Blocks(vec![Arc::new(script.block(0, id, &[1]))]),
        |_, id| {
            Message::Forward(vec![SignedRequest::new(&id.digest, &ClusterPlan::client(0), 1, 1, Vec::new())])
        },
    ];
    for (number, flood) in floods.into_iter().enumerate() {
        let mut script = Script::new();
        for height in 1..1500 {
            let id = BlockId { slot: BlockSlot { view: 0, height }, digest: Hash256([1; 32]) };
            script.receive(flood(&script, id));
        }
        let (status, checks) = (script.process.status(), script.key.counts().1);
        assert!(
            status.held_bytes < 8 << 10 && script.process.syncs <= 2 && checks <= 1030,
            "{number}: {checks} {status:?}"
        );
        let message = Message::Forward(vec![script.request(7000)]);
        script.input(Input::Message { from: NodeId(1), session: SessionId(1), message });
        assert_eq!(script.process.status().pending, status.pending + 1);
    }
}

#[test]
fn a_member_gets_a_bounded_number_of_bytes_however_often_it_asks() {
    let mut script = Script::new();
    let mut block = script.block(0, script.base(), &[]);
    let command = Bytes::from(vec![0; 320 << 10]);
    block.requests.push(SignedRequest::new(&script.group, &ClusterPlan::client(0), 1, 1, vec![command]));
    assert!(script.accepts_block(&block));
    let mut served = |seconds| {
        script.now = script.now.after(Duration::from_secs(seconds));
        script.process.sent.clear();
        (0..500).for_each(|_| script.receive_unsynced(Message::FetchBlocks { block: block.id(), above: 0 }));
        script.process.sent.len()
    };
    assert_eq!([served(0), served(0), served(1)], [94, 0, 94]);
}

#[test]
fn a_client_fills_only_its_own_share_of_the_pool() {
    let mut script = Script::new();
    script.process.config.0.pool_bytes = 2 * 10 * script.request(1).size();
    script.restart();
    let busy = Some(BftReply::Refused(BftRefusal::Busy));
    for session in 1..=11 {
        assert_eq!(script.command(BftCommand::Submit(script.request(session))) == busy, session == 11);
    }
    let other = SignedRequest::new(&script.group, &ClusterPlan::client(1), 1, 1, Vec::new());
    for caller in 1..=9 {
        assert_eq!(script.command(BftCommand::Submit(other.clone())) == busy, caller == 9);
    }
}
