//! Whole groups: members that stop or lie, retries, checkpoints, and changes of the committee.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use synod_protocols::bft::simulation::{BftCluster, BftPacket, BftProcess, ClusterPlan, SimulatedKey};
use synod_protocols::bft::{
    BftCommand, BftEvent, BftRefusal, BftReply, Certificate, Committee, CommitteeError, CommitteeMember, Lie,
    Message, RequestVerdict, Signatures, Statement,
};
use synod_protocols::{LogTime, NodeId, Token};

const TIMEOUT: Duration = BftCluster::TIMEOUT;

pub(super) fn four() -> ClusterPlan {
    ClusterPlan::new(4, 1, Vec::new())
}

/// A checkpoint after every fourth block, with snapshots of several chunks.
pub(super) fn with_checkpoints(mut plan: ClusterPlan) -> ClusterPlan {
    (plan.genesis.checkpoint_bytes, plan.genesis.block_bytes) = (16 << 10, 700);
    plan
}

pub(super) fn committee(epoch: u64, members: Vec<CommitteeMember>) -> Committee {
    Committee::new(epoch, members, four().genesis.committee.clients().to_vec()).unwrap()
}

pub(super) fn all(_: &mut BftPacket) -> bool {
    true
}

pub(super) fn without(process: usize) -> impl FnMut(&mut BftPacket) -> bool + Copy {
    move |packet| packet.from != process && packet.to != process
}

/// Makes calls one after another. Each has to be executed within a few timeouts.
#[track_caller]
pub(super) fn serve(cluster: &mut BftCluster, calls: usize, mut network: impl FnMut(&mut BftPacket) -> bool) {
    for _ in 0..calls {
        let (call, end) = (cluster.call(0), cluster.now.after(TIMEOUT * 4));
        while cluster.accepted(call).is_none() && cluster.now < end {
            cluster.run(Duration::from_millis(15), &mut network);
        }
        assert_eq!(cluster.violation, None);
        assert!(matches!(cluster.accepted(call), Some(RequestVerdict::Executed(_))), "call {call} is open");
    }
}

#[track_caller]
fn settle(cluster: &mut BftCluster) {
    cluster.settle(TIMEOUT * 4, all);
    assert_eq!(cluster.violation, None);
}

fn is_executed(cluster: &BftCluster, token: Token) -> bool {
    matches!(cluster.replies.get(&token), Some(BftReply::Signed(it)) if it.verdict == RequestVerdict::Executed(Vec::new()))
}

fn has_installed(cluster: &BftCluster, process: usize) -> bool {
    cluster.events.iter().any(|(at, event)| *at == process && matches!(event, BftEvent::Installed(_)))
}

#[test]
fn a_committee_has_four_to_64_distinct_members() {
    let new = |nodes: Vec<usize>| {
        Committee::new(0, nodes.into_iter().map(ClusterPlan::member).collect(), Vec::new())
    };
    assert_eq!(new(vec![0, 1, 2]), Err(CommitteeError::TooFew(3)));
    assert_eq!(new(vec![0, 1, 2, 2]), Err(CommitteeError::Duplicate("n2".to_owned())));
    assert_eq!(new((0..65).collect()), Err(CommitteeError::TooLarge));
    assert_eq!(new(vec![3, 1, 0, 2]), new(vec![0, 1, 2, 3]));
    for members in 4..=64 {
        let committee = new((0..members).collect()).unwrap();
        assert!(2 * committee.quorum() > members + committee.faults(), "two quorums share an honest member");
        assert!(
            3 * (committee.faults() + 1) >= members && committee.quorum() + committee.faults() == members
        );
    }
}

#[test]
fn the_group_goes_on_without_any_one_member_and_that_member_catches_up() {
    for absent in 0..4 {
        let mut cluster = BftCluster::new(1, &four());
        serve(&mut cluster, 2, all);
        serve(&mut cluster, 12, without(absent));
        settle(&mut cluster);
        assert_eq!(cluster.processes[absent].status().view, u64::from(absent == 0));
    }
}

#[test]
fn no_lie_stops_the_group_or_deceives_a_client() {
    for (lie, liar) in Lie::ALL.into_iter().flat_map(|lie| [(lie, 0), (lie, 2)]) {
        let mut plan = four();
        plan.liars.push((liar, Some(lie)));
        let mut cluster = BftCluster::new(1, &plan);
        serve(&mut cluster, 4, all);
        settle(&mut cluster);
        let is_replaced = liar == 0 && lie != Lie::WrongReplies;
        assert_eq!(cluster.processes[1].status().view, u64::from(is_replaced), "{lie:?} at {liar}");
        let caught =
            cluster.events.iter().filter(|(_, event)| matches!(event, BftEvent::Evidence(_))).count();
        assert_eq!(caught, if lie == Lie::Equivocate { 3 } else { 0 }, "{lie:?} at {liar}");
    }
}

