//! The keys at one `jwks_url`. They are fetched at intervals, and for a token with an unknown key (OpenID Connect Core §10.1.1).
//!
//! A failed fetch changes no key, and the last good ones are also on the node's disk.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use synod::env::Env;
use synod::internal::storage::{read_page, write_page};
use synod_discovery::internal::http::{fetch, parse_url};
use synod_discovery::internal::tls::client_config;
use synod_http::internal::token_hash;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use crate::login::jwt_keys::{JwtKey, KeyHash};

const SET_BYTES_MAX: usize = 256 << 10;
const FETCH_TIMEOUT: Duration = Duration::from_secs(5);
const DISK_TIMEOUT: Duration = Duration::from_secs(1);
/// Minimum time between two fetches, so that made-up tokens cannot flood the issuer.
const PAUSE: Duration = Duration::from_secs(2);
/// The time between failed fetches doubles up to so many pauses. After a 429 it is that long at once.
const PAUSES_MAX: u32 = 15;
const THROTTLED: &str = "the answer is HTTP 429 Too Many Requests";
/// Failed fetches in a row that are a problem although the node has keys.
const FAILURES_REPORTED: u32 = 3;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KeySource {
    pub(crate) url: String,
    /// PEM. `None` for the public authorities.
    pub(crate) authority: Option<String>,
}

pub(crate) struct FetchedKeys {
    pub(super) source: KeySource,
    state: watch::Sender<State>,
    /// When a token last had an unknown key.
    wanted: watch::Sender<Instant>,
}

#[derive(Default)]
struct State {
    keys: Option<Arc<[JwtKey]>>,
    /// The start of the last fetch that has ended.
    fetched: Option<Instant>,
    /// Why that failed, and how many have in a row.
    failure: Option<(String, u32)>,
}

impl FetchedKeys {
    pub(super) fn new(source: KeySource) -> Self {
        Self { source, state: watch::Sender::default(), wanted: watch::Sender::new(Instant::now()) }
    }

    /// It waits only for the first fetch.
    pub(super) async fn present(&self) -> Option<Arc<[JwtKey]>> {
        self.once(|state| state.fetched.is_some()).await
    }

    /// The keys of a fetch that starts from now on. Nothing waits for an issuer that fails.
    pub(super) async fn renewed(&self) -> Option<Arc<[JwtKey]>> {
        let now = Instant::now();
        self.wanted.send_modify(|wanted| *wanted = now.max(*wanted));
        self.once(|state| state.failure.is_some() || state.fetched >= Some(now)).await
    }

    /// Completes when the issuer's set lacks this key.
    pub(super) async fn withdrawn(&self, hash: KeyHash) {
        let has_key =
            |state: &State| state.keys.as_deref().unwrap_or_default().iter().any(|it| it.hash == hash);
        drop(self.state.subscribe().wait_for(|state| !has_key(state)).await);
    }

    async fn once(&self, is_ready: impl Fn(&State) -> bool) -> Option<Arc<[JwtKey]>> {
        if !is_ready(&self.state.borrow()) {
            drop(timeout(FETCH_TIMEOUT + PAUSE, self.state.subscribe().wait_for(is_ready)).await);
        }
        self.state.borrow().keys.clone()
    }

    /// The rest of a sentence for the operator.
    pub(super) fn problem(&self) -> Option<String> {
        let State { keys, failure, .. } = &*self.state.borrow();
        if failure.is_none() && keys.as_ref()?.is_empty() {
            return Some("so this node refuses its tokens: the set has no supported public key".to_owned());
        }
        let (reason, _) =
            failure.as_ref().filter(|(_, count)| keys.is_none() || *count >= FAILURES_REPORTED)?;
        let effect = if keys.is_some() { "uses the last good keys" } else { "answers its tokens with 503" };
        Some(format!("so this node {effect}: {reason}"))
    }

