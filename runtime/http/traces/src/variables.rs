//! The environment variables that OpenTelemetry specifies for an exporter. A bad one is ignored with a warning.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::time::Duration;

use percent_encoding::percent_decode_str;
use synod::transport::pem;
use ureq::tls::{Certificate, ClientCert, PemItem, PrivateKey, parse_pem};

use crate::options::{ExportOptions, RequestOptions, TRACES_PATH};

/// Parts of the names that concern other signals, or that OpenTelemetry's library reads itself.
const UNREPORTED: [&str; 6] = ["_METRIC", "_LOG", "_BLRP_", "OTEL_SPAN_", "OTEL_RESOURCE_", "SSL_CERT_FILE"];

/// The `OTEL_` variables of a process. It has no `Debug`, because headers hold secrets.
#[derive(Default)]
pub struct OtelVariables {
    unread: Vec<(String, String)>,
    warnings: Vec<String>,
}

impl OtelVariables {
    /// Takes `std::env::vars_os()`. An empty variable counts as not set.
    pub fn new(variables: impl IntoIterator<Item = (OsString, OsString)>) -> Self {
        let text = |it: OsString| it.to_string_lossy().trim().to_owned();
        let all = variables.into_iter().map(|(name, value)| (text(name), text(value)));
        let unread = all.filter(|(name, value)| {
            (name.starts_with("OTEL_") || name == "SSL_CERT_FILE") && !value.is_empty()
        });
        Self { unread: unread.collect(), warnings: Vec::new() }
    }

    /// The options that the variables give, once. `endpoint` overrides theirs, and `service` is the default name.
    ///
    /// `None` without any endpoint, or if they turn the export off.
    pub fn options(&mut self, endpoint: Option<String>, service: &str) -> Option<ExportOptions> {
        let is_disabled = self.read("OTEL_SDK_DISABLED", |it| one_of(it, &["false", "true"])) == Some(1);
        let has_otlp = |list: &str| Ok(list.split(',').any(|it| it.trim().eq_ignore_ascii_case("otlp")));
        if is_disabled || self.read("OTEL_TRACES_EXPORTER", has_otlp) == Some(false) {
            return None;
        }
        let (is_exact_url, endpoint) = (endpoint.is_none(), endpoint.or_else(|| self.endpoint())?);
        let attribute = self.read("OTEL_RESOURCE_ATTRIBUTES", |it| Ok(pairs(it)?.remove("service.name")));
        let name = self.read("OTEL_SERVICE_NAME", |it| Ok(it.to_owned())).or(attribute.flatten());
        let mut options = ExportOptions::new(endpoint, name.as_deref().unwrap_or(service));
        options.headers = self.of_exporter("HEADERS", headers).unwrap_or_default();
        options.requests = RequestOptions { is_exact_url, ..self.requests() };
        self.sampler(&mut options);
        let unread =
            self.unread.iter().filter(|(name, _)| !UNREPORTED.iter().any(|part| name.contains(part)));
        self.warnings.extend(unread.map(|(name, _)| format!("{name} has no effect")));
        Some(options)
    }

    /// A sentence for each variable that [`options`](Self::options) has ignored.
    #[must_use]
    pub fn into_warnings(self) -> Vec<String> {
        self.warnings
    }

    fn endpoint(&mut self) -> Option<String> {
        let checked =
            |url: &str| ExportOptions::new(url, "").url().map(|_| url.to_owned()).map_err(|it| it.reason);
        let below = self.read("OTEL_EXPORTER_OTLP_ENDPOINT", |base| {
            let (path, query) = base.split_at(base.find('?').unwrap_or(base.len()));
            checked(&format!("{}{TRACES_PATH}{query}", path.trim_end_matches('/')))
        });
        self.read("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", checked).or(below)
    }

