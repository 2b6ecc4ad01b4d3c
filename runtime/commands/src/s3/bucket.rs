//! Signed requests to one bucket, with retries.

use std::io::{self, ErrorKind, Read};
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use base64::prelude::{BASE64_STANDARD, Engine};
use md5::{Digest, Md5};
use rusty_s3::{Method, UrlStyle, signing};
use synod::internal::NamePage;
use synod::protocols::small_code::SortCold;
use ureq::http::{Request, Response};
use ureq::tls::RootCerts;
use ureq::{Agent, Body};

use super::credentials::CredentialSource;
use super::settings::S3Settings;
use crate::connection::{trusting, trusting_roots};
use crate::failure::Failure;

/// The pauses before the second and the third attempt of a request.
const RETRY_PAUSES: [Duration; 2] = [Duration::from_millis(500), Duration::from_secs(2)];
/// Maximum time for a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const READ_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum time to send one part.
const SEND_TIMEOUT: Duration = Duration::from_secs(240);
/// A request is not retried after this time. So its last attempt ends within the 10 minutes for which a node keeps an unread backup.
const RETRY_TIMEOUT: Duration = Duration::from_secs(280);
const SIGNATURE_SECONDS: u64 = 900;
/// Maximum number of answers in a row that have no new name, and say that the listing goes on.
const EMPTY_PAGES_MAX: usize = 10_000;
const ERROR_CHARS_MAX: usize = 300;

/// Whether a backup's place is meant as a URL, even a mistyped one. It is no path on this machine then.
pub fn is_url(place: &Path) -> bool {
    let text = place.to_string_lossy().trim().to_ascii_lowercase();
    let (first, rest) = text.split_once('/').unwrap_or((text.as_str(), ""));
    first.trim().ends_with(':')
        || (first == "s3" && (rest.starts_with('/') || rest.starts_with(':')))
        || ["s3:", "s3;", "arn:"].iter().any(|scheme| first.starts_with(*scheme))
}

#[derive(Clone)]
pub(crate) struct Bucket {
    address: rusty_s3::Bucket,
    credentials: CredentialSource,
    pub(super) part_bytes: usize,
    encryption: Vec<(&'static str, String)>,
    agent: Agent,
}

/// A request without its method. An empty key means the bucket.
#[derive(Clone, Copy, Default)]
pub(super) struct S3Request<'a> {
    pub(super) key: &'a str,
    pub(super) query: &'a [(&'a str, &'a str)],
    pub(super) headers: &'a [(&'a str, &'a str)],
    pub(super) body: &'a [u8],
    pub(super) timeout: Option<Duration>,
}

impl Bucket {
    /// The bucket and the key of `s3://BUCKET/KEY`. It sends nothing.
    pub(crate) fn of_object(url: &Path, settings: &S3Settings) -> Result<(Self, String), Failure> {
        let refusal = |reason: &str| Failure::new(format!("{}: {reason}", url.display()));
        let (bucket, key) = Self::parse(url, settings).map_err(|reason| refusal(&reason))?;
        if key.is_empty() || key.ends_with('/') {
            return Err(refusal("this names no object: write s3://BUCKET/NAME"));
        }
        Ok((bucket, key))
    }

