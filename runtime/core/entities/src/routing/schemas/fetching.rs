//! Fetches the schemas of a kind from its hosts, and explains a refused message by them.

use std::sync::Arc;
use std::time::Duration;

use actix::{Context, Handler};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use serde_json::Value;
use synod_macros::boxed;
use synod_wire::error::Cause;
use synod_wire::json::untyped::json_of;
use synod_wire::{FieldError, JsonForm};
use tokio::time::{Instant, sleep, timeout_at};

use crate::messages::gateway::AskSchemas;
use crate::messages::interfaces::{PLACEMENT_SERVER, SchemaApi};
use crate::model::kinds::kind_types::SCHEMA_BYTES_MAX;
use crate::routing::placement_server::PlacementServer;
use crate::routing::pools::Pools;
use crate::routing::schemas::cache::SchemaCache;

/// How long a node keeps using schemas, or the lack of them, before it asks again.
const MAX_AGE: Duration = Duration::from_secs(3);
const TIMEOUT: Duration = Duration::from_secs(2);
/// The time between the requests to two hosts. So all nodes prefer the same host during a deploy.
const HEDGE_DELAY: Duration = Duration::from_millis(50);

/// After the name of a kind, it asks for the strict form. To release 20efa77 that is an unknown kind.
const STRICT: &str = "/strict";

impl Pools {
    /// The schemas of a kind: `calls` with `request` and `answer` by id, `indexes` by name, `request_types` and `answer_types`.
    ///
    /// They are `null` for a kind that no route may reach. While no host answers they are the last known ones, or `None`.
    #[doc(hidden)]
    #[boxed]
    pub async fn json_schemas(&self, kind: &str, form: JsonForm) -> Option<Arc<Value>> {
        self.recent_schemas(kind, form, MAX_AGE).await.filter(|it| **it != false)
    }

    /// The same of a kind that this node hosts.
    #[doc(hidden)]
    #[must_use]
    pub fn hosted_schemas(&self, kind: &str, form: JsonForm) -> Option<Arc<Value>> {
        let described = SchemaCache::of(self).hosted.lock().lookup(kind).map(|it| it.value(form));
        described.or_else(|| self.hosts(kind).then(Arc::default))
    }

    /// The same with a maximum age. They are `true` if they are too large, and `false` from a release without schemas.
    #[doc(hidden)]
    #[boxed]
    pub async fn recent_schemas(&self, kind: &str, form: JsonForm, max_age: Duration) -> Option<Arc<Value>> {
        if let Some(own) = self.hosted_schemas(kind, form) {
            return Some(own);
        }
        if form == JsonForm::Strict {
            let schemas = self.cached_schemas(&format!("{kind}{STRICT}"), max_age).await?;
            if !schemas.is_null() {
                return Some(schemas);
            }
        }
        self.cached_schemas(kind, max_age).await
    }

    async fn cached_schemas(&self, kind: &str, max_age: Duration) -> Option<Arc<Value>> {
        let slot = SchemaCache::of(self).slot(kind);
        let mut known = slot.lock().await;
        if known.at.is_none_or(|at| at.elapsed() >= max_age) {
            let fetched = self.fetch_schemas(kind).await;
            if let Some(schemas) = fetched.filter(|it| *it != false || known.schemas.is_none()) {
                known.schemas = Some(Arc::new(schemas));
            }
            known.at = Some(Instant::now());
        }
        known.schemas.clone()
    }

    /// Why a host could not read `body` as this message, or as the start of this workflow.
    #[doc(hidden)]
    #[boxed]
    pub async fn refused_field(&self, kind: &str, message: &str, body: &[u8]) -> Option<FieldError> {
        let schemas = self.json_schemas(kind, JsonForm::Loose).await?;
        let (request, types) = (&schemas["calls"][message]["request"], &schemas["request_types"]);
        let value = json_of(body).ok()?;
        let missing =
            value.is_null().then(|| FieldError::find(request, types, &Value::Object(Default::default())));
        missing.flatten().or_else(|| FieldError::of_refused(request, types, &value))
    }

    async fn fetch_schemas(&self, kind: &str) -> Option<Value> {
        let until = Instant::now() + TIMEOUT;
        let placement = timeout_at(until, self.of_kind(kind.trim_end_matches(STRICT)))
            .await
            .ok()??
            .placements()
            .known()
            .1;
        let delay = HEDGE_DELAY.min(TIMEOUT / (2 * placement.hosts.len() as u32 + 1));
        let (mut answers, mut found) = (FuturesUnordered::new(), None);
        for (position, host) in (0..).zip(placement.hosts.values()) {
            answers.push(self.ask_schemas(&host.name, kind, delay * position));
        }
        while let Ok(Some(answer)) = timeout_at(until, answers.next()).await {
            match answer {
                // Another host may have the kind already.
                None | Some(Value::Bool(false)) => found = found.or(answer),
                Some(Value::Null) => found = answer,
                Some(_) => return answer,
            }
        }
        found
    }

    /// `None` from a host that is down.
    async fn ask_schemas(&self, host: &str, kind: &str, delay: Duration) -> Option<Value> {
        sleep(delay).await;
        let server = match self.system.find_on::<SchemaApi>(host, PLACEMENT_SERVER).await {
            Ok(server) => server,
            Err(cause) => return (cause == Cause::Unsupported).then_some(false.into()),
        };
        match server.ask(AskSchemas(kind.to_owned())).deadline(TIMEOUT).await.ok()? {
            Some(text) if text.len() <= SCHEMA_BYTES_MAX => serde_json::from_str(&text).ok(),
            Some(_) | None => Some(Value::Null),
        }
    }
}

impl Handler<AskSchemas> for PlacementServer {
    type Result = Option<String>;

    fn handle(&mut self, AskSchemas(kind): AskSchemas, _: &mut Context<Self>) -> Option<String> {
        let (kind, form) =
            kind.strip_suffix(STRICT).map_or((&*kind, JsonForm::Loose), |it| (it, JsonForm::Strict));
        SchemaCache::of(&self.0)
            .hosted
            .lock()
            .lookup(kind)?
            .text(kind, form)
            .or_else(|| Some(true.to_string()))
    }
}
