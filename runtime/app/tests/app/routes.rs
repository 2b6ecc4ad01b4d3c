//! The program's routes on simulated nodes, and the documents that its entities read.

use std::time::{Duration, SystemTime};

use futures_util::future::join;
use serde_json::Value;
use synod::error::Cause;
use synod::services::entities::TestEntity;
use synod::sim::SimCluster;
use synod_app::SimClient;
use synod_app::actix_web::middleware::DefaultHeaders;
use synod_app::actix_web::{HttpResponse, guard};
use synod_app::discovery::config::{ConfigCentre, Document, WriteOptions};
use synod_app::prelude::*;

const SECOND: Duration = Duration::from_secs(1);

#[derive(Default, Deserialize)]
struct Fee {
    cents: u64,
}

#[derive(Default, Serialize, Deserialize)]
struct Till(u64);

#[entity("till")]
impl Till {
    fn apply(&mut self, cents: u64) {
        self.0 += cents;
    }

    pub(crate) fn charge(till: &mut Live<Self>) -> u64 {
        till.persist(till.settings::<Fee>().cents);
        till.0
    }

    pub(crate) fn charge_at(till: &mut Live<Self>, time: SystemTime) {
        till.remind_at("charge", time, TillCharge);
    }

    pub(crate) fn time(till: &Live<Self>) -> SystemTime {
        till.now()
    }

    pub(crate) async fn inner(flow: Workflow<Self>) -> Result<u64, StepError> {
        flow.change("read", |till| till.settings::<Fee>().cents).await
    }

    pub(crate) async fn outer(flow: Workflow<Self>, other: TillRef) -> Result<u64, StepError> {
        flow.call("inner", async |key| Ok(other.inner().run(&key).await?)).await
    }
}

async fn echo(id: Path<u8>) -> String {
    id.to_string()
}

async fn publish(node: Data<Node>) -> HttpResult<String> {
    node.topic::<u8>("")?;
    Ok(String::new())
}

fn app() -> App {
    App::new("tills")
        .entity::<Till>()
        .entity_options(EntityOptions { shards: 1, ..EntityOptions::default() })
        .on_start(async |_| {
            actix_rt::time::sleep(10 * SECOND).await;
            Ok(())
        })
        .config::<Fee>("fee")
        .get("/items/{id}", echo)
        .post("/fee", async |fee: Json<Fee>| fee.cents.to_string())
        .get("/query", async |fee: web::Query<Fee>| fee.cents.to_string())
        .post("/publish", publish)
        .get("/divide/{n}", async |n: Path<u8>| {
            1_u8.checked_div(*n).map(Json).ok_or_else(|| HttpError::unknown("no\nquotient"))
        })
        .get("/never", std::future::pending::<String>)
        .get("/own/{id}", echo)
        .routes(|config| {
            let scope = web::scope("/scope").wrap(DefaultHeaders::new().add(("x-scope", "yes")));
            config.route("/items/{id}", web::put().to(echo));
            config.route("/own/{id}", web::head().to(HttpResponse::NotFound));
            for path in ["/fee", "/guarded"] {
                config.route(path, web::put().guard(guard::Header("x-key", "yes")).to(HttpResponse::Ok));
            }
            let own_default = web::scope("/pages").default_service(web::to(HttpResponse::NotFound));
            config.service(own_default.route("/{id}", web::get().to(echo)));
            config.service(scope.route("/{id}", web::get().to(echo)));
            config.service(web::resource("/resource/{id}").get(echo));
        })
}

fn run(test: impl AsyncFnOnce(SimCluster)) {
    SimCluster::run(1, &["n1"], |boot| app().start_simulated(boot, ""), test);
}

#[test]
fn head_is_served_as_get_and_a_wrong_method_names_the_right_ones() {
    run(async |cluster| {
        let client = SimClient::of(&cluster.node("n1").await);
        for (method, path, status, allowed) in [
            ("HEAD", "/items/%37", 200, None),
            ("HEAD", "/scope/7", 200, None),
            ("HEAD", "/resource/7", 200, None),
            ("HEAD", "/own/7", 404, None),
            ("HEAD", "/pages/7", 200, None),
            ("HEAD", "/fee", 405, Some("POST, PUT")),
            ("PUT", "/fee", 405, Some("POST")),
            ("PUT", "/guarded", 404, None),
            ("HEAD", "/", 404, None),
            ("PUT", "/items/7", 200, None),
            ("POST", "/items/7", 405, Some("GET, HEAD, PUT")),
            ("DELETE", "/scope/7", 405, Some("GET, HEAD")),
            ("GET", "/scope/7/8", 404, None),
        ] {
            let answer = client.request(method, path, b"").await.unwrap();
            assert_eq!((answer.status(), answer.header("allow")), (status, allowed), "{method} {path}");
            assert_eq!(answer.bytes().is_empty(), method == "HEAD");
            assert_eq!(answer.header("x-scope").is_some(), path.starts_with("/scope"));
        }
    });
}

