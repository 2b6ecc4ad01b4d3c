//! The identity of a process: a cluster's authority, the certificates it issues, and the process's own certificate and key.
//!
//! The peer's name is the one DNS name below `synod` in its certificate: `<node>.<cluster>.synod` for members,
//! `<client>.client.<cluster>.synod` for clients. Keys are RSA, ECDSA or Ed25519. Verification during the handshake is `quic::tls::verify`.

mod authority;
mod certificate;
mod credentials;
mod error;
mod files;
pub mod pem;
mod revoked;
mod subject;
#[cfg(test)]
mod tests;
mod trusted;

pub(crate) use authority::KeyAndSerial;
pub use authority::{AUTHORITY_FILE, AUTHORITY_KEY_FILE, Authority, Credential, Validity};
pub use certificate::Certificate;
pub use credentials::Identity;
pub use error::IdentityError;
pub use revoked::Revoked;
pub use subject::Subject;
pub(crate) use subject::cluster_dns_name;
pub(crate) use trusted::Trusted;
