//! The header `traceparent` on its way through the gateway.

use synod::internal::telemetry::TraceSampler;

use super::gateway::{Gateway, run};

const SAMPLED: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
const UNSAMPLED: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-00";

/// The `traceparent` and `tracestate` that the instance gets, and the `traceparent` of the response.
async fn forwarded(gateway: &Gateway, traceparents: &[&str]) -> String {
    let mut headers = vec!["tracestate: a=b".to_owned()];
    headers.extend(traceparents.iter().map(|value| format!("traceparent: {value}")));
    let answer = gateway.send("GET /a", &headers.iter().map(String::as_str).collect::<Vec<_>>()).await;
    assert_eq!(answer.status, 200);
    let seen = |name: &str| answer.json["headers"][name].as_str().unwrap_or("-");
    format!("{} {} {}", seen("traceparent"), seen("tracestate"), answer.header("traceparent").unwrap_or("-"))
}

#[test]
fn an_instance_gets_the_gateways_decision_about_sampling_and_not_the_callers() {
    for is_trusted in [false, true] {
        run(async |gateway| {
            let _origin = gateway.origin("stock", "one").await;
            gateway.apply("[[route]]\nname = 'a'\npath = '/a'\nto = { service = 'stock' }").await;
            assert_eq!(forwarded(gateway, &[SAMPLED]).await, format!("{SAMPLED} a=b -"), "without an export");
            let sampler = TraceSampler::new(0.0, 1);
            gateway.node.system().sample_traces(if is_trusted {
                sampler.trusting_callers()
            } else {
                sampler
            });
            // This process has no exporter, so a sampled request keeps its context.
            let expected =
                if is_trusted { format!("{SAMPLED} a=b {SAMPLED}") } else { format!("{UNSAMPLED} a=b -") };
            assert_eq!(forwarded(gateway, &[SAMPLED]).await, expected);
            assert_eq!(forwarded(gateway, &[UNSAMPLED]).await, format!("{UNSAMPLED} a=b -"));
            for malformed in [&["nonsense"][..], &[SAMPLED, SAMPLED], &[]] {
                assert_eq!(forwarded(gateway, malformed).await, "- - -");
            }
        });
    }
}
