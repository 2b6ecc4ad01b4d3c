//! Dispatches the inputs of the failure detector.

use crate::detector::config::Config;
use crate::detector::message::{Command, Event, Message, Reply};
use crate::detector::state::Detector;
use crate::protocol::{Input, NoRecord, Outbox, Protocol, Recovered};
use crate::types::Timestamp;

impl Protocol for Detector {
    const NAME: &'static str = "detector";

    type Config = Config;
    type Message = Message;
    type Command = Command;
    type Reply = Reply;
    type Event = Event;
    type Record = NoRecord;

    fn restore(config: Config, seed: u64, _recovered: Recovered<NoRecord>) -> Self {
        Self::new(config, seed)
    }

    fn handle(&mut self, now: Timestamp, input: Input<Self>, out: &mut Outbox<Self>) {
        match input {
            Input::Message { from, message, .. } => match message {
                Message::Probe { number, suspected } => self.answer(from, number, suspected, out),
                Message::Answer { number } => self.hear_answer(now, from, number, out),
                Message::Request { number, subject } => self.help(now, from, number, subject, out),
                Message::Report { number, answered } => self.hear_report(from, number, answered, out),
            },
            Input::Command { token, command: Command::Members { members } } => {
                self.set_members(now, members);
                out.reply(token, Reply::Done);
            }
            Input::Timeout => self.act(now, out),
            // It keeps nothing, and finds out by itself who can be reached.
            _ => {}
        }
    }

    fn next_deadline(&self) -> Option<Timestamp> {
        self.due()
    }
}
