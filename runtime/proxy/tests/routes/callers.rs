//! The caller of a method, kinds for the gateway alone, and the runs of each caller.

use std::time::Duration;

use bytes::BytesMut;
use serde_json::json;
use synod::internal::wire::json::untyped::json_of;
use synod::prelude::*;
use synod::services::entities;
use synod::services::entities::TestEntity;
use synod::wire::{Form, decode, encode};
use synod_testkit::eventually;

use super::gateway::{Gateway, run};
use super::identity::{SECRET, with_secret};

const ANN: &str = "authorization: Bearer ann";
const BOB: &str = "authorization: Bearer bob";
const DENIED: AskError = AskError::not_executed(Cause::Denied);

/// A program's own type of the same name.
#[derive(Wire, Serialize, Deserialize)]
pub(crate) struct Principal(String);

/// The id of each bidder.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Lot(Vec<String>);

#[entity("lot", gateway)]
impl Lot {
    fn apply(&mut self, bidder: String) {
        self.0.push(bidder);
    }

    pub(crate) fn bid(lot: &mut Live<Self>, #[caller] caller: entities::Principal) -> usize {
        lot.persist(caller.id());
        lot.0.len()
    }

    pub(crate) fn pass(lot: &mut Live<Self>) {
        lot.persist(String::new());
    }

    pub(crate) fn who(&self, #[caller] caller: entities::Principal, #[serde(default)] n: u8) -> String {
        format!("{} {} {n}", caller.issuer(), caller.subject())
    }

    pub(crate) fn echo(&self, caller: Principal) -> String {
        caller.0
    }

    pub(crate) fn nested(&self, inner: LotWho) -> u8 {
        inner.n
    }

    #[index]
    fn by_bidder(&self) -> Vec<String> {
        self.0.clone()
    }

    pub(crate) async fn buy(
        flow: Workflow<Self>,
        #[caller] caller: entities::Principal,
    ) -> Result<String, StepError> {
        let n: Option<u8> = flow.signal("go", Duration::from_secs(3_600)).await?;
        flow.ask("who", Lot::at("other").who(caller, n.unwrap_or(0))).await
    }

    pub(crate) async fn close(flow: Workflow<Self>) -> Result<(), StepError> {
        flow.sleep("wait", Duration::from_secs(3_600)).await
    }
}

/// It takes the caller inside another message, where the attribute does not see it.
#[derive(Default, Serialize, Deserialize)]
struct Agent;

#[entity("agent", clients)]
impl Agent {
    fn apply(&mut self, (): ()) {}

    pub(crate) async fn relay(_: Workflow<Self>, inner: Vec<LotWho>) -> Result<usize, StepError> {
        Ok(inner.len())
    }
}

struct Relay;

#[actor("relay", clients)]
impl Relay {
    pub(crate) fn pass(&self, inner: LotWho) -> u8 {
        inner.n
    }
}

