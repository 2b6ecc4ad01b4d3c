//! The two names of a renamed kind in the HTTP API.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use synod::services::entities::{EntityOptions, Kinds, Live, NodeEntities, StepError, Workflow};
use synod_http::Config;
use synod_http::internal::token_hash;

use super::node::Served;

#[derive(Default, Serialize, Deserialize)]
struct Booking(u64);

#[synod::entity("booking", was = "reservation", clients)]
impl Booking {
    fn apply(&mut self, nights: u64) {
        self.0 += nights;
    }

    pub(crate) fn extend(booking: &mut Live<Self>) -> u64 {
        booking.persist(1);
        booking.0
    }

    pub(crate) async fn expire(flow: Workflow<Self>) -> Result<(), StepError> {
        flow.sleep("wait", Duration::from_secs(3_600)).await
    }
}

#[actix_web::test]
async fn both_names_reach_one_entity_with_the_rights_for_the_stored_one() {
    let (directory, mut config) = (tempfile::tempdir().unwrap(), Config::loopback(0));
    config.timeout = Duration::from_secs(25);
    let clients = ["reservation", "booking"].map(|name| {
        let (hash, keys) = (token_hash(name), format!("['entities/{name}/']"));
        format!("[[client]]\nname = '{name}'\ntoken_sha256 = '{hash}'\nread = {keys}\nwrite = {keys}\n")
    });
    std::fs::write(config.tokens.insert(directory.path().join("tokens.toml")), clients.concat()).unwrap();
    let served = Served::with(&directory.path().join("data"), &["only"], config).await;
    let kinds = Kinds::default().entity::<Booking>().with_open_feed("reservation");
    let options = EntityOptions { shards: 1, ..EntityOptions::default() };
    served.node.host_entities(["only"], kinds, options).await.unwrap();
    for (method, path, words) in [
        ("POST", "/entities/reservation/a/reservation.Extend", "1"),
        ("POST", "/entities/booking/a/booking.Extend", "2"),
        ("POST", "/entities/booking/a/reservation.Extend", "3"),
        ("PUT", "/workflows/booking/a/run?workflow=booking.Expire", ""),
        ("GET", "/workflows/reservation/a/run", "running"),
        ("GET", "/feeds/booking/0", "offset"),
    ] {
        let refused = served.send(method, path, &[("Authorization", "Bearer booking")], "").await;
        assert_eq!(refused.status(), 403, "{path}");
        let mut answer = served.send(method, path, &[("Authorization", "Bearer reservation")], "").await;
        let text = answer.body_mut().read_to_string().unwrap();
        assert!(answer.status().is_success() && text.contains(words), "{path}: {text}");
    }
    served.stop().await;
}
