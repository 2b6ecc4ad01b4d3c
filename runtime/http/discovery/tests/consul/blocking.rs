//! Blocking queries, and what the gateway does with requests that wait.

use futures_util::future::select_all;
use synod_discovery::registry::Instance;
use synod_http::Config;
use tokio::task::JoinHandle;

use super::served::{Answer, Served, each};

const LISTS: [&str; 5] = [
    "catalog/services",
    "catalog/service/web",
    "health/service/web",
    "health/checks/web",
    "health/state/any",
];

/// A node with places for twelve waiting requests.
async fn small(clients: &[(&str, &str)]) -> Served {
    let mut config = Config::loopback(0);
    (config.workers, config.connections_max) = (1.try_into().unwrap(), 16);
    Served::with(config, clients).await
}

/// Sends thirteen requests. The refusal of one shows that the others wait.
async fn fill_places(served: &Served, token: &str) -> Vec<JoinHandle<Answer>> {
    let index = served.send(token, "GET health/service/web").await.unwrap().index;
    let line = format!("GET health/service/web?index={index}&wait=10m");
    let (first, _, waiting) = select_all((0..13).map(|_| served.send(token, &line))).await;
    first.unwrap().assert_refused(503, "http.connections_max");
    waiting
}

#[actix_web::test]
async fn a_change_of_the_service_ends_the_wait_and_frees_its_place() {
    let served = small(&[]).await;
    for ids in [&["web-1"][..], &[]] {
        let waiting = fill_places(&served, "").await;
        let before = served.ask("GET health/service/web").await.index;
        if ids.is_empty() {
            served.ok("PUT agent/service/deregister/web-1").await;
        } else {
            served.add(Instance::new("other", "other-1").at("10.0.0.2", 80)).await;
            served.add(Instance::new("web", "web-1").at("10.0.0.1", 80)).await;
        }
        for answer in waiting {
            let answer = answer.await.unwrap();
            assert_eq!(each(&answer.body, "/Service/ID"), ids);
            assert!(answer.index > before, "{answer:?} after {before}");
        }
    }
    served.stop().await;
}

#[actix_web::test]
async fn each_list_has_an_index_that_stays_until_a_change() {
    let served = Served::start().await;
    for (number, path) in LISTS.into_iter().enumerate() {
        let index = served.ask(&format!("GET {path}?index=0")).await.index;
        assert_ne!(index, 0, "{path}");
        for limit in ["wait=20ms", "timeout_ms=500"] {
            assert_eq!(served.ask(&format!("GET {path}?index={index}&{limit}")).await.index, index, "{path}");
        }
        let waiting = served.send("", &format!("GET {path}?index={index}"));
        served.add(Instance::new("web", format!("web-{number}")).at("10.0.0.1", 80)).await;
        assert!(waiting.await.unwrap().index > index, "{path}");
        assert!(served.ask(&format!("GET {path}?index={index}")).await.index > index, "{path}");
    }
    served.stop().await;
}

#[actix_web::test]
async fn a_client_with_an_index_of_another_history_gets_the_present_one() {
    let served = Served::start().await;
    let paths = LISTS.into_iter().chain(["catalog/nodes"]);
    let answers: Vec<_> =
        paths.map(|path| served.send("", &format!("GET {path}?index={}", u64::MAX))).collect();
    for answer in answers {
        let answer = answer.await.unwrap();
        assert!(answer.status == 200 && (1..1000).contains(&answer.index), "{answer:?}");
    }
    served.stop().await;
}

#[actix_web::test]
async fn waiting_requests_end_with_the_gateway() {
    let mut served = small(&[]).await;
    let waiting = fill_places(&served, "").await;
    served.stop_gateway().await;
    for answer in waiting {
        answer.await.unwrap().assert_refused(503, "shutting down");
    }
    served.stop().await;
}

#[actix_web::test]
async fn waiting_requests_end_with_the_rights_of_their_client() {
    let served = small(&[("reader", "read = ['services/']")]).await;
    let waiting = fill_places(&served, "reader").await;
    served.set_clients(&[("reader", "read = ['services/db']")]);
    for answer in waiting {
        answer.await.unwrap().assert_refused(503, "rights changed");
    }
    served.stop().await;
}
