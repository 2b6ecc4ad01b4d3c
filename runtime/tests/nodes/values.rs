//! Values arrive as they were sent, in messages and answers, commands, replies, queries and their answers.

use std::io::{self, Read};
use std::time::Duration;

use synod::prelude::*;
use synod::protocols::LogIndex;
use synod::sim::simulate;

use crate::setup::start;

/// A change of one field, as many programs write it: leave it, empty it, or set it.
type Change = Option<Option<String>>;

#[derive(Clone, Debug, PartialEq, Message, Wire, Serialize, Deserialize)]
#[rtype(result = "(Change, Option<()>)")]
#[wire(id = "test.Amend")]
struct Amend {
    note: Change,
    seen: Option<()>,
}

interface!(Registry = "test.registry" { Amend });

#[derive(Default, Remote)]
#[remote(Registry)]
struct Registrar;

impl Actor for Registrar {
    type Context = Context<Self>;
}

impl Handler<Amend> for Registrar {
    type Result = MessageResult<Amend>;

    fn handle(&mut self, amend: Amend, _: &mut Context<Self>) -> MessageResult<Amend> {
        MessageResult((amend.note, amend.seen))
    }
}

/// Remembers the last command, and answers with the one before.
#[derive(Clone, Default)]
struct Memory(Option<Patch>);

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Patch {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    name: Change,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    note: Change,
}

impl StateMachine for Memory {
    type Command = Patch;
    type Reply = Option<Patch>;
    type Query = Option<()>;
    type Answer = (Option<()>, Option<Patch>);

    fn apply(&mut self, _: Applied, patch: Patch) -> Option<Patch> {
        self.0.replace(patch)
    }

    fn query(&self, query: Option<()>) -> Self::Answer {
        (query, self.0.clone())
    }

    fn snapshot(&self) -> Frozen {
        Frozen::new(|_| Ok(()))
    }

    fn restore(_: &mut dyn Read) -> io::Result<Self> {
        Ok(Self::default())
    }
}

fn changes() -> [Change; 3] {
    [None, Some(None), Some(Some("text".to_owned()))]
}

#[test]
fn options_within_options_arrive_at_another_node_as_they_were_sent() {
    simulate(1, &["a", "b"], |simulation| async move {
        let names = simulation.names();
        let a = start(&simulation, &names[0], simulation.boot(&names[0])).await;
        let b = start(&simulation, &names[1], simulation.boot(&names[1])).await;
        b.spawn("registrar", Registrar::default).await.expect("the name is free");
        let there = a.wait_for::<Registry>("registrar", Duration::from_secs(10)).await.expect("it lives");
        for note in changes() {
            for seen in [None, Some(())] {
                assert_eq!(there.ask(Amend { note: note.clone(), seen }).await, Ok((note.clone(), seen)));
            }
        }
    });
}

#[test]
fn commands_replies_and_answers_are_those_that_were_given() {
    simulate(2, &["a", "b", "c"], |simulation| async move {
        let mut replicas = Vec::new();
        for name in simulation.names() {
            let node = start(&simulation, name, simulation.boot(name)).await;
            replicas.push(
                node.replicated("memory", ["a", "b", "c"], Memory::default()).await.expect("it starts"),
            );
        }
        let (deadline, mut before, mut last) = (Duration::from_secs(10), None, LogIndex::ZERO);
        // At each member: two of them send it to the leader.
        for replica in &replicas {
            for (name, note) in
                changes().into_iter().flat_map(|name| changes().map(|note| (name.clone(), note)))
            {
                let patch = Patch { name, note };
                assert_eq!(replica.execute(&patch, deadline).await, Ok(before));
                for query in [None, Some(())] {
                    let (answer, index) = replica.query(&query, deadline).await.expect("there is a leader");
                    assert_eq!(answer, (query, Some(patch.clone())));
                    last = index;
                }
                before = Some(patch);
            }
        }
        assert!(last > LogIndex(27));
        let overview = replicas[0].overview().await.expect("it runs");
        let leader = overview.leader.as_deref().expect("there is one");
        assert!(["a", "b", "c"].contains(&leader), "{overview}");
        assert_eq!(overview.members.keys().collect::<Vec<_>>(), ["a", "b", "c"]);
        let known = replicas[0].leader().await;
        assert_eq!(replicas[0].name_of(known).as_ref().map(PeerName::as_str), Some(leader));
    });
}
