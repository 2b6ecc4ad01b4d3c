//! Verifies JSON Web Tokens (RFC 7519). The key decides which algorithms are valid, never the token (RFC 8725 §3.1).

use std::fmt;
use std::future::pending;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{Algorithm, Header, Validation, decode, decode_header};
use parking_lot::Mutex;

use crate::login::claims::Claims;
use crate::login::cookie::TokenCookie;
use crate::login::fetched_keys::{FetchedKeys, KeySource};
use crate::login::jwt_keys::{JwtKey, KEYS_MAX, KeyHash};
use crate::login::ring_provider;

const DEFAULT_LEEWAY: Duration = Duration::from_secs(30);
/// Words in the `typ` of a JWT that is no login.
const OTHER_PURPOSES: &str =
    "logout secevent dpop refresh rt reset introspection req statement statuslist kb sd vc vp";
const BAD_SIGNATURE: &str = "no key of the issuer has signed it";

/// One table `[jwt.NAME]`.
pub(crate) struct JwtIssuer {
    /// `jwt.NAME`, or `login`.
    pub(crate) label: String,
    /// The value of `iss`.
    pub(crate) issuer: String,
    pub(crate) cookie: Option<TokenCookie>,
    pub(super) keys: IssuerKeys,
    validation: Validation,
}

pub(crate) enum IssuerKeys {
    Written(Vec<JwtKey>),
    /// `keys` is set once a node follows the source.
    Fetched {
        source: KeySource,
        interval: Duration,
        keys: Mutex<Option<Arc<FetchedKeys>>>,
    },
}

/// Why a token was not accepted.
pub(crate) enum JwtRefusal {
    Invalid(&'static str),
    /// The token may be valid, but this node has never had the issuer's keys.
    NoKeys,
}

impl JwtIssuer {
    pub(crate) fn new(
        name: &str,
        issuer: &str,
        audiences: &[String],
        leeway: Option<Duration>,
        keys: IssuerKeys,
        cookie: Option<TokenCookie>,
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
        Self { label: format!("jwt.{name}"), issuer: issuer.to_owned(), cookie, keys, validation }
    }

    /// The claims of a valid token, and the key that has signed it. It waits only if the token's key has to be fetched.
    pub(crate) async fn verify(&self, token: &str) -> Result<(Claims, KeyHash), JwtRefusal> {
        let header = decode_header(token).map_err(|_| JwtRefusal::Invalid("it is no signed JWT"))?;
        // RFC 7515 §4.1.11.
        if header.crit.is_some() {
            return Err(JwtRefusal::Invalid("it has critical extensions"));
        }
        if header.typ.as_deref().is_some_and(has_other_purpose) {
            return Err(JwtRefusal::Invalid("its typ is not that of an access or ID token"));
        }
        let verified = match &self.keys {
            IssuerKeys::Written(keys) => self.verify_with(keys, &header, token),
            // A key set has no secrets.
            IssuerKeys::Fetched { .. } if header.alg == Algorithm::HS256 => Err(BAD_SIGNATURE),
            IssuerKeys::Fetched { keys, .. } => {
                let fetched = keys.lock().clone().ok_or(JwtRefusal::NoKeys)?;
                match self.verify_with(&fetched.present().await.ok_or(JwtRefusal::NoKeys)?, &header, token) {
                    // Not only for an unknown id: some issuers give a new key the old one, or none.
                    Err(BAD_SIGNATURE) => {
                        self.verify_with(&fetched.renewed().await.unwrap_or_default(), &header, token)
                    }
                    verified => verified,
                }
            }
        };
        verified.map_err(JwtRefusal::Invalid)
    }

    /// The time until [`JwtIssuer::verify`] refuses the token. That compares whole seconds, and accepts the last one.
    pub(crate) fn time_left(&self, claims: &Claims) -> Duration {
        let end = claims.expiry().round() + self.validation.leeway as f64 + 1.0;
        let end = Duration::try_from_secs_f64(end.max(0.0)).unwrap_or(Duration::MAX);
        end.saturating_sub(UNIX_EPOCH.elapsed().unwrap_or_default())
    }

    /// Completes when a fetch shows that the issuer has withdrawn this key.
    pub(crate) async fn withdrawn(&self, key: KeyHash) {
        match self.fetched() {
            Some(keys) => keys.withdrawn(key).await,
            None => pending().await,
        }
    }

    /// Why its keys may be outdated.
    pub(crate) fn problem(&self) -> Option<String> {
        Some(format!(
            "cannot fetch keys from the jwks_url of [{}], {}",
            self.label,
            self.fetched()?.problem()?
        ))
    }

    fn fetched(&self) -> Option<Arc<FetchedKeys>> {
        let IssuerKeys::Fetched { keys, .. } = &self.keys else { return None };
        keys.lock().clone()
    }

    fn verify_with(
        &self,
        keys: &[JwtKey],
        header: &Header,
        token: &str,
    ) -> Result<(Claims, KeyHash), &'static str> {
        ring_provider::install();
        let mut validation = self.validation.clone();
        for key in keys.iter().filter(|key| is_named(key, header)).take(KEYS_MAX) {
            validation.algorithms.clone_from(&key.algorithms);
            let error = match decode(token, &key.key, &validation) {
                Ok(data) => return Ok((data.claims, key.hash)),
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

/// An issuer signs other tokens with the same keys, such as `logout+jwt` (RFC 8725 §3.11). Its logins may have any `typ` of its own.
fn has_other_purpose(typ: &str) -> bool {
    let typ = typ.to_ascii_lowercase();
    typ.split(['/', '+', '-', '_', '.']).any(|word| OTHER_PURPOSES.split(' ').any(|it| it == word))
}

fn is_named(key: &JwtKey, header: &Header) -> bool {
    key.id.is_none() || header.kid.is_none() || key.id == header.kid
}

impl fmt::Debug for JwtIssuer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("JwtIssuer").field(&self.label).finish()
    }
}
