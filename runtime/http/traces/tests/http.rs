//! The header `traceparent` at the HTTP gateway of a real node, and the sampling of requests.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use synod::internal::telemetry::TraceSampler;
use synod::prelude::*;
use synod::telemetry::TraceContext;
use synod_http::{Config, Gateway, HttpResult, Right, Route, RouteRequest};
use synod_traces::Exporter;
use tracing_subscriber::prelude::*;

use crate::actors::{LOOK, Looking, Observer};
use crate::collector::{Collector, TIMEOUT, attribute, exporting, hexadecimal};
use crate::real_node::{certified, start_member};

const TRACE: &str = "4bf92f3577b34da6a3ce929d0e0e4736";
const SAMPLED: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
const UNSAMPLED: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-00";

async fn look(request: RouteRequest) -> HttpResult<String> {
    let observer: ActorRef<Looking> = request.node().lookup("observer").await.unwrap();
    Ok(observer.ask(LOOK).await?.unwrap_or_default())
}

async fn serve(directory: &Path) -> (Node, Gateway) {
    let node = certified("a").bind(([127, 0, 0, 1], 0).into()).directory(directory).start().await.unwrap();
    node.spawn("observer", Observer::default).await.unwrap();
    let member = start_member(&node, &["a"]).await;
    let routes = vec![Route::get("/look/{id}", Right::client(), look)];
    let gateway = Gateway::start_with(Config::loopback(0), Arc::new(member), routes).await.unwrap();
    (node, gateway)
}

/// The `traceparent` of the response.
async fn get(gateway: &Gateway, path: &str, traceparent: Option<&str>) -> Option<String> {
    let config = ureq::Agent::config_builder().proxy(None).timeout_global(Some(TIMEOUT));
    let request = config.build().new_agent().get(format!("http://{}{path}", gateway.address()));
    let request = traceparent.into_iter().fold(request, |request, it| request.header("traceparent", it));
    let response = tokio::task::spawn_blocking(|| request.call()).await.unwrap().unwrap();
    response.headers().get("traceparent").map(|value| value.to_str().unwrap().to_owned())
}

#[test]
fn the_gateway_continues_the_trace_of_a_trusted_caller_and_names_its_span_in_the_response() {
    let (collector, directory) = (Collector::start(), tempfile::tempdir().unwrap());
    let mut options = collector.options(1.0);
    options.trust_callers = true;
    let exporter = Exporter::start(&options).unwrap();
    // For the node's threads. The other tests have subscribers of their own threads.
    tracing_subscriber::registry().with(exporter.layer()).init();
    let (continued, begun) = actix_rt::System::new().block_on(async {
        let (node, gateway) = serve(directory.path()).await;
        assert_eq!(get(&gateway, "/look/0", Some(SAMPLED)).await, None, "the node samples nothing yet");
        exporter.attach(&node);
        assert_eq!(get(&gateway, "/look/1", Some(UNSAMPLED)).await, None);
        assert_eq!(get(&gateway, "/healthz", Some(SAMPLED)).await, None);
        let continued = get(&gateway, "/look/2", Some(SAMPLED)).await.unwrap();
        let begun = get(&gateway, "/look/3", Some("nonsense")).await.unwrap();
        gateway.stop().await;
        node.shutdown(Duration::from_secs(5)).await;
        (continued, begun)
    });
    drop(exporter);
    let route = "GET /look/{id}";
    collector.assert_paths(&[
        "? > GET /look/{id}",
        "? > GET /look/{id} > Look",
        route,
        "GET /look/{id} > Look",
    ]);
    let span = collector.span(route);
    assert_eq!(continued, format!("00-{TRACE}-{}-01", hexadecimal(&span.span_id)));
    assert_eq!(hexadecimal(&span.parent_span_id), "00f067aa0ba902b7");
    assert_eq!(attribute(&span, "http.response.status_code").unwrap(), "200");
    assert_eq!(attribute(&span, "http.request.method").unwrap(), "GET");
    assert_eq!(attribute(&span, "http.route").unwrap(), "/look/{id}");
    assert!(!begun.contains(TRACE));
}

#[test]
fn an_untrusted_caller_changes_nothing_about_the_share_of_sampled_requests() {
    exporting(&Collector::start().options(0.0), |_| {
        let sampled = |sampler: TraceSampler, header: Option<&str>| {
            let request = |_| sampler.request(header.map(str::as_bytes), || "request".to_owned());
            (0..1_000).filter_map(request).count()
        };
        let untrusted =
            [None, Some(SAMPLED), Some(UNSAMPLED)].map(|it| sampled(TraceSampler::new(0.1, 1), it));
        assert!((70..130).contains(&untrusted[0]) && untrusted == [untrusted[0]; 3], "{untrusted:?}");
        let trusted = |header| sampled(TraceSampler::new(0.1, 1).trusting_callers(), header);
        assert_eq!([None, Some(SAMPLED), Some(UNSAMPLED)].map(trusted), [untrusted[0], 1_000, 0]);
    });
}

#[test]
fn only_a_well_formed_traceparent_is_read() {
    let read = |header: &str| TraceContext::parse(header.as_bytes()).map(|(it, flag)| (it.to_string(), flag));
    let later_version = format!("cc{}-more", &SAMPLED[2..]);
    for (header, is_sampled) in [(SAMPLED, true), (UNSAMPLED, false), (&later_version, true)] {
        assert_eq!(read(header), Some((SAMPLED.to_owned(), is_sampled)), "{header}");
    }
    for header in [
        String::new(),
        SAMPLED[..54].to_owned(),
        SAMPLED.to_uppercase(),
        format!("{SAMPLED}-more"),
        format!("cc{}more", &SAMPLED[2..]),
        format!("ff{}", &SAMPLED[2..]),
        SAMPLED.replace(TRACE, &"0".repeat(32)),
        SAMPLED.replace("00f067aa0ba902b7", &"0".repeat(16)),
        SAMPLED.replace("4b", "+b"),
        SAMPLED.replace("4b", "é"),
        SAMPLED.replace("6-0", "-60"),
    ] {
        assert_eq!(read(&header), None, "{header}");
    }
}