#[test]
fn a_leader_that_serves_one_client_and_leaves_out_another_is_replaced() {
    let mut plan = four();
    plan.liars.push((0, Some(Lie::Censor)));
    let mut cluster = BftCluster::new(1, &plan);
    let censored = cluster.sign(0, 1, 1);
    cluster.submit(censored, 2);
    for _ in 0..30 {
        let other = cluster.call(1);
        cluster.run(TIMEOUT / 16, all);
        assert!(cluster.accepted(other).is_some());
    }
    assert_eq!((cluster.processes[2].state.0, cluster.processes[2].status().view), (31, 1));
}

#[test]
fn any_one_lost_message_is_repaired_without_a_change_of_the_view() {
    // Without member 3, each message is needed.
    for lost in 0..14 {
        let mut cluster = BftCluster::new(1, &four());
        cluster.run(TIMEOUT, all);
        let mut count = 0..;
        cluster.call(0);
        cluster.run(TIMEOUT * 2, |packet| without(3)(packet) && count.next() != Some(lost));
        for process in &cluster.processes[..3] {
            assert_eq!((process.state.0, process.status().view), (1, 0), "message {lost}");
        }
    }
}

#[test]
fn a_retry_takes_effect_once_and_gets_the_same_result_after_a_restart_of_all() {
    let mut cluster = BftCluster::new(1, &with_checkpoints(four()));
    serve(&mut cluster, 10, all);
    (0..4).for_each(|process| cluster.restart(process));
    settle(&mut cluster);
    for (call, process) in [(0, 0), (0, 3), (9, 1)] {
        let token = cluster.command(process, BftCommand::Submit(cluster.request(call)));
        cluster.run(TIMEOUT, all);
        let BftReply::Signed(reply) = &cluster.replies[&token] else { panic!() };
        assert_eq!(Some(&reply.verdict), cluster.accepted(call));
        assert!(reply.verify(&cluster.group, &cluster.request(call), &SimulatedKey::new(0)));
        assert!(!reply.verify(&cluster.group, &cluster.request(5), &SimulatedKey::new(0)));
    }
    assert_eq!(cluster.processes[0].state.0, 10);
}

#[test]
fn a_session_that_expired_or_moved_on_executes_nothing_old() {
    let mut plan = four();
    plan.genesis.sessions = 2;
    let mut cluster = BftCluster::new(1, &plan);
    let mut is_executed = |client, session, sequence| {
        let call = cluster.sign(client, session, sequence);
        cluster.settle(TIMEOUT, all);
        *cluster.accepted(call).unwrap() != RequestVerdict::Expired
    };
    assert!(is_executed(0, 10, 1) && is_executed(0, 20, 1) && is_executed(0, 10, 5));
    assert!(!is_executed(0, 10, 4) && !is_executed(0, 10, 5), "other commands with used numbers");
    assert!(is_executed(0, 30, 1), "session 20 expires");
    assert!(!is_executed(0, 20, 1) && !is_executed(0, 15, 1));
    assert!(is_executed(0, 10, 6) && is_executed(1, 20, 1));
}

#[test]
fn a_client_that_makes_its_sessions_expire_does_not_unseat_the_leader() {
    let mut plan = four();
    plan.genesis.sessions = 1;
    let mut cluster = BftCluster::new(1, &plan);
    // The followers execute each block before the leader's next proposal arrives.
    let slow = |packet: &mut BftPacket| {
        if matches!(packet.message, Message::Propose(_)) {
            packet.delay *= 8;
        }
        true
    };
    for round in 1..=10 {
        for session in [10 * round + 2, 10 * round + 3, 10 * round + 1] {
            let call = cluster.sign(0, session, 1);
            (0..4).for_each(|to| cluster.submit(call, to));
            if session % 10 != 2 {
                cluster.run(Duration::from_millis(1), slow);
            }
        }
        cluster.run(TIMEOUT * 2, slow);
    }
    let status = cluster.processes[1].status();
    assert_eq!((status.view, status.executed, cluster.processes[1].state.0), (0, 20, 20));
}

#[test]
fn checkpoints_bound_memory_and_disk() {
    let mut plan = with_checkpoints(four());
    plan.genesis.sessions = 4;
    let mut cluster = BftCluster::new(1, &plan);
    for sequence in 1..=60 {
        cluster.sign(0, 1, sequence);
        settle(&mut cluster);
        let process = &cluster.processes[1];
        assert!(process.disk.len() <= 20 && process.status().held_bytes < 48 << 10, "{:?}", process.status());
    }
    assert!(cluster.processes[1].status().checkpoint >= 56);
}

