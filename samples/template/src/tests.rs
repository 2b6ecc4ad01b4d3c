//! The whole program on three simulated nodes, in virtual time. A seed repeats its run exactly.

use std::time::Duration;

use synod_app::SimClient;
use synod_app::synod::sim::{SimCluster, for_each_seed};

use super::app;

#[test]
fn a_counter_outlasts_a_crash_and_a_retry_counts_once() {
    for_each_seed(0..1, |seed| {
        let start = |boot| app().start_simulated(boot, "");
        SimCluster::run(seed, &["n1", "n2", "n3"], start, async |cluster| {
            let first = SimClient::of(&cluster.node("n1").await);
            let second = SimClient::of(&cluster.node("n2").await);
            assert_eq!(first.post("/counters/apples/k1", 2).await.unwrap().text(), "2");
            assert_eq!(first.get("/recent").await.unwrap().text(), r#"["apples"]"#);

            cluster.kill("n1");
            cluster.sleep(Duration::from_secs(5)).await;
            assert_eq!(second.get("/recent").await.unwrap().text(), "[]");
            assert_eq!(second.get("/counters/apples").await.unwrap().text(), "2");
            assert_eq!(second.post("/counters/apples/k1", 2).await.unwrap().text(), "2");
            assert_eq!(second.post("/counters/apples/k2", 3).await.unwrap().text(), "5");
        });
    });
}
