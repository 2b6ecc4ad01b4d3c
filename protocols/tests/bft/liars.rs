//! A sweep of members that mutate, replay, withhold and forget, beside lost messages, crashes and changes of the committee.
//!
//! The cluster checks safety after each step. When the network heals, every request completes although the liars go on.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use synod_protocols::bft::simulation::{BftCluster, BftPacket, BftProcess, ClusterPlan, SimulatedKey};
use synod_protocols::bft::{
    BftCommand, BftEvent, BlockId, Certificate, Hash256, Lie, Message, SignedVote, Statement,
};
use synod_protocols::prng::Prng;

use super::group::{committee, with_checkpoints};
use crate::seeds::seeds_or;

struct Adversary {
    prng: Prng,
    group: Hash256,
    liars: Vec<usize>,
    /// The chances that a liar mutates, replays and withholds a message.
    chances: [f64; 3],
    loss: f64,
    isolated: Option<usize>,
    /// Messages of all members, to replay.
    seen: Vec<Message>,
    counters: BTreeMap<&'static str, u64>,
}

impl Adversary {
    fn count(&mut self, what: &'static str) {
        *self.counters.entry(what).or_default() += 1;
    }

    fn carry(&mut self, packet: &mut BftPacket) -> bool {
        if self.prng.chance(0.1) {
            self.seen.push(packet.message.clone());
        }
        if self.liars.contains(&packet.from) {
            if self.prng.chance(self.chances[2]) {
                self.count("withheld");
                return false;
            }
            if self.prng.chance(self.chances[1])
                && let Some(old) = self.prng.pick(&self.seen)
            {
                packet.message = old.clone();
                self.count("replayed");
            }
            if self.prng.chance(self.chances[0]) {
                self.mutate(packet.from, &mut packet.message);
                self.count("mutated");
            }
        }
        if self.prng.chance(self.loss) {
            packet.delay = self.prng.duration(Duration::ZERO, BftCluster::TIMEOUT * 2);
        }
        !self.prng.chance(self.loss) && self.isolated.is_none_or(|it| it != packet.from && it != packet.to)
    }

    fn number(&mut self, number: &mut u64) {
        *number = *self.prng.pick(&[0, number.wrapping_sub(1), number.wrapping_add(1), u64::MAX]).unwrap();
    }

    fn block(&mut self, block: &mut BlockId) {
        match self.prng.below(3) {
            0 => self.number(&mut block.slot.view),
            1 => self.number(&mut block.slot.height),
            _ => block.digest.0[0] ^= 1,
        }
    }

    /// Changes a vote, and mostly signs the result with the liar's key.
    fn vote(&mut self, liar: usize, vote: &mut SignedVote) {
        match &mut vote.statement {
            _ if self.prng.chance(0.1) => self.number(&mut vote.epoch),
            Statement::Notarize(block) if self.prng.chance(0.3) => {
                vote.statement = Statement::Finalize(*block)
            }
            Statement::Finalize(block) if self.prng.chance(0.3) => {
                vote.statement = Statement::Nullify { view: block.slot.view, high: Default::default() };
            }
            Statement::Notarize(block) | Statement::Finalize(block) => self.block(block),
            Statement::Nullify { view, .. } if self.prng.chance(0.5) => self.number(view),
            Statement::Nullify { high, .. } => self.number(&mut high.height),
            Statement::Checkpoint { digest, .. } => digest.0[0] ^= 1,
            _ => unreachable!(),
        }
        if self.prng.chance(0.8) {
            *vote = SignedVote::new(&self.group, &SimulatedKey::new(liar as u8), vote.epoch, vote.statement);
        }
    }

    fn certificate(&mut self, liar: usize, certificate: &mut Certificate) {
        let mut votes = certificate.0.to_vec();
        match self.prng.below(3) {
            0 => votes.truncate(self.prng.below(3) as usize),
            1 => votes.iter_mut().take(1).for_each(|vote| self.vote(liar, vote)),
            _ => {
                votes.iter_mut().take(1).for_each(|vote| self.vote(liar, vote));
                votes = votes.first().map_or(Vec::new(), |first| vec![*first; votes.len()]);
            }
        }
        *certificate = Certificate(votes.into());
    }

    fn mutate(&mut self, liar: usize, message: &mut Message) {
        match message {
            Message::Vote(vote) => self.vote(liar, vote),
            Message::Propose(proposal) => {
                let block = Arc::make_mut(&mut proposal.block);
                match self.prng.below(6) {
                    0 => self.block(&mut block.parent),
                    1 => self.number(&mut block.view),
                    2 => self.number(&mut block.time.0),
                    3 => block.requests.extend(block.requests.clone()),
                    4 => block.requests.clear(),
                    _ => proposal.parent.iter_mut().for_each(|parent| self.certificate(liar, parent)),
                }
                let statement = Statement::Notarize(block.id());
                proposal.vote =
                    SignedVote::new(&self.group, &SimulatedKey::new(liar as u8), block.epoch, statement);
            }
            Message::Progress(progress) => match self.prng.below(4) {
                0 => self.number(&mut progress.epoch),
                1 => progress.votes.iter_mut().for_each(|vote| self.vote(liar, vote)),
                2 => progress.certificates.iter_mut().for_each(|it| self.certificate(liar, it)),
                _ => progress.checkpoint.iter_mut().for_each(|it| self.block(&mut it.checkpoint.block)),
            },
            Message::FetchBlocks { above: number, .. } | Message::FetchChunk { height: number, .. } => {
                self.number(number)
            }
            Message::Blocks(blocks) => {
                blocks.iter_mut().for_each(|block| Arc::make_mut(block).requests.clear())
            }
            Message::Chunk { bytes, .. } => *bytes = bytes.iter().map(|byte| byte ^ 1).collect(),
            Message::Handover(handover) => self.certificate(liar, &mut handover.certificate),
            Message::Evidence(evidence) => {
                evidence
                    .votes
                    .iter_mut()
                    .for_each(|vote| vote.signer = ClusterPlan::member((liar + 1) % 4).key);
            }
            Message::Forward(requests) => requests.reverse(),
            _ => unreachable!(),
        }
    }