/// Its `Wire` does not show the caller.
#[derive(Wire, Serialize, Deserialize)]
pub(crate) struct Hidden(#[wire(opaque)] Option<LotWho>);

#[derive(Default, Serialize, Deserialize)]
struct OpenKind;

#[entity("open", clients)]
impl OpenKind {
    fn apply(&mut self, (): ()) {}

    pub(crate) fn take(&self, hidden: Hidden) -> bool {
        hidden.0.is_some()
    }
}

struct OpenActor;

#[actor("open-actor", clients)]
impl OpenActor {
    pub(crate) fn take(&self, hidden: Hidden) -> bool {
        hidden.0.is_some()
    }
}

const ROUTES: &str = r#"
defaults.auth = "token"
route = [
  { name = "who", path = "/who", to = { entity = "lot", id = "1", message = "lot.Who" } },
  { name = "pass", path = "/pass", to = { entity = "lot", id = "2", message = "lot.Pass" } },
  { name = "who-a", path = "/a", auth = "jwt.a", to = { entity = "lot", id = "{caller}", message = "lot.Bid" } },
  { name = "who-b", path = "/b", auth = "jwt.b", to = { entity = "lot", id = "{caller}", message = "lot.Bid" } },
  { name = "bids", path = "/bids", auth = "jwt.a", to = { entity = "lot", index = "by_bidder", prefix = ["{caller}"] } },
  { name = "set", path = "/set", to = { entity = "lot", id = "1", message = "lot.Who", arguments = { "@caller" = "{query.as}", caller = "{query.as}" } } },
  { name = "open", path = "/open", auth = "none", to = { entity = "lot", id = "1", message = "lot.Who" } },
  { name = "echo", path = "/echo/{name}", auth = "none", to = { entity = "lot", id = "1", message = "lot.Echo", arguments.caller = "{name}" } },
  { name = "nested", path = "/nested", to = { entity = "lot", id = "1", message = "lot.Nested" } },
  { name = "relay", path = "/relay", to = { actor = "relay", message = "relay.Pass" } },
  { name = "inner", path = "/inner", to = { entity = "lot", id = "1", message = "synod.workflows.Request" } },
  { name = "buy", path = "/buy/{run}", to = { entity = "lot", id = "1", workflow = "lot.Buy", run = "{run}", per_caller = true } },
  { name = "go", path = "/go/{run}", to = { entity = "lot", id = "1", workflow = "lot.Buy", run = "{run}", per_caller = true, signal = "go", wait = "60s" } },
  { name = "close", path = "/close/{run}", to = { entity = "lot", id = "1", workflow = "lot.Close", run = "{run}", per_caller = true } },
  { name = "shared", path = "/shared/{run}", to = { entity = "lot", id = "1", workflow = "lot.Close", run = "{run}", per_caller = false } },
  { name = "exact", path = "/exact/{run}", to = { entity = "lot", id = "1", workflow = "lot.Close", run = "{run}", exact_run = true } },
  { name = "unsaid", path = "/unsaid/{run}", to = { entity = "lot", id = "1", workflow = "lot.Buy", run = "{run}" } },
]"#;

fn options() -> EntityOptions {
    EntityOptions { shards: 1, ..EntityOptions::default() }
}

fn user(name: &str) -> entities::Principal {
    entities::Principal::new("synod:token", name)
}

/// The message `lot.Who` of bob, as a member sends it.
fn of_bob() -> Bytes {
    let mut bytes = BytesMut::new();
    encode(
        &LotWho { caller: synod::internal::entities::CallerField(user("bob")), n: 0 },
        Form::Named,
        &mut bytes,
    )
    .unwrap();
    bytes.freeze()
}

/// The lots are on a node without the gateway.
fn with_lots(test: impl AsyncFnOnce(&Gateway, &Node)) {
    run(async |gateway| {
        let host = gateway.second_node().await;
        let issuer =
            |name| format!("\n[jwt.{name}]\nissuer = '{name}'\naudience = 'shop'\nsecret = '{SECRET}'");
        gateway.force(&format!("{ROUTES}{}{}", issuer("a"), issuer("b"))).await;
        let kinds = Kinds::default().entity::<Lot>().entity::<OpenKind>().with_history("lot");
        host.host_pool("lots", ["b"], kinds, options()).await.unwrap();
        host.spawn("relay", || Relay).await.unwrap();
        eventually("the lot answers", async || gateway.send("GET /echo/eve", &[]).await.json == "eve").await;
        test(gateway, &host).await;
        host.shutdown(Duration::from_secs(5)).await;
    });
}

#[test]
fn no_request_chooses_its_caller() {
    with_lots(async |gateway, _| {
        assert_eq!(gateway.send("GET /who", &[ANN]).await.json, "synod:token ann 0");
        let (text, hex) = ("11:synod:tokenbob", json_of(&of_bob()).unwrap()["@caller"].clone());
        assert_eq!(gateway.send(&format!("GET /set?as={text}"), &[ANN]).await.json["cause"], "bad_route");
        for bob in
            [json!(text), json!(text.as_bytes()), hex, json!({ "issuer": "synod:token", "subject": "bob" })]
        {
            let (named, positional) = (json!({ "@caller": bob, "caller": bob, "n": 7 }), json!([bob, 7]));
            assert_eq!(gateway.post("/who", &[ANN], &named.to_string()).await.json, "synod:token ann 7");
            assert_eq!(
                gateway.post("/who", &[ANN], &positional.to_string()).await.error(),
                "400 bad_json not_executed"
            );
            for message in [named, positional] {
                assert!(serde_json::from_str::<LotWho>(&message.to_string()).is_err(), "{message}");
                assert_eq!(
                    gateway.post("/open", &[], &message.to_string()).await.error(),
                    "502 bad_route not_executed"
                );
                for path in ["/nested", "/relay"] {
                    let answer = gateway.post(path, &[ANN], &json!({ "inner": message }).to_string()).await;
                    assert_eq!(answer.error(), "400 bad_message not_executed", "{path} {message}");
                }
            }
        }
        let kill = r#"{"id": "1", "operation": "Kill"}"#;
        assert_eq!(gateway.post("/inner", &[ANN], kill).await.error(), "502 denied not_executed");
    });
}

#[test]
fn a_history_has_the_caller_of_a_method_that_takes_none() {
    with_lots(async |gateway, host| {
        gateway.post("/pass", &[ANN], "").await;
        gateway.post("/pass", &[BOB, "idempotency-key: 1"], "").await;
        host.entities_of::<Lot>().unwrap().get("2").pass().await.unwrap();
        let page = host.entities().unwrap().history("lot", "2", 0, Duration::from_secs(30)).await.unwrap();
        let callers: Vec<_> = page.events.into_iter().map(|it| it.caller).collect();
        assert_eq!(callers, [Some(user("ann").id()), Some(user("bob").id()), None]);
        assert_eq!(user("ann").id(), "30475fb11b5a1105f59077be899066a0");
    });
}

#[test]
fn equal_subjects_of_two_issuers_are_two_callers() {
    with_lots(async |gateway, _| {
        let token = |claims| format!("authorization: Bearer {}", with_secret(SECRET.as_bytes(), &claims));
        let (a, key) = (token(json!({ "iss": "a" })), "idempotency-key: 1");
        assert_eq!(gateway.post("/a", &[&a, key], "").await.json, 1);
        let renewed = token(json!({ "iss": "a", "exp": 4_102_444_801_u64 }));
        assert_eq!(gateway.post("/a", &[&renewed, key], "").await.json, 1, "a repetition");
        assert_eq!(gateway.post("/b", &[&token(json!({ "iss": ["a", "b"] }))], "").await.json, 1);
        assert_eq!(gateway.post("/a", &[&a], "").await.json, 2);
        let page = gateway.send("GET /bids", &[&a]).await;
        assert_eq!(page.json["entries"][0]["id"], entities::Principal::new("a", "ann").id(), "{page:?}");
    });
}

#[test]
fn a_caller_reaches_only_its_own_runs() {
    with_lots(async |gateway, host| {
        host.entities_of::<Lot>().unwrap().get("1").buy(user("ann")).start("payout").await.unwrap();
        assert_eq!(gateway.post("/buy/1", &[ANN], "").await.status, 202);
        let whole = format!("caller:{}:1:lot.Buy", user("ann").id());
        for (line, who, status) in [
            ("GET /buy/1", BOB, 404),
            ("DELETE /buy/1", BOB, 404),
            ("POST /go/1", BOB, 404),
            (&format!("DELETE /buy/{whole}"), BOB, 404),
            (&format!("DELETE /shared/{whole}"), BOB, 404),
            (&format!("DELETE /exact/{whole}"), BOB, 400),
            ("DELETE /shared/payout", BOB, 404),
            ("DELETE /close/payout", BOB, 404),
            ("GET /exact/payout", BOB, 200),
            (&format!("DELETE /unsaid/{whole}"), BOB, 502),
            ("DELETE /close/1", ANN, 404),
            ("POST /buy/1", BOB, 202),
            ("POST /buy/1", ANN, 202),
            ("POST /shared/1", ANN, 202),
            ("DELETE /shared/1", BOB, 202),
        ] {
            assert_eq!(gateway.send(line, &[who]).await.status, status, "{line}");
        }
        for (who, n, result) in [(ANN, "1", "synod:token ann 1"), (BOB, "2", "synod:token bob 2")] {
            assert_eq!(gateway.post("/go/1", &[who], n).await.status, 202);
            assert_eq!(gateway.send("GET /go/1", &[who]).await.json["result"], result);
        }
    });
}

#[test]
fn clients_and_gateways_of_earlier_versions_are_refused() {
    with_lots(async |gateway, host| {
        // The calls of version 0.2.0, and of the operator's port.
        let (pool, limit) =
            (gateway.node.reach_pools().of_kind("lot").await.unwrap(), Duration::from_secs(60));
        assert_eq!(pool.call("lot", "1", "lot.Who", of_bob(), limit).await, Err(DENIED));
        assert_eq!(pool.call_once(("lot", "1"), "key", "lot.Who", of_bob(), limit).await, Err(DENIED.into()));
        let workflow = pool.workflow("lot", "1", "1").for_outsider();
        assert_eq!(workflow.start("lot.Buy", of_bob()).await, Err(DENIED.into()));
        assert_eq!(workflow.signal("go", of_bob()).await, Err(DENIED.into()));
        assert_eq!(workflow.status(Duration::ZERO).await, Err(DENIED.into()));

        let client = gateway.client_of(host).await;
        eventually("the client knows the pool", async || client.reach_pools().of_kind("lot").await.is_some())
            .await;
        let pool = client.reach_pools().of_kind("lot").await.unwrap();
        let claimed = pool.call_with(
            synod::internal::entities::GatewayAccess::WithCaller,
            ("lot", "1"),
            "lot.Who",
            of_bob(),
            limit,
        );
        assert_eq!(claimed.await, Err(DENIED));
        let who = |node: &Node| node.entities_of::<Lot>().unwrap().get("1").who(user("bob"), 1);
        assert_eq!(who(&client).await, Err(DENIED));
        assert_eq!(who(host).await.unwrap(), "synod:token bob 1");
        assert!(matches!(client.lookup::<RelayApi>("relay").await, Err(LookupError::Denied(_))));
        host.spawn("open", || OpenActor).await.unwrap();
        let actor = OpenActorRef::from(client.lookup::<OpenActorApi>("open").await.unwrap());
        let entity = client.entities_of::<OpenKind>().unwrap().get("1");
        for (bytes, answer) in
            [(&b"\xc0"[..], Ok(false)), (&of_bob(), Err(AskError::not_executed(Cause::Decode)))]
        {
            let hidden = || Hidden(decode(bytes, 1024).unwrap());
            assert_eq!((entity.take(hidden()).await, actor.take(hidden()).await), (answer, answer));
        }
        client.shutdown(Duration::from_secs(5)).await;
    });
}

#[test]
fn a_kind_that_takes_the_caller_cannot_be_open_to_clients() {
    run(async |gateway| {
        let by_hand = Kinds::default().with::<Lot, LotApi>("lot").open_to_clients("lot");
        for (kinds, id) in [(by_hand, "lot.Bid"), (Kinds::default().entity::<Agent>(), "agent.Relay")] {
            let error = gateway.node.host_entities(["a"], kinds, options()).await.err().unwrap();
            assert!(error.to_string().contains(&format!("could choose the caller of {id}")), "{error}");
        }
    });
}

#[test]
fn the_id_and_the_stored_form_of_a_caller_never_change() {
    let id = |issuer, subject| entities::Principal::new(issuer, subject).id();
    assert_eq!(id("a", "ann"), "c7f89523e5e348190273eecccba62c49");
    assert_ne!(id("a", "ann"), id("aa", "nn"));
    assert_eq!(of_bob(), &b"\x82\xa7@caller\xc4\x1111:synod:tokenbob\xa1n\x00"[..]);
    assert!(decode::<LotWho>(b"\x81\xa7@caller\xc4\x039:a", 1024).is_err());
    let mut lot = TestEntity::<Lot>::new("1");
    assert_eq!(lot.call(|it| it.who(user("Zoë"), 3)).unwrap(), "synod:token Zoë 3");
}