#[test]
fn a_member_that_was_away_installs_a_snapshot_although_a_peer_falsifies_it() {
    for liar in 0..3 {
        let mut plan = with_checkpoints(four());
        plan.liars.push((liar, None));
        let mut cluster = BftCluster::new(1, &plan);
        serve(&mut cluster, 14, without(3));
        let mut falsified = 0;
        cluster.settle(TIMEOUT * 4, |packet| {
            // The liar is faster than the member that was asked.
            if let Message::Chunk { bytes, index, .. } = &mut packet.message
                && (packet.from == liar || falsified == 0)
                && bytes.len() == 16
            {
                (*bytes, falsified) = (Bytes::from(vec![*index as u8; 16]), falsified + 1);
            }
            true
        });
        assert_eq!(cluster.violation, None);
        assert!(falsified > 0 && has_installed(&cluster, 3));
        cluster.restart(3);
        serve(&mut cluster, 5, without(1));
    }
}

#[test]
fn a_crash_at_any_record_of_a_snapshot_loses_nothing() {
    for surviving in 0..6 {
        let mut cluster = BftCluster::new(1, &with_checkpoints(four()));
        serve(&mut cluster, 7, all);
        cluster.call(0);
        while cluster.processes.iter().all(|process| process.state.0 < 8) {
            cluster.run(Duration::from_micros(50), all);
        }
        for process in 0..4 {
            cluster.processes[process].restart(surviving);
            cluster.restart(process);
        }
        serve(&mut cluster, 9, all);
        settle(&mut cluster);
    }
}

#[test]
fn a_member_whose_snapshot_differs_says_so_and_takes_the_certified_one() {
    let mut cluster = BftCluster::new(1, &with_checkpoints(four()));
    cluster.processes[2].padding = Bytes::from_static(b"other");
    serve(&mut cluster, 5, all);
    cluster.run(TIMEOUT, all);
    assert!(has_installed(&cluster, 2));
    let diverged: Vec<_> = cluster.processes.iter().map(|process| process.status().diverged).collect();
    assert_eq!(diverged, [None, None, Some(4), None]);
    serve(&mut cluster, 2, without(3));
}

#[test]
fn a_group_whose_snapshots_all_differ_says_so_and_stops_at_the_next_checkpoint() {
    let mut cluster = BftCluster::new(1, &with_checkpoints(four()));
    (0..4).for_each(|process| cluster.processes[process].padding = Bytes::from(vec![process as u8]));
    serve(&mut cluster, 8, all);
    for _ in 0..20 {
        cluster.call(0);
        cluster.run(Duration::from_millis(15), all);
    }
    for status in cluster.processes.iter().map(BftProcess::status) {
        assert_eq!((status.diverged, status.executed, status.finalized), (Some(4), 8, 16));
    }
}

fn change(cluster: &mut BftCluster, next: &Committee, approvers: &[usize]) {
    let tokens: Vec<_> =
        approvers.iter().map(|it| cluster.command(*it, BftCommand::Approve(next.clone()))).collect();
    cluster.run(TIMEOUT * 2, all);
    assert!(tokens.iter().all(|token| is_executed(cluster, *token)), "{:?}", cluster.replies);
}

#[test]
fn a_quorum_replaces_all_members_and_a_client_follows_the_handovers() {
    let mut plan = four();
    plan.spares = 4;
    let mut cluster = BftCluster::new(1, &plan);
    serve(&mut cluster, 3, all);
    let next = committee(1, (4..8).map(ClusterPlan::member).collect());
    change(&mut cluster, &next, &[0, 1]);
    change(&mut cluster, &committee(1, (3..7).map(ClusterPlan::member).collect()), &[2]);
    let status = cluster.processes[3].status();
    assert_eq!((status.committee.epoch(), status.approvals), (0, 2));
    change(&mut cluster, &next, &[2]);
    (0..8).for_each(|process| cluster.restart(process));
    serve(&mut cluster, 3, |packet| packet.from >= 4 && packet.to >= 4);
    assert_eq!((cluster.processes[0].state.0, cluster.processes[4].state.0), (3, 6));

    let [handovers, early, stale] = [
        (4, BftCommand::Handovers),
        (4, BftCommand::Approve(next.clone())),
        (0, BftCommand::Submit(cluster.request(5))),
    ]
    .map(|(to, command)| cluster.command(to, command));
    assert_eq!(cluster.replies[&early], BftReply::Refused(BftRefusal::WrongEpoch(2)));
    assert_eq!(cluster.replies[&stale], BftReply::Refused(BftRefusal::NotMember));
    let BftReply::Handovers(handovers) = cluster.replies[&handovers].clone() else { panic!() };
    let (group, first, scheme) = (cluster.group, &plan.genesis.committee, SimulatedKey::new(0));
    assert_eq!(first.after(&group, &handovers[0], &scheme), Some(next));
    let mut forged = [(); 3].map(|()| handovers[0].clone());
    forged[0].checkpoint.next = Some(committee(1, (2..6).map(ClusterPlan::member).collect()));
    forged[1].certificate = Certificate(handovers[0].certificate.0[1..].into());
    Arc::make_mut(&mut forged[2].certificate.0)[0].signature.0[40] ^= 1;
    for forged in forged {
        assert_eq!(first.after(&group, &forged, &scheme), None);
        let mut fresh = BftCluster::new(1, &plan);
        fresh.deliver(NodeId(0), 1, Message::Handover(Box::new(forged)));
        assert_eq!(fresh.processes[1].status().committee.epoch(), 0);
    }
}

