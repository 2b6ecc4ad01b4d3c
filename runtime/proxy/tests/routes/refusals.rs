//! The status that `?` gives a refused transaction. It needs a package that depends on `synod-app`.

use actix_web::ResponseError;
use actix_web::http::StatusCode;
use synod::sim::SimCluster;
use synod_app::prelude::*;

#[derive(Default, Serialize, Deserialize)]
struct Turnstile;

#[derive(Debug, Wire, Serialize, Deserialize)]
pub(super) struct Unpaid;

impl From<Unpaid> for HttpError {
    fn from(Unpaid: Unpaid) -> Self {
        Self::new(StatusCode::PAYMENT_REQUIRED, "pay first")
    }
}

#[entity("turnstile")]
impl Turnstile {
    fn apply(&mut self, (): ()) {}

    pub(super) fn look(&self) {}

    pub(super) fn enter(&self) -> Result<(), Unpaid> {
        Err(Unpaid)
    }

    pub(super) fn leave(&self) -> Result<(), String> {
        Err("one way".to_owned())
    }
}

#[test]
fn a_refused_transaction_has_the_status_of_its_handlers_error() {
    let start = |boot| {
        let app = App::new("station").entity::<Turnstile>();
        app.entity_options(EntityOptions { shards: 1, ..EntityOptions::default() }).start_simulated(boot, "")
    };
    SimCluster::run(1, &["a"], start, async |cluster: SimCluster| {
        let (node, it) = (cluster.node("a").await, Turnstile::at("1"));
        cluster.sleep(std::time::Duration::from_secs(5)).await;
        // The second attempt gets the kept refusal.
        for _ in 0..2 {
            let own = node.transact((it.look(), it.look(), it.enter())).idempotent("key").await.unwrap_err();
            assert_eq!(HttpError::from(own), HttpError::from(Unpaid));
        }
        let text = node.transact((it.leave(), it.enter())).await.unwrap_err();
        assert_eq!(HttpError::from(text).status_code(), StatusCode::CONFLICT);
    });
}
