//! The event loop of one seed. A protocol's simulation adds its clients, its invariants and the phases of a run.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use crate::sim::application::Application;
use crate::sim::subject::Subject;
use crate::sim::violation::Violation;
use crate::sim::world::event_loop::World;
use crate::types::Timestamp;

/// Drives a world until the first violation.
pub(crate) trait SeedRunner<P: Subject, A: Application> {
    fn world(&mut self) -> &mut World<P, A>;

    /// Processes the world's next event, checks invariants and lets clients react.
    fn step(&mut self) -> Result<(), Violation>;

    /// Processes all events up to an instant, and moves the clock there.
    fn advance(&mut self, until: Timestamp) -> Result<(), Violation> {
        while self.world().next_time().is_some_and(|next| next <= until) {
            self.step()?;
        }
        self.world().wait(until);
        Ok(())
    }

    fn advance_by(&mut self, time: Duration) -> Result<(), Violation> {
        let until = self.world().now().after(time);
        self.advance(until)
    }

    /// Runs `play`, and reports a panic as a violation of "assertions".
    fn catch_panic(&mut self, play: fn(&mut Self) -> Result<(), Violation>) -> Result<(), Violation> {
        catch_unwind(AssertUnwindSafe(|| play(self))).unwrap_or_else(|panic| {
            let text = panic.downcast_ref::<String>().map(String::as_str);
            let text = text.or_else(|| panic.downcast_ref::<&str>().copied());
            Err(self.world().violation("assertions", text.unwrap_or("a panic without words").to_owned()))
        })
    }
}
