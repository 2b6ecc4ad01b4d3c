//! The parts of overload control that actors, shards, services and HTTP ports share.

mod call_load;
mod cut_senders;
mod detector;
mod load_judge;
mod loader_limit;
mod possible_effect;
mod request_mark;
mod thread_turn;

pub(crate) use call_load::{CallLoad, CallWait, InterfaceLoads, OpenCall};
pub use detector::{OverloadDetector, QueueTrend};
pub(crate) use load_judge::{LoadJudge, QueueSample};
pub(crate) use loader_limit::LoaderLimit;
pub use possible_effect::PossibleEffect;
pub(crate) use request_mark::FirstCall;
pub use request_mark::RequestMark;
pub(crate) use thread_turn::{TURN, ThreadTurn, WorkTimer};
