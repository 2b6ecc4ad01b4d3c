//! Routes are checked against the program, and no client chooses what its route should set.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde_json::json;
use synod::prelude::*;
use synod::services::entities::{Principal, WorkflowSignal};
use synod_proxy::set_default_routes;
use synod_testkit::eventually;

use super::gateway::{Gateway, run};

const HOUR: Duration = Duration::from_secs(3_600);
const SEEN: WorkflowSignal<bool> = WorkflowSignal::new("seen");
const ANN: &str = "authorization: Bearer ann";

#[derive(Default, Serialize, Deserialize)]
struct Note(String);

/// Reads a name that its schema lacks, as the next version of a program does during a deploy.
#[derive(Serialize, Deserialize)]
pub(crate) struct Renamed {
    owner: Option<String>,
}

#[derive(Wire, Serialize, Deserialize)]
struct Described {
    user: String,
}

impl synod::wire::Wire for Renamed {
    fn describe(schema: &mut synod::wire::Schema) {
        Described::describe(schema);
    }

    fn wire_json_type() -> synod::internal::wire::JsonType {
        Described::wire_json_type()
    }
}

static IS_DEPLOYED: AtomicBool = AtomicBool::new(false);

/// Its schema loses `user` after its host has described it, as if the gateway had asked a host of another version.
#[derive(Serialize, Deserialize)]
pub(crate) struct Rolling {
    owner: Option<String>,
}

impl synod::wire::Wire for Rolling {
    fn describe(schema: &mut synod::wire::Schema) {
        Described::describe(schema);
    }

    fn wire_json_type() -> synod::internal::wire::JsonType {
        if IS_DEPLOYED.load(Ordering::SeqCst) {
            Duration::wire_json_type()
        } else {
            Described::wire_json_type()
        }
    }
}

