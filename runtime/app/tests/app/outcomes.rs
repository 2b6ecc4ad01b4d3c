//! Routes that make several calls and then fail. A request that answers `not_executed` has left no trace.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::{join, join_all};
use serde_json::Value;
use synod::protocols::prng::Prng;
use synod::services::kv::{Call, Consistency, Expect, Put};
use synod::services::registers::Condition;
use synod::sim::{SimCluster, for_each_seed};
use synod_app::SimClient;
use synod_app::actix_web::body::MessageBody;
use synod_app::actix_web::dev::{ServiceRequest, ServiceResponse};
use synod_app::actix_web::middleware::{Next, from_fn};
use synod_app::prelude::*;

const NODES: [&str; 3] = ["n1", "n2", "n3"];
const SECOND: Duration = Duration::from_secs(1);

/// One call of a route.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Step {
    Read,
    WriteNothing,
    UndoneWrite,
    UndoneWriteWithKey,
    ReadInTransaction,
    RefusedTransaction,
    ReadMap,
    RefusedPut,
    RefusedRegister,
    ReadActor,
    CancelOfNoWorkflow,
    Write,
    WriteWithKey,
    KeptDespiteError,
    TellFromHandler,
    TellBeforePanic,
    TellInRefusedTransaction,
    /// It has an effect if the shard that tells comes before the one that refuses.
    TellInChain,
    TellInReadingTransaction,
    Tell,
    Transaction,
    Workflow,
    Put,
    Register,
    AskActor,
    TellActor,
}

const WITHOUT_EFFECT: &[Step] = &[
    Step::Read,
    Step::WriteNothing,
    Step::UndoneWrite,
    Step::UndoneWriteWithKey,
    Step::ReadInTransaction,
    Step::RefusedTransaction,
    Step::ReadMap,
    Step::RefusedPut,
    Step::RefusedRegister,
    Step::ReadActor,
    Step::CancelOfNoWorkflow,
];

const WITH_EFFECT: &[Step] = &[
    Step::Write,
    Step::WriteWithKey,
    Step::KeptDespiteError,
    Step::TellFromHandler,
    Step::TellBeforePanic,
    Step::TellInRefusedTransaction,
    Step::TellInReadingTransaction,
    Step::Tell,
    Step::Transaction,
    Step::Workflow,
    Step::Put,
    Step::Register,
    Step::AskActor,
    Step::TellActor,
];

/// Each request has a page of its own, whose id is the request's.
#[derive(Default, Serialize, Deserialize)]
struct Page(u64);

#[entity("page", strict)]
impl Page {
    fn apply(&mut self, (): ()) {
        self.0 += 1;
    }

    pub(crate) fn marks(&self) -> u64 {
        self.0
    }

    pub(crate) fn mark(page: &mut Live<Self>) {
        page.persist(());
    }

    pub(crate) fn skip(_page: &mut Live<Self>) {}

    pub(crate) fn mark_and_fail(page: &mut Live<Self>) -> Result<(), String> {
        page.persist(());
        Err("refused".to_owned())
    }

    pub(crate) fn keep_and_fail(page: &mut Live<Self>) -> Result<(), String> {
        page.keep_changes_on_error();
        Self::mark_and_fail(page)
    }

    pub(crate) fn tell_other(&self, other: PageRef) -> bool {
        other.try_tell(PageMark).is_ok()
    }

    pub(crate) fn tell_and_panic(&self, other: PageRef) {
        self.tell_other(other);
        std::panic::resume_unwind(Box::new("on purpose"));
    }

    pub(crate) async fn mark_later(flow: Workflow<Self>) -> Result<(), StepError> {
        flow.change("mark", Self::mark).await
    }
}

/// The requests that have reached a clerk. It outlasts the nodes, as a sent mail does.
type Mails = Arc<Mutex<BTreeSet<String>>>;

struct Clerk(Mails);

#[actor("clerk", reads(ClerkCount))]
impl Clerk {
    pub(crate) fn count(&self) -> usize {
        self.0.lock().unwrap().len()
    }

    pub(crate) fn mail(&self, request: String) {
        self.0.lock().unwrap().insert(request);
    }

    pub(crate) async fn relay(&mut self, first: Option<PageRef>) -> Result<(), AskError> {
        if let Some(page) = first {
            page.mark().await?;
        }
        // This reference is bound to no node.
        Page::at("nowhere").mark().await
    }
}

