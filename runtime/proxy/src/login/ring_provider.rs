//! Lets jsonwebtoken verify signatures with ring, which the node's TLS uses already. It signs nothing.

use jsonwebtoken::crypto::{CryptoProvider, JwtVerifier, KeyUtils};
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::signature::{Error, Verifier};
use jsonwebtoken::{Algorithm, DecodingKey, DecodingKeyKind};
use ring::hmac;
use ring::signature::{
    self, RsaParameters, RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm,
};

const PROVIDER: &CryptoProvider = &CryptoProvider {
    signer_factory: |_, _| Err(ErrorKind::UnsupportedAlgorithm.into()),
    verifier_factory: |algorithm, key| Ok(Box::new(RingVerifier { algorithm: *algorithm, key: key.clone() })),
    key_utils: KeyUtils::new_unimplemented(),
};

struct RingVerifier {
    algorithm: Algorithm,
    key: DecodingKey,
}

/// A process has one provider. If the program has chosen another, that one stays.
pub(super) fn install() {
    if CryptoProvider::try_get_default().is_none() {
        let _raced = PROVIDER.install_default();
    }
}

impl JwtVerifier for RingVerifier {
    fn algorithm(&self) -> Algorithm {
        self.algorithm
    }
}

impl Verifier<Vec<u8>> for RingVerifier {
    fn verify(&self, message: &[u8], signed: &Vec<u8>) -> Result<(), Error> {
        let bytes = self.key.try_get_as_bytes().unwrap_or_default();
        let public = |how: &'static dyn VerificationAlgorithm| {
            UnparsedPublicKey::new(how, bytes).verify(message, signed)
        };
        let rsa = |how: &'static RsaParameters| match self.key.kind() {
            DecodingKeyKind::SecretOrDer(_) => public(how),
            DecodingKeyKind::RsaModulusExponent { n, e } => {
                // Some issuers write the modulus with a leading zero.
                RsaPublicKeyComponents { n: n.strip_prefix(&[0]).unwrap_or(n), e }
                    .verify(how, message, signed)
            }
        };
        let verified = match self.algorithm {
            _ if self.algorithm.family() != self.key.family() => return Err(Error::new()),
            Algorithm::HS256 => hmac::verify(&hmac::Key::new(hmac::HMAC_SHA256, bytes), message, signed),
            Algorithm::RS256 => rsa(&signature::RSA_PKCS1_2048_8192_SHA256),
            Algorithm::RS384 => rsa(&signature::RSA_PKCS1_2048_8192_SHA384),
            Algorithm::RS512 => rsa(&signature::RSA_PKCS1_2048_8192_SHA512),
            Algorithm::PS256 => rsa(&signature::RSA_PSS_2048_8192_SHA256),
            Algorithm::PS384 => rsa(&signature::RSA_PSS_2048_8192_SHA384),
            Algorithm::PS512 => rsa(&signature::RSA_PSS_2048_8192_SHA512),
            Algorithm::ES256 => public(&signature::ECDSA_P256_SHA256_FIXED),
            Algorithm::ES384 => public(&signature::ECDSA_P384_SHA384_FIXED),
            Algorithm::EdDSA => public(&signature::ED25519),
            _ => return Err(Error::new()),
        };
        verified.map_err(|_| Error::new())
    }
}
