//! JSON to actors, entities and workflows, of which the gateway has no types.

use std::time::Duration;

use serde_json::json;
use synod::prelude::*;
use synod_testkit::eventually;

use super::gateway::{Gateway, run};

#[derive(Default, Serialize, Deserialize)]
struct Cart(Vec<(String, u32)>);

#[entity("cart", clients)]
impl Cart {
    fn apply(&mut self, item: (String, u32)) {
        self.0.push(item);
    }

    pub(crate) fn add(cart: &mut Live<Self>, item: String, n: u32) -> Result<usize, String> {
        if n == 0 {
            return Err("nothing to add".to_owned());
        }
        cart.persist((item, n));
        Ok(cart.0.len())
    }

    #[index]
    fn by_item(&self) -> Vec<(String, u32)> {
        self.0.clone()
    }

    pub(crate) fn list(&self) -> Vec<(String, u32)> {
        self.0.clone()
    }

    pub(crate) async fn pay(workflow: Workflow<Self>, cents: u64) -> Result<u64, StepError> {
        let tip: Option<u64> = workflow.signal("tip", Duration::from_secs(3_600)).await?;
        Ok(cents + tip.unwrap_or(0))
    }
}

/// Not open to clients.
#[derive(Default, Serialize, Deserialize)]
struct Vault(u64);

#[entity("vault")]
impl Vault {
    fn apply(&mut self, (): ()) {}

    pub(crate) fn read(&self) -> u64 {
        self.0
    }

    pub(crate) async fn open(workflow: Workflow<Self>) -> Result<(), StepError> {
        workflow.sleep("wait", Duration::from_secs(1)).await
    }
}

