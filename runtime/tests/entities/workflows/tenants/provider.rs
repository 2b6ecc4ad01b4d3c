//! Orders of tenants, and the service that they call. A request stays open there although its caller has gone.

use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use parking_lot::Mutex;
use synod::node::ProblemKind;
use synod::prelude::*;
use synod::services::entities::{CallAttempt, WorkflowHandle, WorkflowOptions, WorkflowStatus};
use tokio::time::{Instant, sleep};

use crate::entities::world::{NAMES, World, run_cluster};

pub(super) const LONGEST: Duration = Duration::from_secs(4);
pub(super) const BANK: Limit = Limit::new("bank").each_key(3).in_all(5).longest_call(LONGEST);
pub(super) const MAIL: Limit = Limit::new("mail").each_key_per_second(100);
/// A request of this length outlasts each test.
pub(super) const HANGS: u64 = 3_000_000;

#[derive(Default)]
pub(super) struct Provider {
    pub(super) requests: Mutex<Vec<Request>>,
    /// Each function in memory holds a clone.
    pub(super) functions: Arc<()>,
}

#[derive(Clone, Debug)]
pub(super) struct Request {
    pub(super) order: String,
    pub(super) key: String,
    pub(super) node: String,
    pub(super) began: Instant,
    pub(super) ends: Instant,
}

#[derive(Clone, Copy, Debug, Wire, Serialize, Deserialize)]
pub(super) enum Service {
    Bank,
    /// A cancel ends the call.
    InterruptibleBank,
    Mail,
    /// The connection breaks after a tenth of a second.
    UnreliableBank,
    /// It has the name of the bank's limit.
    Impostor,
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Order {
    is_placed: bool,
}

#[entity("order@tenant")]
impl Order {
    fn apply(&mut self, is_placed: bool) {
        self.is_placed = is_placed;
    }

    pub(super) fn erase(order: &mut Live<Self>) {
        order.erase_entity();
    }

    /// Gives the key of its call.
    pub(super) async fn charge(flow: Workflow<Self>, service: Service, ms: u64) -> Result<String, StepError> {
        let provider = flow.settings::<Provider>();
        let _function = provider.functions.clone();
        let flow = flow.with_retry(RetryPolicy::fail_after(1));
        let (flow, limit) = match service {
            Service::Bank | Service::UnreliableBank => (flow, BANK),
            Service::InterruptibleBank => (flow.interruptible(), BANK),
            Service::Mail => (flow, MAIL),
            Service::Impostor => (flow, BANK.each_key(9)),
        };
        let order = flow.entity_id();
        let pay = async |attempt: CallAttempt| {
            let request = provider.serve(order, attempt.key(), attempt.node(), ms);
            match service {
                Service::UnreliableBank => tokio::time::timeout(Duration::from_millis(100), request).await?,
                _ => request.await,
            }
            Ok(attempt.key().to_owned())
        };
        flow.limited(limit, tenant_of(order)).call_with("pay", pay).await
    }

    /// A call without a limit. With zero milliseconds it fails.
    pub(super) async fn notify(flow: Workflow<Self>, ms: u64, is_expected: bool) -> Result<(), StepError> {
        let provider = flow.settings::<Provider>();
        let _function = provider.functions.clone();
        let policy = RetryPolicy::fail_after(99).timeout(Duration::from_secs(3_600));
        let post = async |attempt: CallAttempt| {
            provider.serve(flow.entity_id(), attempt.key(), attempt.node(), ms).await;
            if ms == 0 { Err(CallError::retry("it answers 500")) } else { Ok(()) }
        };
        flow.with_retry(if is_expected { policy.expected() } else { policy }).call_with("post", post).await
    }

    /// Its call loses a race against a timer, and is entered again.
    pub(super) async fn charge_again(flow: Workflow<Self>) -> Result<(), StepError> {
        let (provider, bank) = (flow.settings::<Provider>(), flow.limited(BANK, tenant_of(flow.entity_id())));
        let pay = async |attempt: CallAttempt| {
            provider.serve(flow.entity_id(), attempt.key(), attempt.node(), 100).await;
            Ok(())
        };
        tokio::select! {
            paid = bank.call_with("pay", &pay) => paid,
            _ = flow.sleep("timer", Duration::from_millis(10)) => bank.call_with("pay", &pay).await,
        }
    }

