//! [`LiveConfig`]: the typed value of a document, as a program uses it.

use std::fmt;
use std::future::{Ready, ready};
use std::sync::Arc;

use actix_web::dev::Payload;
use actix_web::http::StatusCode;
use actix_web::web::Data;
use actix_web::{FromRequest, HttpRequest};
use synod::Node;
use synod::services::Service;
use synod_http::HttpError;
use tokio::sync::watch;

/// The value of a document on this node: the last version that the program could read, or the default while there is no document. Clones are cheap.
///
/// [`ConfigCentre::subscribe`](super::ConfigCentre::subscribe) creates it. A handler of an `App` takes it as an argument.
///
/// ```
/// use synod_discovery::config::LiveConfig; // also in the prelude of synod-app
///
/// #[derive(Default, serde::Deserialize)]
/// struct Prices {
///     discount: u8,
/// }
///
/// // For `App::new("shop").config::<Prices>("prices").get("/offer", offer)`.
/// async fn offer(prices: LiveConfig<Prices>) -> String {
///     format!("{} % off", prices.get().discount)
/// }
/// ```
pub struct LiveConfig<T>(pub(super) watch::Receiver<ValueInForce<T>>);

pub(super) struct ValueInForce<T> {
    pub(super) value: Arc<T>,
    pub(super) version: Option<u64>,
    pub(super) state: ValueState,
}

/// Whether the program may use the value.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ValueState {
    /// The node does not know yet whether there is a document.
    Unknown,
    /// It is a version of the document, or the default in the absence of one.
    Loaded,
    /// The document exists, and the program can read none of its versions.
    Unreadable,
}

/// Lets [`LiveConfig::of`] find a handle by its type.
struct RegisteredConfig<T>(LiveConfig<T>);

impl<T: Send + Sync + 'static> Service for RegisteredConfig<T> {}

impl<T: Send + Sync + 'static> LiveConfig<T> {
    /// The first document that this node's program subscribed to with the type `T`.
    #[must_use]
    pub fn of(node: &Node) -> Option<Self> {
        let mut handle = node.service::<RegisteredConfig<T>>()?.0.clone();
        handle.0.mark_unchanged();
        Some(handle)
    }

    /// The present value. It allocates nothing. Keep the result for one request, so that all its settings are of one version.
    ///
    /// # Panics
    /// If the document exists, and the program can read none of its versions. A handler that takes a `LiveConfig` does not run then.
    #[must_use]
    pub fn get(&self) -> Arc<T> {
        let current = self.0.borrow();
        assert!(current.state != ValueState::Unreadable, "{}", unavailable::<T>());
        current.value.clone()
    }

    /// The present value, if the node has loaded the document or knows that there is none.
    #[must_use]
    pub fn try_get(&self) -> Option<Arc<T>> {
        let current = self.0.borrow();
        (current.state == ValueState::Loaded).then(|| current.value.clone())
    }

    /// The version of the present value. `None` for the default.
    #[must_use]
    pub fn version(&self) -> Option<u64> {
        self.0.borrow().version
    }

    /// Waits for a value that this handle has not returned here yet. `None` once the node has ended.
    ///
    /// Versions that follow each other quickly may be skipped, but never the last one. It is safe to cancel.
    pub async fn changed(&mut self) -> Option<Arc<T>> {
        loop {
            self.changed_or_lost().await?;
            let current = self.0.borrow_and_update();
            if current.state != ValueState::Unreadable {
                return Some(current.value.clone());
            }
        }
    }

    /// As [`LiveConfig::changed`], but it also completes when the program no longer has a value.
    #[doc(hidden)]
    pub async fn changed_or_lost(&mut self) -> Option<()> {
        self.0.changed().await.ok()
    }

    pub(super) fn register(&self, node: &Node) {
        node.add_service(Arc::new(RegisteredConfig(self.clone())));
    }
}

/// Fails with status 500 unless the program has subscribed with this type, and the server has the node as `Data<Node>`.
/// Fails with status 503 while the document is not loaded.
impl<T: Send + Sync + 'static> FromRequest for LiveConfig<T> {
    type Error = HttpError;
    type Future = Ready<Result<Self, HttpError>>;

    fn from_request(request: &HttpRequest, _: &mut Payload) -> Self::Future {
        let missing = || {
            let message =
                format!("the program reads no document as {}: call App::config", std::any::type_name::<T>());
            HttpError::new(StatusCode::INTERNAL_SERVER_ERROR, message)
        };
        let config = request.app_data::<Data<Node>>().and_then(|node| Self::of(node)).ok_or_else(missing);
        ready(config.and_then(|config| match config.try_get() {
            Some(_) => Ok(config),
            None => Err(HttpError::new(StatusCode::SERVICE_UNAVAILABLE, unavailable::<T>())),
        }))
    }
}

fn unavailable<T>() -> String {
    format!(
        "this node has no version of the settings {} that it can read: see `synod status`",
        std::any::type_name::<T>()
    )
}

impl<T> Clone for LiveConfig<T> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<T> fmt::Debug for LiveConfig<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LiveConfig").field("version", &self.0.borrow().version).finish_non_exhaustive()
    }
}
