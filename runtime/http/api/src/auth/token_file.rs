//! [`TokenFile`]: the clients of a token file, for a listener in another crate.

use std::path::PathBuf;
use std::sync::Arc;

use synod::node::Node;

use crate::auth::authenticator::{Authenticator, POLL_INTERVAL, TokensError};
use crate::auth::clients::Client;

/// A file as that of `http.tokens`, which is read again when it changes.
#[derive(Clone, Debug)]
pub struct TokenFile(Authenticator);

impl TokenFile {
    /// Reads the file, and follows it on this thread. A file that becomes invalid is a problem of the node.
    ///
    /// # Errors
    /// [`TokensError`] if it cannot be read or is wrong.
    pub fn start(path: PathBuf, node: &Node) -> Result<Self, TokensError> {
        let authenticator = Authenticator::start(path, POLL_INTERVAL)?;
        authenticator.report_to(node);
        Ok(Self(authenticator))
    }

    /// The client whose token it is.
    #[must_use]
    pub fn find(&self, token: &str) -> Option<Arc<Client>> {
        self.0.find(token)
    }

    /// Whether the name of a client passes the test.
    #[doc(hidden)]
    #[must_use]
    pub fn has_name(&self, test: &dyn Fn(&str) -> bool) -> bool {
        self.0.has_name(test)
    }
}