    /// Takes a step for each result of a stream of limited calls, which stalls the others.
    pub(super) async fn charge_all(flow: Workflow<Self>, count: u32) -> Result<(), StepError> {
        let (provider, bank) = (flow.settings::<Provider>(), flow.limited(BANK, tenant_of(flow.entity_id())));
        let pay = async |attempt: CallAttempt| {
            provider.serve(flow.entity_id(), attempt.key(), attempt.node(), 100).await;
            Ok(())
        };
        let mut calls =
            stream::iter(0..count).map(|n| bank.call_with(format!("pay {n}"), &pay)).buffered(6).enumerate();
        while let Some((n, result)) = calls.next().await {
            result?;
            flow.sleep(format!("pause {n}"), Duration::from_millis(30)).await?;
        }
        Ok(())
    }
}

impl Provider {
    pub(super) async fn serve(&self, order: &str, key: &str, node: &Node, ms: u64) {
        let (began, time, node) = (Instant::now(), Duration::from_millis(ms), node.name().to_string());
        let request =
            Request { order: order.to_owned(), key: key.to_owned(), node, began, ends: began + time };
        self.requests.lock().push(request);
        sleep(time).await;
    }

    /// The requests of the orders whose ids begin like this.
    pub(super) fn of(&self, prefix: &str) -> Vec<Request> {
        self.requests.lock().iter().filter(|it| it.order.starts_with(prefix)).cloned().collect()
    }

    /// The most of those that were open at once.
    pub(super) fn peak(&self, prefix: &str) -> usize {
        let all = self.of(prefix);
        let open_at = |at: Instant| all.iter().filter(|it| it.began <= at && at < it.ends).count();
        all.iter().map(|it| open_at(it.began)).max().unwrap_or(0)
    }
}

pub(super) struct Shop {
    pub(super) world: World,
    pub(super) provider: Arc<Provider>,
}

impl Shop {
    pub(super) fn order(&self, id: &str) -> OrderRef {
        self.world.node("writer").entities_of::<Order>().unwrap().get(id)
    }

    pub(super) async fn charge(&self, id: &str, service: Service, ms: u64) -> WorkflowHandle<OrderCharge> {
        self.order(id).charge(service, ms).start("w").await.unwrap()
    }

    /// Starts workflows of the orders `TENANT:0` and so on, in this order.
    pub(super) async fn charge_many(
        &self,
        tenant: &str,
        count: usize,
        service: Service,
        ms: u64,
    ) -> Vec<WorkflowHandle<OrderCharge>> {
        let start = |n| async move { self.charge(&format!("{tenant}:{n}"), service, ms).await };
        stream::iter(0..count).map(start).buffered(100).collect().await
    }

    pub(super) fn functions(&self) -> usize {
        Arc::strong_count(&self.provider.functions) - 1
    }

    /// Stops a node in order, and starts it again.
    pub(super) async fn deploy(&self, name: &str) {
        self.world.node(name).shutdown(Duration::from_secs(5)).await;
        self.world.kill(name);
        self.world.start(name).await;
    }

    pub(super) async fn problems(&self) -> Vec<String> {
        let mut problems = Vec::new();
        for node in self.world.running() {
            problems.extend(node.problems().await);
        }
        problems.into_iter().filter(|it| it.kind == ProblemKind::FailingSteps).map(|it| it.text).collect()
    }

    pub(super) async fn notes(&self) -> String {
        let mut notes = String::new();
        for node in self.world.running() {
            let statuses = node.statuses().await;
            notes.extend(statuses.get("workflows").map(|status| status["notes"].to_string()));
        }
        notes
    }
}

pub(super) fn tenant_of(order: &str) -> &str {
    order.split(':').next().unwrap()
}

/// Runs a test once the shards have settled on their hosts.
pub(super) fn with_shop<T>(seed: u64, calls_max: usize, test: impl AsyncFnOnce(&Shop) -> T) -> T {
    run_cluster(&NAMES, seed, async |world| {
        let (provider, mut options) = (Arc::<Provider>::default(), WorkflowOptions::default());
        options.calls_max = calls_max;
        let kinds = Kinds::default().entity::<Order>().with_workflow_options("order@tenant", options);
        world.restart(Some(kinds.with_settings(provider.clone()))).await;
        sleep(Duration::from_secs(8)).await;
        test(&Shop { world, provider }).await
    })
}

pub(super) async fn assert_paid(workflows: &[WorkflowHandle<OrderCharge>]) {
    for workflow in workflows {
        let status = workflow.status(Duration::from_secs(120)).await;
        assert!(matches!(status, Ok(WorkflowStatus::Done(_))), "{status:?}");
    }
}

/// The outcome of a call that a cancel ends at once.
pub(super) async fn cancel(workflow: &WorkflowHandle<OrderCharge>) -> Outcome {
    workflow.cancel().await.unwrap();
    match workflow.status(Duration::from_secs(1)).await {
        Ok(WorkflowStatus::Failed(error)) if error.is_cancelled() => error.outcome(),
        other => panic!("the cancel has not ended it: {other:?}"),
    }
}
