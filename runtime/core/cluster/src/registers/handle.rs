//! [`Registers`]: a store of registers, as programs use it.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use synod_actors::actor::{ActorSystem, CallRules, NamedRef};
use synod_actors::overload::PossibleEffect;
use synod_macros::boxed;
use synod_protocols::paxos::registers::{Change, Command, Condition, Refusal, Register, Reply, Status};
use synod_protocols::{NodeId, Outcome};
use synod_transport::PeerName;
use synod_wire::address::node_id;
use tokio::time::sleep;

use crate::registers::error::{RegisterCause, RegisterError};
use crate::registers::key::{checked, prefix_of};
use crate::registers::local_store::LocalStore;
use crate::registers::server::{AskStore, RegisterApi, StoreReply};
use crate::registers::status::{LOST_FOUNDER, StoreStatus};

/// Maximum size of a value in bytes.
const VALUE_LIMIT: usize = 1 << 20;
/// How long a request may take that another node answers: a little longer than that node tries once it has room.
const DEADLINE: Duration = Duration::from_secs(6);

/// How often to look whether new members have taken over.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A store of registers: a value under each key, on which a majority of the store's members agrees. Clones are the same.
///
/// Every read and every change is linearizable for each key by itself. Any member that reaches a majority serves requests, so the death
/// of a member delays nobody who asks another one.
///
/// ```
/// use synod::services::registers::{Condition, Registers, Written};
///
/// /// Only the first caller gets the name.
/// async fn claim(names: &Registers, name: &str, user: String) -> Result<bool, Box<dyn std::error::Error>> {
///     let written = names.compare_and_set(name, Condition::Absent, user).await?;
///     Ok(matches!(written, Written::Changed { .. }))
/// }
/// ```
#[derive(Clone)]
pub struct Registers {
    location: StoreLocation,
    system: ActorSystem,
    /// Empty outside a namespace.
    prefix: Bytes,
}

#[derive(Clone)]
enum StoreLocation {
    /// This node takes part in the store.
    Here(Arc<LocalStore>),
    /// Other nodes do.
    Elsewhere(NamedRef<RegisterApi>),
}

/// What became of a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Written {
    /// It took effect. Each change of a key has a greater version than those before it, also after a
    /// deletion.
    Changed {
        /// The register's version since.
        version: u64,
        /// Whether it had a value before.
        had_value: bool,
    },
    /// Nothing changed: the condition did not hold, or there was nothing to delete. This is what the register holds.
    Unchanged(Register),
}

impl Registers {
    pub(super) const fn here(store: Arc<LocalStore>, system: ActorSystem) -> Self {
        Self { location: StoreLocation::Here(store), system, prefix: Bytes::new() }
    }

    pub(super) const fn elsewhere(server: NamedRef<RegisterApi>, system: ActorSystem) -> Self {
        Self { location: StoreLocation::Elsewhere(server), system, prefix: Bytes::new() }
    }

    /// The same store with keys that no other handle, route or client reaches. For synod's own features.
    ///
    /// # Errors
    /// The namespace breaks the rules of keys.
    #[doc(hidden)]
    pub fn in_namespace(self, namespace: &str) -> Result<Self, RegisterError> {
        Ok(Self { prefix: prefix_of(namespace)?, ..self })
    }

    /// What a register holds.
    ///
    /// # Errors
    /// [`RegisterError`]; a read changes nothing.
    pub async fn get(&self, key: &str) -> Result<Register, RegisterError> {
        self.read_stored(checked(&self.prefix, key)?).await
    }

    /// Reads a key as a member lists it, with its namespace.
    pub(super) async fn read_stored(&self, key: Bytes) -> Result<Register, RegisterError> {
        match self.ask(Command::Get { key }).await? {
            Reply::Holds(register) => Ok(register),
            Reply::Changed { version, .. } => Ok(Register { version, value: None }),
            Reply::Status(_) => Err(unexpected()),
            Reply::Refused(refusal) => Err(refusal.into()),
        }
    }

    /// Sets a register, whatever it holds; gives its new version.
    ///
    /// # Errors
    /// [`RegisterError`] says whether the register may have been set.
    pub async fn put(&self, key: &str, value: impl Into<Bytes>) -> Result<u64, RegisterError> {
        match self.write(key, Condition::Always, Some(value.into())).await? {
            Written::Changed { version, .. } => Ok(version),
            Written::Unchanged(register) => Ok(register.version),
        }
    }

    /// Sets a register if a condition holds.
    ///
    /// # Errors
    /// [`RegisterError`] says whether the register may have been set.
    pub async fn compare_and_set(
        &self,
        key: &str,
        condition: Condition,
        value: impl Into<Bytes>,
    ) -> Result<Written, RegisterError> {
        self.write(key, condition, Some(value.into())).await
    }

    /// Deletes a register's value if a condition holds.
    ///
    /// # Errors
    /// [`RegisterError`] says whether the value may have been deleted.
    pub async fn delete(&self, key: &str, condition: Condition) -> Result<Written, RegisterError> {
        self.write(key, condition, None).await
    }

