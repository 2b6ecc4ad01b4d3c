//! The parts of overload control that actors, shards, services and HTTP ports share.

mod call_load;
mod cut_senders;
mod detector;
mod load_judge;
mod loader_limit;
mod possible_effect;
mod request_mark;
mod thread_turn;

pub use call_load::CallLoad;
pub(crate) use call_load::{CallWait, InterfaceLoads, OpenCall};
pub use detector::{OverloadDetector, QueueTrend};
pub use load_judge::{LoadJudge, QueueSample};
pub use loader_limit::LoaderLimit;
pub use possible_effect::PossibleEffect;
pub use request_mark::FirstCall;
pub use request_mark::RequestMark;
pub use thread_turn::{TURN, ThreadTurn, WorkTimer};