    /// Runs until the sender of `interval` is dropped.
    pub(super) async fn follow(self: Arc<Self>, env: Env, mut interval: watch::Receiver<Duration>) {
        let (mut saved, mut wanted) = (String::new(), self.wanted.subscribe());
        loop {
            let (started, period) = (Instant::now(), *interval.borrow_and_update());
            let text = self.update(&env, started).await;
            let pause = period.min(PAUSE);
            let (has_failed, delay) = match &self.state.borrow().failure {
                None => (false, period),
                Some((reason, _)) if reason == THROTTLED => (true, pause * PAUSES_MAX),
                Some((_, count)) => {
                    (true, period.min(pause * 2_u32.saturating_pow(count - 1).min(PAUSES_MAX)))
                }
            };
            if let Some(text) = text.filter(|text| *text != saved)
                && self.save(&env, text.clone()).await
            {
                saved = text;
            }
            sleep(pause).await;
            tokio::select! {
                biased;
                changed = interval.changed() => if changed.is_err() { return },
                _ = wanted.wait_for(|wanted| *wanted > started), if !has_failed => {}
                () = sleep(delay - pause) => {}
            }
        }
    }

    /// Returns the text of a good set. Saved keys count only after a failure, because the issuer may have withdrawn them.
    async fn update(&self, env: &Env, started: Instant) -> Option<String> {
        let reason = match self.download().await.and_then(|text| Ok((JwtKey::of_fetched_set(&text)?, text))) {
            Ok((keys, text)) => {
                self.state.send_replace(State {
                    keys: Some(keys.into()),
                    fetched: Some(started),
                    failure: None,
                });
                return Some(text);
            }
            // It may quote the answer.
            Err(reason) => reason.chars().filter(|it| !it.is_control()).take(200).collect::<String>(),
        };
        let mut keys = self.state.borrow().keys.clone();
        let count = self.state.borrow().failure.as_ref().map_or(1, |(_, count)| count.saturating_add(1));
        if count == 1 {
            tracing::warn!(url = self.source.url, reason, "cannot fetch the keys of an issuer");
        }
        if keys.is_none() && count == 1 {
            keys = timeout(FETCH_TIMEOUT, self.load(env)).await.ok().flatten();
        }
        self.state.send_replace(State { keys, fetched: Some(started), failure: Some((reason, count)) });
        None
    }

    async fn download(&self) -> Result<String, String> {
        let KeySource { url, authority } = &self.source;
        let is_https = parse_url(url)?.1.scheme_str() == Some("https");
        let tls = if is_https { Some((client_config(authority.as_deref())?, None)) } else { None };
        let fetched = timeout(FETCH_TIMEOUT, fetch(url, tls, "synod", |_| SET_BYTES_MAX + 1)).await;
        match fetched.map_err(|_late| format!("no answer within {FETCH_TIMEOUT:?}"))? {
            Err(error) => Err(error
                .to_string()
                .replace("tls.authority", "jwks_authority")
                .replace("tls.name", "jwks_url")),
            Ok((status, _)) if status == 429 => Err(THROTTLED.to_owned()),
            Ok((status, _)) if status != 200 => Err(format!("the answer is HTTP {status}")),
            Ok((_, body)) if body.len() > SET_BYTES_MAX => {
                Err(format!("the answer has more than {SET_BYTES_MAX} bytes"))
            }
            Ok((_, body)) => Ok(String::from_utf8_lossy(&body).trim_start_matches('\u{feff}').to_owned()),
        }
    }

    async fn save(&self, env: &Env, text: String) -> bool {
        let path = self.path();
        // An older file could bring a withdrawn key back.
        let write = env.on_disk("jwks", move |disk| {
            write_page(disk, &path, text.as_bytes()).inspect_err(|_| drop(disk.remove(&path)))
        });
        let written = timeout(DISK_TIMEOUT, write).await;
        if let Ok(Err(error)) = &written {
            tracing::warn!(%error, "cannot save the keys of an issuer");
            return false;
        }
        // A late write goes on. Repeating it would take another thread.
        true
    }

    async fn load(&self, env: &Env) -> Option<Arc<[JwtKey]>> {
        let path = self.path();
        let page = env.on_disk("jwks", move |disk| read_page(disk, &path, SET_BYTES_MAX)).await.ok()???;
        JwtKey::of_fetched_set(str::from_utf8(&page).ok()?).ok().map(Arc::from)
    }

    fn path(&self) -> PathBuf {
        let KeySource { url, authority } = &self.source;
        format!("jwks.{}.saved", token_hash(&format!("{url} {}", authority.as_deref().unwrap_or_default())))
            .into()
    }
}
