//! `POST /txn`: several conditions, and what to do with several keys when they hold or do not, as one step.

use std::collections::BTreeSet;

use actix_web::web::{Data, Payload};
use actix_web::{HttpRequest, HttpResponse};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod::protocols::LogIndex;
use synod::services::kv::{Compare, Expect, LeaseId, Operation, OperationResult, Txn, TxnOutcome, Versioned};

use crate::auth::authenticator;
use crate::auth::clients::Need;
use crate::fault::Fault;
use crate::request::query::Query;
use crate::request::{body, key};
use crate::routes::map::encoding;
use crate::routes::map::lease_owners::LeaseOwners;
use crate::state::gateway_state::GatewayState;

/// What the names of a transaction's fields may take beside its values.
const OVERHEAD_BYTES: usize = 256 << 10;

/// The body of `POST /txn`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Transaction {
    /// What has to hold, all of it.
    #[serde(default)]
    pub compare: Vec<Condition>,
    /// What to do if it holds.
    #[serde(default)]
    pub then: Vec<Step>,
    /// What to do if it does not.
    #[serde(default)]
    pub otherwise: Vec<Step>,
}

/// What has to hold of a key: one of the three.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Condition {
    /// The key.
    pub key: String,
    /// It has this value, in base64.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// It was written last at this index.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub index: Option<u64>,
    /// It is absent; never `false`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub absent: Option<bool>,
}

/// One step of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase", deny_unknown_fields)]
pub enum Step {
    /// Writes a key.
    Put {
        /// The key.
        key: String,
        /// The value, in base64.
        value: String,
        /// The lease with which the key vanishes.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        lease: Option<u64>,
    },
    /// Removes a key.
    Delete {
        /// The key.
        key: String,
    },
    /// Reads a key, as the steps before have left it.
    Get {
        /// The key.
        key: String,
    },
}

/// What a transaction did.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transacted {
    /// Whether all conditions held.
    pub succeeded: bool,
    /// One for each step of the branch that was taken.
    pub results: Vec<StepResult>,
    /// The transaction's log index.
    pub index: u64,
}

/// What a step did.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum StepResult {
    /// It wrote a key.
    Put {
        /// Whether the key was absent before.
        created: bool,
    },
    /// It removed a key.
    Delete {
        /// Whether the key was there before.
        existed: bool,
    },
    /// What the key has; `None` when it is absent.
    Get(Option<Found>),
}

/// What a key has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Found {
    /// The value, in base64.
    pub value: String,
    /// The log index of the key's last write.
    pub index: u64,
}

impl Found {
    /// The value's bytes.
    ///
    /// # Errors
    /// When the text is no base64.
    pub fn bytes(&self) -> Result<Bytes, base64::DecodeError> {
        STANDARD.decode(&self.value).map(Bytes::from)
    }
}

/// `POST /txn`
pub(crate) async fn post(
    request: HttpRequest,
    payload: Payload,
    state: Data<GatewayState>,
) -> Result<HttpResponse, Fault> {
    let query = Query::of(&request, &["timeout_ms"])?;
    let deadline = query.deadline(&request, &state.config)?;
    let retried = authenticator::key_of_client(&request)?;
    let service = state.service(&request, deadline).await?;
    // The values are a third longer in base64, and more when it has line breaks; the map itself checks how long they are.
    let limit = state.config.body_limit.saturating_mul(3) / 2 + OVERHEAD_BYTES;
    let body = body::read(&request, payload, limit, deadline).await?;
    let transaction: Transaction =
        serde_json::from_slice(&body).map_err(|error| Fault::Malformed(format!("the body: {error}")))?;
    let txn = transaction.read()?;
    let steps = || txn.then.iter().chain(&txn.otherwise);
    steps().filter_map(Operation::written).try_for_each(key::check_writable)?;
    // Whichever branch is taken, and whether or not a condition would have held.
    let conditions = txn.compare.iter().map(|compare| Need::Read(&compare.key));
    authenticator::check(&request, conditions.chain(steps().map(need)))?;
    let leases: BTreeSet<LeaseId> = steps().filter_map(lease_of).collect();
    LeaseOwners::new(&request, service.map(), deadline).check_use(&Vec::from_iter(leases)).await?;
    let outcome = service.map().txn(txn, deadline.call(retried)).await?;
    Ok(HttpResponse::Ok().json(Transacted::from(outcome)))
}

fn need(operation: &Operation) -> Need<'_> {
    match operation {
        Operation::Put { key, .. } | Operation::Delete { key } => Need::Write(key),
        Operation::Get { key } => Need::Read(key),
    }
}

const fn lease_of(operation: &Operation) -> Option<LeaseId> {
    match operation {
        Operation::Put { lease, .. } => *lease,
        Operation::Delete { .. } | Operation::Get { .. } => None,
    }
}

impl Transaction {
    fn read(self) -> Result<Txn, Fault> {
        let steps = |steps: Vec<Step>| steps.into_iter().map(Step::read).collect::<Result<_, _>>();
        Ok(Txn {
            compare: self.compare.into_iter().map(Condition::read).collect::<Result<_, _>>()?,
            then: steps(self.then)?,
            otherwise: steps(self.otherwise)?,
        })
    }
}

impl Condition {
    fn read(self) -> Result<Compare, Fault> {
        let expect = match (self.value, self.index, self.absent) {
            (Some(value), None, None) => Expect::Value(bytes(&self.key, &value)?),
            (None, Some(index), None) => Expect::Index(LogIndex(index)),
            (None, None, Some(true)) => Expect::Absent,
            _ => {
                let words = "write one of value, index and \"absent\": true";
                return Err(Fault::Malformed(format!("the condition on {:?}: {words}", self.key)));
            }
        };
        Ok(Compare { key: self.key, expect })
    }
}

impl Step {
    fn read(self) -> Result<Operation, Fault> {
        Ok(match self {
            Self::Put { key, value, lease } => {
                Operation::Put { value: bytes(&key, &value)?, key, lease: lease.map(LeaseId) }
            }
            Self::Delete { key } => Operation::Delete { key },
            Self::Get { key } => Operation::Get { key },
        })
    }
}

impl From<TxnOutcome> for Transacted {
    fn from(outcome: TxnOutcome) -> Self {
        let found = |Versioned { value, index }| Found { value: STANDARD.encode(value), index: index.0 };
        let results = outcome.results.into_iter().map(|result| match result {
            OperationResult::Put { created } => StepResult::Put { created },
            OperationResult::Delete { existed } => StepResult::Delete { existed },
            OperationResult::Get(value) => StepResult::Get(value.map(found)),
        });
        Self { succeeded: outcome.succeeded, results: results.collect(), index: outcome.index.0 }
    }
}

fn bytes(key: &str, value: &str) -> Result<Bytes, Fault> {
    encoding::decode(value)
        .map_err(|error| Fault::Malformed(format!("the value for {key:?} is no base64: {error}")))
}
