//! Reports failed actors as problems of their node.

use futures_util::future::{BoxFuture, ready};
use synod_actors::actor::ActorSystem;

use crate::node::health::Problem;
use crate::node::service::Service;

pub(super) struct ActorHealth(pub(super) ActorSystem);

impl Service for ActorHealth {
    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let texts = self.0.core.failures.texts(self.0.core.now());
        Box::pin(ready(texts.into_iter().map(|text| Problem::new("actors", text)).collect()))
    }
}
