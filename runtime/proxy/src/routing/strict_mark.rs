//! Decides whether a cluster accepts routes without the line `strict = true`.
//!
//! Release 0.4.0 applied weaker rules to such routes. So a cluster from that release accepts them only after marked routes have been in force.
//! A row of the first map records that. Each node also keeps the answer in a file, so that it starts without a majority.

use std::error::Error;
use std::path::Path;

use synod::Node;
use synod::env::Env;
use synod::internal::storage::{read_page, write_page};
use synod::services::ServiceError;
use synod::services::members::Cluster;
use synod::services::rows::Rows;
use synod_discovery::config::ConfigCentre;

use crate::document::stored::StoredRoutes;
use crate::document::table::ROUTES_DOCUMENT;

const ROWS: &str = "synod-proxy";
const KEY: &str = "strict";
/// It holds the identity of the cluster that has the mark.
const FILE: &str = "proxy.strict";
const FILE_BYTES_MAX: usize = 256;

type MarkResult<T> = Result<T, Box<dyn Error + Send + Sync>>;

/// What a cluster does with routes that lack `strict = true`. It never changes back to `Refused`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum UnmarkedRoutes {
    Accepted,
    Refused,
}

/// Reads and sets the mark of a node's cluster.
pub(super) struct StrictMark {
    cluster: Cluster,
    rows: Rows<bool>,
}

impl StrictMark {
    pub(super) fn of(node: &Node) -> Result<Self, ServiceError> {
        Ok(Self { cluster: node.cluster()?, rows: node.rows(ROWS)? })
    }

    /// Needs a majority, unless this node has read `Accepted` before.
    pub(super) async fn read(&self) -> MarkResult<UnmarkedRoutes> {
        if self.is_saved().await {
            return Ok(UnmarkedRoutes::Accepted);
        }
        let is_old =
            self.cluster.is_from_earlier_release().await?.ok_or("the cluster has no identity yet")?;
        if !is_old || self.rows.get(KEY).await?.is_some() {
            self.save().await;
        } else if self.is_released_version_marked().await? {
            self.set().await?;
        } else {
            return Ok(UnmarkedRoutes::Refused);
        }
        Ok(UnmarkedRoutes::Accepted)
    }

    /// Call it when marked routes are in force.
    pub(super) async fn set(&self) -> MarkResult<()> {
        self.rows.update(KEY, |_| Some(true)).await?;
        self.save().await;
        Ok(())
    }

    async fn is_released_version_marked(&self) -> MarkResult<bool> {
        let centre = self.cluster.node().as_ref().and_then(ConfigCentre::of).ok_or("the node has ended")?;
        let released = centre.state(ROUTES_DOCUMENT).await?.released;
        Ok(released.is_some_and(|it| matches!(it.document.parse(), Ok(StoredRoutes::Marked(_)))))
    }

    async fn is_saved(&self) -> bool {
        let Some((env, identity)) = self.env().zip(self.cluster.identity()) else { return false };
        let saved = env.on_disk("proxy", |disk| read_page(disk, Path::new(FILE), FILE_BYTES_MAX)).await;
        matches!(saved, Ok(Some(Some(page))) if page[..] == *identity.as_bytes())
    }

    async fn save(&self) {
        let Some((env, identity)) = self.env().zip(self.cluster.identity()) else { return };
        let saved = env.on_disk("proxy", move |disk| write_page(disk, Path::new(FILE), identity.as_bytes()));
        if let Err(error) = saved.await {
            tracing::warn!(%error, "cannot write {FILE}, so the program's routes wait for a majority at the next start");
        }
    }

    fn env(&self) -> Option<Env> {
        self.cluster.node().map(|node| node.env().clone())
    }
}