struct Greeter(&'static str);

#[actor("greeter")]
impl Greeter {
    pub(crate) fn greet(&self, name: String, loud: bool) -> String {
        format!("{} greets {name}{}", self.0, if loud { "!" } else { "" })
    }
}

const ROUTES: &str = r#"
route = [
  { name = "add", path = "/add/{id}/{item}/{n}", to = { entity = "cart", id = "{id}", message = "cart.Add", arguments = { item = "{item}", n = "{n:integer}" }, error_status = 409 } },
  { name = "post", path = "/carts/{id}", methods = ["POST"], to = { entity = "cart", id = "{id}", message = "cart.Add" } },
  { name = "list", path = "/carts/{id}", to = { entity = "cart", id = "{id}", message = "cart.List" } },
  { name = "own", path = "/own", auth = "token", to = { entity = "cart", id = "all", message = "cart.Add", arguments = { item = "{client}" } } },
  { name = "mine", path = "/mine", auth = "token", to = { entity = "cart", index = "by_item", prefix = ["{client}"] } },
  { name = "items", path = "/items/{item}", to = { entity = "cart", index = "by_item", prefix = ["{item}"] } },
  { name = "no-index", path = "/no-index", to = { entity = "cart", index = "by_itme" } },
  { name = "vaults", path = "/vaults", to = { entity = "vault", index = "any" } },
  { name = "typo", path = "/typo", to = { entity = "cart", id = "1", message = "cart.Lst" } },
  { name = "vault", path = "/vault", to = { entity = "vault", id = "1", message = "vault.Read" } },
  { name = "open", path = "/open", to = { entity = "vault", id = "1", workflow = "vault.Open", run = "1" } },
  { name = "pay", path = "/pay/{run}", to = { entity = "cart", id = "1", workflow = "cart.Pay", run = "{run}" } },
  { name = "own-run", path = "/own-run", auth = "token", to = { entity = "cart", id = "1", workflow = "cart.Pay", run = "1", per_caller = true } },
  { name = "wait", path = "/wait/{run}", to = { entity = "cart", id = "1", workflow = "cart.Pay", run = "{run}", wait = "60s" } },
  { name = "tip", path = "/tip/{run}", to = { entity = "cart", id = "1", workflow = "cart.Pay", run = "{run}", signal = "tip" } },
]"#;

#[test]
fn entities_and_workflows_of_another_node_take_json_and_parts_of_the_path() {
    run(async |gateway| {
        let host = gateway.second_node().await;
        gateway.force(ROUTES).await;
        assert_eq!(gateway.send("GET /carts/1", &[]).await.error(), "503 no_instance not_executed");
        let options = EntityOptions { shards: 1, ..EntityOptions::default() };
        host.host_pool("carts", ["b"], Kinds::default().entity::<Cart>().entity::<Vault>(), options)
            .await
            .unwrap();
        eventually("the entity answers", async || gateway.send("GET /carts/1", &[]).await.status == 200)
            .await;
        messages_reach_entities(gateway).await;
        errors_name_their_cause(gateway).await;
        each_client_has_its_own_fields_and_keys(gateway).await;
        a_query_stays_within_the_prefix_of_its_route(gateway).await;
        workflows_start_wait_and_take_signals(gateway).await;
        host.shutdown(Duration::from_secs(5)).await;
    });
}

async fn messages_reach_entities(gateway: &Gateway) {
    assert_eq!(gateway.post("/carts/a%2Fb", &[], r#"{"item": "tea", "n": 2}"#).await.json, 1);
    assert_eq!(gateway.post("/add/a%2Fb/%22,%22n%22:9%7Bid%7D/3", &[], "").await.json, 2);
    assert_eq!(gateway.post("/add/a%2Fb/7/1", &[], r#"{"n": 99}"#).await.json, 3);
    let list = gateway.send("GET /carts/a%2Fb", &[]).await;
    assert_eq!(list.json, json!([["tea", 2], [r#"","n":9{id}"#, 3], ["7", 1]]));
    assert_eq!(gateway.send("GET /carts/a", &[]).await.json, json!([]));
    let refused = gateway.post("/add/a/tea/0", &[], "").await;
    assert_eq!((refused.status, refused.json), (409, json!({ "error": "nothing to add" })));
}

async fn errors_name_their_cause(gateway: &Gateway) {
    let deep = "[".repeat(500);
    for (path, body, error) in [
        ("/add/a/tea/two", "", "400 bad_value not_executed"),
        ("/add/a/tea/-1", "", "400 bad_message not_executed"),
        ("/add/a/tea/1", "[]", "400 bad_json not_executed"),
        ("/carts/a", "{", "400 bad_json not_executed"),
        ("/carts/a", &deep, "400 bad_json not_executed"),
        ("/carts/a", "{}", "400 bad_message not_executed"),
        ("/items/tea?from=two", "", "400 bad_value not_executed"),
        ("/items/tea?limit=1&limit=2", "", "400 bad_value not_executed"),
        ("/no-index", "", "502 unknown_index not_executed"),
        ("/vaults", "", "502 denied not_executed"),
        ("/typo", "", "502 unknown_message not_executed"),
        ("/vault", "", "502 denied not_executed"),
        ("/open", "", "502 denied not_executed"),
    ] {
        assert_eq!(gateway.post(path, &[], body).await.error(), error, "{path} {body}");
    }
}

async fn a_query_stays_within_the_prefix_of_its_route(gateway: &Gateway) {
    let get =
        async |path: &str| gateway.send(&format!("GET {path}"), &["authorization: Bearer ann"]).await.json;
    assert_eq!(gateway.post("/add/b/tea/10", &[], "").await.status, 200);
    let first = get("/items/tea?order=desc&limit=1").await;
    assert_eq!(first["entries"], json!([{ "key": ["tea", 10], "id": "b" }]));
    let next = format!("order=desc&after={}", first["next"].as_str().unwrap());
    assert_eq!(
        get(&format!("/items/tea?{next}")).await["entries"],
        json!([{ "key": ["tea", 2], "id": "a/b" }])
    );
    assert_eq!(get("/items/%5B%5D").await["entries"], json!([]));
    for query in ["", "prefix=%5B%5D", "prefix=1", "from=0", &next] {
        let own = json!({ "entries": [{ "key": ["ann", 1], "id": "all" }], "next": null });
        assert_eq!(get(&format!("/mine?{query}")).await, own, "{query}");
    }
}

async fn each_client_has_its_own_fields_and_keys(gateway: &Gateway) {
    let add = async |client: &str, body: &str| {
        gateway.post("/own", &[&format!("authorization: Bearer {client}"), "idempotency-key: k"], body).await
    };
    let body = r#"{"item": "root", "n": 1}"#;
    assert_eq!(
        [add("ann", body).await.json, add("bob", body).await.json, add("ann", body).await.json],
        [1, 2, 1]
    );
    assert_eq!(add("ann", r#"{"n": 2}"#).await.error(), "422 idempotency_key not_executed");
    assert_eq!(gateway.send("GET /carts/all", &[]).await.json, json!([["ann", 1], ["bob", 1]]));
}

async fn workflows_start_wait_and_take_signals(gateway: &Gateway) {
    // Clients could reach the run at `/workflows`.
    assert_eq!(
        gateway.post("/own-run", &["authorization: Bearer ann"], "").await.error(),
        "502 denied not_executed"
    );
    assert_eq!(gateway.send("GET /pay/x", &[]).await.error(), "404 workflow not_executed");
    assert_eq!(gateway.post("/pay/x", &[], r#"{"cents": 40}"#).await.status, 202);
    assert_eq!(gateway.post("/pay/x", &[], r#"{"cents": 41}"#).await.status, 422);
    assert_eq!(gateway.send("GET /pay/x", &[]).await.json, json!({ "state": "running" }));
    let (ended, _) =
        tokio::join!(gateway.post("/wait/x", &[], r#"{"cents": 40}"#), gateway.post("/tip/x", &[], "2"));
    assert_eq!((ended.status, ended.json), (200, json!({ "state": "done", "result": 42 })));
    assert_eq!(gateway.post("/pay/y", &[], r#"{"cents": 1}"#).await.status, 202);
    assert_eq!(gateway.send("DELETE /pay/y", &[]).await.status, 202);
    assert_eq!(gateway.send("GET /wait/y", &[]).await.json["failure"]["cancelled"], true);
}

#[test]
fn actors_are_found_by_name_or_group_on_either_node_and_bad_json_opens_no_breaker() {
    run(async |gateway| {
        let other = gateway.second_node().await;
        for (node, name) in [(&gateway.node, "here"), (&other, "there")] {
            let actor = node.spawn(name, move || Greeter(name)).await.unwrap();
            node.join_group("all", &actor.reference::<GreeterApi>()).await.unwrap();
        }
        let route = |name| {
            let to =
                format!("actor = '{name}', message = 'greeter.Greet', arguments.loud = '{{loud:boolean}}'");
            format!(
                "[[route]]\nname = '{name}'\npath = '/{name}/{{loud}}'\nmethods = ['POST']\nto = {{ {to} }}\n"
            )
        };
        let routes = ["here", "there", "all", "nobody"].map(route).concat();
        gateway.apply(&format!("[defaults]\nbreaker.failures = 1\nbalancer = 'round_robin'\n{routes}")).await;
        let greet = async |path: &str| gateway.post(path, &[], r#"{"name": "Ann"}"#).await;
        eventually("the actor answers", async || greet("/there/true").await.json == "there greets Ann!")
            .await;
        for name in ["here", "there", "all", "all"] {
            let refused = gateway.post(&format!("/{name}/true"), &[], r#"{"name": 7}"#).await;
            assert_eq!(refused.error(), "400 bad_message not_executed", "{name}");
        }
        assert_eq!(greet("/here/false").await.json, "here greets Ann");
        for answer in ["here greets Ann", "there greets Ann"] {
            eventually("the group answers", async || greet("/all/false").await.json == answer).await;
        }
        assert_eq!(greet("/nobody/true").await.error(), "503 unavailable not_executed");

        let old = other.lookup::<GreeterApi>("there").await.unwrap();
        assert!(other.system().stop(&old));
        eventually("the name is free", async || {
            gateway.node.spawn("there", || Greeter("its successor")).await.is_ok()
        })
        .await;
        eventually("the successor answers", async || {
            greet("/there/false").await.json == "its successor greets Ann"
        })
        .await;
        other.shutdown(Duration::from_secs(5)).await;
    });
}
