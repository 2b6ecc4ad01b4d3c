//! The clients of a store. Each is a session that reads a key at any node, and then perhaps writes it with the context of that read.
//!
//! Every value is written once. A session ends at an unknown outcome, as a process does in Jepsen.

use std::path::Path as FilePath;
use std::sync::atomic::Ordering;
use std::thread;
use std::time::{Duration, Instant};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value as Json, json};
use synod::protocols::prng::Prng;
use synod::protocols::sim::check::Model;
use synod_store::{Conflicts, Level, StoreDefinition};
use ureq::Agent;
use ureq::http::Method;

use super::client::{Clients, THINK_TIME};
use super::http::{NODE, SLACK};
use super::operation::KeyOperation;
use crate::check::{Consistency, HistoryVerdict, Limits, judge, judge_store};
use crate::client::{Endpoint, NoAnswer, Path, Request, attempt, local_agent};
use crate::failure::Failure;

const STORE: &str = "/stores/chaos";
/// How long the creation of the store, the last sync and each last read may take.
const TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// The clients of a store with this definition.
pub(super) struct StoreSessions(pub(super) StoreDefinition);

struct StoreSession<'a> {
    definition: StoreDefinition,
    agent: Agent,
    work: &'a Clients<'a>,
    process: u64,
    /// The context of the last answer.
    context: Option<String>,
}

/// A request that did not succeed.
struct FailedRequest {
    reason: String,
    may_have_happened: bool,
    /// Whether the session cannot go on with its context.
    ends_session: bool,
}

impl StoreSessions {
    /// Creates the store, and waits until every node serves it.
    pub(super) fn prepare(&self, work: &Clients<'_>) -> Result<(), Failure> {
        let agent = local_agent(TIMEOUT);
        let create = Request::change(Method::PUT, Path::new(STORE), json!(self.0).to_string().into_bytes());
        for endpoint in work.endpoints {
            for request in [&create, &work.workload.request("unused", KeyOperation::Read, "")] {
                let sent = persist(|| send(&agent, endpoint, request, &[]).map_err(|failed| failed.reason));
                sent.map_err(|reason| Failure::new(format!("cannot create the store: {reason}")))?;
            }
        }
        Ok(())
    }

    /// Sends requests until it is told to stop, as the client of this number.
    pub(super) fn run(&self, work: &Clients<'_>, number: u64) {
        let mut prng = Prng::fork(work.seed, 0xC11E_0000 + number);
        let mut session = self.session(work, number);
        let mut node = &work.endpoints[number as usize % work.endpoints.len()];
        let next_node =
            |prng: &mut Prng, node| prng.pick(work.endpoints).filter(|_| prng.chance(0.3)).unwrap_or(node);
        while !work.stop.load(Ordering::Relaxed) {
            let key = prng.pick(work.keys).expect("there are keys");
            let mut result = session.read(node, key, json!({}));
            node = next_node(&mut prng, node);
            if let Ok(seen) = &result
                && prng.chance(0.6)
            {
                // Public checkers want each value once, and null is a value to them.
                let deletes = self.0.conflicts == Conflicts::Siblings
                    && self.0.level != Level::Strong
                    && prng.chance(0.1);
                let value = (!deletes).then(|| work.written.fetch_add(1, Ordering::Relaxed) + 1);
                result = session.write(node, key, value, seen).map(|()| Vec::new());
            }
            node = next_node(&mut prng, node);
            if result.is_err_and(|failed| failed.ends_session) {
                session = self.session(work, session.process + work.clients);
            }
            thread::sleep(prng.duration(THINK_TIME.0, THINK_TIME.1));
        }
    }

    /// Synchronises the replicas, and reads every key at every node. Gives the numbers of the nodes that do not answer, and why.
    pub(super) fn read_all(&self, work: &Clients<'_>) -> Vec<(usize, String)> {
        let (agent, sync) = (local_agent(TIMEOUT), Path::new(STORE).with("action", "sync"));
        let sync = Request::change(Method::POST, sync, Vec::new());
        let synchronise = |node| match send(&agent, node, &sync, &[]) {
            Ok(answer) if answer["missed"] == json!([]) => Ok(()),
            Ok(answer) => Err(format!("a sync missed {}", answer["missed"])),
            Err(failed) => Err(format!("a sync failed: {}", failed.reason)),
        };
        // Writes whose clients gave up may still be under way.
        thread::sleep(NODE);
        let nodes = || work.endpoints.iter().enumerate();
        let mut silent: Vec<_> = nodes()
            .filter_map(|(at, node)| Some((at, persist(|| synchronise(node)).err()?)))
            .take(1)
            .collect();
        if silent.is_empty() {
            silent.extend(nodes().filter_map(|(at, node)| {
                let mut session = self.session(work, u64::MAX / 2 - at as u64);
                let mut read =
                    |key| session.read(node, key, json!({ "final": true })).map_err(|failed| failed.reason);
                Some((at, work.keys.iter().find_map(|key| persist(|| read(key)).err())?))
            }));
        }
        silent
    }

