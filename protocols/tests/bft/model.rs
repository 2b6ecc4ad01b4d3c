//! A model check of agreement: every order of events for three real machines and one liar that leads every view.
//!
//! The liar proposes any block of a small tree, signs anything, and shows any certificate that the honest votes allow.
//! An honest member may time out at any moment, and restarts after each step, so its state is its disk and the votes that it has cast.
//! `SYNOD_MODEL=VIEWS,HEIGHT` chooses the bounds of the ignored test.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use synod_protocols::bft::Statement::{Finalize, Notarize, Nullify};
use synod_protocols::bft::simulation::ClusterPlan;
use synod_protocols::bft::{BlockId, BlockSlot, Certificate, Message, RequestBlock, Statement};

use super::script::{Script, progress};

/// Blocks are numbers, and 0 is the start. A nullification is a view and the highest slot that it names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    Propose(usize, Option<(u64, BlockSlot)>),
    Notarized(usize),
    TimeOut(usize, Option<(u64, BlockSlot)>),
}

/// The votes of one member.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Cast {
    notarized: u64,
    finalized: u64,
    nullified: BTreeSet<(u64, BlockSlot)>,
}

struct Model {
    views: u64,
    /// The honest votes that make a certificate together with the liars'.
    threshold: usize,
    blocks: Vec<(BlockId, usize, RequestBlock)>,
    /// The states of one member. Members are alike, so a state of the group is a sorted list of these.
    members: Vec<(Script, Cast)>,
    numbers: BTreeMap<(Cast, String), usize>,
    steps: BTreeMap<(usize, Step), usize>,
}

impl Model {
    fn new(views: u64, height: u64, threshold: usize) -> Self {
        let script = Script::of(&ClusterPlan::new(4, 1, vec![0; views as usize + 1]), 3);
        let mut blocks = vec![(script.base(), 0, script.block(0, script.base(), &[]))];
        let mut parent = 0;
        while let Some(&(id, ..)) = blocks.get(parent) {
            for view in (id.slot.view..views).filter(|_| id.slot.height < height) {
                let contents: &[&[u64]] = match (view == id.slot.view, parent) {
                    (true, 0) => &[&[1], &[2]],
                    (true, _) => &[&[3]],
                    (false, _) => &[&[]],
                };
                let children = contents.iter().map(|sessions| script.block(view, id, sessions));
                blocks.extend(children.map(|block| (block.id(), parent, block)));
            }
            parent += 1;
        }
        assert!(blocks.len() <= 64);
        let members = vec![(script, Cast::default())];
        Self { views, threshold, blocks, members, numbers: BTreeMap::new(), steps: BTreeMap::new() }
    }

    /// The state of a member after a step. The machine runs once for each pair.
    fn after(&mut self, member: usize, step: Step) -> usize {
        if let Some(known) = self.steps.get(&(member, step)) {
            return *known;
        }
        let (mut script, mut cast) = self.members[member].clone();
        let votes = self.play(&mut script, step);
        let bit = |id| 1 << self.blocks.iter().position(|(other, ..)| *other == id).unwrap();
        for vote in votes {
            match vote {
                Notarize(id) => cast.notarized |= bit(id),
                Finalize(id) => cast.finalized |= bit(id),
                Nullify { view, high } => _ = cast.nullified.insert((view, high)),
                _ => unreachable!(),
            }
        }
        script.process.restart(0);
        let statement = |it: &Option<Certificate>| it.as_ref().map(|it| it.0[0].statement);
        let disk = script
            .process
            .promises()
            .map(|it| (it.voted, it.nullified, statement(&it.high), statement(&it.nullification)));
        let next = match disk {
            None => 0,
            Some(disk) => {
                *self.numbers.entry((cast.clone(), format!("{disk:?}"))).or_insert(self.members.len())
            }
        };
        if next == self.members.len() {
            self.members.push((script, cast));
        }
        self.steps.insert((member, step), next);
        next
    }

    fn play(&self, script: &mut Script, step: Step) -> Vec<Statement> {
        let ended = |script: &Script, it: Option<_>| {
            it.map(|(view, high)| script.certificate(Nullify { view, high }))
        };
        match step {
            Step::Propose(block, nullification) => {
                let mut proposal = script.proposal(&self.blocks[block].2);
                proposal.vote = script.vote(0, proposal.vote.statement);
                proposal.nullification = ended(script, nullification);
                script.receive(Message::Propose(Box::new(proposal)))
            }
            Step::Notarized(block) => script.learn(Notarize(self.blocks[block].0)),
            Step::TimeOut(block, nullification) => {
                let high = (block > 0).then(|| script.certificate(Notarize(self.blocks[block].0)));
                let certificates = high.into_iter().chain(ended(script, nullification)).collect();
                let votes = [script.receive(progress(certificates, Vec::new())), script.time_out()].concat();
                script.now = Default::default();
                votes
            }
        }
    }

