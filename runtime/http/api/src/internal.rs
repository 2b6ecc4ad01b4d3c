//! The names that the other crates of synod and their tests need beyond the API. They change in any release.

pub use crate::auth::authenticator::is_other_scheme;
pub use crate::auth::authenticator::{
    Authenticator, Caller, POLL_INTERVAL as TOKENS_POLL_INTERVAL, read as read_tokens,
};
pub use crate::auth::clients::Need;
pub use crate::auth::clients::{Client, Clients, Rights, TOKEN_PREFIX, token_hash};
pub use crate::auth::origin::{is_own_host, is_own_page, is_proxy_header};
pub use crate::auth::token_file::TokenFile;
pub use crate::backend::roster::{Leads, Members, MembersChanged, Roster, SnapshotTaken};
pub use crate::backend::service::{Answer, Backup, Map, Unchanged};
pub use crate::backend::status::redact_statuses;
pub use crate::backend::status::{Link, Role, Status, StatusReport, Uncounted};
pub use crate::boxed_spawn::spawn_boxed;
pub use crate::fault::Fault;
pub use crate::overload::{AdmissionTicket, LoadShedder};
pub use crate::request::key;
pub use crate::request_outcome::with_true_outcome;
pub use crate::routes::backup_frames::BackupFrameReader;
pub use crate::routes::groups::{Founding, Group};
pub use crate::routes::health::is_serving;
pub use crate::routes::map::json::{Item, WatchEnd, WatchEvent};
pub use crate::routes::map::leases::Granted;
pub use crate::routes::map::txn::{Condition, Found, Step, StepResult, Transacted, Transaction};
pub use crate::routes::map::watch::accepts_events;
pub use crate::routes::nodes::{MemberNode, Nodes};
pub use crate::routes::registers::RegisterStore;
pub use crate::routes::shards::{Shard, Shards};
pub use crate::routes::workflows::shown as workflow_status_json;
pub use crate::routing::panics::{PanicMoment, catch_panics, report_panic};
pub use crate::server::connection_limit::ConnectionLimit;
pub use crate::server::failing_routes::FailingRoutes;
pub use crate::server::request_load::RequestLoad;
pub use crate::server::request_span::{end_request_span, request_span};
pub use crate::state::shutdown::{ShutdownSender, ShutdownSignal};
pub use crate::tls_reload::ReloadingTls;
