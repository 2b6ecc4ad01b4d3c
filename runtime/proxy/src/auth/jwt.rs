//! Verifies JSON Web Tokens (RFC 7519). The key decides which algorithms are valid, never the token (RFC 8725 §3.1).

use std::fmt;
use std::time::Duration;

use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{Validation, decode, decode_header};
use serde_json::{Map, Value};

use crate::auth::jwt_keys::JwtKey;
use crate::auth::ring_provider;

const DEFAULT_LEEWAY: Duration = Duration::from_secs(30);
const BAD_SIGNATURE: &str = "no key of the issuer has signed it";

/// One table `[jwt.NAME]`.
pub(crate) struct JwtIssuer {
    /// `jwt.NAME`.
    pub(super) label: String,
    keys: Vec<(JwtKey, Validation)>,
}

impl JwtIssuer {
    pub(crate) fn new(
        name: &str,
        issuer: &str,
        audiences: &[String],
        leeway: Option<Duration>,
        keys: Vec<JwtKey>,
    ) -> Self {
        let mut validation = Validation::default();
        validation.set_required_spec_claims(&["exp", "iss"]);
        validation.set_issuer(&[issuer]);
        // Without audiences, a token that has `aud` is refused (RFC 7519 §4.1.3).
        if !audiences.is_empty() {
            validation.required_spec_claims.insert("aud".to_owned());
            validation.set_audience(audiences);
        }
        validation.validate_nbf = true;
        validation.leeway = leeway.unwrap_or(DEFAULT_LEEWAY).as_secs();
        let with_validation = |key: JwtKey| {
            validation.algorithms.clone_from(&key.algorithms);
            (key, validation.clone())
        };
        Self { label: format!("jwt.{name}"), keys: keys.into_iter().map(with_validation).collect() }
    }

    /// The claims of a valid token, or why it is not valid.
    pub(super) fn verify(&self, token: &str) -> Result<Map<String, Value>, &'static str> {
        ring_provider::install();
        let header = decode_header(token).map_err(|_| "it is no signed JWT")?;
        // RFC 7515 §4.1.11.
        if header.crit.is_some() {
            return Err("it has critical extensions");
        }
        let is_named = |key: &JwtKey| key.id.is_none() || header.kid.is_none() || key.id == header.kid;
        for (key, validation) in self.keys.iter().filter(|(key, _)| is_named(key)) {
            let error = match decode(token, &key.key, validation) {
                Ok(data) => return Ok(data.claims),
                Err(error) => error,
            };
            return Err(match error.kind() {
                ErrorKind::InvalidAlgorithm | ErrorKind::InvalidSignature => continue,
                ErrorKind::ExpiredSignature => "it has expired",
                ErrorKind::ImmatureSignature => "it is not valid yet",
                ErrorKind::InvalidIssuer => "it has another issuer",
                ErrorKind::InvalidAudience => "it is for another audience",
                ErrorKind::MissingRequiredClaim(_) => "it lacks one of exp, iss and aud",
                _ => "it is malformed",
            });
        }
        Err(BAD_SIGNATURE)
    }
}

impl fmt::Debug for JwtIssuer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("JwtIssuer").field(&self.label).finish()
    }
}
