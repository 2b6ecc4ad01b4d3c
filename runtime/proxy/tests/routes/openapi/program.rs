//! Two kinds, whose types have each form that serde and the mapping to JSON can give.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use synod::prelude::*;
use synod::services::entities::Principal;

pub(super) const ROUTES: &str = r#"
jwt.users = { issuer = "test", secret = "0123456789abcdef0123456789abcdef", cookie = "session" }
route = [
  { name = "openapi", path = "/openapi.json", methods = ["GET"], to.openapi = "Desks" },
  { name = "echo", path = "/echo", methods = ["POST"], to = { entity = "desk", id = "echo", message = "desk.Echo" } },
  { name = "count", path = "/desks/{id}", methods = ["GET"], to = { entity = "desk", id = "{id}", message = "desk.Count", live = true } },
  { name = "add", path = "/desks/{desk}", methods = ["POST"], auth = "token", to = { entity = "desk", id = "{desk}", message = "desk.Add", arguments = { user = "{client}", size = "{query.size}", n = "{header.x-n:integer}" }, error_status = 409 } },
  { name = "sizes", path = "/sizes/{size}", methods = ["GET"], to = { entity = "desk", index = "by_size", prefix = ["{size}"] } },
  { name = "plain", path = "/plain", methods = ["GET"], auth = "jwt.users", scopes = ["read"], to = { entity = "desk", index = "by_plain" } },
  { name = "ship", path = "/ship/{run}", methods = ["GET", "PUT", "POST", "DELETE"], to = { entity = "desk", id = "1", workflow = "desk.Ship", run = "{run}", wait = "60s" } },
  { name = "pairs", path = "/pairs", methods = ["GET"], to = { entity = "desk", id = "1", message = "desk.Pairs" } },
  { name = "bill", path = "/bill", methods = ["GET"], auth = "token", to = { entity = "till", id = "1", message = "till.Bill" } },
  { name = "typo", path = "/typo", methods = ["POST"], to = { entity = "desk", id = "1", message = "desk.Cuont" } },
  { name = "inner", path = "/inner", methods = ["POST"], hosts = ["inner.example"], to = { entity = "desk", id = "1", message = "desk.Audit" } },
]"#;

/// One "line" of an order.
#[derive(Default, Wire, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Line {
    /// As on the label.
    #[serde(alias = "item", alias = "title")]
    item_name: String,
    #[serde(default)]
    count: u8,
    note: Option<String>,
    #[serde(skip)]
    _cached: Plain,
}

mod billing {
    use synod::prelude::*;

    #[derive(Default, Wire, Serialize, Deserialize)]
    pub(crate) struct Line(u16);
}

/// It has no `Wire`.
#[derive(Default, Serialize, Deserialize)]
struct Plain(u8);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Wire, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Size {
    /// Fits into a letter.
    ExtraSmall,
    #[serde(rename = "XL")]
    Large,
}

#[derive(Wire, Serialize, Deserialize)]
pub(crate) struct Tree<T> {
    value: T,
    children: Vec<Self>,
}

#[derive(Wire, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case", rename_all_fields = "SCREAMING-KEBAB-CASE")]
pub(crate) enum Payment {
    InCash,
    Card { last_digits: u16 },
    Split(Tree<u8>),
}

#[derive(Wire, Serialize, Deserialize)]
#[serde(tag = "t", content = "c")]
pub(crate) enum Adjacent {
    Empty,
    Pair(u8, char),
    #[serde(untagged)]
    Other(bool),
}

#[derive(Wire, Serialize, Deserialize)]
pub(crate) enum Delivery {
    Fetched,
    Posted { days: u8 },
}

#[derive(Wire, Serialize, Deserialize)]
pub(crate) struct Flat {
    #[serde(rename(serialize = "out", deserialize = "in"))]
    side: i8,
    #[serde(skip_deserializing)]
    made: bool,
    #[serde(skip_serializing)]
    _secret: u8,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    tags: Vec<String>,
    #[serde(flatten)]
    delivery: Delivery,
    #[serde(flatten)]
    tree: Tree<u8>,
}

#[derive(Clone, Wire, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) struct Email(String);

impl TryFrom<String> for Email {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, &'static str> {
        text.contains('@').then_some(Self(text)).ok_or("no address")
    }
}

impl From<Email> for String {
    fn from(email: Email) -> Self {
        email.0
    }
}

#[derive(Wire, Serialize, Deserialize)]
pub(crate) struct Marker;

#[derive(Wire, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Cents {
    cents: u64,
}

#[derive(Wire, Serialize, Deserialize)]
pub(crate) enum Form {
    Lines(Vec<Line>),
    Tree(Tree<u8>),
    Payments(Vec<Payment>),
    Adjacent(Vec<Adjacent>),
    Flat(Flat),
    Email(Option<Email>),
    Marker(Marker),
    Cents(Cents),
    Wide(u128),
    WideKeys(BTreeMap<u128, u8>),
    Bytes(Bytes, #[serde(with = "synod::wire::slice")] Bytes),
    Keys(BTreeMap<i16, f32>, BTreeMap<Size, ()>, BTreeMap<bool, [u8; 2]>),
    Times(Duration, SystemTime),
    Address(#[wire(opaque)] Ipv4Addr),
    Nested(Result<u8, String>),
}

/// Only a route of another host reaches it.
#[derive(Wire, Serialize, Deserialize)]
pub(crate) struct Ledger;

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Desk(u32);

#[entity("desk", clients)]
impl Desk {
    fn apply(&mut self, n: u32) {
        self.0 += n;
    }

    pub(crate) fn echo(desk: &mut Live<Self>, form: Form) -> Form {
        desk.persist(1);
        form
    }

    pub(crate) fn count(&self) -> u32 {
        self.0
    }

    /// Adds pieces.
    ///
    /// Zero is refused.
    pub(crate) fn add(
        desk: &mut Live<Self>,
        _user: String,
        size: Size,
        n: u8,
        #[wire(doc = "For the packer.")] _hint: Option<String>,
    ) -> Result<u32, Size> {
        desk.persist(n.into());
        if n == 0 { Err(size) } else { Ok(desk.0) }
    }

    pub(crate) fn pairs(&self) -> Vec<BTreeMap<(u8, u8), bool>> {
        vec![BTreeMap::new(), [((1, 2), true)].into()]
    }

    pub(crate) fn audit(&self) -> Ledger {
        Ledger
    }

    pub(crate) async fn ship(_: Workflow<Self>, line: Line) -> Result<Line, StepError> {
        if line.count == 0 { Err(StepError::new("nothing to ship")) } else { Ok(line) }
    }

    #[index]
    fn by_size(&self) -> (Size, (Duration, Option<u32>)) {
        (Size::Large, (Duration::ZERO, Some(self.0)))
    }

    #[index]
    fn by_plain(&self) -> Plain {
        Plain(1)
    }
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Till(u8);

#[entity("till", gateway)]
impl Till {
    fn apply(&mut self, (): ()) {}

    pub(crate) fn bill(&self, #[caller] _payer: Principal) -> (Line, billing::Line) {
        Default::default()
    }
}
