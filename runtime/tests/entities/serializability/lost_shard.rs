//! The status names a transaction that waits for a shard, until that shard is back.

use std::time::Duration;

use synod::prelude::*;
use tokio::time::sleep;

use super::list::{INDEXED, List, ListApi, Step, messages};
use crate::entities::pool_site::{CORE, run};

#[test]
#[ignore = "slow"]
fn a_transaction_that_waits_for_a_shard_is_a_problem_until_the_shard_is_back() {
    run(1, &[], |site| async move {
        let host = async |name, pool, kind| {
            let kinds = Kinds::default().with::<List, ListApi>(kind);
            let options = EntityOptions { shards: 1, ..EntityOptions::default() };
            site.start(name, &[]).await.host_pool(pool, [name], kinds, options).await.unwrap();
            sleep(Duration::from_secs(8)).await;
        };
        let problem =
            async || site.node("a").problems().await.into_iter().find(|it| it.service == "transactions");
        host("a", "default", "list").await;
        host("b", "far", "far").await;
        site.kill("b");
        let steps = [0, INDEXED].map(|list| Step { list, appends: Some(1), ..Step::default() });
        let call = site.node(CORE).transact(messages(&steps)).deadline(Duration::from_secs(2));
        assert_eq!(call.await.unwrap_err().outcome(), Outcome::Unknown);
        assert_eq!(problem().await, None);
        sleep(Duration::from_secs(15)).await;
        let text = problem().await.expect("it has waited for long").text;
        assert!(text.contains("waits for shard 0 of the pool far (1 waiting here): mend"), "{text}");
        host("b", "far", "far").await;
        assert_eq!(problem().await, None);
    });
}
