//! Wallets that buy through a payment provider, with small budgets.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use synod::prelude::*;
use synod::services::entities::WorkflowOptions;
use synod_testkit::eventually;

use crate::routes::gateway::Gateway;
use crate::routes::live::Source;
use crate::routes::origin::{Answer, request};

/// Each route exists below `/token` and `/none`, and takes every method.
const TARGETS: [(&str, &str); 6] = [
    ("show", "message = 'wallet.Show', live = true"),
    ("statement", "message = 'wallet.Statement', arguments.tag = '{query.run}', live = true"),
    ("deposit", "message = 'wallet.Deposit'"),
    ("print", "message = 'wallet.Print'"),
    ("buy", "workflow = 'wallet.Buy', run = '{query.run}', per_caller = false, wait = '10s'"),
    ("stall", "workflow = 'wallet.Stall', run = '{query.run}', per_caller = false"),
];

/// Charges once for each key.
#[derive(Default)]
pub(super) struct Provider(pub(super) Mutex<BTreeMap<String, i64>>);

#[derive(Clone, Default, Wire, Serialize, Deserialize)]
pub(crate) struct Wallet {
    pub(super) cents: i64,
    pub(super) shipped: i64,
}

#[entity("wallet", strict, gateway)]
impl Wallet {
    fn apply(&mut self, (cents, shipped): (i64, i64)) {
        *self = Self { cents: self.cents + cents, shipped: self.shipped + shipped };
    }

    pub(crate) fn show(&self) -> Wallet {
        self.clone()
    }

    pub(crate) fn statement(&self, tag: String) -> String {
        format!("{tag:20000}")
    }

    pub(crate) fn deposit(
        wallet: &mut Live<Self>,
        cents: i64,
        #[serde(default)] _memo: Option<String>,
    ) -> Result<i64, String> {
        wallet.persist((cents, 0));
        if wallet.cents < 0 { Err("too little money".to_owned()) } else { Ok(wallet.cents) }
    }

    pub(crate) fn print(wallet: &mut Live<Self>) -> String {
        wallet.persist((0, 0));
        "x".repeat(60_000)
    }

    pub(crate) async fn buy(flow: Workflow<Self>, cents: i64) -> Result<(), StepError> {
        let charge = async |key| Ok(*flow.settings::<Provider>().0.lock().entry(key).or_insert(cents));
        flow.call("charge", charge).await?;
        flow.without_cancel().change("ship", move |wallet| wallet.persist((0, cents))).await
    }

    pub(crate) async fn stall(flow: Workflow<Self>) -> Result<(), StepError> {
        flow.call("stall", async |_| std::future::pending().await).await
    }
}

/// The version before `memo`.
#[entity("wallet")]
pub(crate) trait EarlierWallet {
    fn deposit(wallet: &mut Live<Self>, cents: i64) -> Result<i64, String>;
}

/// A client with its own wallet.
pub(super) struct Visitor<'a> {
    pub(super) gateway: &'a Gateway,
    /// Its token, or its address if it is anonymous. All clients with tokens have one address.
    pub(super) name: &'static str,
}

pub(super) async fn deploy(gateway: &Gateway) -> Arc<Provider> {
    // The shares of the hosts are under test, and the default limits would refuse a hog first.
    let mut routes = "defaults.rate_limit = false\n".to_owned();
    for ((name, target), auth) in TARGETS.into_iter().flat_map(|it| [(it, "token"), (it, "none")]) {
        routes += &format!(
            "[[route]]\nname = '{auth}-{name}'\npath = '/{auth}/{{id}}/{name}'\nauth = '{auth}'\n\
             to = {{ entity = 'wallet', id = '{{id}}', {target} }}\n"
        );
    }
    gateway.force(&routes).await;
    let (provider, mut options) = (Arc::<Provider>::default(), WorkflowOptions::default());
    (options.results_kept, options.calls_max) = (Duration::from_secs(1), 128);
    let kinds = Kinds::default().entity::<Wallet>().with_workflow_options("wallet", options);
    let kinds =
        kinds.with_settings(provider.clone()).with_kept_answers_budget(8 << 20).with_memory_budget(16 << 20);
    let options = EntityOptions { shards: 3, ..EntityOptions::default() };
    gateway.node.host_entities(["a"], kinds, options).await.unwrap();
    eventually("a wallet answers", async || gateway.post("/none/1/print", &[], "{}").await.status == 200)
        .await;
    provider
}

impl Visitor<'_> {
    /// `label` is the idempotency key of a message, and the id of a run.
    pub(super) async fn send(&self, method: &str, route: &str, label: &str, body: &str) -> Answer {
        let ((path, who), key) = (self.address(route, label), format!("idempotency-key: {label}"));
        request(self.gateway.address, &format!("{method} {path}"), &[&who, &key], body).await
    }

    pub(super) async fn watch(&self, route: &str, label: &str) -> Source {
        let (path, who) = self.address(route, label);
        Source::open(self.gateway, &path, &who).await
    }

    /// The path, and the header that names the client.
    fn address(&self, route: &str, label: &str) -> (String, String) {
        let name = self.name;
        let (auth, who) = if name.contains('.') {
            ("none", "x-forwarded-for:")
        } else {
            ("token", "authorization: Bearer")
        };
        (format!("/{auth}/{name}/{route}?run={label}"), format!("{who} {name}"))
    }

    pub(super) async fn wallet(&self) -> Wallet {
        self.gateway.node.entities_of::<Wallet>().unwrap().get(self.name).show().await.unwrap()
    }
}