    fn strike(&mut self, cluster: &mut BftCluster, members: usize) {
        let process = self.prng.below(cluster.processes.len() as u64) as usize;
        match self.prng.below(10) {
            0 => cluster.restart(process),
            1 if self.prng.chance(0.3) => (0..cluster.processes.len()).for_each(|it| cluster.restart(it)),
            2 => self.isolated = self.prng.chance(0.7).then_some(process),
            3 if self.liars.contains(&process) => {
                cluster.processes[process] =
                    BftProcess::new(cluster.processes[process].config.clone(), BTreeMap::new());
                cluster.restart(process);
                self.count("forgot");
            }
            4 if self.prng.chance(0.3) => {
                // The spare node takes the place of one member.
                let nodes = (0..=members).filter(|node| *node != process).map(ClusterPlan::member);
                let next =
                    committee(cluster.processes[process].status().committee.epoch() + 1, nodes.collect());
                (0..=members)
                    .for_each(|member| _ = cluster.command(member, BftCommand::Approve(next.clone())));
            }
            _ => {}
        }
    }
}

fn run(seed: u64) -> BTreeMap<&'static str, u64> {
    let mut prng = Prng::fork(seed, 2);
    let faults = if prng.chance(0.15) { 2 } else { 1 };
    let members = 3 * faults + 1;
    let mut plan = with_checkpoints(ClusterPlan::new(members, faults, Vec::new()));
    plan.genesis.block_bytes = 1200;
    let first = prng.below(members as u64 / 2) as usize;
    let liars: Vec<_> = (first..first + faults).collect();
    let mut lie = || prng.chance(0.4).then(|| *prng.pick(&Lie::ALL).unwrap());
    (plan.spares, plan.liars) = (1, liars.iter().map(|liar| (*liar, lie())).collect());
    let mut cluster = BftCluster::new(seed, &plan);
    let [mutate, replay, withhold, loss] = [(); 4].map(|()| *prng.pick(&[0.0, 0.0, 0.05, 0.3]).unwrap());
    let (group, chances) = (cluster.group, [mutate, replay, withhold]);
    let (seen, counters) = Default::default();
    let mut adversary = Adversary { prng, group, liars, chances, loss, isolated: None, seen, counters };
    for _ in 0..30 {
        cluster.call(adversary.prng.below(2) as u8);
        let longest =
            if adversary.prng.chance(0.15) { BftCluster::TIMEOUT } else { Duration::from_millis(20) };
        cluster.run(adversary.prng.duration(Duration::ZERO, longest), |packet| adversary.carry(packet));
        adversary.strike(&mut cluster, members);
    }
    (adversary.loss, adversary.isolated) = (0.0, None);
    cluster.call(0);
    cluster.settle(BftCluster::TIMEOUT * 300, |packet| adversary.carry(packet));
    if let Some(violation) = &cluster.violation {
        let statuses: Vec<_> =
            cluster.processes.iter().map(|process| format!("{:?}", process.status())).collect();
        panic!(
            "{}\n{:?}\nseed {seed}: {violation}\nSYNOD_SEEDS={seed}..{}",
            statuses.join("\n"),
            plan.liars,
            seed + 1
        );
    }
    for (_, event) in &cluster.events {
        match event {
            BftEvent::Installed(_) => adversary.count("installed"),
            BftEvent::Epoch(_) => adversary.count("epochs"),
            BftEvent::Evidence(_) => adversary.count("evidence"),
            BftEvent::Diverged(_) => panic!("seed {seed}: an honest member reports a divergence"),
            _ => {}
        }
    }
    adversary.counters
}

#[test]
fn the_first_seeds_pass() {
    for seed in 0..2 {
        run(seed);
    }
}

#[test]
#[ignore = "step sweep_bft: chooses its seeds"]
fn no_seed_of_liars_breaks_safety_or_stalls_the_healed_group() {
    let (seeds, mut counters) = (seeds_or(0..20), BTreeMap::<_, u64>::new());
    let is_large = seeds.end - seeds.start >= 20;
    seeds.flat_map(run).for_each(|(what, count)| *counters.entry(what).or_default() += count);
    println!("{counters:?}");
    assert!(!is_large || counters.len() == 7, "a fault never struck: {counters:?}");
}

/// Two members restart from a snapshot that lacks a third vote. The third member needs their older blocks to cast it.
#[test]
fn blocks_below_an_uncertified_snapshot_are_served_after_a_restart() {
    for seed in [682, 9050] {
        // It panics unless every request completes.
        run(seed);
    }
}