async fn take(step: Step, node: &Node, id: &str) -> HttpResult<()> {
    let pages = node.entities_of::<Page>()?;
    let (page, copy) = (pages.get(id), pages.get(format!("{id}-copy")));
    let (map, registers) = (node.cluster()?.map().clone(), node.registers_of("marks")?);
    let clerk = async || node.lookup("clerk").await.map(ClerkRef::from);
    let key = format!("{step:?}");
    match step {
        Step::Read => _ = page.marks().await?,
        Step::WriteNothing => page.skip().await?,
        Step::UndoneWrite => _ = page.mark_and_fail().await?,
        Step::UndoneWriteWithKey => _ = page.mark_and_fail().idempotent(&key).await?,
        Step::ReadInTransaction => _ = node.transact((page.marks(), copy.marks())).await?,
        Step::RefusedTransaction => _ = node.transact((page.mark(), copy.mark_and_fail())).await?,
        Step::ReadMap => _ = map.get(id, Consistency::Linearizable).await?,
        Step::RefusedPut => {
            let put = Put { expect: Expect::Value("1".into()), ..Put::new("absent", "1") };
            map.put(put, Call::default()).await?;
        }
        Step::RefusedRegister => {
            registers.compare_and_set("absent", Condition::Value("1".into()), "2").await?;
        }
        Step::ReadActor => _ = clerk().await?.count().await?,
        Step::CancelOfNoWorkflow => page.workflow::<PageMarkLater>("absent").cancel().await?,
        Step::Write => page.mark().await?,
        Step::WriteWithKey => page.mark().idempotent(&key).await?,
        Step::KeptDespiteError => _ = page.keep_and_fail().await?,
        Step::TellFromHandler => _ = page.tell_other(copy).await?,
        Step::TellBeforePanic => page.tell_and_panic(copy).await?,
        Step::TellInRefusedTransaction => {
            _ = node.transact((page.tell_other(copy), page.mark_and_fail())).await?;
        }
        Step::TellInChain => {
            let refusing = pages.get(format!("{id}-refusing"));
            _ = node.transact((page.tell_other(copy), refusing.mark_and_fail())).await?;
        }
        Step::TellInReadingTransaction => {
            _ = node.transact((page.tell_other(copy.clone()), copy.marks())).await?;
        }
        Step::Tell => page.mark().tell().await?,
        Step::Transaction => _ = node.transact((page.mark(), copy.mark())).await?,
        Step::Workflow => _ = page.mark_later().start("run").await?,
        Step::Put => _ = map.put(Put::new(id, "1"), Call::default()).await?,
        Step::Register => _ = registers.compare_and_set(id, Condition::Absent, "1").await?,
        Step::AskActor => clerk().await?.mail(id).await?,
        Step::TellActor => clerk().await?.mail(id).tell().await?,
    }
    Ok(())
}

async fn take_all(node: Data<Node>, id: Path<String>, steps: Json<Vec<Step>>) -> HttpResult<String> {
    for &step in steps.iter() {
        take(step, &node, &id).await?;
    }
    Err(HttpError::bad_request("the last step refuses"))
}

/// Writes after the handler has failed. At the path `/late/error`, it then fails itself.
async fn write_late(
    node: Data<Node>,
    request: ServiceRequest,
    next: Next<impl MessageBody>,
) -> Result<ServiceResponse<impl MessageBody>, synod_app::actix_web::Error> {
    let answer = next.call(request).await?;
    take(Step::Write, &node, "late").await?;
    if answer.request().path() == "/late/error" {
        return Err(HttpError::bad_request("the middleware refuses").into());
    }
    Ok(answer)
}

fn run(seed: u64, test: impl AsyncFnOnce(&SimCluster, &Mails)) {
    let mails = Mails::default();
    let shared = mails.clone();
    let app = move || {
        let mails = shared.clone();
        let app = App::new("pages").shards(4).entity::<Page>().registers("marks");
        app.actor("clerk", move || Clerk(mails.clone())).post("/steps/{id}", take_all).routes(|routes| {
            routes.service(web::resource("/late/{id}").post(take_all).wrap(from_fn(write_late)));
        })
    };
    SimCluster::run(
        seed,
        &NODES,
        move |boot| app().start_simulated(boot, ""),
        async |cluster| {
            test(&cluster, &mails).await;
        },
    );
}

/// The outcome in the answer. `None` if the node was killed.
async fn outcome_of(node: &Node, path: &str, steps: &[Step]) -> Option<String> {
    let answer = SimClient::of(node).post(path, steps).await.ok()?;
    Some(answer.json::<Value>()["outcome"].as_str().unwrap().to_owned())
}

