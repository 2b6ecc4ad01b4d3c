//! Replaces the new name of a renamed kind by its stored one. Only rights for the stored name count.

use actix_web::HttpRequest;
use actix_web::web::Data;
use synod::internal::actors::entity_name::KindAlias;

use crate::auth::authenticator::Caller;
use crate::auth::clients::Need;
use crate::fault::Fault;
use crate::request::key;
use crate::state::gateway_state::GatewayState;

/// The key of the first map whose rights cover an entity, or with an empty id its kind.
pub(crate) fn entity_key(request: &HttpRequest, kind: &str, id: &str) -> String {
    let alias = alias_in(request, kind);
    format!("entities/{}/{id}", alias.as_ref().map_or(kind, |it| it.stored.as_str()))
}

/// The same for the parameter `kind` of the path.
pub(crate) fn right_key(request: &HttpRequest) -> Result<String, Fault> {
    Ok(entity_key(request, &key::parameter(request, "kind")?, ""))
}

/// For a route whose right does not depend on the kind.
pub(crate) fn stored_kind(state: &GatewayState, kind: String) -> String {
    state.first.pools().and_then(|pools| pools.alias(&kind)).map_or(kind, |it| it.stored)
}

/// For any other route. It checks the right again, because the node may have learned the name since the first check.
pub(crate) fn permitted_kind(
    request: &HttpRequest,
    kind: String,
    id: &str,
    need: fn(&str) -> Need<'_>,
) -> Result<String, Fault> {
    let Some(alias) = alias_in(request, &kind) else { return Ok(kind) };
    Caller::of(request)?.check(None, need(&entity_key(request, &kind, id)))?;
    Ok(alias.stored)
}

/// `kind` is the name in the request.
pub(crate) fn stored_message(request: &HttpRequest, kind: &str, id: String) -> String {
    alias_in(request, kind).map(|it| it.stored_message(&id)).unwrap_or(id)
}

fn alias_in(request: &HttpRequest, kind: &str) -> Option<KindAlias> {
    request.app_data::<Data<GatewayState>>()?.first.pools()?.alias(kind)
}
