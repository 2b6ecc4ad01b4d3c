//! The part of any checker's result that a command needs.

use serde_json::Value as Json;

/// The result of a check of a history.
pub(crate) trait HistoryVerdict {
    /// The exit code: 0 if the history has the guarantee, 1 if not, 2 if that is unknown.
    fn code(&self) -> u8;
    /// The verdict in a word or two.
    fn word(&self) -> String;
    /// The verdict in a sentence.
    fn sentence(&self) -> String;
    /// The verdict for people.
    fn text(&self) -> String;
    /// The same for programs.
    fn json(&self) -> Json;
    /// The number of operations.
    fn operations(&self) -> usize;
    /// Whether nothing was answered, so that the history says nothing.
    fn is_silent(&self) -> bool;
}
