//! The section `[app]` of the node's file.

use synod_app::prelude::*;

use crate::database::Database;
use crate::provider::Provider;

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settings {
    /// Without one, a checkout takes only the user's credit.
    pub provider: Option<Provider>,
    /// Without one, the lists of orders are in the cluster's map.
    pub postgres: Option<Database>,
}