async fn has_trace(node: &Node, mails: &Mails, id: &str) -> bool {
    let pages = node.entities_of::<Page>().unwrap();
    let marks = async |id: &str| pages.get(id).marks().deadline(60 * SECOND).await.unwrap();
    let row = node.cluster().unwrap().map().get(id, Consistency::Linearizable).await.unwrap().value;
    let register = node.registers_of("marks").unwrap().get(id).await.unwrap().value;
    let is_marked = marks(id).await + marks(&format!("{id}-copy")).await > 0;
    is_marked || row.is_some() || register.is_some() || mails.lock().unwrap().contains(id)
}

#[test]
#[ignore = "medium"]
fn a_failed_request_is_unknown_after_each_call_with_an_effect_and_after_no_other() {
    run(1, async |cluster, mails| {
        cluster.sleep(5 * SECOND).await;
        let node = cluster.node("n2").await;
        for (steps, expected) in [(WITHOUT_EFFECT, "not_executed"), (WITH_EFFECT, "unknown")] {
            for &step in steps {
                let outcome =
                    outcome_of(&node, &format!("/steps/{step:?}"), &[Step::Read, step, Step::Read]).await;
                assert_eq!(outcome.unwrap(), expected, "{step:?}");
            }
        }
        cluster.sleep(SECOND).await;
        for step in WITHOUT_EFFECT.iter().chain(WITH_EFFECT) {
            let has_trace = has_trace(&node, mails, &format!("{step:?}")).await;
            assert_eq!(has_trace, WITH_EFFECT.contains(step), "{step:?}");
        }

        // The ids decide whether the handler that tells runs before the refusal, and in which shard.
        let mut told = 0;
        for id in (0..12).map(|number| format!("order-{number}")) {
            let outcome = outcome_of(&node, &format!("/steps/{id}"), &[Step::TellInChain]).await;
            cluster.sleep(SECOND).await;
            let has_trace = has_trace(&node, mails, &id).await;
            assert_eq!(outcome.unwrap(), if has_trace { "unknown" } else { "not_executed" }, "{id}");
            told += usize::from(has_trace);
        }
        assert!((1..12).contains(&told), "{told} of 12 have told");

        let repeated = outcome_of(&node, "/steps/WriteWithKey", &[Step::WriteWithKey]).await;
        assert_eq!(repeated.unwrap(), "unknown", "a repetition stands for its first attempt");
        for path in ["/late/answer", "/late/error"] {
            assert_eq!(outcome_of(&node, path, &[]).await.unwrap(), "unknown", "{path}");
        }

        let clerk = ClerkRef::from(node.lookup("clerk").await.unwrap());
        let page = node.entities_of::<Page>().unwrap().get("relayed");
        for (first, expected) in [(None, Outcome::NotExecuted), (Some(page), Outcome::Unknown)] {
            assert_eq!(clerk.relay(first).await.unwrap().unwrap_err().outcome, expected);
        }
    });
}

#[test]
#[ignore = "slow"]
fn no_seed_leaves_a_trace_of_a_request_that_was_not_executed() {
    for_each_seed(0..2, |seed| {
        run(seed, async |cluster, mails| {
            let (rng, answers) = (RefCell::new(Prng::new(seed)), RefCell::new(Vec::new()));
            let draw = || {
                let mut rng = rng.borrow_mut();
                let steps = if rng.below(3) == 0 { WITH_EFFECT } else { WITHOUT_EFFECT };
                *rng.pick(steps).unwrap()
            };
            let client = async |number: usize| {
                for request in 0..30 {
                    let (id, steps) = (format!("{number}-{request}"), [draw(), draw(), draw()]);
                    let outcome =
                        outcome_of(&cluster.any_node().await, &format!("/steps/{id}"), &steps).await;
                    answers.borrow_mut().push((id, steps, outcome));
                    cluster.sleep(SECOND / 2).await;
                }
            };
            join(join_all((0..6).map(client)), cluster.disturb(30 * SECOND)).await;
            cluster.sleep(30 * SECOND).await;

            let node = cluster.node("n1").await;
            let (mut unexecuted, mut traces) = (0, 0);
            for (id, steps, outcome) in answers.take() {
                let has_trace = has_trace(&node, mails, &id).await;
                let is_unexecuted = outcome.as_deref() == Some("not_executed");
                assert!(
                    !(is_unexecuted && has_trace),
                    "request {id} was not executed, and left a trace: {steps:?}"
                );
                unexecuted += usize::from(is_unexecuted);
                traces += usize::from(has_trace);
            }
            assert!(
                unexecuted > 0 && traces > 0,
                "{unexecuted} were not executed, and {traces} left a trace"
            );
        });
    });
}