    /// The same for a key that may be empty or end with a slash.
    pub(crate) fn parse(url: &Path, settings: &S3Settings) -> Result<(Self, String), String> {
        let rest = url
            .to_str()
            .and_then(|it| it.strip_prefix("s3://"))
            .ok_or("a URL has to begin with s3://, and a local path that resembles one with ./")?;
        let (name, key) = rest.split_once('/').unwrap_or((rest, ""));
        let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte));
        if !is_plain || !name.starts_with(char::is_alphanumeric) {
            return Err(format!("{name:?} is no name of a bucket"));
        }
        if key.split_terminator('/').any(|segment| matches!(segment, "" | "." | "..")) {
            return Err("a name between two slashes is empty, `.` or `..`".to_owned());
        }
        let endpoint = settings.endpoint()?;
        let style = if endpoint.contains("://{bucket}.") { UrlStyle::VirtualHost } else { UrlStyle::Path };
        let base = format!("{}/", endpoint.replace("://{bucket}.", "://").trim_end_matches('/'));
        let base = base.parse().ok().filter(|_| !endpoint.contains(['@', '?', '#']));
        let address =
            base.and_then(|base| rusty_s3::Bucket::new(base, style, name.to_owned(), settings.region()).ok());
        let mut config = Agent::config_builder()
            .http_status_as_error(false)
            .tls_config(trusting_roots(RootCerts::WebPki))
            .proxy(None)
            .max_redirects(0)
            .timeout_resolve(Some(READ_TIMEOUT))
            .timeout_connect(Some(CONNECT_TIMEOUT))
            .timeout_send_body(Some(SEND_TIMEOUT))
            .timeout_per_read(Some(READ_TIMEOUT));
        if let Some(file) = settings.authority() {
            config = config.tls_config(trusting(&file).map_err(|failure| failure.to_string())?);
        }
        let bucket = Self {
            address: address.ok_or("the endpoint has to be a URL such as https://HOST:PORT")?,
            credentials: settings.credentials()?,
            part_bytes: settings.part_bytes()?,
            encryption: settings.encryption()?,
            agent: config.build().new_agent(),
        };
        Ok((bucket, key.to_owned()))
    }

    /// Up to 1,000 files in `folder` whose names begin with `prefix`, have no slash, and sort after `after`.
    pub(crate) fn page(&self, folder: &str, prefix: &str, after: &str) -> io::Result<NamePage> {
        let (prefix, start) = (format!("{folder}{prefix}"), format!("{folder}{after}"));
        let mut token = None::<String>;
        for _ in 0..EMPTY_PAGES_MAX {
            let mut query = vec![("delimiter", "/"), ("list-type", "2"), ("prefix", prefix.as_str())];
            query.extend((!after.is_empty()).then_some(("start-after", start.as_str())));
            query.extend(token.as_deref().map(|token| ("continuation-token", token)));
            let request = S3Request { query: &query, ..Default::default() };
            let answer = self.document(Method::Get, request, "ListBucketResult")?;
            let mut files: Vec<(String, u64)> = answer.split("</Contents>").filter_map(listed_file).collect();
            files.retain(|(name, _)| name.as_str() > after);
            files.sort_cold_by(Ord::cmp);
            let is_last = elements(&answer, "IsTruncated") != ["true"];
            if is_last || !files.is_empty() {
                return Ok(NamePage::of(files.into_iter(), is_last));
            }
            token = elements(&answer, "NextContinuationToken").pop();
            if token.is_none() {
                break;
            }
        }
        Err(io::Error::other("the store's list of objects does not end"))
    }

    /// The end of an object that is not empty.
    pub(crate) fn get_end(&self, key: &str, bytes_max: u64) -> io::Result<Vec<u8>> {
        let range = format!("bytes=-{bytes_max}");
        let headers = &[("range", range.as_str())];
        let body = self.send(Method::Get, S3Request { key, headers, ..Default::default() })?.into_body();
        // A store may ignore the range.
        let surplus = body.content_length().unwrap_or(0).saturating_sub(bytes_max);
        let (mut reader, mut end) = (body.into_reader(), Vec::new());
        io::copy(&mut (&mut reader).take(surplus), &mut io::sink())?;
        reader.take(bytes_max).read_to_end(&mut end)?;
        Ok(end)
    }

    /// Stores an object with one request. It replaces no other one, unless the store has no conditions.
    pub(crate) fn put_new(&self, key: &str, body: &[u8]) -> io::Result<()> {
        let put = |headers: &[(&str, &str)]| {
            self.send(Method::Put, S3Request { key, headers, body, ..Default::default() })
        };
        let mut headers = self.encryption();
        headers.push(("if-none-match", "*"));
        match put(&headers) {
            Err(error) if error.kind() == ErrorKind::Unsupported => put(&self.encryption()).map(drop),
            outcome => outcome.map(drop),
        }
    }

    pub(crate) fn put_empty(&self, key: &str) -> io::Result<()> {
        self.send(Method::Put, S3Request { key, headers: &self.encryption(), ..Default::default() }).map(drop)
    }

    pub(crate) fn delete(&self, key: &str) -> io::Result<()> {
        self.send(Method::Delete, S3Request { key, ..Default::default() }).map(drop)
    }

    /// The headers for a new object.
    pub(super) fn encryption(&self) -> Vec<(&str, &str)> {
        self.encryption.iter().map(|(name, value)| (*name, value.as_str())).collect()
    }

    /// The answer's XML, which has to be one whole element `root`. A store can send an error after the status 200.
    pub(super) fn document(&self, method: Method, request: S3Request<'_>, root: &str) -> io::Result<String> {
        retried(|| {
            let text =
                self.attempt(method, request)?.body_mut().read_to_string().map_err(io::Error::other)?;
            if text.contains(&format!("</{root}>")) {
                return Ok(text);
            }
            Err(io::Error::new(
                error_kind(200, &text),
                format!("{} sent no {root}{}", self.origin(), cause(&text)),
            ))
        })
    }

    /// The answer, if its status is 2xx.
    pub(super) fn send(&self, method: Method, request: S3Request<'_>) -> io::Result<Response<Body>> {
        retried(|| self.attempt(method, request))
    }

    /// Only an error of the kind `Other` may pass by itself.
    fn attempt(&self, method: Method, request: S3Request<'_>) -> io::Result<Response<Body>> {
        let (mut query, mut headers) = (request.query.to_vec(), request.headers.to_vec());
        // The signature does not cover the body. With this digest, the store rejects one that was damaged on the way.
        let digest = BASE64_STANDARD.encode(Md5::digest(request.body));
        headers.extend((method == Method::Put).then_some(("content-md5", digest.as_str())));
        query.sort_cold_by(Ord::cmp);
        headers.sort_cold_by(Ord::cmp);
        let credentials = self.credentials.current()?;
        let url = signing::sign(
            &SystemTime::now().try_into().map_err(|_| io::Error::other("the clock is out of range"))?,
            method,
            self.address.object_url(request.key),
            credentials.key(),
            credentials.secret(),
            credentials.token(),
            self.address.region(),
            SIGNATURE_SECONDS,
            query.iter().copied(),
            headers.iter().copied(),
        );
        let head = Request::builder().method(method.to_str()).uri(url.as_str());
        let head = headers.iter().fold(head, |head, (name, value)| head.header(*name, *value));
        let invalid = |error| io::Error::new(ErrorKind::InvalidInput, error);
        let answer = if matches!(method, Method::Put | Method::Post) {
            self.agent.run(head.body(request.body).map_err(invalid)?)
        } else {
            let bodiless = self.agent.configure_request(head.body(()).map_err(invalid)?);
            self.agent.run(bodiless.timeout_global(request.timeout).build())
        };
        let mut answer = answer.map_err(|error| io::Error::other(format!("{}: {error}", self.origin())))?;
        let status = answer.status();
        if status.is_success() {
            return Ok(answer);
        }
        let xml = answer.body_mut().read_to_string().unwrap_or_default();
        let mut text = format!("{} answered {status}{}", self.origin(), cause(&xml));
        // Stores report a signature's wrong time with different codes, some with that of an expired token.
        if ["Expired", "expired", "Skewed", "yet valid", "valid yet"].iter().any(|word| xml.contains(*word)) {
            let token = if credentials.token().is_some() { "renew the session token, or " } else { "" };
            let date = header(&answer, "date").unwrap_or("unknown");
            text = format!("{text}; {token}check this machine's clock (the store's time is {date})");
        }
        Err(io::Error::new(error_kind(status.as_u16(), &xml), text))
    }

    fn origin(&self) -> String {
        self.address.base_url().origin().ascii_serialization()
    }
}

