//! Gives replicated services to backups of the whole cluster. The leader of each gives its snapshot, in the format of a single backup.

use std::io;
use std::time::Duration;

use futures_util::stream;
use synod_protocols::raft::Role;
use synod_wire::address::MachineId;

use crate::node::{BackupError, BackupPart, KV};
use crate::replicated::audience::Audience;
use crate::replicated::backup::Backup;
use crate::replicated::hosting::problems::stop_reason;
use crate::replicated::local::replica::Replica;
use crate::replicated::local::shared::ReplicaStop;
use crate::replicated::membership::names::{Names, VOTER_MACHINES};
use crate::replicated::proof::Proof;
use crate::replicated::request::{LeaderReply, LeaderRequest};
use crate::state_machine::StateMachine;

const PREFIX: &str = "service/";
/// Stands between the name of a part and the number that tells two services of that name apart.
pub(crate) const VARIANT: char = '\0';
/// The node that takes the backup has the real limit.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(3_600);
/// How a node's refusal begins if a command has stopped its replica. Between nodes, a refusal is only a text.
const STOPPED_AT_COMMAND: &str = "a command has stopped its replica";

/// Whether a node's refusal says that a command has stopped its replica. The other replicas get the same command.
pub fn is_stop_at_command(reason: &str) -> bool {
    reason.starts_with(STOPPED_AT_COMMAND)
}

/// The name of a service's part.
pub fn part_of_service(service: &str) -> String {
    format!("{PREFIX}{service}")
}

/// The service of such a part.
pub fn service_of_part(part: &str) -> Option<&str> {
    split_variant(part).0.strip_prefix(PREFIX)
}

/// The name of the declared state machine, if the part has one.
pub fn machine_of_part(part: &str) -> Option<&str> {
    service_of_part(part)?.strip_prefix(VOTER_MACHINES)
}

/// The name of a part as backups and operators have it, and the number of its service's records.
pub fn split_variant(part: &str) -> (&str, Option<MachineId>) {
    part.split_once(VARIANT).map_or((part, None), |(name, number)| (name, number.parse().ok().map(MachineId)))
}

/// The part of a service that this replica leads.
pub(crate) async fn part_of<S: StateMachine>(
    replica: Replica<S>,
    cluster: String,
    names: Names,
) -> Result<BackupPart, BackupError> {
    if let Some(stop @ (ReplicaStop::Panic(_) | ReplicaStop::UnknownCommand(_))) = replica.shared.stop()
        // A backup cannot skip the first map.
        && *names.service != *KV
    {
        return Err(stopped_at_command(&names.service, stop));
    }
    if replica.shared.standing().get().role != Role::Leader {
        // A group that sleeps has no leader.
        replica.wake();
        return Err(BackupError::Elsewhere);
    }
    let Ok(LeaderReply::Index(seen)) =
        replica.answer(Audience::Members, LeaderRequest::ReadIndex(Proof::Round)).await
    else {
        return Err(BackupError::Elsewhere);
    };
    let backup = Backup::of(&replica, seen, &cluster, &names, SNAPSHOT_TIMEOUT).await.map_err(|error| {
        BackupError::of(replica.shared.snapshot_refusal().unwrap_or_else(|| error.to_string()))
    })?;
    let data = stream::try_unfold(backup, |mut backup| async move {
        Ok(backup.next().await.map_err(io::Error::other)?.map(|piece| (piece, backup)))
    });
    Ok(BackupPart::new(part_of_service(&names.service), data))
}

fn stopped_at_command(service: &str, stop: ReplicaStop) -> BackupError {
    let (reason, part) = (stop_reason(stop), part_of_service(service));
    let skip =
        format!("Until then, back up the rest with `--skip {part}`, or with `backup.skip` in a schedule");
    BackupError::Failed(format!("{STOPPED_AT_COMMAND}: {reason}. {skip}"))
}
