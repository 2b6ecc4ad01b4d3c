//! The issuer of the trial sign-in. Its key is random, and is a row of the first map, so its tokens are valid at all nodes.

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::hmac;
use ring::rand::{SystemRandom, generate};
use serde_json::json;
use synod::Node;

use crate::login::cookie::TokenCookie;
use crate::login::jwt::{IssuerKeys, JwtIssuer};
use crate::login::jwt_keys::JwtKey;

pub(crate) const TRIAL_ISSUER: &str = "synod:trial";
pub(crate) const TRIAL_COOKIE: &str = "synod-trial";
const LIFETIME: Duration = Duration::from_secs(24 * 3_600);

pub(crate) struct TrialIssuer {
    pub(crate) verifier: Arc<JwtIssuer>,
    key: hmac::Key,
}

impl TrialIssuer {
    /// Reads the cluster's key, or makes it. That needs a majority.
    pub(crate) async fn open(node: &Node) -> Result<Self, Box<dyn std::error::Error>> {
        let (new, rows) = (random_secret()?, node.rows::<String>("synod-login")?);
        let secret = rows.update("trial-key", |old| old.or_else(|| Some(new.clone()))).await?.unwrap_or(new);
        let keys = IssuerKeys::Written(vec![JwtKey::of_secret(&secret)?]);
        let cookie = TokenCookie { name: TRIAL_COOKIE.to_owned(), origins: Vec::new() };
        let verifier = Arc::new(JwtIssuer::new("trial", TRIAL_ISSUER, &[], None, keys, Some(cookie)));
        Ok(Self { verifier, key: hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes()) })
    }

    pub(crate) fn token_for(&self, name: &str) -> String {
        let expiry = UNIX_EPOCH.elapsed().unwrap_or_default() + LIFETIME;
        let claims = json!({ "iss": TRIAL_ISSUER, "sub": name, "exp": expiry.as_secs() });
        let signed =
            [json!({ "alg": "HS256" }), claims].map(|it| URL_SAFE_NO_PAD.encode(it.to_string())).join(".");
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(hmac::sign(&self.key, signed.as_bytes())))
    }
}

pub(crate) fn random_secret() -> Result<String, &'static str> {
    let random =
        generate::<[u8; 32]>(&SystemRandom::new()).map_err(|_| "the system has no random numbers")?;
    Ok(URL_SAFE_NO_PAD.encode(random.expose()))
}