pub(super) fn header<'a>(answer: &'a Response<Body>, name: &str) -> Option<&'a str> {
    answer.headers().get(name)?.to_str().ok()
}

/// The texts of the XML elements with this name, which have neither attributes nor children.
pub(super) fn elements(xml: &str, name: &str) -> Vec<String> {
    const ESCAPES: [(&str, &str); 7] = [
        ("&lt;", "<"),
        ("&gt;", ">"),
        ("&quot;", "\""),
        ("&#34;", "\""),
        ("&apos;", "'"),
        ("&#39;", "'"),
        ("&amp;", "&"),
    ];
    let unescaped =
        |text: &str| ESCAPES.iter().fold(text.to_owned(), |text, (from, to)| text.replace(from, to));
    xml.split(&format!("<{name}>")).skip(1).filter_map(|rest| rest.split('<').next()).map(unescaped).collect()
}

/// The name and the size in the XML of one object of a listing.
fn listed_file(xml: &str) -> Option<(String, u64)> {
    let name = elements(xml, "Key").pop()?.rsplit('/').next()?.to_owned();
    Some((name, elements(xml, "Size").pop().and_then(|it| it.parse().ok()).unwrap_or(0)))
}

fn retried<T>(attempt: impl Fn() -> io::Result<T>) -> io::Result<T> {
    let began = Instant::now();
    for pause in RETRY_PAUSES {
        match attempt() {
            Err(error) if error.kind() == ErrorKind::Other && began.elapsed() < RETRY_TIMEOUT => {
                thread::sleep(pause)
            }
            outcome => return outcome,
        }
    }
    attempt()
}

/// The code decides before the status, because stores send passing errors with 400 and 409 too.
pub(super) fn error_kind(status: u16, xml: &str) -> ErrorKind {
    const PASSING: [&str; 12] = [
        "BadDigest",
        "ClientDisconnect",
        "ConditionalRequestConflict",
        "ExpiredToken",
        "IncompleteBody",
        "InternalError",
        "OperationAborted",
        "PriorRequestNotComplete",
        "RequestTimeout",
        "RequestTimeoutException",
        "SlowDown",
        "TokenRefreshRequired",
    ];
    match (status, elements(xml, "Code").pop().unwrap_or_default().as_str()) {
        (501, _) | (_, "NotImplemented") => ErrorKind::Unsupported,
        (_, code) if PASSING.contains(&code) || code.contains("Throttl") => ErrorKind::Other,
        (200 | 408 | 429 | 500.., _) => ErrorKind::Other,
        (404, _) => ErrorKind::NotFound,
        _ => ErrorKind::InvalidInput,
    }
}

/// The code and the message of a store's error, each after a colon.
fn cause(xml: &str) -> String {
    let parts = ["Code", "Message"].into_iter().filter_map(|name| elements(xml, name).pop());
    let text = parts.fold(String::new(), |text, part| format!("{text}: {}", part.trim_end_matches('.')));
    text.chars().filter(|it| !it.is_control()).take(ERROR_CHARS_MAX).collect()
}
