//! The parts of overload control that actors, shards and HTTP ports share.

mod cut_senders;
mod detector;
mod possible_effect;
mod request_mark;
mod thread_turn;

pub use detector::{OverloadDetector, QueueTrend};
pub use possible_effect::PossibleEffect;
pub use request_mark::RequestMark;
pub(crate) use thread_turn::{TURN, ThreadTurn, WorkTimer};
