//! Reads the keys of an issuer of JWTs, and gives each the algorithms that fit it.

use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey, DecodingKeyKind};
use serde::Deserialize;
use serde_json::Value;
use synod::internal::wire::address::stable_hash;

/// Maximum number of keys in a written set, and of those that are tried for one token.
pub(super) const KEYS_MAX: usize = 64;
/// RFC 7518 §3.2.
const SECRET_BYTES_MIN: usize = 32;
const RSA_BYTES_MIN: usize = 256;
const RSA_ALGORITHMS: [Algorithm; 6] = [
    Algorithm::RS256,
    Algorithm::RS384,
    Algorithm::RS512,
    Algorithm::PS256,
    Algorithm::PS384,
    Algorithm::PS512,
];
const SUPPORTED: &str = "use RSA of at least 2048 bits, P-256, P-384 or Ed25519";

pub(crate) struct JwtKey {
    pub(super) id: Option<String>,
    pub(super) key: DecodingKey,
    pub(super) algorithms: Vec<Algorithm>,
    pub(super) hash: KeyHash,
}

/// A hash of a public key. Unlike its id, it differs from that of its successor.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct KeyHash(u64);

#[derive(Deserialize)]
struct KeySet {
    keys: Vec<Value>,
}

impl JwtKey {
    /// The keys of a JSON Web Key Set that can verify a token. Others are skipped (RFC 7517 §5), unless they are private.
    pub(crate) fn of_set(text: &str) -> Result<Vec<Self>, String> {
        let set = keys_in(text)?;
        let signing = set.iter().zip(1..).filter(|(key, _)| is_for_signatures(key));
        let (mut keys, mut first_fault) = (Vec::new(), None);
        for (written, number) in signing {
            match Self::of_jwk(written).map_err(|fault| format!("key {number} of jwks {fault}")) {
                Ok(key) => keys.push(key),
                Err(fault) if !written["d"].is_null() => return Err(fault),
                Err(fault) => first_fault = first_fault.or(Some(fault)),
            }
        }
        if let Some(fault) = first_fault.filter(|_| keys.is_empty()) {
            return Err(fault);
        }
        if !(1..=KEYS_MAX).contains(&keys.len()) {
            return Err(format!("jwks needs 1 to {KEYS_MAX} keys for signatures"));
        }
        Ok(keys)
    }

    /// The same for a fetched set, which may have none. Refusing it for one bad key would keep withdrawn keys in force.
    pub(super) fn of_fetched_set(text: &str) -> Result<Vec<Self>, String> {
        let set = keys_in(text)?;
        Ok(set.iter().filter(|key| is_for_signatures(key)).filter_map(|key| Self::of_jwk(key).ok()).collect())
    }

    pub(crate) fn of_pem(text: &str) -> Result<Self, String> {
        if !text.contains("PUBLIC KEY-----") || text.contains("PRIVATE KEY") {
            return Err(
                "public_key needs a block `-----BEGIN PUBLIC KEY-----`, and no private key".to_owned()
            );
        }
        let pem = text.lines().map(str::trim).collect::<Vec<_>>().join("\n").into_bytes();
        let key = DecodingKey::from_rsa_pem(&pem)
            .or_else(|_| DecodingKey::from_ec_pem(&pem))
            .or_else(|_| DecodingKey::from_ed_pem(&pem));
        key.ok().and_then(Self::of_public).ok_or_else(|| format!("public_key is not supported: {SUPPORTED}"))
    }

    pub(crate) fn of_secret(secret: &str) -> Result<Self, String> {
        let key =
            DecodingKey::from_secret(secret.as_bytes()).ok().filter(|_| secret.len() >= SECRET_BYTES_MIN);
        let key = key.ok_or_else(|| format!("a secret has at least {SECRET_BYTES_MIN} bytes"))?;
        Ok(Self { id: None, key, algorithms: vec![Algorithm::HS256], hash: KeyHash(0) })
    }

    fn of_jwk(written: &Value) -> Result<Self, String> {
        if !written["d"].is_null() {
            return Err("is private: give only its public part".to_owned());
        }
        let jwk = Jwk::deserialize(written).ok();
        let key = jwk.and_then(|jwk| DecodingKey::from_jwk(&jwk).ok()).and_then(Self::of_public);
        let mut key = key.ok_or_else(|| format!("is not supported: {SUPPORTED}"))?;
        key.id = written["kid"].as_str().map(str::to_owned);
        if let Some(name) = written["alg"].as_str() {
            key.algorithms.retain(|algorithm| name.parse::<Algorithm>().is_ok_and(|it| it == *algorithm));
        }
        if key.algorithms.is_empty() {
            return Err("has an alg that does not fit it".to_owned());
        }
        Ok(key)
    }

    fn of_public(key: DecodingKey) -> Option<Self> {
        let (DecodingKeyKind::SecretOrDer(bytes) | DecodingKeyKind::RsaModulusExponent { n: bytes, .. }) =
            key.kind();
        let algorithms = match (key.family(), bytes.len()) {
            (AlgorithmFamily::Rsa, RSA_BYTES_MIN..) => RSA_ALGORITHMS.to_vec(),
            (AlgorithmFamily::Ec, 65) => vec![Algorithm::ES256],
            (AlgorithmFamily::Ec, 97) => vec![Algorithm::ES384],
            (AlgorithmFamily::Ed, 32) => vec![Algorithm::EdDSA],
            _ => return None,
        };
        Some(Self { id: None, hash: KeyHash(stable_hash(bytes)), key, algorithms })
    }
}

fn keys_in(text: &str) -> Result<Vec<Value>, String> {
    serde_json::from_str(text)
        .map(|set: KeySet| set.keys)
        .map_err(|error| format!("jwks is no key set: {error}"))
}

/// RFC 7517 §4.2 and §4.3. A public key may have the `key_ops` of its private one.
fn is_for_signatures(key: &Value) -> bool {
    let operations = key["key_ops"].as_array().filter(|all| !all.is_empty());
    key["use"] != "enc" && operations.is_none_or(|all| all.iter().any(|it| it == "verify" || it == "sign"))
}
