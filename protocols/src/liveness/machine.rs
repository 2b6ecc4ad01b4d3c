//! Dispatches the inputs of a liveness machine.

use crate::liveness::config::Config;
use crate::liveness::message::{Command, Event, Message, Reply};
use crate::liveness::state::Liveness;
use crate::protocol::{Input, NoRecord, Outbox, Protocol, Recovered};
use crate::types::Timestamp;

impl Protocol for Liveness {
    const NAME: &'static str = "liveness";

    type Config = Config;
    type Message = Message;
    type Command = Command;
    type Reply = Reply;
    type Event = Event;
    /// What was known of the living means nothing after a restart.
    type Record = NoRecord;

    fn restore(config: Config, _seed: u64, _recovered: Recovered<NoRecord>) -> Self {
        Self::new(config)
    }

    fn handle(&mut self, now: Timestamp, input: Input<Self>, out: &mut Outbox<Self>) {
        match input {
            Input::Message { from, message: Message::Beat { wanted }, .. } => {
                self.hear(now, from, wanted, out);
            }
            Input::Command { token, command } => {
                match command {
                    Command::Watch { peer } => self.watch(now, peer, out),
                    Command::Release { peer } => self.release(peer, out),
                }
                out.reply_early(token, Reply::Done);
            }
            Input::Timeout => self.beat_all(now, out),
            Input::Unreachable { peer } => self.lose(peer, out),
            // It keeps nothing and watches by itself.
            _ => {}
        }
    }

    fn next_deadline(&self) -> Option<Timestamp> {
        self.beat_at
    }
}
