//! Starts the dashboard on a node, and lists its routes.

use std::sync::Arc;

use synod::Node;
use synod::services::ServiceError;
use synod_http::Route;
use synod_macros::boxed;

use crate::recording::recorder::Recorder;
use crate::reports::server::serve;
use crate::reports::survey::RecentSurveys;
use crate::{files, pages, topology};

/// Begins to record samples and events, and to answer the other members. Call it once. It needs no majority.
///
/// # Errors
/// [`ServiceError`] if the node has not entered a cluster, or runs the dashboard already.
#[boxed]
pub async fn start(node: &Node) -> Result<(), ServiceError> {
    let cluster = node.cluster()?;
    topology::start(node).await?;
    serve(node, cluster.clone(), Recorder::start(node, &cluster)).await?;
    node.add_service(Arc::<RecentSurveys>::default());
    Ok(())
}

/// The routes below `/ui`, `/top` and `/topology`, for [`Gateway::start_with`](synod_http::Gateway::start_with).
///
/// If other routes begin with one of these segments, the dashboard leaves that segment to them.
#[must_use]
pub fn routes() -> Vec<Route> {
    files::routes().chain(pages::table::routes()).chain(topology::routes()).map(Route::optional).collect()
}