    /// Checks the history for what the level promises.
    pub(super) fn judge(&self, history: &FilePath) -> Result<Box<dyn HistoryVerdict>, Failure> {
        let consistency = match self.0.level {
            Level::Quorum => Consistency::Regular,
            Level::Causal => Consistency::Causal,
            Level::Eventual => Consistency::Eventual,
            _ => return Ok(Box::new(judge(history, Model::Register, Limits::default())?)),
        };
        Ok(Box::new(judge_store(history, consistency, &[Consistency::Eventual])?))
    }

    fn session<'a>(&self, work: &'a Clients<'a>, process: u64) -> StoreSession<'a> {
        StoreSession { definition: self.0, agent: local_agent(NODE + SLACK), work, process, context: None }
    }
}

impl StoreSession<'_> {
    /// `line` has further fields for the history.
    fn read(&mut self, node: &Endpoint, key: &str, mut line: Json) -> Result<Vec<u64>, FailedRequest> {
        (line["f"], line["key"], line["value"]) = (json!("read"), json!(key), Json::Null);
        let request = self.work.workload.request(key, KeyOperation::Read, "");
        let token = self.context.clone().filter(|_| self.definition.level == Level::Causal);
        let has_siblings =
            self.definition.conflicts == Conflicts::Siblings && self.definition.level != Level::Strong;
        let answer = self.record(node, &request, token, line, |answer| match values_of(answer)[..] {
            [] if !has_siblings => Json::Null,
            [value] if !has_siblings => json!(value),
            ref values => json!(values),
        });
        answer.map(|answer| values_of(&answer))
    }

    fn write(
        &mut self,
        node: &Endpoint,
        key: &str,
        value: Option<u64>,
        seen: &[u64],
    ) -> Result<(), FailedRequest> {
        let request =
            self.work.workload.request(key, value.map_or(KeyOperation::Delete, KeyOperation::Write), "");
        // At `strong`, a context would make it a compare-and-set.
        let context = self.context.clone().filter(|_| self.definition.level != Level::Strong);
        let line = json!({ "f": "write", "key": key, "value": value, "replaces": seen });
        self.record(node, &request, context, line, |_| json!(value)).map(drop)
    }

    fn record(
        &mut self,
        node: &Endpoint,
        request: &Request,
        context: Option<String>,
        mut line: Json,
        value_of: impl Fn(&Json) -> Json,
    ) -> Result<Json, FailedRequest> {
        let timeout = ("Synod-Timeout-Ms", NODE.as_millis().to_string());
        let headers: Vec<_> =
            context.map(|context| ("Synod-Context", context)).into_iter().chain([timeout]).collect();
        line["process"] = json!(self.process);
        let since = self.work.recorder.invoke(line.clone());
        let result = send(&self.agent, node, request, &headers);
        match &result {
            Ok(answer) => {
                self.context = answer["context"].as_str().map(str::to_owned);
                (line["type"], line["value"]) = (json!("ok"), value_of(answer));
            }
            Err(failed) => {
                line["type"] = json!(if failed.may_have_happened { "info" } else { "fail" });
                line["error"] = json!(failed.reason);
            }
        }
        self.work.recorder.complete(line, since);
        result
    }
}

fn send(
    agent: &Agent,
    node: &Endpoint,
    request: &Request,
    headers: &[(&str, String)],
) -> Result<Json, FailedRequest> {
    let (reason, may_have_arrived, is_refused) = match attempt(agent, node, request, headers) {
        Ok(answer) if answer.status < 300 => {
            return Ok(serde_json::from_slice(&answer.body).unwrap_or_default());
        }
        Ok(it) => (format!("{} {}", it.status, it.error()), !it.not_executed(), it.status < 500),
        Err(NoAnswer { reason, sent }) => (reason, sent, false),
    };
    let may_have_happened = may_have_arrived && request.method != Method::GET;
    Err(FailedRequest { reason, may_have_happened, ends_session: may_have_happened || is_refused })
}

/// Repeats a request until it succeeds or the time is up.
fn persist<T>(mut request: impl FnMut() -> Result<T, String>) -> Result<T, String> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match request() {
            Err(_) if Instant::now() < deadline => thread::sleep(RETRY_PAUSE),
            result => return result,
        }
    }
}

/// A value that nobody wrote becomes `i64::MAX`, for the checker to find.
fn values_of(answer: &Json) -> Vec<u64> {
    let number = |value: &Json| String::from_utf8(STANDARD.decode(value.as_str()?).ok()?).ok()?.parse().ok();
    answer["values"]
        .as_array()
        .into_iter()
        .flatten()
        .map(|value| number(value).unwrap_or(u64::MAX / 2))
        .collect()
}
