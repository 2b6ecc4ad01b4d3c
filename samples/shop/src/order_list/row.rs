//! One line in the list of a user.

use synod_app::prelude::*;

/// Maximum number of rows in one answer.
pub const PAGE: u16 = 1000;

#[derive(Serialize)]
pub struct Row {
    pub order_id: String,
    pub user_id: String,
    pub paid: bool,
    pub total_cost: u64,
}
