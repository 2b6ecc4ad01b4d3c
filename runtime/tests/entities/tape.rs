//! An entity whose messages persist, do nothing or panic, depending on its state.

use std::time::Duration;

use synod::prelude::*;
use synod::services::entities::{Entity, Kinds, Live, Receive};

use crate::entities::ledger::Note;

#[derive(Clone, Debug, Default, Serialize, Deserialize, Wire)]
pub(crate) struct Tape {
    pub(crate) notes: Vec<Note>,
    pub(crate) confirmed: Vec<Note>,
    /// The `Add`s that it has sent to others.
    pub(crate) passed: Vec<Note>,
    /// The reminder that is to come.
    pub(crate) armed: Option<Note>,
    pub(crate) rung: u32,
    /// Reminders that came although they were cancelled, or twice.
    pub(crate) strays: Vec<Note>,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Taped {
    Note(Note),
    Confirmed(Note),
    Passed(Note),
    Armed(Option<Note>),
    Rung(Note),
}

/// The answer is how many notes there are then, and whether the message added one.
#[derive(Clone, Debug, Message, Wire, Serialize, Deserialize)]
#[rtype(result = "(u32, bool)")]
#[wire(id = "test.tape.Step")]
pub(crate) enum Step {
    Add(Note),
    /// Adds the note on half of all states.
    Offer(Note),
    /// Panics on a third of all states, and adds the note on the others.
    Risk(Note),
    /// Panics until the tape has a confirmed note.
    Poison,
    /// Persists only if the note is there.
    Confirm(Note),
    /// Sends these to another tape.
    Pass(String, Vec<Step>),
    /// Sets the reminder, in so many milliseconds.
    Arm(Note, u64),
    Disarm,
    Ring(Note),
}

#[derive(Clone, Debug, Message, Wire, Serialize, Deserialize)]
#[rtype(result = "Tape")]
#[wire(id = "test.tape.Play")]
pub(crate) struct Play;

interface!(pub(crate) Tapes = "test.tapes" { Step, Play });

pub(crate) fn kinds() -> Kinds {
    Kinds::default().with::<Tape, Tapes>("tape")
}

impl Entity for Tape {
    type Event = Taped;

    fn apply(&mut self, event: Taped) {
        match event {
            Taped::Note(note) => self.notes.push(note),
            Taped::Confirmed(note) => self.confirmed.push(note),
            Taped::Passed(note) => self.passed.push(note),
            Taped::Armed(note) => self.armed = note,
            Taped::Rung(note) if self.armed == Some(note) => (self.armed, self.rung) = (None, self.rung + 1),
            Taped::Rung(note) => self.strays.push(note),
        }
    }
}

impl Receive<Step> for Tape {
    fn receive(tape: &mut Live<'_, Self>, step: Step) -> (u32, bool) {
        let before = tape.notes.len() as u32;
        match step {
            Step::Offer(note) if (before + note.number).is_multiple_of(2) => {}
            Step::Risk(note) if (before + note.number).is_multiple_of(3) => fail(),
            Step::Add(note) | Step::Offer(note) | Step::Risk(note) => tape.persist(Taped::Note(note)),
            Step::Poison if tape.confirmed.is_empty() => fail(),
            Step::Poison => tape.persist(Taped::Rung(Note { writer: u32::MAX, number: 0 })),
            Step::Confirm(note) if tape.notes.contains(&note) => tape.persist(Taped::Confirmed(note)),
            Step::Confirm(_) => {}
            Step::Pass(to, steps) => {
                for step in steps {
                    if let Step::Add(note) = step {
                        tape.persist(Taped::Passed(note));
                    }
                    tape.send::<Tapes, _>("tape", &to, step);
                }
            }
            Step::Arm(note, after_ms) => {
                tape.persist(Taped::Armed(Some(note)));
                tape.remind("ring", Duration::from_millis(after_ms), Step::Ring(note));
            }
            Step::Disarm => {
                tape.persist(Taped::Armed(None));
                tape.forget("ring");
            }
            Step::Ring(note) => tape.persist(Taped::Rung(note)),
        }
        (tape.notes.len() as u32, tape.notes.len() as u32 > before)
    }
}

impl Receive<Play> for Tape {
    fn receive(tape: &mut Live<'_, Self>, Play: Play) -> Tape {
        tape.clone()
    }
}

/// Panics without a report, of which a sweep would print thousands.
pub(crate) fn fail() {
    std::panic::resume_unwind(Box::new("on purpose"));
}
