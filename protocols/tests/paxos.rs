//! The roles of Paxos under a model checker: every order of the messages of two proposers and three acceptors, each of which may be lost,
//! late or repeated.

use std::collections::BTreeSet;

use stateright::{Checker, Expectation, Model, Property};
use synod_protocols::NodeId;
use synod_protocols::paxos::{Acceptor, Ballot, Learner, Proposal, Proposer, ProposerId};
use synod_protocols::quorum::Joint;

const ACCEPTORS: u64 = 3;
const PROPOSERS: u64 = 2;

/// What a proposer makes of the value that it finds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Rule {
    /// Single-decree: the value stays, and one's own is proposed only where there is none.
    Synod,
    /// A register: every proposal is a change of the value that was found. A deletion is one of them.
    Register,
}

/// The changes that led to a value, each by its ballot; a deletion leaves a mark with its own.
type Value = Vec<Ballot>;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Said {
    Prepare(Ballot),
    Promised(NodeId, Ballot, Option<Proposal<Value>>),
    Accept(Proposal<Value>),
    Accepted(NodeId, Proposal<Value>),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct State {
    acceptors: Vec<Acceptor<Value>>,
    proposers: Vec<Option<Proposer<Value>>>,
    /// All that was said. Nothing is taken out: it may arrive again, or never.
    said: BTreeSet<Said>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Action {
    /// A proposer begins with its next ballot.
    Begin(usize),
    /// A request reaches an acceptor.
    Ask(usize, Said),
    /// A promise reaches its proposer.
    Answer(usize, Said),
}

struct Paxos {
    rule: Rule,
    rounds: u64,
}

fn quorum() -> Joint {
    Joint::new((1..=ACCEPTORS).map(NodeId).collect(), None)
}

/// The proposals that a majority has accepted.
fn chosen(state: &State) -> BTreeSet<&Proposal<Value>> {
    let accepted = || {
        state.said.iter().filter_map(|said| match said {
            Said::Accepted(by, proposal) => Some((*by, proposal)),
            Said::Prepare(_) | Said::Promised(..) | Said::Accept(_) => None,
        })
    };
    let is_chosen = |proposal: &Proposal<Value>| {
        let mut learner = Learner::default();
        accepted().filter(|(_, it)| *it == proposal).for_each(|(by, it)| learner.note(by, Some(it.ballot)));
        learner.chosen(&quorum()).is_some()
    };
    accepted().map(|(_, proposal)| proposal).filter(|proposal| is_chosen(proposal)).collect()
}

fn proposed(state: &State) -> impl Iterator<Item = &Proposal<Value>> {
    state.said.iter().filter_map(|said| if let Said::Accept(proposal) = said { Some(proposal) } else { None })
}

impl Model for Paxos {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let acceptors = vec![Acceptor::default(); ACCEPTORS as usize];
        vec![State { acceptors, proposers: vec![None; PROPOSERS as usize], said: BTreeSet::new() }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        for (place, proposer) in state.proposers.iter().enumerate() {
            let round = proposer.as_ref().map_or(0, |proposer| proposer.ballot().round);
            if round < self.rounds {
                actions.push(Action::Begin(place));
            }
        }
        for said in &state.said {
            match said {
                Said::Prepare(_) | Said::Accept(_) => {
                    actions.extend((0..state.acceptors.len()).map(|place| Action::Ask(place, said.clone())));
                }
                Said::Promised(_, ballot, _) => {
                    actions.push(Action::Answer(ballot.proposer.0 as usize - 1, said.clone()));
                }
                Said::Accepted(..) => {}
            }
        }
    }

    fn next_state(&self, before: &State, action: Action) -> Option<State> {
        let mut state = before.clone();
        match action {
            Action::Begin(place) => {
                let round = before.proposers[place].as_ref().map_or(0, |proposer| proposer.ballot().round);
                let ballot = Ballot { round: round + 1, proposer: ProposerId(place as u64 + 1) };
                state.proposers[place] = Some(Proposer::new(ballot));
                state.said.insert(Said::Prepare(ballot));
            }
            Action::Ask(place, said) => {
                let (acceptor, id) = (&mut state.acceptors[place], NodeId(place as u64 + 1));
                let answer = match said {
                    Said::Prepare(ballot) => {
                        let accepted = acceptor.prepare(ballot).ok()?.cloned();
                        Said::Promised(id, ballot, accepted)
                    }
                    Said::Accept(proposal) => {
                        acceptor.accept(proposal.clone()).ok()?;
                        Said::Accepted(id, proposal)
                    }
                    Said::Promised(..) | Said::Accepted(..) => return None,
                };
                state.said.insert(answer);
            }
            Action::Answer(place, said) => {
                let Said::Promised(from, ballot, accepted) = said else { return None };
                let proposer = state.proposers[place].as_mut().filter(|it| it.ballot() == ballot)?;
                if proposer.is_prepared(&quorum()) {
                    return None;
                }
                proposer.note_promise(from, accepted);
                if proposer.is_prepared(&quorum()) {
                    let proposal = match self.rule {
                        Rule::Synod => proposer.clone().propose(|| vec![ballot]),
                        Rule::Register => {
                            let found = proposer.highest().map(|proposal| proposal.value.clone());
                            let value = found.unwrap_or_default().into_iter().chain([ballot]).collect();
                            Proposal { ballot, value }
                        }
                    };
                    state.said.insert(Said::Accept(proposal));
                }
            }
        }
        (state != *before).then_some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("one value is chosen, or changes of one another", |_, state| {
                let chosen: Vec<_> = chosen(state).into_iter().collect();
                chosen.is_sorted_by(|one, next| next.value.starts_with(&one.value))
            }),
            Property::always("once a value is chosen, every higher ballot proposes it", |_, state| {
                chosen(state).iter().all(|chosen| {
                    let mut higher = proposed(state).filter(|it| it.ballot > chosen.ballot);
                    higher.all(|higher| higher.value.starts_with(&chosen.value))
                })
            }),
            Property::sometimes("both proposers have a value chosen", |_, state| {
                let by: BTreeSet<_> = chosen(state).iter().map(|it| it.ballot.proposer).collect();
                by.len() == PROPOSERS as usize
            }),
        ]
    }
}

/// Looks at every state, or at the nearest ones up to a number.
fn check(rule: Rule, rounds: u64, states: usize) {
    let checker = Paxos { rule, rounds }.checker().target_state_count(states).spawn_bfs().join();
    let is_whole = checker.state_count() < states;
    println!("{rule:?}, {rounds} rounds: {} states, all: {is_whole}", checker.unique_state_count());
    for property in checker.model().properties() {
        let found = checker.discovery(property.name);
        let is_well = match property.expectation {
            Expectation::Always => found.is_none(),
            // It may lie beyond the states that were looked at.
            Expectation::Sometimes | Expectation::Eventually => found.is_some() || !is_whole,
        };
        assert!(is_well, "{rule:?}: {}: {:?}", property.name, found.map(|path| path.into_actions()));
    }
}

#[test]
#[ignore = "slow"]
fn no_order_of_messages_lets_two_values_be_chosen() {
    check(Rule::Synod, 1, 400_000);
    check(Rule::Synod, 2, 400_000);
}

#[test]
#[ignore = "slow"]
fn no_change_of_a_register_is_lost_or_undone() {
    check(Rule::Register, 1, 400_000);
    check(Rule::Register, 2, 400_000);
}
