//! Limits the commands that wait for a slow application. Without a limit, an overload would outlast its cause.

use std::time::Duration;

use synod_actors::overload::TURN;

/// A machine takes no more commands than its application can apply in this time.
const BACKLOG_TIME: Duration = Duration::from_millis(250);
/// So many commands may always wait.
const COMMANDS_MIN: u32 = 4;
/// The weight that earlier batches keep with each new one.
const DECAY: f32 = 7.0 / 8.0;

/// How quick one machine's application is, and how much waits for it.
#[derive(Default)]
pub(crate) struct ApplyBacklog {
    /// The commands that were taken and not applied. It also counts those that the machine has refused.
    commands: u32,
    recent_entries: f32,
    recent_seconds: f32,
}

impl ApplyBacklog {
    /// Takes a command that will become an entry, unless too many wait. `open` counts all unanswered questions, also reads.
    pub(crate) fn admit(&mut self, open: usize) -> bool {
        self.commands = self.commands.min(open as u32);
        let has_room = self.commands < COMMANDS_MIN
            // The clock advances in steps of milliseconds, so a shorter time says little.
            || self.recent_seconds < 2.0 * TURN.as_secs_f32()
            || self.commands as f32 * self.recent_seconds < BACKLOG_TIME.as_secs_f32() * self.recent_entries;
        self.commands += u32::from(has_room);
        has_room
    }

    pub(crate) fn note_applied(&mut self, entries: usize, time: Duration) {
        self.commands = self.commands.saturating_sub(entries as u32);
        self.recent_entries = self.recent_entries * DECAY + entries as f32;
        self.recent_seconds = self.recent_seconds * DECAY + time.as_secs_f32();
        if self.recent_seconds < f32::EPSILON {
            // Arithmetic on subnormal numbers is slow.
            self.recent_seconds = 0.0;
        }
    }
}
