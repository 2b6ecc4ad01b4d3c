//! The entity of these tests: a list of notes, of which none may be missing, twice or out of order.

use synod::prelude::*;
use synod::services::entities::{Entity, Live, Receive};

/// A note that nobody else writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Wire, Serialize, Deserialize)]
pub(crate) struct Note {
    pub(crate) writer: u32,
    pub(crate) number: u32,
}

/// Adds a note; the answer is how many there are then.
#[derive(Clone, Debug, Message, Wire, Serialize, Deserialize)]
#[rtype(result = "u32")]
#[wire(id = "test.ledger.Add")]
pub(crate) struct Add(pub(crate) Note);

/// Asks how many there are.
#[derive(Clone, Debug, Message, Wire, Serialize, Deserialize)]
#[rtype(result = "u32")]
#[wire(id = "test.ledger.Count")]
pub(crate) struct Count;

/// Asks for all of them.
#[derive(Clone, Debug, Message, Wire, Serialize, Deserialize)]
#[rtype(result = "Vec<Note>")]
#[wire(id = "test.ledger.List")]
pub(crate) struct List;

/// Adds a note and panics.
#[derive(Clone, Debug, Message, Wire, Serialize, Deserialize)]
#[rtype(result = "()")]
#[wire(id = "test.ledger.Stumble")]
pub(crate) struct Stumble;

/// Deletes everything.
#[derive(Clone, Debug, Message, Wire, Serialize, Deserialize)]
#[rtype(result = "()")]
#[wire(id = "test.ledger.Burn")]
pub(crate) struct Burn;

/// Persists so many events of 900 KB.
#[derive(Clone, Debug, Message, Wire, Serialize, Deserialize)]
#[rtype(result = "()")]
#[wire(id = "test.ledger.Bloat")]
pub(crate) struct Bloat(pub(crate) usize);

interface!(pub(crate) Ledgers = "test.ledgers" { Add, Count, List, Stumble, Burn, Bloat });

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Ledger {
    pub(crate) notes: Vec<Note>,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Written {
    Note(Note),
    Ballast(String),
}

impl Entity for Ledger {
    type Event = Written;

    fn apply(&mut self, event: Written) {
        match event {
            Written::Note(note) => self.notes.push(note),
            Written::Ballast(_) => {}
        }
    }
}

impl Receive<Add> for Ledger {
    fn receive(ledger: &mut Live<'_, Self>, Add(note): Add) -> u32 {
        ledger.persist(Written::Note(note));
        ledger.notes.len() as u32
    }
}

impl Receive<Count> for Ledger {
    fn receive(ledger: &mut Live<'_, Self>, Count: Count) -> u32 {
        ledger.notes.len() as u32
    }
}

impl Receive<List> for Ledger {
    fn receive(ledger: &mut Live<'_, Self>, List: List) -> Vec<Note> {
        ledger.notes.clone()
    }
}

impl Receive<Stumble> for Ledger {
    fn receive(ledger: &mut Live<'_, Self>, Stumble: Stumble) {
        ledger.persist(Written::Note(Note { writer: u32::MAX, number: 0 }));
        panic!("it stumbles");
    }
}

impl Receive<Bloat> for Ledger {
    fn receive(ledger: &mut Live<'_, Self>, Bloat(events): Bloat) {
        (0..events).for_each(|_| ledger.persist(Written::Ballast("x".repeat(900_000))));
    }
}

impl Receive<Burn> for Ledger {
    fn receive(ledger: &mut Live<'_, Self>, Burn: Burn) {
        ledger.delete();
    }
}
