//! The cryptography of every TLS connection that synod makes or accepts.

use rustls::crypto::CryptoProvider;

/// The algorithms of `ring`. They have no post-quantum key exchange, for which rustls deprecates them.
#[doc(hidden)]
#[allow(deprecated, reason = "only rustls 0.23.48 and later deprecate it")]
pub fn crypto_provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}
