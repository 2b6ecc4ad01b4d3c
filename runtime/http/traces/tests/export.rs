//! The exporter's requests, its options, and collectors that fail.

use synod::prelude::*;
use synod::sim::simulate;
use synod::telemetry::Metrics;
use synod_testkit::until;
use synod_traces::{ExportOptions, Exporter, OtelVariables};
use tracing::info_span;

use crate::collector::{Collector, exporting};

/// The metrics of a node to which the exporter is attached.
fn metrics_of(exporter: &Exporter) -> Metrics {
    let outcome = simulate(1, &["a"], |simulation| async move {
        let node = Node::builder("test", "a").env(simulation.boot(&simulation.names()[0]));
        let node = node.start().await.unwrap();
        exporter.attach(&node);
        node.metrics().clone()
    });
    outcome.value
}

fn count(metrics: &Metrics, what: &str) -> usize {
    let series = format!("synod_spans_{what}_total ");
    metrics.render().lines().find_map(|line| line.strip_prefix(&series)?.parse().ok()).unwrap()
}

/// Waits until this many spans are counted as exported or dropped.
fn wait_for_counts(metrics: &Metrics, spans: usize) {
    until("all spans are counted", || {
        (count(metrics, "exported") + count(metrics, "dropped") >= spans).then_some(())
    });
}

#[test]
fn the_end_of_an_exporter_sends_what_waits_with_the_headers_to_the_path_of_traces() {
    for (path, line) in [("", "post /v1/traces "), ("/", "post /v1/traces "), ("/own?a=b", "post /own?a=b ")]
    {
        let collector = Collector::start();
        let mut options = collector.options(1.0);
        options.endpoint += path;
        options.headers.insert("Authorization".to_owned(), "bearer secret".to_owned());
        exporting(&options, |_| info_span!("last").in_scope(|| drop(tracing::debug_span!("too fine"))));
        collector.assert_paths(&["last"]);
        let head = collector.change(|received| received.head.clone());
        assert!(head.starts_with(line) && head.contains("authorization: bearer secret\r\n"), "{head}");
        assert!(head.contains("content-type: application/x-protobuf\r\n"), "{head}");
    }
}

#[test]
fn a_collector_that_does_not_answer_costs_bounded_memory_and_blocks_no_span() {
    // Small spans meet the limit of their number, and large ones that of their bytes.
    for (spans, bytes, kept_max) in [(10_000, 0, 8_192), (600, 64 << 10, 256)] {
        let (collector, text) = (Collector::start(), "x".repeat(bytes));
        collector.change(|received| received.is_stalled = true);
        exporting(&collector.options(1.0), |exporter| {
            let metrics = metrics_of(exporter);
            (0..spans).for_each(|_| drop(info_span!("span", text)));
            assert_eq!(count(&metrics, "exported"), 0);
            assert!(count(&metrics, "dropped") >= spans - kept_max, "{}", metrics.render());
            collector.change(|received| received.is_stalled = false);
            wait_for_counts(&metrics, spans);
            drop(info_span!("afterwards", text));
        });
        collector.wait(|received| received.spans.iter().any(|span| span.name == "afterwards"));
        collector.span("afterwards");
    }
}

#[test]
fn spans_that_a_collector_refuses_are_counted_and_later_ones_arrive() {
    let collector = Collector::start();
    collector.change(|received| received.refusal = Some(400));
    let metrics = exporting(&collector.options(1.0), |exporter| {
        let metrics = metrics_of(exporter);
        drop(info_span!("refused"));
        wait_for_counts(&metrics, 1);
        collector.change(|received| received.refusal = None);
        drop(info_span!("accepted"));
        metrics
    });
    collector.assert_paths(&["accepted"]);
    wait_for_counts(&metrics, 2);
    assert_eq!((count(&metrics, "exported"), count(&metrics, "dropped")), (1, 1));
}