    /// The blocks with enough votes of one kind.
    fn certified(&self, group: &[usize], votes: fn(&Cast) -> u64) -> Vec<usize> {
        let count = |block: usize| {
            group.iter().filter(|member| votes(&self.members[**member].1) >> block & 1 == 1).count()
        };
        (0..self.blocks.len()).filter(|block| *block == 0 || count(*block) >= self.threshold).collect()
    }

    fn enabled(&self, group: &[usize]) -> Vec<Step> {
        let notarized = self.certified(group, |cast| cast.notarized);
        let mut ended = vec![None];
        for view in 0..self.views - 1 {
            let votes = group.iter().flat_map(|member| &self.members[*member].1.nullified);
            let named: BTreeSet<_> =
                votes.filter(|(of, _)| *of == view).enumerate().map(|(n, vote)| (*vote, n)).collect();
            // The certificate that names the lowest slots permits all that another one does.
            ended.extend(named.iter().nth(self.threshold - 1).map(|(vote, _)| Some(*vote)));
        }
        let mut steps: Vec<_> = notarized[1..].iter().map(|block| Step::Notarized(*block)).collect();
        for nullification in ended {
            steps.extend(notarized.iter().map(|block| Step::TimeOut(*block, nullification)));
            let blocks = (1..self.blocks.len()).filter(|block| notarized.contains(&self.blocks[*block].1));
            steps.extend(blocks.map(|block| Step::Propose(block, nullification)));
        }
        steps
    }

    fn descends(&self, block: usize, from: usize) -> bool {
        block == from || (block > from && self.descends(self.blocks[block].1, from))
    }

    /// The number of states and of blocks that become final in any, or the shortest way to a fork.
    fn check(&mut self, honest: usize) -> Result<(usize, usize), Vec<Step>> {
        let mut seen = BTreeMap::from([(vec![0; honest], None)]);
        let (mut queue, mut ever_final) = (VecDeque::from([vec![0; honest]]), BTreeSet::new());
        while let Some(group) = queue.pop_front() {
            let finals = self.certified(&group, |cast| cast.finalized);
            if !finals.windows(2).all(|pair| self.descends(pair[1], pair[0])) {
                let way = std::iter::successors(seen[&group].clone(), |(before, _)| seen[before].clone());
                return Err(way.map(|(_, step)| step).collect::<Vec<_>>().into_iter().rev().collect());
            }
            ever_final.extend(finals);
            for step in self.enabled(&group) {
                for place in 0..honest {
                    let member = self.after(group[place], step);
                    if member == group[place] {
                        continue;
                    }
                    let mut next = group.clone();
                    next[place] = member;
                    next.sort_unstable();
                    seen.entry(next.clone()).or_insert_with(|| {
                        queue.push_back(next);
                        Some((group.clone(), step))
                    });
                }
            }
        }
        Ok((seen.len(), ever_final.len()))
    }
}

fn check(views: u64, height: u64) {
    let mut model = Model::new(views, height, 2);
    let (states, finals) = model.check(3).unwrap_or_else(|way| panic!("a fork after {way:#?}"));
    println!(
        "{views} views, height {height}: {finals} blocks, {states} states, {} steps of the machine",
        model.steps.len()
    );
    assert_eq!(finals, model.blocks.len(), "each block is final in some state");
}

#[test]
#[ignore = "slow"]
fn no_order_of_events_forks_two_views_of_one_height() {
    check(2, 1);
}

#[test]
fn the_model_finds_the_fork_by_two_liars() {
    assert_eq!(Model::new(1, 1, 1).check(2).map_err(|way| way.len()), Err(4));
}

#[test]
#[ignore = "long: takes half a minute"]
fn no_order_of_events_forks_within_larger_bounds() {
    let bounds = std::env::var("SYNOD_MODEL").unwrap_or_else(|_| "1,4".to_owned());
    let (views, height) = bounds.split_once(',').expect("SYNOD_MODEL reads VIEWS,HEIGHT");
    check(views.parse().unwrap(), height.parse().unwrap());
}