    fn requests(&mut self) -> RequestOptions {
        self.of_exporter("PROTOCOL", |it| one_of(it, &["http/protobuf"]));
        let millis = |text: &str| match text.parse::<u32>() {
            // The specification takes 0 for no limit.
            Ok(millis) => Ok(Duration::from_millis(if millis == 0 { u32::MAX } else { millis }.into())),
            Err(_) => Err("has to be a number of milliseconds".to_owned()),
        };
        let chain = self.of_exporter("CLIENT_CERTIFICATE", certificates);
        let key = self.of_exporter("CLIENT_KEY", |path| {
            PrivateKey::from_pem(file(path)?.as_bytes())
                .map_err(|_| format!("names {path}, which has no key in PEM"))
        });
        if chain.is_some() != key.is_some() {
            self.warnings.push("OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE and _KEY need each other".to_owned());
        }
        RequestOptions {
            is_exact_url: false,
            is_compressed: self.of_exporter("COMPRESSION", |it| one_of(it, &["none", "gzip"])) == Some(1),
            timeout: self.of_exporter("TIMEOUT", millis),
            authorities: self
                .of_exporter("CERTIFICATE", certificates)
                .or_else(|| self.read("SSL_CERT_FILE", certificates)),
            client: chain.zip(key).map(|(chain, key)| ClientCert::new_with_certs(&chain, key)),
        }
    }

    fn sampler(&mut self, options: &mut ExportOptions) {
        let sampler = self.read("OTEL_TRACES_SAMPLER", |name| {
            let name = name.to_ascii_lowercase();
            let root = name.trim_start_matches("parentbased_");
            Ok((root != name, one_of(root, &["always_off", "always_on", "traceidratio"])?))
        });
        let Some((trusts_callers, root)) = sampler else { return };
        let ratio = self.read("OTEL_TRACES_SAMPLER_ARG", |text| {
            let share = text.parse::<f64>().ok().filter(|it| (0.0..=1.0).contains(it));
            share.ok_or_else(|| "has to be from 0 to 1".to_owned())
        });
        (options.trust_callers, options.share) = (trusts_callers, [0.0, 1.0, ratio.unwrap_or(1.0)][root]);
    }

    /// The variable for traces overrides that for all signals.
    fn of_exporter<T>(&mut self, name: &str, parse: fn(&str) -> Result<T, String>) -> Option<T> {
        let general = self.read(&format!("OTEL_EXPORTER_OTLP_{name}"), parse);
        self.read(&format!("OTEL_EXPORTER_OTLP_TRACES_{name}"), parse).or(general)
    }

    fn read<T>(&mut self, name: &str, parse: impl Fn(&str) -> Result<T, String>) -> Option<T> {
        let (_, value) = self.unread.remove(self.unread.iter().position(|(known, _)| known == name)?);
        parse(&value).map_err(|reason| self.warnings.push(format!("{name} has no effect: it {reason}"))).ok()
    }
}

fn one_of(text: &str, words: &[&str]) -> Result<usize, String> {
    let position = words.iter().position(|word| word.eq_ignore_ascii_case(text));
    position.ok_or_else(|| format!("has to be {}", words.join(" or ")))
}

fn pairs(list: &str) -> Result<BTreeMap<String, String>, String> {
    let pair = |item: &str| {
        let (name, value) = item.split_once('=').ok_or("has to be a list such as a=1,b=2")?;
        Ok((name.trim().to_owned(), percent_decode_str(value.trim()).decode_utf8_lossy().into_owned()))
    };
    list.split(',').filter(|item| !item.trim().is_empty()).map(pair).collect()
}

fn headers(list: &str) -> Result<BTreeMap<String, String>, String> {
    let options = ExportOptions { headers: pairs(list)?, ..ExportOptions::new("", "") };
    options.header_map().map_err(|error| format!("is invalid ({error})"))?;
    Ok(options.headers)
}

fn certificates(path: &str) -> Result<Vec<Certificate<'static>>, String> {
    let certificate = |item| if let Ok(PemItem::Certificate(it)) = item { Some(it) } else { None };
    let found: Vec<_> =
        parse_pem(file(path)?.as_bytes()).take_while(Result::is_ok).filter_map(certificate).collect();
    if found.is_empty() { Err(format!("names {path}, which has no certificate in PEM")) } else { Ok(found) }
}

fn file(path: &str) -> Result<String, String> {
    pem::read(path.as_ref()).map_err(|error| format!("names {path}, which cannot be read: {error}"))
}
