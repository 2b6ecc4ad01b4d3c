//! An auction house. `routes.toml` connects the page to the methods of users and lots.

mod lot;
mod user;

use synod::services::entities::Principal;
use synod_app::prelude::*;
use synod_proxy::{GatewayApp, Login};

fn main() -> std::process::ExitCode {
    App::new("auction")
        .entity::<user::User>()
        .entity::<lot::Lot>()
        .shards(6)
        .feature::<Login>()
        .files(synod_app::embed_files!("page"))
        .gateway(include_str!("../routes.toml"))
        .singleton_task("first-lots", async |node, _| match offer_first_lots(&node).await {
            Ok(()) => std::future::pending().await, // a task that returns starts again
            Err(error) => synod_app::tracing::warn!(%error, "cannot offer the first lots yet"),
        })
        .run()
}

async fn offer_first_lots(node: &Node) -> Result<(), Box<dyn std::error::Error>> {
    for (id, item) in serde_json::from_str::<Vec<(String, lot::Item)>>(include_str!("../lots.json"))? {
        let lot = node.entities_of::<lot::Lot>()?.get(&id);
        let _refused_if_it_exists = lot.offer(Principal::new("auction", "house"), item).await?;
    }
    Ok(())
}
