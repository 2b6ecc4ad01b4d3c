//! The idle interpreters of a listener. Making one takes longer than most scripts.

#[cfg(feature = "scripts")]
use std::sync::Arc;
#[cfg(feature = "scripts")]
use std::time::Instant;

#[cfg(feature = "scripts")]
use parking_lot::Mutex;

/// A pool with one interpreter for each thread that has run a script. Clones are the same.
#[derive(Clone, Debug, Default)]
pub(crate) struct Interpreters {
    #[cfg(feature = "scripts")]
    pub(crate) idle: Arc<Mutex<Vec<Interpreter>>>,
}

/// A Luau state, in which a script can change nothing.
#[cfg(feature = "scripts")]
#[derive(Debug)]
pub(crate) struct Interpreter {
    pub(crate) lua: mlua::Lua,
    /// Runs a script.
    pub(crate) run: mlua::Function,
    /// When the present run is ended.
    pub(crate) deadline: Arc<Mutex<Instant>>,
}
