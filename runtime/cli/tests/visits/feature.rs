//! A counter of visits: a setting, a row, a status and a route.

use std::error::Error;
use std::pin::Pin;
use std::sync::Arc;

use serde_json::Value;
use synod::services::Service;
use synod::services::rows::{Rows, RowsError};
use synod_app::Feature;
use synod_app::http::{Right, Route, RouteRequest};
use synod_app::prelude::*;

const KEY: &str = "total";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct VisitSettings {
    weight: u64,
}

pub(super) struct Visits {
    rows: Rows<u64>,
    weight: u64,
}

impl Visits {
    pub(super) async fn add(&self) -> Result<u64, RowsError> {
        let total = self.rows.update(KEY, |total| Some(total.unwrap_or(0) + self.weight)).await?;
        Ok(total.expect("the row was written"))
    }

    pub(super) async fn total(&self) -> Result<u64, RowsError> {
        Ok(self.rows.get(KEY).await?.unwrap_or(0))
    }
}

impl Service for Visits {
    fn status(&self) -> Pin<Box<dyn Future<Output = Option<(&'static str, Value)>> + Send + '_>> {
        Box::pin(async { Some((Self::NAME, json!({ "total": self.total().await.ok() }))) })
    }
}

impl Feature for Visits {
    const NAME: &'static str = "visits";
    type Settings = VisitSettings;

    async fn start(node: Node, VisitSettings { weight }: VisitSettings) -> Result<(), Box<dyn Error>> {
        node.add_service(Arc::new(Self { rows: node.rows(Self::NAME)?, weight }));
        Ok(())
    }

    fn routes() -> Vec<Route> {
        vec![Route::post("/visits", Right::write("visits"), visit)]
    }
}

async fn visit(request: RouteRequest) -> HttpResult<String> {
    Ok(request.service::<Visits>()?.add().await?.to_string())
}
