//! Writes registrations, and remembers those that are bound to this process.

use synod::error::Outcome;
use synod::services::rows::RowsError;

use crate::registry::error::RegistryError;
use crate::registry::instance::{Instance, MemberProcess};
use crate::registry::local::LocalRegistry;
use crate::registry::mirror::Mirror;
use crate::registry::row::InstanceRow;
use crate::registry::validation::INSTANCES_MAX;

/// Who chose the id of an instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IdSource {
    /// The client, so an instance with that id is its own.
    Client,
    /// Nobody: the id is the service's name, which other clients of the service may use too.
    ServiceName,
}

/// Registers a valid instance.
pub(super) async fn register(
    local: &LocalRegistry,
    instance: &Instance,
    id: IdSource,
) -> Result<(), RegistryError> {
    let bound = instance.binding.is_some().then_some(instance);
    // Before the write, because the caller may drop the future.
    let before = set_owned(local, &instance.id, bound.cloned());
    let mut is_first = true;
    loop {
        let process = MemberProcess::of(&local.system);
        let change = |row: Option<InstanceRow>| {
            if id == IdSource::ServiceName {
                check_same_client(row.as_ref(), instance)?;
            }
            replace(local, row, instance, &process).map(Some)
        };
        let written = local.update(&instance.id, |row, _| change(row)).await;
        if is_first && has_no_effect(&written) {
            set_owned(local, &instance.id, before);
            return written;
        }
        // The process may have joined again meanwhile, and `renew` may have missed this instance.
        set_owned(local, &instance.id, bound.cloned());
        if bound.is_none() || written.is_err() || process.incarnation == local.system.incarnation() {
            return written;
        }
        is_first = false;
    }
}

/// Deletes an instance, if it is of the service `only`. Without that, it also deletes an unreadable row.
pub(super) async fn deregister(
    local: &LocalRegistry,
    id: &str,
    only: Option<&str>,
) -> Result<bool, RegistryError> {
    let is_meant = |instance: &Instance| only.is_none_or(|only| only == instance.service);
    // Before the write, so that `renew` does not bring it back.
    let is_owned = local.owned.lock().get(id).is_some_and(is_meant);
    let before = is_owned.then(|| set_owned(local, id, None)).flatten();
    let deleted = match local.delete_if(id, |row| is_meant(&row.instance)).await {
        Err(RegistryError::Rows(RowsError::Decode { key, .. })) if only.is_none() => {
            local.delete_unreadable(&key).await.map(|()| true).map_err(Into::into)
        }
        deleted => deleted,
    };
    if before.is_some() && has_no_effect(&deleted) {
        set_owned(local, id, before);
    }
    deleted
}

/// Binds this process's instances to its present incarnation. It gives up those whose ids were registered elsewhere meanwhile.
pub(super) async fn renew(local: &LocalRegistry, process: &MemberProcess) -> Result<(), RegistryError> {
    let ids: Vec<String> = local.owned.lock().keys().cloned().collect();
    for id in ids {
        let renewed = local.update(&id, |row, _| {
            let Some(instance) = local.owned.lock().get(&id).cloned() else { return Ok(row) };
            match row.as_ref().map(|row| row.process.as_ref()) {
                Some(Some(bound)) if bound == process => Ok(row),
                Some(bound) if bound.is_none_or(|bound| bound.node != process.node) => {
                    Err(RegistryError::Conflict("its id was registered elsewhere".to_owned()))
                }
                Some(_) | None => replace(local, row, &instance, process).map(Some),
            }
        });
        match renewed.await {
            Err(error @ (RegistryError::Conflict(_) | RegistryError::Full(_))) => {
                tracing::warn!(instance = ?id, %error, "cannot register an instance of this process again");
                local.owned.lock().remove(&id);
            }
            other => other?,
        }
    }
    Ok(())
}

/// Returns the earlier entry.
fn set_owned(local: &LocalRegistry, id: &str, instance: Option<Instance>) -> Option<Instance> {
    let mut owned = local.owned.lock();
    match instance {
        Some(instance) => owned.insert(id.to_owned(), instance),
        None => owned.remove(id),
    }
}

fn has_no_effect<T>(result: &Result<T, RegistryError>) -> bool {
    result.as_ref().is_err_and(|error| error.outcome() == Outcome::NotExecuted)
}

/// A client that has restarted at a new address replaces its old instance once a check of that instance has failed.
fn check_same_client(before: Option<&InstanceRow>, instance: &Instance) -> Result<(), RegistryError> {
    let Some(before) = before.filter(|it| it.instance.service == instance.service) else { return Ok(()) };
    let is_same = before.instance.address == instance.address && before.instance.port == instance.port;
    if is_same || before.has_failed_check() {
        return Ok(());
    }
    Err(RegistryError::Conflict(format!(
        "an instance at another address has the id {:?}, and no check of it has failed: give each instance its own ID, or deregister that one",
        instance.id
    )))
}

fn replace(
    local: &LocalRegistry,
    before: Option<InstanceRow>,
    instance: &Instance,
    process: &MemberProcess,
) -> Result<InstanceRow, RegistryError> {
    // Only members bind instances. A client of another service must not keep a program out by taking its id first.
    let is_displaced = |before: &InstanceRow| {
        instance.binding.is_some() && before.process.is_none() && before.instance.service != instance.service
    };
    let before = before.filter(|before| !is_displaced(before));
    let mirror = local.mirror.lock();
    match &before {
        // The other service is not named, because the client may have no right to read it.
        Some(before) if before.instance.service != instance.service => {
            let id = &instance.id;
            return Err(RegistryError::Conflict(format!(
                "the id {id:?} belongs to another service: choose another"
            )));
        }
        None if mirror.registered >= INSTANCES_MAX => return Err(RegistryError::Full(INSTANCES_MAX)),
        Some(_) | None => check_ids(&mirror, instance)?,
    }
    Ok(InstanceRow::registered(before, instance, process, mirror.index()))
}

fn check_ids(mirror: &Mirror, instance: &Instance) -> Result<(), RegistryError> {
    let is_taken = |id: &&String| mirror.instance_by_check(id).is_some_and(|other| other.id != instance.id);
    match instance.checks.iter().map(|check| &check.id).find(is_taken) {
        Some(id) => Err(RegistryError::Conflict(format!("another instance has a check with the id {id:?}"))),
        None => Ok(()),
    }
}
