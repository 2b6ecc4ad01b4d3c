//! Reads the certificates that a configuration names.

use easy_ext::ext;
use synod_cluster::node::TlsConfig;
use synod_transport::Identity;

use crate::start::StartError;
use crate::start::identity::read_identity;

/// Reads the files of a [`TlsConfig`]. The prelude imports it.
#[ext(TlsFiles)]
impl TlsConfig {
    /// Reads certificate, key, trusted authorities and the list of revoked certificates.
    ///
    /// # Errors
    /// [`StartError::Identity`] names the file and what is wrong with it, [`StartError::Unacceptable`] why no peer would take it.
    pub fn read(&self) -> Result<Identity, StartError> {
        read_identity(self)
    }
}
