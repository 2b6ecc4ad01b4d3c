//! The login as a feature of a node: its section `[login]` and its start.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use synod::Node;
use synod_app::Feature;
use synod_http::internal::TokenFile;

use crate::auth::node_login::NodeLogin;
use crate::document::issuer::issuer_of_section;
use crate::login::jwt::JwtIssuer;
use crate::login::key_sets::KeySets;
use crate::login::trial::random_secret;
use crate::routing::service::Routing;
use crate::settings::SettingFault;

/// Verifies the tokens of routes with `auth = "login"`, and of handlers that take [`SignedIn`](crate::SignedIn).
///
/// Add it with `App::feature::<Login>()`. The section `[login]` names the issuer. A cluster for development has a trial sign-in.
#[non_exhaustive]
pub struct Login;

/// `tokens`, `trial`, `trial_secret`, and the keys of a table `[jwt.NAME]`, as which they are checked.
#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct LoginSettings {
    #[serde(skip_serializing)]
    tokens: Option<PathBuf>,
    #[serde(default, skip_serializing)]
    trial: bool,
    #[serde(skip_serializing)]
    trial_secret: Option<String>,
    issuer: Option<String>,
    audience: Option<toml::Value>,
    jwks: Option<String>,
    jwks_url: Option<String>,
    jwks_authority: Option<String>,
    jwks_refresh: Option<String>,
    jwks_allow_http: Option<bool>,
    public_key: Option<String>,
    secret: Option<String>,
    leeway: Option<String>,
    cookie: Option<String>,
    cookie_origins: Option<Vec<String>>,
    #[serde(skip)]
    checked: Option<Arc<JwtIssuer>>,
}

impl Feature for Login {
    const NAME: &'static str = "login";
    const SET_IN_DEVELOPMENT: &'static [&'static str] = &["login.trial=true"];
    type Settings = LoginSettings;

    fn prepare(settings: &mut LoginSettings, folder: Option<&Path>) -> Result<(), SettingFault> {
        if let Some((tokens, folder)) = settings.tokens.as_mut().zip(folder) {
            *tokens = folder.join(&tokens);
        }
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
        if settings.trial_secret.as_ref().is_some_and(|it| it.len() < 16 || !it.bytes().all(is_plain)) {
            return Err(("login.trial_secret", "needs at least 16 letters, digits, - and _".to_owned()));
        }
        // A variable or `--set` gives digits as a number.
        if let Some(toml::Value::Integer(number)) = settings.audience {
            settings.audience = Some(number.to_string().into());
        }
        let text = toml::to_string(settings).map_err(|error| (Self::NAME, error.to_string()))?;
        if !text.is_empty() {
            settings.checked =
                Some(Arc::new(issuer_of_section(&text).map_err(|reason| (Self::NAME, reason))?));
        }
        Ok(())
    }

    async fn start(node: Node, settings: LoginSettings) -> Result<(), Box<dyn Error>> {
        let tokens = settings.tokens.map(|path| TokenFile::start(path, &node)).transpose()?;
        let key_sets = KeySets::new(node.cluster()?, node.env().clone());
        let mut login = NodeLogin::new(settings.checked, tokens, key_sets);
        if settings.trial {
            let secret = settings.trial_secret.map_or_else(random_secret, Ok)?;
            if !login.is_configured() {
                tracing::warn!("the trial sign-in is on: add ?trial={secret} to the address of your page");
            }
            login = login.with_trial(&secret);
        }
        node.add_service(Arc::new(login));
        Routing::find_login(&node);
        Ok(())
    }
}
