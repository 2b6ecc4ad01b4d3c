//! Posts batches of spans to the collector as OTLP's protobuf, on the exporter's own thread.
//!
//! It repeats a request as OTLP specifies: without an answer, and after 429, 502, 503 or 504.

use std::future::ready;
use std::hash::{BuildHasher, RandomState};
use std::io::Write;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime};

use flate2::Compression;
use flate2::write::GzEncoder;
use opentelemetry_proto::tonic::collector::trace::v1::{
    ExportTraceServiceRequest, ExportTraceServiceResponse,
};
use opentelemetry_proto::transform::common::tonic::ResourceAttributesWithSchema;
use opentelemetry_proto::transform::trace::tonic::group_spans_by_resource_and_scope;
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::trace::{SpanData, SpanExporter};
use prost::Message;
use synod::actor::Backoff;
use synod::transport::crypto_provider;
use ureq::Agent;
use ureq::http::{HeaderMap, Uri};
use ureq::tls::{RootCerts, TlsConfig};

use crate::options::{ExportOptions, OptionError};
use crate::queue::{SpanBudget, bytes_of};

const BACKOFF: Backoff = Backoff::between(Duration::from_millis(500), Duration::from_secs(5));
/// Maximum time for which a batch is repeated.
const RETRY_TIME: Duration = Duration::from_secs(120);
/// How often a pause checks whether the program ends.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Default maximum time of one request.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum size of an answer that is read.
const ANSWER_BYTES_MAX: u64 = 64 << 10;

/// The client of one collector.
#[derive(Debug)]
pub(crate) struct CollectorClient {
    agent: Agent,
    url: Uri,
    headers: HeaderMap,
    is_compressed: bool,
    resource: ResourceAttributesWithSchema,
    budget: Arc<SpanBudget>,
    /// Whether the last request failed. Only changes are logged.
    is_failing: AtomicBool,
}

struct PostFailure {
    reason: String,
    /// The minimum pause before a retry. `None` if the request must not be repeated.
    retry_after: Option<Duration>,
}

impl CollectorClient {
    pub(crate) fn new(options: &ExportOptions, budget: Arc<SpanBudget>) -> Result<Self, OptionError> {
        // A redirect would take the headers to another host.
        let config = Agent::config_builder().http_status_as_error(false).max_redirects(0).proxy(None);
        let requests = &options.requests;
        let roots = requests.authorities.as_deref().map_or(RootCerts::WebPki, RootCerts::new_with_certs);
        // Otherwise ureq takes the default provider of the process, which belongs to the program.
        let tls = TlsConfig::builder().unversioned_rustls_crypto_provider(Arc::new(crypto_provider()));
        let tls = tls.root_certs(roots).client_cert(requests.client.clone()).build();
        Ok(Self {
            agent: config.tls_config(tls).timeout_global(requests.timeout.or(Some(TIMEOUT))).build().into(),
            is_compressed: requests.is_compressed,
            url: options.url()?,
            headers: options.header_map()?,
            resource: ResourceAttributesWithSchema::default(),
            budget,
            is_failing: AtomicBool::new(false),
        })
    }

    fn encode(&self, batch: Vec<SpanData>) -> Vec<u8> {
        let resource_spans = group_spans_by_resource_and_scope(batch, &self.resource);
        let body = ExportTraceServiceRequest { resource_spans }.encode_to_vec();
        if !self.is_compressed {
            return body;
        }
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(&body).and_then(|()| encoder.finish()).expect("writing to memory does not fail")
    }

    /// Gives the number of spans that the collector has rejected, or `None` if the batch is lost.
    fn deliver(&self, body: &[u8]) -> Option<u64> {
        let (started, mut pauses) = (Instant::now(), BACKOFF.pauses(RandomState::new().hash_one(0)));
        let is_closing = || self.budget.is_closing.load(Ordering::Relaxed);
        loop {
            let is_last = is_closing() || started.elapsed() >= RETRY_TIME;
            let posted = self.post(body);
            self.report(posted.as_ref().err().map(|failure| failure.reason.as_str()));
            let pause = match posted {
                Ok(rejected) => return Some(rejected),
                Err(_) if is_last => return None,
                Err(failure) => failure.retry_after?.max(pauses.take()).min(RETRY_TIME),
            };
            let until = Instant::now() + pause;
            while Instant::now() < until && !is_closing() {
                std::thread::sleep(POLL_INTERVAL);
            }
        }
    }

    fn post(&self, body: &[u8]) -> Result<u64, PostFailure> {
        let request = self.agent.post(&self.url).content_type("application/x-protobuf");
        let request = if self.is_compressed { request.header("content-encoding", "gzip") } else { request };
        let request = self.headers.iter().fold(request, |request, (name, value)| request.header(name, value));
        let mut answer = request
            .send(body)
            .map_err(|error| PostFailure { reason: error.to_string(), retry_after: Some(Duration::ZERO) })?;
        if !answer.status().is_success() {
            let (status, pause) =
                (answer.status().as_u16(), retry_after(answer.headers()).unwrap_or_default());
            let retry_after = matches!(status, 429 | 502..=504).then_some(pause);
            return Err(PostFailure { reason: format!("it answered with status {status}"), retry_after });
        }
        let body = answer.body_mut().with_config().limit(ANSWER_BYTES_MAX).read_to_vec().unwrap_or_default();
        let partial = ExportTraceServiceResponse::decode(&body[..]).ok().and_then(|it| it.partial_success);
        Ok(partial.and_then(|it| u64::try_from(it.rejected_spans).ok()).unwrap_or(0))
    }

    fn report(&self, failure: Option<&str>) {
        if self.is_failing.swap(failure.is_some(), Ordering::Relaxed) == failure.is_some() {
            return;
        }
        let collector = self.url.authority().map_or("", |authority| authority.as_str());
        match failure {
            Some(reason) => tracing::warn!(
                collector,
                reason,
                "the collector takes no spans: check that the endpoint is its port for OTLP over HTTP"
            ),
            None => tracing::info!(collector, "the collector takes spans again"),
        }
    }
}

impl SpanExporter for CollectorClient {
    fn export(&self, batch: Vec<SpanData>) -> impl Future<Output = OTelSdkResult> + Send {
        let (count, bytes) = (batch.len() as u64, batch.iter().map(bytes_of).sum());
        let posted = self.deliver(&self.encode(batch));
        self.budget.release(bytes);
        let dropped = posted.unwrap_or(count).min(count);
        self.budget.count(count - dropped, dropped);
        ready(Ok(()))
    }

    fn set_resource(&mut self, resource: &Resource) {
        self.resource = resource.into();
    }
}

fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let text = headers.get("retry-after")?.to_str().ok()?;
    let until_date = || httpdate::parse_http_date(text).ok()?.duration_since(SystemTime::now()).ok();
    text.parse().ok().map(Duration::from_secs).or_else(until_date)
}
