//! Counters on a cluster: an entity, an actor and their routes.

mod counter;
mod recent;
#[cfg(test)]
mod tests;

use counter::Counter;
use recent::{Recent, RecentRef};
use synod_app::prelude::*;

fn main() -> std::process::ExitCode {
    app().run()
}

fn app() -> App {
    App::new(env!("CARGO_PKG_NAME"))
        .entity::<Counter>()
        .actor("recent", Recent::default)
        .post("/counters/{name}/{key}", add)
        .get("/counters/{name}", total)
        .get("/recent", recent_names)
}

/// The client chooses a key for each addition. A retry with the same key counts once.
async fn add(node: Data<Node>, path: Path<(String, String)>, amount: Json<u64>) -> HttpResult<Json<u64>> {
    let (name, key) = path.into_inner();
    RecentRef::from(node.lookup("recent").await?).record(&name).await?;
    Ok(Json(node.entities_of::<Counter>()?.get(&name).add(*amount).idempotent(&key).await?))
}

async fn total(node: Data<Node>, name: Path<String>) -> HttpResult<Json<u64>> {
    Ok(Json(node.entities_of::<Counter>()?.get(&*name).total().await?))
}

async fn recent_names(node: Data<Node>) -> HttpResult<Json<Vec<String>>> {
    Ok(Json(RecentRef::from(node.lookup("recent").await?).names().await?))
}
