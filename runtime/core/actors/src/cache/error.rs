//! The error of a load, shared by all callers that waited for it.

use std::error::Error;
use std::fmt;
use std::sync::Arc;

/// A load failed. The cache is as it was before.
#[derive(Clone, Debug)]
pub struct LoadError(Arc<dyn Error + Send + Sync>);

impl LoadError {
    pub(crate) fn new(error: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        Self(error.into().into())
    }

    /// The loader's error, if it is of this type.
    #[must_use]
    pub fn downcast_ref<E: Error + 'static>(&self) -> Option<&E> {
        self.0.downcast_ref()
    }
}

impl fmt::Display for LoadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "cannot load the value: {}", self.0)
    }
}

impl Error for LoadError {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        self.0.source()
    }
}
