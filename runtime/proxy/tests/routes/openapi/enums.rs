//! A document with each form of enum, from which `.ci/clients/openapi_clients.py` generates clients.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use synod::prelude::*;
use synod_testkit::eventually;

use super::super::gateway::run;

const ROUTES: &str = r#"
defaults.auth = "none"
route = [
  { name = "openapi", path = "/openapi.json", methods = ["GET"], to.openapi = "Enums" },
  { name = "echo", path = "/echo", methods = ["POST"], to = { entity = "mirror", id = "1", message = "mirror.Echo" } },
  { name = "watch", path = "/watch", methods = ["GET"], to = { entity = "mirror", id = "1", message = "mirror.Watch", arguments.n = "{query.n?:integer}", live = true } },
]"#;

const VALUES: &str = r#"[
  "Empty", "Full", {"Circle": {"radius": 1}}, {"Not": {"Not": "Full"}}, {"Pair": [1, "a"]},
  {"Tagged": [{"type": "Cash"}, {"type": "Card", "digits": 7}]},
  {"Flat": {"id": 1}}, {"Flat": {"id": 1, "type": "Card", "digits": 7}},
  {"Free": [1, [2], {"a": {"b": 3}}]}, {"Checked": {"Err": "no"}}
]"#;

#[derive(Wire, Serialize, Deserialize)]
pub(crate) enum Figure {
    Empty,
    Full,
    Circle { radius: u8 },
    Not(Box<Self>),
    Pair(u8, String),
    Tagged(Vec<Tender>),
    Flat(Receipt),
    Free(Untagged),
    Checked(Result<u8, String>),
}

#[derive(Wire, Serialize, Deserialize)]
#[serde(tag = "type")]
pub(crate) enum Tender {
    Cash,
    Card { digits: u16 },
}

#[derive(Wire, Serialize, Deserialize)]
pub(crate) struct Receipt {
    id: u8,
    #[serde(flatten)]
    tender: Option<Tender>,
}

#[derive(Wire, Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum Untagged {
    Number(u8),
    List(Vec<Self>),
    Map(BTreeMap<String, Self>),
}

#[derive(Default, Serialize, Deserialize)]
struct Mirror;

#[entity("mirror", gateway)]
impl Mirror {
    fn apply(&mut self, (): ()) {}

    pub(crate) fn echo(&self, figure: Figure) -> Figure {
        figure
    }

    pub(crate) fn watch(&self, n: Option<u8>) -> Result<Figure, String> {
        n.map(|radius| Figure::Circle { radius }).ok_or_else(String::new)
    }
}

/// Writes the document, and the values that came back, to the file `OPENAPI_ENUMS` if that is set.
#[test]
fn enums_have_the_shapes_that_generators_need() {
    run(async |gateway| {
        let options = EntityOptions { shards: 1, ..EntityOptions::default() };
        gateway.node.host_pool("mirrors", ["a"], Kinds::default().entity::<Mirror>(), options).await.unwrap();
        gateway.apply(ROUTES).await;
        eventually("the entity answers", async || gateway.send("GET /watch?n=1", &[]).await.status == 200)
            .await;
        let values: Vec<Value> = serde_json::from_str(VALUES).unwrap();
        for value in &values {
            assert_eq!(
                gateway.post("/echo", &[], &json!({ "figure": value }).to_string()).await.json,
                *value
            );
        }
        let mut document = gateway.send("GET /openapi.json", &[]).await.json;
        let (schemas, watch) = (&document["components"]["schemas"], &document["paths"]["/watch"]["get"]);
        assert_eq!(schemas["Figure"]["anyOf"][0]["enum"], json!(["Empty", "Full"]));
        assert_eq!(schemas["Figure"]["anyOf"][1]["$ref"], "#/components/schemas/FigureCircle");
        assert_eq!(schemas["Receipt"]["properties"]["digits"]["type"], "integer");
        assert_eq!(
            watch["responses"]["200"]["content"]["text/event-stream"]["schema"]["$ref"],
            "#/components/schemas/Figure"
        );
        assert_eq!((&watch["security"], watch["parameters"][0].get("required")), (&json!([]), None));
        assert_eq!(document["servers"][0]["url"], "/");
        if let Some(path) = std::env::var_os("OPENAPI_ENUMS") {
            document["x-values"] = values.into();
            std::fs::write(path, document.to_string()).unwrap();
        }
    });
}
