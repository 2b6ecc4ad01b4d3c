//! Tries a program on the data of a backup, as its hosts would read it. No handler or step runs.

use std::any::Any;
use std::io::Read;
use std::path::Path;

use synod_actors::actor::number_of;
use synod_actors::entity_name::kind_of;
use synod_storage::BackupFault;
use synod_wire::{WireId, check_names, decode};

use crate::features::workflows::dry_run::dry_run;
use crate::messages::history::HISTORY_EXPIRY;
use crate::messages::transactions::{DECIDE, PREPARE, PREPARE_LAST, TRANSACT_STEP};
use crate::messages::unique_values::CHANGE_CLAIM;
use crate::messages::workflows::{StepAsk, WITHDRAWN, WorkflowOperation, WorkflowRequest};
use crate::model::expiry::ENTITY_EXPIRY;
use crate::model::kinds::registry::Kinds;
use crate::model::kinds::unique_definition::UniqueDefinition;
use crate::model::stored_schema::declared::DeclaredKind;
use crate::model::workflow_steps::history::{RunRules, WorkflowHistory};
use crate::model::workflow_steps::name::WorkflowName;
use crate::naming::pool::PoolName;
use crate::operations::backup::trial_conversion::TrialConversion;
use crate::operations::backup::trial_report::BackupTrial;
use crate::operations::backup::walk::{BackupItem, BackupRow, walk_backup};
use crate::persistence::outbox::OutboxMessage;
use crate::persistence::record::EntityRecord;
use crate::persistence::side_records::EXPIRE;

const UNKNOWN_KIND: &str = "this program lacks the kind";
const STEP_ASK: u32 = number_of(StepAsk::ID);
const REQUEST: u32 = number_of(WorkflowRequest::ID);
const EXPIRY: u32 = number_of(EXPIRE);

impl Kinds {
    /// Tries these kinds on a pool in the backup of a whole cluster. `path` names the backup in errors. Blocks.
    ///
    /// # Errors
    /// [`BackupFault`] if it is no such backup, or is damaged or cut off.
    #[doc(hidden)]
    pub fn try_backup(
        &self,
        pool: &str,
        backup: &mut dyn Read,
        path: &Path,
    ) -> Result<BackupTrial, BackupFault> {
        let (mut trial, mut conversion) = (BackupTrial::default(), TrialConversion::default());
        walk_backup((backup, path), &PoolName::new(pool), &mut |item| match item {
            BackupItem::Schemas(text) => {
                let text = str::from_utf8(text).ok().filter(|text| !text.is_empty());
                trial.differences = text.and_then(|text| self.schema_differences(text));
            }
            BackupItem::Row(row) => try_row(self, row, &mut conversion, &mut trial),
            BackupItem::Entity(name, record) => try_entity(self, name, &record, &mut trial),
            BackupItem::Workflow(name, record) => trial.attempt(name.entity(), "workflows", &mut || {
                replay(self, &name, WorkflowHistory::read(&record).ok_or("a later release wrote a workflow")?)
            }),
            BackupItem::Message(it) | BackupItem::Reminder(it) => try_message(self, it, &mut trial),
            BackupItem::Event(..) | BackupItem::Count(..) | BackupItem::Intent | BackupItem::Other(_) => {}
        })?;
        Ok(trial)
    }
}

fn try_row(kinds: &Kinds, row: BackupRow<'_>, conversion: &mut TrialConversion, trial: &mut BackupTrial) {
    let BackupRow { entity, collection, key, value } = row;
    let Some(kind) = DeclaredKind::find(&kinds.settings, kind_of(entity)) else {
        return trial.attempt(entity, "rows", &mut || Err(UNKNOWN_KIND.to_owned()));
    };
    let may_be_undeclared = kind.has_removed(collection) || !kind.lacks_collection(collection);
    if may_be_undeclared && kind.definitions_of(collection).next().is_none() {
        trial.count_of(entity, "rows").skipped += 1;
        return;
    }
    trial.attempt(entity, "rows", &mut || {
        // Several constants may share a name, each for some of the rows.
        let reads = kind.definitions_of(collection).map(|it| (it.read)(key, value, kind.removed_names()));
        let read = reads.reduce(Result::or).unwrap_or_else(|| Err("this program lacks it".to_owned()));
        read.map_err(|reason| format!("the collection {collection:?}: {reason}"))?;
        conversion.convert(kinds, row)
    });
}

