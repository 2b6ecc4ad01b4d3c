//! Routes that were written for the lax rules of release 0.4.0 never get the present rules silently.

use synod::prelude::NodeBuilder;
use synod_discovery::config::{ConfigCentre, WriteOptions};
use synod_proxy::{ROUTES_DOCUMENT, set_default_routes};
use synod_testkit::eventually;

use super::gateway::{Gateway, run, run_on};

const UNMARKED: &str =
    "route = [{ name = 'a', path = '/', methods = ['GET'], auth = 'none', to.status = 200 }]";
const ADVICE: &str = "write `strict = true`";

fn marked() -> String {
    format!("strict = true\n{UNMARKED}")
}

/// Runs a test in a cluster that an earlier release has founded, and whose upgrade is finished.
fn run_upgraded(test: impl AsyncFnOnce(&Gateway)) {
    run_on(NodeBuilder::found_unfinished, "workers = 1", &["a"], async |gateway| {
        eventually("the upgrade is finished", async || gateway.node.finish_upgrade().await.is_ok()).await;
        test(gateway).await;
    });
}

async fn until_served(gateway: &Gateway) {
    eventually("the route is served", async || gateway.send("GET /", &[]).await.status == 200).await;
}

async fn until_refused(gateway: &Gateway) {
    eventually("the gateway says what to write", async || {
        let answer = gateway.send("GET /", &[]).await;
        answer.status == 503 && answer.json["error"].as_str().unwrap().contains(ADVICE)
    })
    .await;
    assert!(format!("{:?}", gateway.node.readiness().await).contains(ADVICE));
}

#[test]
fn a_new_cluster_needs_no_line_and_stores_it_for_gateways_of_the_earlier_release() {
    run(async |gateway| {
        let centre = ConfigCentre::of(&gateway.node).unwrap();
        assert_eq!(gateway.store(UNMARKED).await.unwrap(), 1);
        until_served(gateway).await;
        assert_eq!(centre.version(ROUTES_DOCUMENT, None).await.unwrap().document.text(), marked());
        for same in [UNMARKED, &marked()] {
            assert_eq!(gateway.store(same).await.unwrap(), 1);
        }
    });
}

#[test]
fn an_upgraded_cluster_needs_the_line_until_a_marked_version_has_been_in_force() {
    run_upgraded(async |gateway| {
        assert!(gateway.store(UNMARKED).await.unwrap_err().to_string().contains(ADVICE));
        gateway.store(&marked()).await.unwrap();
        until_served(gateway).await;
        gateway.store(&UNMARKED.replace("200", "201")).await.unwrap();
        ConfigCentre::of(&gateway.node).unwrap().delete(ROUTES_DOCUMENT, None).await.unwrap();
        gateway.store(UNMARKED).await.unwrap();
    });
}

#[test]
fn the_routes_of_a_program_need_the_line_until_marked_ones_have_been_in_force() {
    run_upgraded(async |gateway| {
        set_default_routes(&gateway.node, UNMARKED).unwrap();
        until_refused(gateway).await;
        set_default_routes(&gateway.node, &marked()).unwrap();
        until_served(gateway).await;
        let file = gateway.directory.path().join("a/proxy.strict");
        eventually("the node has saved the mark", async || file.exists()).await;
        set_default_routes(&gateway.node, UNMARKED).unwrap();
        until_served(gateway).await;
    });
}

#[test]
fn a_version_without_the_line_is_not_served_replaced_by_an_older_one_or_rolled_back_to() {
    // The second one lacks `auth`, so the present rules cannot read it.
    for lax in
        [UNMARKED.to_owned(), UNMARKED.replace("auth = 'none',", ""), format!("strict = false\n{UNMARKED}")]
    {
        run_upgraded(async |gateway| {
            gateway.store(&marked()).await.unwrap();
            until_served(gateway).await;
            let version = gateway.store_unchecked(&lax).await;
            until_refused(gateway).await;
            gateway.store(&marked()).await.unwrap();
            until_served(gateway).await;
            let centre = ConfigCentre::of(&gateway.node).unwrap();
            centre.rollback(ROUTES_DOCUMENT, Some(version), WriteOptions::new()).await.unwrap_err();
            centre.rollback(ROUTES_DOCUMENT, Some(1), WriteOptions::new()).await.unwrap();
        });
    }
}
