//! `/indexes/{kind}/{index}`: a page of an index. Operators have a second route, which reaches closed kinds too.

use actix_web::http::StatusCode;
use actix_web::web::Data;
use actix_web::{HttpRequest, HttpResponse, Result};
use synod::internal::entities::RawIndexQuery;
use synod::internal::wire::JsonForm;
use synod::services::entities::IndexError;

use crate::auth::clients::Need;
use crate::request::key;
use crate::request::query::Query;
use crate::routes::entity_admin::required;
use crate::routes::kind_names::{permitted_kind, stored_kind};
use crate::routes::pools::for_call;
use crate::routing::HttpError;
use crate::state::gateway_state::GatewayState;

/// `GET /indexes/{kind}/{index}`
pub(crate) async fn get(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse> {
    let query = Query::of(&request, &[&RawIndexQuery::PARAMETERS[..], &["within", "timeout_ms"]].concat())?;
    let (kind, index) = (key::parameter(&request, "kind")?, key::parameter(&request, "index")?);
    let kind = permitted_kind(&request, kind, "", |key| Need::Read(key))?;
    page(prepare(&request, &state, &query, &kind, &index).await?.for_outsider()).await
}

/// `GET /admin/entities/index`
pub(crate) async fn inspect(request: HttpRequest, state: Data<GatewayState>) -> Result<HttpResponse> {
    let query = Query::of(
        &request,
        &[&RawIndexQuery::PARAMETERS[..], &["kind", "index", "within", "timeout_ms"]].concat(),
    )?;
    let (kind, index) = (stored_kind(&state, required(&query, "kind")?), required(&query, "index")?);
    page(prepare(&request, &state, &query, &kind, &index).await?).await
}

async fn prepare(
    request: &HttpRequest,
    state: &GatewayState,
    query: &Query<'_>,
    kind: &str,
    index: &str,
) -> Result<RawIndexQuery> {
    let deadline = query.deadline(request, &state.config)?;
    let mut prepared = deadline.wait(for_call(state, kind)).await??.raw_index(kind, index);
    for name in RawIndexQuery::PARAMETERS {
        if let Some(text) = query.text(name)? {
            prepared = prepared.parameter(name, &text);
        }
    }
    if let Some(placement_key) = query.text("within")? {
        prepared = prepared.within(&placement_key);
    }
    Ok(prepared.deadline(deadline.left()))
}

/// The callers of these routes may list the whole index, so an error may name any entity.
async fn page(query: RawIndexQuery) -> Result<HttpResponse> {
    let page = query.json(JsonForm::Loose).await.map_err(|error| HttpError::new(status_of(&error), error))?;
    Ok(HttpResponse::Ok().json(page))
}

/// Status 503 where a later attempt may succeed. The text names no entity, which might belong to another user of the route.
impl From<IndexError> for HttpError {
    fn from(error: IndexError) -> Self {
        Self::new(status_of(&error), error.without_id())
    }
}

const fn status_of(error: &IndexError) -> StatusCode {
    match error {
        IndexError::Invalid(_) => StatusCode::BAD_REQUEST,
        IndexError::Denied => StatusCode::FORBIDDEN,
        IndexError::NoIndex(_) => StatusCode::NOT_FOUND,
        _ => StatusCode::SERVICE_UNAVAILABLE,
    }
}