#[test]
fn impossible_options_are_refused_by_name_and_without_their_secrets() {
    let refusal = |endpoint: &str, share: f64, (name, value): (&str, &str)| {
        let mut options = ExportOptions::new(endpoint, "test");
        options.share = share;
        options.headers.insert(name.to_owned(), value.to_owned());
        let error = Exporter::start(&options).err()?;
        assert!(!error.reason.contains("secret"), "{error}");
        Some(error.option)
    };
    let (url, header) = ("http://127.0.0.1:4318", ("x-key", "secret"));
    assert_eq!(refusal("https://[::1]", 0.0, header), None);
    for endpoint in ["", "127.0.0.1:4318", "grpc://a:4317", "http://", "http://a:99999", "http://a:secret@b"]
    {
        assert_eq!(refusal(endpoint, 1.0, header), Some("endpoint"), "{endpoint}");
    }
    for share in [-0.1, 10.0, f64::NAN] {
        assert_eq!(refusal(url, share, header), Some("share"));
    }
    for header in [("x-key: secret", ""), ("x-key", "secret\r\nx: y"), ("Content-Type", "secret")] {
        assert_eq!(refusal(url, 1.0, header), Some("headers"));
    }
}

#[test]
fn a_batch_is_repeated_while_the_collector_is_busy() {
    let collector = Collector::start();
    exporting(&collector.options(1.0), |_| {
        collector.change(|received| received.refusal = Some(503));
        drop(info_span!("kept"));
        collector.wait(|received| received.requests > 0);
        collector.change(|received| received.refusal = None);
        collector.wait(|received| !received.spans.is_empty());
    });
    assert_eq!(collector.change(|received| received.spans.len()), 1);
}

/// `~` stands for `EXPORTER_OTLP_`.
fn from_variables(line: &str) -> (Option<ExportOptions>, String) {
    let pairs = line.split(' ').filter_map(|it| it.split_once('='));
    let whole = |name: &str| format!("OTEL_{}", name.replace('~', "EXPORTER_OTLP_"));
    let mut variables = OtelVariables::new(pairs.map(|(name, value)| (whole(name).into(), value.into())));
    (variables.options(None, "test"), variables.into_warnings().concat())
}

#[test]
fn the_standard_variables_configure_the_export() {
    for (line, in_head) in [
        ("~ENDPOINT=URL/otlp/", "post /otlp/v1/traces "),
        ("~ENDPOINT=URL/other ~TRACES_ENDPOINT=URL", "post / "),
        ("~ENDPOINT=URL ~HEADERS=a=b,key=x%20y==", "key: x y==\r\n"),
        ("~ENDPOINT=URL ~COMPRESSION=gzip ~TIMEOUT=0 ~TRACES_ENDPOINT=", "content-encoding: gzip"),
    ] {
        let collector = Collector::start();
        let (options, warnings) = from_variables(&line.replace("URL", &collector.options(1.0).endpoint));
        exporting(&options.unwrap(), |_| drop(info_span!("span")));
        collector.assert_paths(&["span"]);
        assert!(
            warnings.is_empty() && collector.change(|it| it.head.contains(in_head)),
            "{line}: {warnings}"
        );
    }
    let with = |line| from_variables(&format!("~ENDPOINT=http://127.0.0.1 {line}"));
    assert!(with("SDK_DISABLED=TRUE").0.is_none() && with("TRACES_EXPORTER=none").0.is_none());
    assert_eq!(with("RESOURCE_ATTRIBUTES=service.name=a").0.unwrap().service, "a");
    assert_eq!(with("RESOURCE_ATTRIBUTES=service.name=a SERVICE_NAME=b").0.unwrap().service, "b");
    let sampled = with("TRACES_SAMPLER=parentbased_traceidratio TRACES_SAMPLER_ARG=0.25").0.unwrap();
    assert_eq!((sampled.share, sampled.trust_callers), (0.25, true));
    for bad in
        ["~PROTOCOL=grpc", "~HEADERS=secret", "~CERTIFICATE=Cargo.toml", "~TIMEOUT=1s", "PROPAGATORS=b3"]
    {
        let (options, warnings) = with(bad);
        assert!(options.is_some() && warnings.contains("no effect") && !warnings.contains("secret"), "{bad}");
    }
}