#[test]
fn a_bad_request_gets_json_with_its_outcome() {
    run(async |cluster| {
        let client = SimClient::of(&cluster.node("n1").await);
        assert_eq!(client.post("/fee", json!({ "cents": 5 })).await.unwrap().text(), "5");
        for (method, path, body, status, words) in [
            ("POST", "/fee", "{}", 400, "bad body: missing field `cents` at line 1"),
            ("POST", "/fee", "", 400, "Content-Type: application/json"),
            ("POST", "/fee", &" ".repeat(3 << 20), 413, "bad body"),
            ("GET", "/items/300", "", 400, "bad path"),
            ("GET", "/query?cents=x", "", 400, "bad query"),
            ("GET", "/fee", "", 405, "use POST"),
            ("GET", "/nothing", "", 404, "no route GET /nothing"),
            ("POST", "/publish", "", 400, "the name of a topic"),
        ] {
            let answer = client.request(method, path, body.as_bytes()).await.unwrap();
            assert!(answer.status() == status && answer.text().contains(words), "{path}: {answer:?}");
            assert_eq!(answer.json::<Value>()["outcome"], "not_executed");
        }
    });
}

#[test]
fn a_request_is_paused_and_killed_with_its_node() {
    run(async |cluster| {
        let node = cluster.node("n1").await;
        let client = SimClient::of(&node);
        cluster.pause("n1");
        assert!(actix_rt::time::timeout(SECOND, client.get("/items/1")).await.is_err());
        cluster.resume("n1");
        let restart = async {
            cluster.sleep(SECOND).await;
            cluster.restart("n1");
        };
        let (during, ()) = join(client.get("/never"), restart).await;
        assert_eq!(during.unwrap_err(), AskError::unknown(Cause::Unreachable));
        let after = SimClient::of(&node).get("/items/1").await;
        assert_eq!(after.unwrap_err(), AskError::not_executed(Cause::Unreachable));
        assert_eq!(SimClient::of(&cluster.node("n1").await).get("/items/1").await.unwrap().text(), "1");
    });
}

#[test]
fn entities_read_the_present_document_also_while_their_node_starts() {
    run(async |cluster| {
        let till = async |id: &str| cluster.node("n1").await.entities_of::<Till>().unwrap().get(id);
        assert_eq!(till("a").await.charge().await, Ok(0));
        let centre = ConfigCentre::of(&cluster.node("n1").await).unwrap();
        centre
            .put("fee", Document::from_bytes(None, b"cents = 5").unwrap(), WriteOptions::new())
            .await
            .unwrap();
        cluster.sleep(SECOND).await;
        assert_eq!(till("a").await.charge().await, Ok(5));
        assert_eq!(till("a").await.outer(till("b").await).run("1").await, Ok(5));

        let now = till("a").await.time().await.unwrap();
        till("a").await.charge_at(now + SECOND).await.unwrap();
        cluster.restart("n1");
        assert_eq!(till("a").await.charge().await, Ok(15));
    });
}

#[test]
fn a_test_entity_takes_a_new_version_of_a_document() {
    let mut till = TestEntity::<Till>::new("a").with_settings(Fee { cents: 2 });
    assert_eq!(till.call(|it| it.charge()), Ok(2));
    till = till.with_settings(Fee { cents: 3 });
    assert_eq!(till.call(|it| it.charge()), Ok(5));
}

#[test]
fn a_message_fails_without_effect_until_its_settings_are_loaded() {
    let app = || {
        let app = App::new("tills").entity::<Till>().kinds(|kinds| kinds.with_live_settings::<Fee>(|| None));
        app.entity_options(EntityOptions { shards: 1, ..EntityOptions::default() })
    };
    SimCluster::run(
        1,
        &["n1"],
        move |boot| app().start_simulated(boot, ""),
        async |cluster| {
            let till = cluster.node("n1").await.entities_of::<Till>().unwrap().get("a");
            assert_eq!(
                till.charge().deadline(60 * SECOND).await,
                Err(AskError::not_executed(Cause::Panicked))
            );
        },
    );
}

#[test]
fn a_route_that_keeps_failing_is_a_problem_with_its_cause() {
    run(async |cluster| {
        let node = cluster.node("n1").await;
        let failing = "most requests to the route GET /divide/{n} of the program fail: the last had status 503, no quotient";
        let partly = failing.replace("most", "over 5 % of the");
        for (paths, expected) in [
            (["/divide/0", "/divide/1", "/items/x"], Some(&*partly)),
            (["/divide/0", "/items/1", "/items/2"], Some(failing)),
            (["/divide/1"; 3], None),
        ] {
            for path in paths.repeat(8) {
                SimClient::of(&node).request("GET", path, b"").await.unwrap();
                cluster.sleep(SECOND / 3).await;
            }
            assert_eq!(node.problems().await.first().map(|it| &*it.text), expected);
        }
    });
}
