//! A collector on loopback that keeps what it gets, and shows it as paths from the root of a trace to each span.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Condvar, Mutex};
use std::time::Duration;

use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::trace::v1::Span;
use prost::Message;
use synod_traces::{ExportOptions, Exporter};
use tracing_subscriber::prelude::*;

pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Clone)]
pub(crate) struct Collector {
    endpoint: String,
    state: Arc<(Mutex<Received>, Condvar)>,
}

#[derive(Default)]
pub(crate) struct Received {
    pub(crate) spans: Vec<Span>,
    /// The request line and the headers of the last request, in lower case.
    pub(crate) head: String,
    pub(crate) requests: usize,
    /// While it is set, the collector reads a request and does not answer.
    pub(crate) is_stalled: bool,
    /// While it is set, the collector answers with this status.
    pub(crate) refusal: Option<u16>,
}

impl Collector {
    pub(crate) fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let endpoint = format!("http://{}", listener.local_addr().unwrap());
        let collector = Self { endpoint, state: Arc::default() };
        let serving = collector.clone();
        std::thread::spawn(move || listener.incoming().for_each(|stream| serving.serve(stream.unwrap())));
        collector
    }

    pub(crate) fn options(&self, share: f64) -> ExportOptions {
        let mut options = ExportOptions::new(&self.endpoint, "test");
        options.share = share;
        options
    }

    pub(crate) fn change<T>(&self, change: impl FnOnce(&mut Received) -> T) -> T {
        let result = change(&mut self.state.0.lock().unwrap());
        self.state.1.notify_all();
        result
    }

    /// Waits until the condition holds, or for [`TIMEOUT`].
    pub(crate) fn wait(&self, holds: impl Fn(&Received) -> bool) {
        drop(
            self.state.1.wait_timeout_while(self.state.0.lock().unwrap(), TIMEOUT, |it| !holds(it)).unwrap(),
        );
    }

    /// Checks all spans but those of synod's own messages. A parent that the collector lacks shows as `?`.
    #[track_caller]
    pub(crate) fn assert_paths(&self, expected: &[&str]) {
        let mut expected = expected.to_vec();
        expected.sort_unstable();
        self.wait(|received| paths(&received.spans).len() >= expected.len());
        assert_eq!(self.change(|received| paths(&received.spans)), expected);
    }

    /// The first span with this name.
    pub(crate) fn span(&self, name: &str) -> Span {
        self.change(|received| received.spans.iter().find(|span| span.name == name).cloned()).expect(name)
    }

    fn serve(&self, stream: TcpStream) {
        let (mut reader, mut head) = (BufReader::new(&stream), String::new());
        while reader.read_line(&mut head).is_ok_and(|bytes| bytes > 2) {}
        let head = head.to_lowercase();
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
        let mut body = vec![0; length.unwrap_or(0)];
        if length.is_none() || reader.read_exact(&mut body).is_err() {
            return;
        }
        if head.contains("content-encoding: gzip") {
            flate2::read::GzDecoder::new(&std::mem::take(&mut body)[..]).read_to_end(&mut body).unwrap();
        }
        let refusal = self.change(|received| {
            (received.head, received.requests) = (head, received.requests + 1);
            received.refusal
        });
        self.wait(|received| !received.is_stalled);
        if refusal.is_none() {
            let resources = ExportTraceServiceRequest::decode(&body[..]).unwrap().resource_spans;
            let spans = resources.into_iter().flat_map(|it| it.scope_spans).flat_map(|it| it.spans);
            self.change(|received| received.spans.extend(spans));
        }
        let status = refusal.unwrap_or(200);
        // The exporter may have given up.
        let _ = write!(&stream, "HTTP/1.1 {status} -\r\nconnection: close\r\ncontent-length: 0\r\n\r\n");
    }
}

/// Runs a test whose spans go to an exporter, and ends the export.
pub(crate) fn exporting<T>(options: &ExportOptions, test: impl FnOnce(&Exporter) -> T) -> T {
    let exporter = Exporter::start(options).unwrap();
    tracing::subscriber::with_default(tracing_subscriber::registry().with(exporter.layer()), || {
        test(&exporter)
    })
}

/// Runs a test in a process that logs, and exports nothing.
pub(crate) fn without_export<T>(test: impl FnOnce() -> T) -> T {
    tracing::subscriber::with_default(tracing_subscriber::registry(), test)
}

pub(crate) fn attribute(span: &Span, key: &str) -> Option<String> {
    match span.attributes.iter().find(|it| it.key == key)?.value.clone()?.value? {
        Value::StringValue(text) => Some(text),
        Value::IntValue(number) => Some(number.to_string()),
        _ => None,
    }
}

pub(crate) fn has_failed(span: &Span) -> bool {
    span.status.as_ref().is_some_and(|status| status.code == 2)
}

pub(crate) fn hexadecimal(id: &[u8]) -> String {
    id.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().concat()
}

fn paths(spans: &[Span]) -> Vec<String> {
    let by_id: BTreeMap<_, _> = spans.iter().map(|span| ((&span.trace_id, &span.span_id), span)).collect();
    let mut paths = Vec::new();
    for mut span in spans.iter().filter(|span| !span.name.starts_with("synod.")) {
        let mut path = span.name.clone();
        while !span.parent_span_id.is_empty() {
            let Some(parent) = by_id.get(&(&span.trace_id, &span.parent_span_id)) else {
                path = format!("? > {path}");
                break;
            };
            span = *parent;
            path = format!("{} > {path}", span.name);
        }
        paths.push(path);
    }
    paths.sort_unstable();
    paths
}