#[test]
fn a_member_that_lost_its_disk_returns_with_a_new_key_and_is_never_blamed() {
    let mut cluster = BftCluster::new(1, &with_checkpoints(four()));
    serve(&mut cluster, 6, all);
    let (mut config, key) = (cluster.processes[0].config.clone(), SimulatedKey::new(50));
    let mut members: Vec<_> = (0..4).map(ClusterPlan::member).collect();
    members[0].key = key.public_key();
    config.0.signatures = Arc::new(key);
    cluster.processes[0] = BftProcess::new(config, BTreeMap::new());
    cluster.restart(0);
    serve(&mut cluster, 2, all);
    settle(&mut cluster);
    assert!(!cluster.processes[0].status().is_voter);
    change(&mut cluster, &committee(1, members), &[1, 2, 3]);
    serve(&mut cluster, 6, without(2));
}

#[test]
fn a_request_that_the_old_committee_orders_after_its_end_waits_for_the_new_one() {
    let mut cluster = BftCluster::new(1, &four());
    let next = committee(1, (0..4).map(ClusterPlan::member).collect());
    (0..3).for_each(|member| _ = cluster.command(member, BftCommand::Approve(next.clone())));
    let end = cluster.now.after(Duration::from_millis(60));
    // Votes for the handover are lost, so the blocks in the leader's window become final.
    while cluster.now < end {
        cluster.call(0);
        cluster.run(Duration::from_millis(1), |packet| {
            !matches!(packet.message, Message::Vote(vote) if matches!(vote.statement, Statement::Checkpoint { .. }))
        });
    }
    let status = cluster.processes[1].status();
    assert!(status.finalized > status.executed && status.committee.epoch() == 0, "{status:?}");
    settle(&mut cluster);
    assert_eq!((cluster.processes[1].state.0, cluster.processes[1].status().committee), (60, next));
}

#[test]
fn a_member_that_missed_several_epochs_catches_up() {
    let mut cluster = BftCluster::new(1, &four());
    for epoch in 1..=3 {
        let next = committee(epoch, (0..4).map(ClusterPlan::member).collect());
        (0..3).for_each(|member| _ = cluster.command(member, BftCommand::Approve(next.clone())));
        serve(&mut cluster, 3, without(3));
    }
    serve(&mut cluster, 1, without(1));
    assert_eq!(cluster.processes[3].status().committee.epoch(), 3);
}

#[test]
fn a_barrier_waits_for_what_was_final_and_a_member_gets_few_of_them() {
    let mut cluster = BftCluster::new(1, &four());
    serve(&mut cluster, 3, without(3));
    let barrier = cluster.command(3, BftCommand::Barrier);
    while !is_executed(&cluster, barrier) {
        assert!(cluster.now.0 < 1 << 32);
        cluster.run(Duration::from_millis(1), all);
    }
    assert_eq!(cluster.processes[3].state.0, 3);
    let ordered = (0..100).filter(|_| {
        let barrier = cluster.command(0, BftCommand::Barrier);
        cluster.run(Duration::from_millis(10), all);
        is_executed(&cluster, barrier)
    });
    assert!((50..=62).contains(&ordered.count()), "ten a second, and fifty for the skew");
}

#[test]
fn barriers_work_again_after_one_clock_or_all_were_ahead() {
    for wrong in [1, 4] {
        let mut cluster = BftCluster::new(1, &four());
        let mut barrier_with = |lead: u64| {
            for member in 0..4 {
                let wall = LogTime(cluster.now.0 + (1 << 60) + if member < wrong { lead } else { 0 });
                cluster.command(member, BftCommand::SetClock(wall));
            }
            let barrier = cluster.command(0, BftCommand::Barrier);
            cluster.run(TIMEOUT * 4, all);
            is_executed(&cluster, barrier)
        };
        assert_eq!([1 << 46, 0, 0].map(&mut barrier_with), [wrong == 4, true, true]);
    }
}
