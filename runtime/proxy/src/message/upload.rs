//! The progress of a request's body, so that the timeout of a route does not end an upload.

use std::cell::Cell;
use std::rc::Rc;

/// Clones are the same.
#[derive(Clone, Debug, Default)]
pub(crate) struct Upload(Rc<SharedUpload>);

#[derive(Debug, Default)]
struct SharedUpload {
    state: Cell<UploadState>,
    may_pause: Cell<bool>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum UploadState {
    /// The instance has taken nothing since the last look.
    #[default]
    Idle,
    Advanced,
    WaitsForClient,
}

impl Upload {
    pub(super) fn set(&self, state: UploadState) {
        self.0.state.set(state);
    }

    /// In a two-way stream, a client may only listen. `proxy.stream_timeout_ms` limits the silence of both sides.
    pub(crate) fn allow_pauses(&self) {
        self.0.may_pause.set(true);
    }

    pub(crate) fn limit_pauses(&self) {
        self.0.may_pause.set(false);
    }

    pub(super) fn may_pause(&self) -> bool {
        self.0.may_pause.get()
    }

    /// Whether the body has advanced since the last call, or the instance waits for more of it.
    pub(crate) fn take_progress(&self) -> bool {
        let state = self.0.state.get();
        if state == UploadState::Advanced {
            self.set(UploadState::Idle);
        }
        state != UploadState::Idle
    }
}
