//! The class of each change of a state machine's types, and its schema file.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Read};
use std::marker::PhantomData;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

use serde::de::DeserializeOwned;
use synod::internal::ProgramMachines;
use synod::services::{Applied, Frozen, SerdeStateMachine, StateMachine};
use synod_app::prelude::*;

trait Part: Serialize + DeserializeOwned + Send + Sync + 'static {}

impl<T: Serialize + DeserializeOwned + Send + Sync + 'static> Part for T {}

/// Has a command, a reply and a state of any type.
#[derive(Serialize, Deserialize)]
#[serde(transparent, bound = "S: Part")]
struct Plain<C, R, S> {
    state: S,
    #[serde(skip)]
    types: PhantomData<(C, R)>,
}

impl<C, R, S: Clone> Clone for Plain<C, R, S> {
    fn clone(&self) -> Self {
        Self { state: self.state.clone(), types: PhantomData }
    }
}

impl<C: Part, R: Part, S: Part + Clone> SerdeStateMachine for Plain<C, R, S> {
    type Command = C;
    type Reply = R;

    fn update(&mut self, _: C) -> R {
        unreachable!("it is only traced")
    }
}

/// Has a query and an answer of any type.
struct ByHand<Q, A>(PhantomData<(Q, A)>);

impl<Q: Part, A: Part> StateMachine for ByHand<Q, A> {
    type Command = ();
    type Reply = ();
    type Query = Q;
    type Answer = A;

    fn apply(&mut self, _: Applied, (): ()) {}

    fn query(&self, _: Q) -> A {
        unreachable!("it is only traced")
    }

    fn snapshot(&self) -> Frozen {
        Frozen::new(|_| Ok(()))
    }

    fn restore(_: &mut dyn Read) -> io::Result<Self> {
        Ok(Self(PhantomData))
    }
}

type Command<T> = Plain<T, (), ()>;
type Reply<T> = Plain<(), T, ()>;
type State<T> = Plain<(), (), T>;