    /// Lets these nodes keep the registers. Each of them has to run the store ([`Node::registers`](crate::node::Node::registers)). Completes once
    /// they have all registers and decide alone; reads and changes go on meanwhile.
    ///
    /// # Errors
    /// [`RegisterError`] says whether the members may have changed.
    pub async fn set_members(
        &self,
        members: impl IntoIterator<Item = impl AsRef<str>>,
    ) -> Result<(), RegisterError> {
        let node = |name: &str| {
            let cause = RegisterCause::Missing(format!("{name:?}"));
            let name = PeerName::new(name).ok_or_else(|| RegisterError::not_executed(cause))?;
            Ok::<_, RegisterError>(node_id(&name))
        };
        let nodes = members.into_iter().map(|member| node(member.as_ref()));
        self.replace_members(nodes.collect::<Result<_, _>>()?).await
    }

    /// [`Registers::set_members`] for nodes by their numbers.
    pub(crate) async fn replace_members(&self, nodes: BTreeSet<NodeId>) -> Result<(), RegisterError> {
        self.begin_replacement(nodes).await?;
        while !self.stand().await?.is_settled {
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Completes once the change has begun. The copying may take long.
    pub(crate) async fn begin_replacement(&self, nodes: BTreeSet<NodeId>) -> Result<(), RegisterError> {
        if nodes.is_empty() {
            return Err(RegisterError::not_executed(RegisterCause::Missing("nobody".to_owned())));
        }
        match self.ask(Command::SetMembers { nodes }).await? {
            Reply::Refused(Refusal::Missing(node)) => {
                let name = self.name_of(node);
                Err(RegisterError::not_executed(RegisterCause::Missing(name)))
            }
            Reply::Refused(refusal) => Err(refusal.into()),
            Reply::Status(_) | Reply::Holds(_) | Reply::Changed { .. } => Ok(()),
        }
    }

    /// How the store stands, as far as the node knows that is asked.
    ///
    /// # Errors
    /// [`RegisterError`].
    #[boxed]
    pub async fn status(&self) -> Result<StoreStatus, RegisterError> {
        let status = self.stand().await?;
        let nodes = status.members.nodes().filter(|node| *node != LOST_FOUNDER);
        let mut members: Vec<String> = nodes.map(|node| self.name_of(node)).collect();
        members.sort_unstable();
        Ok(StoreStatus {
            members,
            is_changing: status.members.is_changing(),
            standing: status.standing,
            marks: status.marks,
        })
    }

    pub(crate) async fn stand(&self) -> Result<Status, RegisterError> {
        match self.ask(Command::Status).await? {
            Reply::Status(status) => Ok(*status),
            Reply::Refused(refusal) => Err(refusal.into()),
            Reply::Holds(_) | Reply::Changed { .. } => Err(unexpected()),
        }
    }

    fn name_of(&self, node: NodeId) -> String {
        if node == node_id(self.system.name()) {
            return self.system.name().to_string();
        }
        self.system.core.links.name_of(node).map_or_else(|| node.to_string(), |name| name.to_string())
    }

    async fn write(
        &self,
        key: &str,
        condition: Condition,
        value: Option<Bytes>,
    ) -> Result<Written, RegisterError> {
        CallRules::check_write()?;
        let key = checked(&self.prefix, key)?;
        let compared = if let Condition::Value(value) = &condition { value.len() } else { 0 };
        let size = value.as_ref().map_or(0, Bytes::len).max(compared);
        if size > VALUE_LIMIT {
            return Err(RegisterError::not_executed(RegisterCause::TooLarge { size, limit: VALUE_LIMIT }));
        }
        let effect = PossibleEffect::begin();
        let written = match self.ask(Command::Change { key, change: Change { condition, value } }).await {
            Ok(Reply::Changed { version, had_value }) => Ok(Written::Changed { version, had_value }),
            Ok(Reply::Holds(register)) => Ok(Written::Unchanged(register)),
            Ok(Reply::Status(_)) => Err(unexpected()),
            Ok(Reply::Refused(refusal)) => Err(refusal.into()),
            Err(error) => Err(error),
        };
        match &written {
            Ok(Written::Changed { .. }) => {}
            Ok(Written::Unchanged(_)) => effect.rule_out(),
            Err(error) => effect.fail(error.outcome),
        }
        written
    }

    async fn ask(&self, command: Command) -> Result<Reply, RegisterError> {
        let server = match &self.location {
            StoreLocation::Here(store) => return store.execute(command).await,
            StoreLocation::Elsewhere(server) => server,
        };
        let is_read = matches!(command, Command::Get { .. } | Command::Status);
        let question = server.ask(AskStore { command }).deadline(DEADLINE);
        let answer = if is_read { question.repeatable().await } else { question.await };
        let StoreReply(reply) = answer.map_err(|error| {
            let outcome = if is_read { Outcome::NotExecuted } else { error.outcome };
            RegisterError { outcome, ..RegisterError::from(error) }
        })??;
        Ok(reply)
    }
}

/// An answer to another question. No member gives it.
fn unexpected() -> RegisterError {
    RegisterError::not_executed(RegisterCause::Stopped)
}

impl fmt::Debug for Registers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Registers")
    }
}