#[entity("note", gateway)]
impl Note {
    const REMOVED: &'static [&'static str] = &["colour"];

    fn apply(&mut self, owner: String) {
        self.0 = owner;
    }

    pub(crate) fn write(note: &mut Live<Self>, #[serde(alias = "author")] owner: String) {
        note.persist(owner);
    }

    pub(crate) fn show(note: &Live<Self>, lines: Option<u8>) -> (String, Option<u8>) {
        (note.id().to_owned(), lines)
    }

    pub(crate) fn tag(
        &self,
        _owner: String,
        label: Option<String>,
        #[caller] _reader: Principal,
    ) -> Option<String> {
        label
    }

    pub(crate) fn line(&self, _number: u8, #[caller] _reader: Principal) {}

    pub(crate) fn deployed(&self, #[serde(flatten)] fields: Renamed) -> Option<String> {
        fields.owner
    }

    pub(crate) fn roll(&self, #[serde(flatten)] _fields: Rolling) {}

    pub(crate) fn opaque(
        &self,
        _user: String,
        #[serde(flatten)]
        #[wire(opaque)]
        fields: Renamed,
    ) -> Option<String> {
        fields.owner
    }

    pub(crate) async fn review(flow: Workflow<Self>) -> Result<(), StepError> {
        flow.wait_for(SEEN, HOUR).await.map(drop)
    }

    pub(crate) async fn witness(flow: Workflow<Self>) -> Result<(), StepError> {
        flow.signal::<Renamed>("seen", HOUR).await.map(drop)
    }

    #[index]
    fn by_owner(&self) -> String {
        self.0.clone()
    }
}

struct Clerk;

#[actor("clerk")]
impl Clerk {
    pub(crate) fn sign(&self, owner: String) -> String {
        owner
    }
}

/// A method, a target of the kind, and the words of its mismatch.
const TARGETS: &str = r#"
PUT message = 'note.Write', arguments.author = 'a' =>
PUT message = 'note.Wirte' => to.message: note has no message note.Wirte: write note.Deployed or
PUT message = 'note.Review' => write workflow = "note.Review"
PUT message = 'note.Write', arguments.user = 'a' => to.arguments.user: note.Write has no such parameter: write owner
PUT message = 'note.Write', arguments.owner = '{query.a?}' => remove the ?
GET message = 'note.Write', arguments.owner = 'a' => methods: note.Write may write
GET message = 'note.Show', arguments.lines = '{query.n}' => write "{NAME:integer}"
GET message = 'note.Line' => add number = "{query.number}"
PUT workflow = 'note.Review', run = '1' => set per_caller
PUT workflow = 'note.Review', run = '1', per_caller = true, arguments.a = 1 => to.arguments.a
PUT workflow = 'note.Review', run = '1', per_caller = true, signal = 'seen' =>
GET index = 'by_user' => to.index: note has no index by_user: write by_owner
GET index = 'by_owner', prefix = ['a', 'b'] => to.prefix"#;

fn route(name: &str, method: &str, to: &str) -> String {
    let of = match to.split(' ').next() {
        Some("message" | "workflow") => "entity = 'note', id = '1',",
        Some("index") => "entity = 'note',",
        _ => "",
    };
    format!(
        "[[route]]\nname = '{name}'\npath = '/{name}'\nauth = 'token'\nmethods = ['{method}']\nto = {{ {of} {to} }}\n"
    )
}

/// The notes and the clerk are on a node without the gateway.
fn with_notes(test: impl AsyncFnOnce(&Gateway, &Node)) {
    run(async |gateway| {
        let (host, options) =
            (gateway.second_node().await, EntityOptions { shards: 1, ..EntityOptions::default() });
        host.host_pool("notes", ["b"], Kinds::default().entity::<Note>(), options).await.unwrap();
        host.spawn("clerk", || Clerk).await.unwrap();
        gateway.force(&route("a", "GET", "message = 'note.Show', arguments.lines = 1")).await;
        eventually("the note answers", async || gateway.send("GET /a", &[ANN]).await.status == 200).await;
        test(gateway, &host).await;
        host.shutdown(Duration::from_secs(5)).await;
    });
}

#[test]
fn a_route_that_does_not_fit_is_neither_stored_nor_started() {
    with_notes(async |gateway, host| {
        let first = |method, to| route("a", method, to);
        for (case, words) in TARGETS.lines().skip(1).map(|line| line.split_once(" =>").unwrap()) {
            let text = first(&case[..3], &case[4..]);
            let stored = gateway.store(&text).await.err().map(|it| it.to_string());
            for error in [stored, set_default_routes(host, &text).err().map(|it| it.to_string())] {
                let is_right = |it: &String| it.contains("line 6: the route a, at ") && it.contains(words);
                assert_eq!(
                    error.as_ref().map(is_right),
                    (!words.is_empty()).then_some(true),
                    "{case}: {error:?}"
                );
            }
        }
        for (text, words) in [
            (first("GET", "entity = 'nte', index = 'a'"), "no host offers the kind nte"),
            (first("GET", "index = 'a'") + &route("b", "GET", "index = 'b'"), "; line 12: the route b"),
            (first("PUT", "message = 'note.Line'").replace("token", "none"), "takes its caller"),
            (first("PUT", "actor = 'clerk', message = 'clerk.Sing'"), "write clerk.Sign"),
        ] {
            let error = gateway.store(&text).await.unwrap_err().to_string();
            assert!(error.contains(words), "{error}");
        }
    });
}

#[test]
fn an_argument_without_a_parameter_fails_its_requests_and_is_a_problem() {
    with_notes(async |gateway, _| {
        let routes = [
            ("write", "message = 'note.Write'"),
            ("sign", "actor = 'clerk', message = 'clerk.Sign'"),
            ("deployed", "message = 'note.Deployed'"),
            ("opaque", "message = 'note.Opaque'"),
        ];
        let routes =
            routes.map(|(name, to)| route(name, "POST", &format!("{to}, arguments.user = '{{client}}'")));
        gateway.force(&routes.concat()).await;
        let post = async |path| gateway.post(path, &[ANN], r#"{"owner": "bob"}"#).await;
        for path in ["/write", "/sign"] {
            assert_eq!(post(path).await.error(), "502 bad_route not_executed", "{path}");
        }
        assert_eq!(post("/deployed").await.error(), "400 bad_message not_executed");
        assert_eq!(post("/opaque").await.json, json!("bob"));
        let problems = async || {
            gateway.node.problems().await.iter().filter(|it| it.text.contains("to.arguments.user")).count()
        };
        eventually("both are problems", async || problems().await == 2).await;
        gateway.apply(&routes[..2].concat().replace(".user", ".owner")).await;
        assert_eq!((post("/write").await.status, post("/sign").await.json), (200, json!("ann")));
        eventually("they are mended", async || problems().await == 0).await;
    });
}

#[test]
fn a_host_refuses_an_argument_that_its_version_lacks_and_an_alias_replaces_none() {
    with_notes(async |gateway, _| {
        IS_DEPLOYED.store(true, Ordering::SeqCst);
        let roll = route("roll", "POST", "message = 'note.Roll', arguments.user = '{client}'");
        let write = route("write", "POST", "message = 'note.Write', arguments.author = '{client}'");
        gateway.force(&(roll + &write)).await;
        let post = async |path| gateway.post(path, &[ANN], r#"{"owner": "bob"}"#).await;
        let refusal = post("/roll").await;
        assert_eq!(refusal.json["field"], "user");
        assert_eq!(refusal.error(), "502 bad_route not_executed");
        assert_eq!(post("/write").await.status, 200);
    });
}

#[test]
fn a_route_with_arguments_refuses_a_misspelt_field_and_drops_a_surplus_one() {
    with_notes(async |gateway, _| {
        gateway.force(&route("tag", "POST", "message = 'note.Tag', arguments.owner = '{client}'")).await;
        let post = async |body| gateway.post("/tag", &[ANN], body).await;
        let refusal = post(r#"{"lable": "red"}"#).await;
        assert_eq!(refusal.json["field"], "lable");
        assert_eq!(refusal.error(), "400 bad_message not_executed");
        assert_eq!(post(r#"{"label": "red", "size": 1}"#).await.json, json!("red"));
        assert_eq!(post(r#"{"colour": "red"}"#).await.status, 200);
    });
}

#[test]
fn parameters_may_be_optional_but_not_misspelt() {
    with_notes(async |gateway, _| {
        let routes = [
            route("show", "GET", "message = 'note.Show', arguments.lines = '{query.n?:integer}'"),
            route("write", "PUT", "message = 'note.Write', arguments.owner = '{client}'"),
            route(
                "mark",
                "POST",
                "workflow = 'note.Review', run = '1', per_caller = true, signal = 'seen', arguments.by = '{caller}'",
            ),
            route("nobody", "POST", "actor = 'clrek', message = 'clerk.Sign'"),
            route("page", "GET", "file = 'none.html'"),
            route("list", "GET", "index = 'by_owner', prefix = ['{query.owner?}']"),
        ];
        gateway.apply(&routes.concat()).await;
        let send = async |line| gateway.send(line, &[ANN]).await;
        assert_eq!(send("GET /show").await.json, json!(["1", null]));
        assert_eq!(send("GET /show?n=2").await.json, json!(["1", 2]));
        assert_eq!(send("PUT /write").await.status, 200);
        eventually("all are listed", async || send("GET /list").await.json["entries"][0]["key"] == "ann")
            .await;
        assert_eq!(send("GET /list?owner=bob").await.json["entries"], json!([]));
        for line in ["GET /show?n=x", "GET /show?n=1&n=2", "GET /list?onwer=bob"] {
            assert_eq!(send(line).await.error(), "400 bad_value not_executed", "{line}");
        }
        assert_eq!(gateway.post("/mark", &[ANN], r#"{"user": "bob"}"#).await.json["cause"], "bad_json");
        for words in ["no actor clrek", "no file none.html"] {
            eventually(words, async || {
                gateway.node.problems().await.iter().any(|it| it.text.contains(words))
            })
            .await;
        }
    });
}

#[test]
fn a_route_needs_a_field_for_each_argument_of_a_signal() {
    with_notes(async |gateway, _| {
        let to = "workflow = 'note.Witness', run = '1', per_caller = true";
        let signal = format!("{to}, signal = 'seen', arguments.user = 'ann'");
        let routes = route("start", "PUT", to) + &route("mark", "POST", &signal);
        gateway.apply(&routes).await;
        assert_eq!(gateway.send("PUT /start", &[ANN]).await.status, 202);
        let mark = async || gateway.post("/mark", &[ANN], r#"{"owner": "bob"}"#).await.status;
        eventually("the step refuses it", async || mark().await == 400).await;
    });
}