macro_rules! types {
    ($($item:item)*) => { $(#[derive(Clone, Default, Serialize, Deserialize)] $item)* };
}

types! {
    struct Pair { from: u32, to: u32 }
    struct Swapped { to: u32, from: u32 }
    struct Renamed { from: u32, payee: u32 }
    struct Aliased { from: u32, #[serde(rename = "to")] payee: u32 }
    struct Longer { from: u32, to: u32, #[serde(default)] fee: u32 }
    #[allow(dead_code, reason = "its field is not written")]
    struct Unwritten { from: u32, to: u32, #[serde(default, skip_serializing)] fee: u32 }
    struct OtherDefault { from: u32, to: u32, #[serde(default = "ten")] fee: u32 }
    struct Required { from: u32, to: u32, fee: u32 }
    struct Inserted { from: u32, #[serde(default)] fee: u32, to: u32 }
    struct Shorter { from: u32 }
    struct Wider { from: u64, to: u32 }
    struct Retyped { from: String, to: u32 }
    enum Two<T> { #[default] Open, Pay(T) }
    enum Reversed<T> { Pay(T), #[default] Open }
    enum Three<T> { #[default] Open, Audit, Pay(T) }
}

const fn ten() -> u32 {
    10
}

fn program<S: StateMachine>() -> ProgramMachines {
    let mut machines = ProgramMachines::default();
    machines.add::<S>("bank");
    machines
}

fn schema_of<S: StateMachine>() -> String {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("schema.txt");
    program::<S>().compare_with_file(&file).unwrap();
    fs::read_to_string(file).unwrap()
}

/// The class and the path of each difference.
fn differences(stored: &str, own: &ProgramMachines) -> String {
    let mut found = Vec::new();
    for difference in own.schema_differences(stored).unwrap() {
        let json = difference.to_json();
        let [class, path, text] = ["class", "path", "text"].map(|name| json[name].as_str().unwrap());
        assert!(!text.to_lowercase().contains("entit") && !text.contains("STATE_VERSION"), "{text}");
        found.push(format!("{class} {}", path.trim_start_matches("state machine bank")));
    }
    found.join(", ")
}

fn change<Old: StateMachine, New: StateMachine>() -> String {
    differences(&schema_of::<Old>(), &program::<New>())
}

#[test]
fn the_fields_of_a_command_keep_their_positions_at_any_depth() {
    type Nested<T> = Two<Vec<BTreeMap<u8, (u8, Option<T>)>>>;
    for (found, expected) in [
        (change::<Command<Pair>, Command<Pair>>(), ""),
        (change::<Command<Pair>, Command<Aliased>>(), ""),
        (change::<Command<Pair>, Command<Swapped>>(), "misreads /command"),
        (change::<Command<Pair>, Command<Renamed>>(), "misreads /command"),
        (change::<Command<Pair>, Command<Longer>>(), "misreads /command"),
        (change::<Command<Pair>, Command<Inserted>>(), "misreads /command"),
        (change::<Command<Pair>, Command<Shorter>>(), "misreads /command"),
        (change::<Command<Pair>, Command<Retyped>>(), "misreads /command/from"),
        (change::<Command<Pair>, Command<Wider>>(), "one-way /command/from"),
        (change::<Command<Pair>, Command<Option<Swapped>>>(), "one-way /command, misreads /command"),
        (change::<Command<Option<Pair>>, Command<Swapped>>(), "refuses /command, misreads /command"),
        (change::<Command<(u8, u8)>, Command<(u8, u8, u8)>>(), "misreads /command"),
        (
            change::<Command<Nested<Pair>>, Command<Nested<Swapped>>>(),
            "misreads /command/Pay/item/value/1/some",
        ),
        (change::<Command<Two<Pair>>, Command<Reversed<Pair>>>(), ""),
        (change::<Command<Two<Pair>>, Command<Three<Pair>>>(), "one-way /command/Audit"),
        (change::<Command<Three<Pair>>, Command<Two<Pair>>>(), "refuses /command/Audit"),
    ] {
        assert_eq!(found, expected);
    }
}

#[test]
fn replies_queries_and_answers_go_by_position_and_the_state_by_name() {
    for (found, expected) in [
        (change::<Reply<Pair>, Reply<Swapped>>(), "misreads /reply"),
        (change::<Reply<Pair>, Reply<Longer>>(), "refuses /reply"),
        (change::<Reply<bool>, Reply<Two<u8>>>(), "refuses /reply"),
        (change::<ByHand<Pair, ()>, ByHand<Swapped, ()>>(), "misreads /query"),
        (change::<ByHand<(), Pair>, ByHand<(), Inserted>>(), "misreads /answer"),
        (change::<State<Pair>, State<Swapped>>(), ""),
        (change::<State<Pair>, State<Inserted>>(), "safe /state/fee"),
        (change::<State<Pair>, State<Required>>(), "misreads /state/fee"),
        (change::<State<Pair>, State<Retyped>>(), "misreads /state/from"),
        (change::<State<Longer>, State<Unwritten>>(), "alters /state/fee"),
        (change::<State<Longer>, State<OtherDefault>>(), "alters /state/fee"),
        (change::<State<Pair>, State<Unwritten>>(), "unchecked /state/fee"),
        (change::<State<Pair>, ByHand<Pair, Pair>>(), "unchecked "),
    ] {
        assert_eq!(found, expected);
    }
}

#[test]
fn each_earlier_schema_counts_and_a_roll_back_starts() {
    let rolled_back = schema_of::<Command<Two<Pair>>>() + &schema_of::<Command<Two<Option<Pair>>>>();
    assert!(differences(&rolled_back, &program::<Command<Two<Swapped>>>()).contains("misreads"));
    let widened = schema_of::<Command<u32>>() + &schema_of::<Command<f64>>();
    assert_eq!(differences(&widened, &program::<Command<u32>>()), "refuses /command");
    // A variant of the oldest program may still be in a log, but no reply of it is under way.
    let narrowed = schema_of::<Command<Three<u8>>>() + &schema_of::<Command<Two<u8>>>();
    assert_eq!(differences(&narrowed, &program::<Command<Two<u8>>>()), "refuses /command/Audit");
    let deployed = schema_of::<Reply<Pair>>() + &schema_of::<Reply<Longer>>();
    assert_eq!(differences(&deployed, &program::<Reply<Longer>>()), "");
    assert_eq!(differences("", &program::<Reply<Pair>>()), "one-way ");
    assert_eq!(differences(&deployed, &ProgramMachines::default()), "unchecked ");
}

#[test]
fn an_initial_state_that_is_too_large_to_be_stored_is_unchecked() {
    for (bytes, expected) in [(100, ""), (256 << 10, "unchecked ")] {
        let mut machines = ProgramMachines::default();
        machines.add_with_initial("bank", &State { state: "x".repeat(bytes), types: PhantomData });
        assert_eq!(differences(&schema_of::<State<String>>(), &machines), expected);
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Visitor {
    visits: u64,
}

#[entity("visitor", strict)]
impl Visitor {
    fn apply(&mut self, visits: u64) {
        self.visits += visits;
    }

    pub(crate) fn visit(visitor: &mut Live<Self>) {
        visitor.persist(1);
    }
}

#[test]
fn the_schema_file_has_the_machines_after_the_kinds() {
    fn with<C: Part>(name: &'static str) -> App {
        let machine = Command::<C> { state: (), types: PhantomData };
        App::new("test").entity::<Visitor>().state_machine(name, machine)
    }
    let refusal = |app: App, file: &Path| {
        *catch_unwind(AssertUnwindSafe(|| app.assert_schema(file))).unwrap_err().downcast::<String>().unwrap()
    };
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("schema.txt");
    // Release 0.3.0 wrote only the kinds.
    App::new("test").entity::<Visitor>().assert_schema(&file);
    let kinds = fs::read_to_string(&file).unwrap();
    with::<Pair>("bank").assert_schema(&file);
    let both = kinds + &schema_of::<Command<Pair>>();
    assert_eq!(fs::read_to_string(&file).unwrap(), both);
    with::<Pair>("bank").assert_schema(&file);
    let text = refusal(with::<Swapped>("bank"), &file);
    assert!(text.contains("as (from, to), and this program has (to, from)"), "{text}");
    assert!(refusal(with::<Pair>("safe"), &file).contains("keep its name"));
    assert_eq!(fs::read_to_string(&file).unwrap(), both);
    with::<Wider>("bank").assert_schema(&file);
    assert!(fs::read_to_string(&file).unwrap().ends_with(&schema_of::<Command<Wider>>()));
}
