//! Decides whether this program may run a state machine, by the schemas and the initial state in the first map.
//!
//! The rows are written by compare-and-set. Of two programs that start at the same time, the second is compared with the first.

use std::time::Duration;

use bytes::Bytes;
use synod_protocols::raft::Restoration;
use synod_wire::address::MachineId;
use synod_wire::schema_changes::accepted_changes::AcceptedChanges;
use synod_wire::{Rewriter, SchemaNode, in_order_of, unordered_hash};

use crate::kv::{Consistency, Kv, KvCause, KvError, Read};
use crate::replicated::{founding_label, founding_schema_keys};
use crate::row_requests::ConditionalWrite;
use crate::schema_rows::SchemaRows;
use crate::state_machines::accepted_updates::count_accepted_updates;
use crate::state_machines::initial_state::{INITIAL_STATE_KEYS, InitialState};
use crate::state_machines::schema_row::schema_keys;
use crate::state_machines::types::MachineTypes;

/// The pause after [`AdmissionObstacle::Retry`].
pub(super) const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// A hashed set of two items keeps its order in half of the trials.
const ORDER_TRIALS: usize = 32;

/// The types that a program has for one state machine, and the rows with which they are compared.
pub(super) struct SchemaAdmission {
    /// Names the rows to an operator.
    label: String,
    keys: [String; 2],
    trees: [SchemaNode; 2],
    accepted: AcceptedChanges,
}

/// What a program brings for one declared state machine.
pub(super) struct MachineAdmission {
    name: String,
    pub(super) schema: SchemaAdmission,
    rewriter: Option<Rewriter>,
    /// The program's own, until the stored one takes its place.
    pub(super) initial: Box<dyn InitialState>,
    /// That of the program's own.
    initial_row: Option<Bytes>,
}

pub(super) enum AdmissionObstacle {
    Retry,
    /// With the cause and the way out.
    Refused(String),
}

impl From<KvError> for AdmissionObstacle {
    fn from(_: KvError) -> Self {
        Self::Retry
    }
}

impl SchemaAdmission {
    /// For a machine of `Node::replicated`.
    pub(super) fn of_founding(types: &MachineTypes, founding: MachineId, accepted: AcceptedChanges) -> Self {
        let label = founding_label(founding);
        Self { keys: founding_schema_keys(&label), label, trees: types.trees(), accepted }
    }

    /// Reads the schemas, and adds the program's own unless it would misread. Stores nothing.
    pub(super) async fn compare(&self, map: &Kv) -> Result<SchemaRows, AdmissionObstacle> {
        let mut rows = SchemaRows::read(map, self.keys.clone()).await?;
        match rows.admit(&self.trees, &self.accepted) {
            Ok(_) => Ok(rows),
            Err(reason) => Err(AdmissionObstacle::Refused(format!(
                "{reason}. If no such data exists, send `DELETE /admin/machines/schemas?name={}` and restart this node",
                self.label
            ))),
        }
    }

    /// Also stores the schema.
    pub(super) async fn admit(&self, map: &Kv) -> Result<(), AdmissionObstacle> {
        self.store(map, self.compare(map).await?, Vec::new()).await
    }

    async fn store(
        &self,
        map: &Kv,
        rows: SchemaRows,
        further: Vec<ConditionalWrite>,
    ) -> Result<(), AdmissionObstacle> {
        match rows.write(map, further).await {
            Ok(true) => Ok(()),
            // With a full disk, the replicas still have to serve reads.
            Err(error @ KvError { cause: KvCause::TooLarge { .. } | KvCause::NoSpace, .. }) => {
                tracing::warn!(machine = self.label, %error, "the schema is not stored, so later programs are not compared with it");
                Ok(())
            }
            Ok(false) | Err(_) => Err(AdmissionObstacle::Retry),
        }
    }
}

impl MachineAdmission {
    pub(super) fn new(
        types: &MachineTypes,
        initial: Box<dyn InitialState>,
        accepted: AcceptedChanges,
    ) -> Self {
        let name = types.name.clone();
        Self {
            schema: SchemaAdmission {
                label: name.clone(),
                keys: schema_keys(&name),
                trees: types.trees(),
                accepted,
            },
            name,
            rewriter: types.state.map(|(_, rewriter)| rewriter),
            initial_row: initial.to_row(),
            initial,
        }
    }

    /// Stores the schema, and agrees on the initial state. Gives the number of acknowledged changes of `update`.
    pub(super) async fn admit(&mut self, map: &Kv) -> Result<u16, AdmissionObstacle> {
        let rows = self.schema.compare(map).await?;
        let initial = self.choose_initial_state(map).await?;
        let (accepted_updates, raise) =
            count_accepted_updates(map, &self.name, &self.schema.accepted).await?;
        self.schema.store(map, rows, initial.into_iter().chain(raise).collect()).await?;
        Ok(accepted_updates)
    }

    /// Takes the stored one, or gives the write that stores the program's own.
    async fn choose_initial_state(&mut self, map: &Kv) -> Result<Option<ConditionalWrite>, KvError> {
        let key = format!("{INITIAL_STATE_KEYS}{}", self.name);
        let Read { value: row, index } = map.get(&key, Consistency::Linearizable).await?;
        let before = row.as_ref().map(|row| row.index);
        // A restored machine has a snapshot, and one that the restore skipped begins anew.
        if let Some(stored) = row.filter(|row| !Restoration::parts(row.index, index)) {
            self.take_initial_state(&stored.value);
            return Ok(None);
        }
        if self.initial_row.is_none() {
            tracing::warn!(
                machine = self.name,
                "the initial state is too large to be stored, so never change it"
            );
        }
        Ok(self.initial_row.clone().map(|value| ConditionalWrite { key, before, value }))
    }

    fn take_initial_state(&mut self, stored: &[u8]) {
        if self.has_initial_state(stored) {
            return;
        }
        match self.initial.take_row(stored) {
            Ok(()) => tracing::info!(machine = self.name, "the state machine keeps its stored initial state"),
            // A program may drop an old form once each replica has a newer snapshot. The row stays for a roll-back.
            Err(error) => tracing::warn!(
                machine = self.name, %error,
                "this program cannot read the stored initial state, so its own has to mean the same"
            ),
        }
    }

    /// The program's own value is preferred, because a snapshot lacks the fields with `#[serde(skip)]`.
    fn has_initial_state(&self, stored: &[u8]) -> bool {
        let Some(own) = &self.initial_row else { return false };
        let Some(rewriter) = self.rewriter else { return own == stored };
        let has_order = |value: &[u8]| in_order_of(value, stored) == stored;
        // A set is encoded as a list. But the order of a hashed one changes when it is read again.
        let is_reordered = |_| rewriter.rewrite(stored).is_some_and(|it| !has_order(&it.bytes));
        has_order(own)
            || (unordered_hash(own) == unordered_hash(stored) && (0..ORDER_TRIALS).any(is_reordered))
    }
}
