//! The tokens that a node's section `[login]` accepts, at the gateway and at the program's port.

use std::sync::{Arc, OnceLock};

use futures_util::future::{BoxFuture, ready};
use hyper::StatusCode;
use hyper::header::REFERER;
use hyper::http::request::Parts;
use serde_json::{Value, json};
use synod::Node;
use synod::node::{Problem, Service};
use synod_http::internal::{TokenFile, token_hash};

use crate::login::jwt::JwtIssuer;
use crate::login::key_sets::KeySets;
use crate::login::trial::{TRIAL_COOKIE, TrialIssuer};
use crate::message::error::ProxyError;
use crate::message::loopback::is_local;

pub(crate) struct NodeLogin {
    pub(super) issuer: Option<Arc<JwtIssuer>>,
    pub(super) tokens: Option<TokenFile>,
    /// The hash of the secret, if the trial is allowed.
    trial_secret: Option<String>,
    trial: OnceLock<TrialIssuer>,
    /// Dropping it ends the fetches.
    _key_sets: KeySets,
}

impl NodeLogin {
    pub(crate) fn new(
        issuer: Option<Arc<JwtIssuer>>,
        tokens: Option<TokenFile>,
        mut key_sets: KeySets,
    ) -> Self {
        key_sets.follow_only(issuer.as_slice());
        Self { issuer, tokens, trial_secret: None, trial: OnceLock::new(), _key_sets: key_sets }
    }

    /// The cookie that may carry a token at this node.
    pub(crate) fn cookie_name(node: &Node) -> Option<String> {
        let login = Self::of(node).ok()?;
        match &login.issuer {
            Some(issuer) => issuer.cookie.as_ref().map(|cookie| cookie.name.clone()),
            None => login.tokens.is_none().then(|| TRIAL_COOKIE.to_owned()),
        }
    }

    /// It needs a secret, because a proxy on the same machine can make any request look local.
    pub(crate) fn with_trial(self, secret: &str) -> Self {
        Self { trial_secret: Some(token_hash(secret)), ..self }
    }

    /// Looks for `trial=SECRET` in the request's query, and in that of the page that sends it. So a page needs no code for it.
    pub(super) fn check_trial_secret(&self, head: &Parts) -> Result<(), ProxyError> {
        let of_page = head.headers.get(REFERER).and_then(|it| Some(it.to_str().ok()?.split_once('?')?.1));
        let has_secret = |query: &str| {
            form_urlencoded::parse(query.as_bytes())
                .find(|(name, _)| name == "trial")
                .is_some_and(|(_, secret)| Some(token_hash(&secret)) == self.trial_secret)
        };
        if head.uri.query().is_some_and(has_secret) || of_page.is_some_and(has_secret) {
            return Ok(());
        }
        let message = "the trial sign-in needs its secret: add ?trial=SECRET to the address, as the program printed at its start";
        Err(ProxyError::new(StatusCode::FORBIDDEN, "no_trial_secret", message))
    }

    pub(crate) const fn is_configured(&self) -> bool {
        self.issuer.is_some() || self.tokens.is_some() || self.trial_secret.is_some()
    }

    pub(super) fn of(node: &Node) -> Result<Arc<Self>, ProxyError> {
        let message = "this node has no login: add App::feature::<Login>()";
        node.service().ok_or_else(|| ProxyError::new(StatusCode::SERVICE_UNAVAILABLE, "no_login", message))
    }

    /// The issuer of the trial sign-in, if this request may get or use one of its tokens.
    pub(super) async fn trial(&self, node: &Node, head: &Parts) -> Result<&TrialIssuer, ProxyError> {
        if self.issuer.is_some() || self.tokens.is_some() {
            let message = "the trial sign-in is off, because this node has a real login";
            return Err(ProxyError::new(StatusCode::NOT_FOUND, "no_trial", message));
        }
        if self.trial_secret.is_none() {
            let message = "this node has no login: set login.issuer";
            return Err(ProxyError::new(StatusCode::SERVICE_UNAVAILABLE, "no_login", message));
        }
        // The node's own address also stops a proxy that hides itself, in any cluster of several machines.
        if !is_local(head) || !node.address().ip().is_loopback() {
            let message = "the trial sign-in works only on loopback, and through no proxy: set login.issuer";
            return Err(ProxyError::new(StatusCode::FORBIDDEN, "not_loopback", message));
        }
        if let Some(trial) = self.trial.get() {
            return Ok(trial);
        }
        let opened = Box::pin(TrialIssuer::open(node)).await.map_err(|error| {
            let message = format_args!("cannot read the key of the trial sign-in: {error}");
            ProxyError::new(StatusCode::SERVICE_UNAVAILABLE, "no_keys", message)
        })?;
        Ok(self.trial.get_or_init(|| opened))
    }
}

impl Service for NodeLogin {
    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        Box::pin(ready(
            self.issuer.iter().filter_map(|it| Some(Problem::new("login", it.problem()?))).collect(),
        ))
    }

    fn status(&self) -> BoxFuture<'_, Option<(&'static str, Value)>> {
        let issuer = self.issuer.as_ref().or(self.trial.get().map(|trial| &trial.verifier));
        Box::pin(ready(issuer.map(|it| ("login", json!({ "issuer": it.issuer })))))
    }
}
