//! Checks one table `[jwt.NAME]`.

use std::net::IpAddr;
use std::time::Duration;

use parking_lot::Mutex;
use synod_discovery::internal::http::parse_url;
use synod_discovery::internal::tls::client_config;
use toml::Spanned;

use crate::document::cors::origin;
use crate::document::error::{Checked, Mistake, absent, read};
use crate::document::sticky::cookie_name;
use crate::document::syntax::{JwtSyntax, Text};
use crate::login::cookie::TokenCookie;
use crate::login::fetched_keys::KeySource;
use crate::login::jwt::{IssuerKeys, JwtIssuer};
use crate::login::jwt_keys::JwtKey;

const DEFAULT_REFRESH: Duration = Duration::from_secs(300);
const REFRESH_MIN: Duration = Duration::from_millis(100);

pub(super) fn issuer(name: &str, written: &Spanned<JwtSyntax>) -> Checked<JwtIssuer> {
    let syntax = written.get_ref();
    let keys = match (&syntax.jwks_url, &syntax.jwks, &syntax.public_key, &syntax.secret) {
        (Some(url), None, None, None) => fetched(syntax, url)?,
        (None, Some(jwks), None, None) => IssuerKeys::Written(read(jwks, |text| JwtKey::of_set(text))?),
        (None, None, Some(pem), None) => IssuerKeys::Written(vec![read(pem, |text| JwtKey::of_pem(text))?]),
        (None, None, None, Some(secret)) => {
            IssuerKeys::Written(vec![read(secret, |text| JwtKey::of_secret(text))?])
        }
        _ => return Err(Mistake::at(written, "give exactly one of jwks_url, jwks, public_key and secret")),
    };
    if syntax.jwks_url.is_none() {
        let reason = "this key needs jwks_url";
        absent(syntax.jwks_authority.as_ref(), reason)?;
        absent(syntax.jwks_refresh.as_ref(), reason)?;
        absent(syntax.jwks_allow_http.as_ref(), reason)?;
    }
    let audiences = syntax.audience.as_ref().map(|it| read(it, audiences)).transpose()?.unwrap_or_default();
    Ok(JwtIssuer::new(name, &syntax.issuer, &audiences, syntax.leeway.map(|it| it.0), keys, cookie(syntax)?))
}

/// The issuer of a node's section `[login]`, from the text of its keys.
pub(crate) fn issuer_of_section(text: &str) -> Result<JwtIssuer, String> {
    let at = |offset: usize, reason: &str| {
        let line = text.get(..offset).and_then(|before| before.lines().next_back());
        line.and_then(|it| it.split_once(" = "))
            .map_or_else(|| reason.to_owned(), |(key, _)| format!("{key}: {reason}"))
    };
    let syntax =
        toml::from_str(text).map_err(|error| at(error.span().unwrap_or_default().start, error.message()))?;
    let mut checked = issuer("", &Spanned::new(0..0, syntax)).map_err(|it| at(it.offset, &it.reason))?;
    checked.label = "login".to_owned();
    Ok(checked)
}

fn fetched(syntax: &JwtSyntax, url: &Text) -> Checked<IssuerKeys> {
    let (_, uri) = read(url, |url| parse_url(url))?;
    if uri.scheme_str() != Some("https") {
        absent(syntax.jwks_authority.as_ref(), "jwks_authority needs an https:// URL")?;
        let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
        let is_local = host == "localhost" || host.parse::<IpAddr>().is_ok_and(|it| it.is_loopback());
        if !is_local && !syntax.jwks_allow_http.as_ref().is_some_and(|it| *it.get_ref()) {
            let reason =
                "keys without TLS can be replaced on their way: use https, or set jwks_allow_http = true";
            return Err(Mistake::at(url, reason));
        }
    }
    let checked = |pem: &Text| read(pem, |pem| client_config(Some(pem)).map(|_| pem.clone()));
    let authority = syntax.jwks_authority.as_ref().map(checked).transpose()?;
    let refresh = syntax.jwks_refresh.as_ref();
    absent(refresh.filter(|it| it.get_ref().0 < REFRESH_MIN), "the minimum is \"100ms\"")?;
    Ok(IssuerKeys::Fetched {
        source: KeySource { url: url.get_ref().clone(), authority },
        interval: refresh.map_or(DEFAULT_REFRESH, |it| it.get_ref().0),
        keys: Mutex::default(),
    })
}

fn cookie(syntax: &JwtSyntax) -> Checked<Option<TokenCookie>> {
    let Some(name) = &syntax.cookie else {
        return absent(syntax.cookie_origins.as_ref(), "cookie_origins needs cookie").map(|()| None);
    };
    let origins = syntax.cookie_origins.iter().flat_map(Spanned::get_ref);
    let origins = origins.map(|text| read(text, |text| origin(text))).collect::<Checked<_>>()?;
    Ok(Some(TokenCookie { name: cookie_name(name)?, origins }))
}

fn audiences(written: &toml::Value) -> Result<Vec<String>, String> {
    let items = written.as_array().map_or(std::slice::from_ref(written), Vec::as_slice);
    let texts: Option<Vec<_>> = items.iter().map(|item| item.as_str().map(str::to_owned)).collect();
    let rule = "audience is a text or a list of texts: leave it out for tokens without aud";
    texts.filter(|texts| !texts.is_empty()).ok_or_else(|| rule.to_owned())
}