fn try_entity(kinds: &Kinds, name: &str, record: &EntityRecord, trial: &mut BackupTrial) {
    let has_keys = !kinds.indexes(kind_of(name)).is_empty()
        || UniqueDefinition::declared(&kinds.settings, name).next().is_some();
    let mut keys = None;
    trial.attempt(name, "entities", &mut || {
        let entity = kinds.find(kind_of(name)).ok_or(UNKNOWN_KIND)?.wake(Some(record))?;
        keys = has_keys.then(|| compute_keys(kinds, name, entity.as_any()));
        Ok(())
    });
    if let Some(keys) = keys {
        trial.attempt(name, "keys", &mut || keys.clone());
    }
}

fn compute_keys(kinds: &Kinds, name: &str, state: &dyn Any) -> Result<(), String> {
    for index in kinds.indexes(kind_of(name)) {
        index.keys_of(state).map_err(|(_, reason)| reason)?;
    }
    for unique in UniqueDefinition::declared(&kinds.settings, name) {
        unique.value_of(state).map_err(|_| format!("its unique value {} panicked", unique.name))?;
    }
    Ok(())
}

fn try_message(kinds: &Kinds, OutboxMessage { to, message, body }: &OutboxMessage, trial: &mut BackupTrial) {
    // Another pool may have the kind.
    let Some(kind) = kinds.find(kind_of(to)) else { return };
    let (number, body) = match *message {
        ENTITY_EXPIRY => return,
        EXPIRY | HISTORY_EXPIRY | CHANGE_CLAIM | TRANSACT_STEP | PREPARE | PREPARE_LAST | DECIDE => return,
        REQUEST => return try_start(kinds, to, body, trial),
        STEP_ASK => {
            let Ok(ask) = decode::<StepAsk>(body, usize::MAX) else { return };
            if ask.message == WITHDRAWN {
                return;
            }
            (ask.message, ask.body)
        }
        number => (number, body.clone()),
    };
    let id = kind.messages().iter().copied().find(|id| number_of(id) == number);
    let removed =
        DeclaredKind::find(&kinds.settings, kind_of(to)).map_or(&[][..], DeclaredKind::removed_names);
    trial.attempt(to, "messages", &mut || {
        let (id, rewriter) =
            id.zip(kind.rewriter(number)).ok_or("this program lacks the method of a send or reminder")?;
        let failed = |reason: &str| format!("a send or reminder of {id}: {reason}");
        rewriter.rewrite(&body).ok_or_else(|| failed("its parameters cannot be read"))?;
        check_names(&body, removed, rewriter).map_err(|reason| failed(&reason))
    });
}

/// Of the requests to a workflow, only a start has a type that the program declares.
fn try_start(kinds: &Kinds, to: &str, request: &[u8], trial: &mut BackupTrial) {
    let Ok(WorkflowRequest { id, operation, .. }) = decode(request, usize::MAX) else { return };
    let (WorkflowOperation::Start { workflow, input }
    | WorkflowOperation::StartChild { workflow, input, .. }) = operation
    else {
        return;
    };
    let mut history = WorkflowHistory { workflow, input, ..WorkflowHistory::default() };
    history.run.is_observed = true;
    history.run.has_verified_caller = kinds.workflows(kind_of(to)).takes_caller(&history.workflow);
    history.adopt_rules(RunRules::Pausing);
    trial.attempt(to, "messages", &mut || replay(kinds, &WorkflowName::new(to, &id), history.clone()));
}

fn replay(kinds: &Kinds, name: &WorkflowName, history: WorkflowHistory) -> Result<(), String> {
    dry_run(kinds, name.clone(), history).map_err(|reason| format!("the workflow {:?}: {reason}", name.id()))
}
