//! The checks that a program has to pass before its replica answers, and the [`Suspension`] of a replica that has not passed them.
//!
//! A suspended replica votes and stores entries. It writes no snapshot, so a roll-back computes the state from the same log.

use std::sync::{Arc, OnceLock};

use crate::replicated::error::{ReplicaCause, ReplicaError};

/// Whether the program may use a state machine, or why not. Unset until the first map has answered.
pub(crate) type AdmissionResult = Arc<OnceLock<Result<(), String>>>;

/// Those of one replica. The node's own services have none.
#[derive(Default)]
pub struct ProgramChecks {
    /// Set if the replica starts before the program's schema is compared.
    pub(crate) admission: Option<AdmissionResult>,
    /// The number of changes of `update` that programs have acknowledged. Only replicas with the same number compare their states.
    pub(crate) accepted_updates: u16,
}

/// Why a replica takes no command and answers no query.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Suspension {
    #[error("its program is not compared with the stored schemas yet, which needs the first map")]
    AwaitsAdmission,
    #[error("{0}")]
    Refused(String),
    #[error("its state is not compared with the log yet")]
    AwaitsReplay,
    #[error("its `update` gives another state than the log records: see `synod status`")]
    ReplayDiffers,
}

impl Suspension {
    pub(crate) fn of_admission(admission: &AdmissionResult) -> Option<Self> {
        match admission.get() {
            None => Some(Self::AwaitsAdmission),
            Some(Err(reason)) => Some(Self::Refused(reason.clone())),
            Some(Ok(())) => None,
        }
    }

    /// A handle repeats its request until the deadline, unless its program is refused.
    pub(crate) fn into_error(self) -> ReplicaError {
        ReplicaError::not_executed(match self {
            Self::AwaitsAdmission | Self::AwaitsReplay => ReplicaCause::NoLeader,
            Self::Refused(reason) => ReplicaCause::Forbidden(reason),
            Self::ReplayDiffers => ReplicaCause::Link(self.to_string()),
        })
    }
}
