//! Three instances of a service, and a caller that knows only its name. One instance fails, and the caller stops using it.
//!
//! ```sh
//! cargo run -p synod-app --example greeters
//! curl localhost:8000/call             # the answers of 300 calls, and what the client has learnt
//! curl -X POST localhost:8001/toggle   # the second instance fails from now on, or works again
//! curl localhost:8000/call
//! ```

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use synod_app::actix_web::http::StatusCode;
use synod_app::discovery::calls::{CallTarget, Failure, Policy, ServiceClient};
use synod_app::prelude::*;

/// Whether the instance in this process fails.
struct Broken(AtomicBool);

impl synod::services::Service for Broken {}

fn flag(node: &Node) -> std::sync::Arc<Broken> {
    node.service().expect("the start hook has added it")
}

async fn greet(node: Data<Node>) -> HttpResult<String> {
    if flag(&node).0.load(Ordering::Relaxed) {
        return Err(HttpError::new(StatusCode::SERVICE_UNAVAILABLE, "this instance is broken"));
    }
    Ok(format!("hello from {}", node.name()))
}

async fn toggle(node: Data<Node>) -> &'static str {
    if flag(&node).0.fetch_not(Ordering::Relaxed) { "works again\n" } else { "fails from now on\n" }
}

/// One attempt, with any HTTP library. This one blocks, so it runs on another thread.
async fn request(to: CallTarget) -> Result<String, Failure<ureq::Error>> {
    let (url, time_left) = (format!("http://{to}/greet"), to.time_left());
    let agent = ureq::Agent::config_builder().proxy(None).timeout_global(Some(time_left)).build().new_agent();
    let answer = web::block(move || agent.get(url).call()?.body_mut().read_to_string()).await;
    answer.map_err(|lost| ureq::Error::Other(lost.into()))?.map_err(|error| match error {
        ureq::Error::StatusCode(503) => Failure::not_executed(error),
        ureq::Error::Io(ref io) if io.kind() == std::io::ErrorKind::ConnectionRefused => {
            Failure::not_executed(error)
        }
        ureq::Error::StatusCode(400..=499) => Failure::answer(error),
        _ => Failure::unknown(error),
    })
}

async fn call(node: Data<Node>) -> HttpResult<String> {
    // Every App registers itself under its name. Clients with one name and policy share their state.
    let greeters = ServiceClient::new(&node, "greeters", Policy::default())?;
    let mut answers = BTreeMap::<String, u32>::new();
    for _ in 0..300 {
        *answers.entry(greeters.call(request).await?).or_default() += 1;
    }
    Ok(format!("{answers:?}\n{}\n", greeters.explain()))
}

fn main() -> std::process::ExitCode {
    App::new("greeters")
        .on_start(async |node| {
            node.add_service(Broken(AtomicBool::new(false)).into());
            Ok(())
        })
        .get("/greet", greet)
        .post("/toggle", toggle)
        .get("/call", call)
        .run()
}
