//! A route may have the new name of a kind, also on a node that does not host it.

use std::time::Duration;

use synod::prelude::*;
use synod_testkit::eventually;

use super::gateway::run;

#[derive(Default, Serialize, Deserialize)]
struct Booking;

#[entity("booking", was = "reservation", gateway)]
impl Booking {
    fn apply(&mut self, (): ()) {}

    pub(crate) fn show(&self) -> u64 {
        7
    }
}

const ROUTES: &str = "
[[route]]
name = 'new'
path = '/new'
to = { entity = 'booking', id = '1', message = 'booking.Show' }
[[route]]
name = 'old'
path = '/old'
to = { entity = 'reservation', id = '1', message = 'reservation.Show' }
";

#[test]
fn routes_reach_a_kind_by_both_names() {
    run(async |gateway| {
        gateway.force(ROUTES).await;
        let (host, options) =
            (gateway.second_node().await, EntityOptions { shards: 1, ..EntityOptions::default() });
        host.host_pool("desk", ["b"], Kinds::default().entity::<Booking>(), options).await.unwrap();
        for path in ["/new", "/old"] {
            eventually(path, async || gateway.post(path, &[], "{}").await.status == 200).await;
        }
        host.shutdown(Duration::from_secs(5)).await;
    });
}
