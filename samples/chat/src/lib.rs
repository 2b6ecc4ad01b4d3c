//! A chat. A room is an entity that keeps the posts, and each open page has a visitor: an actor with a WebSocket.

mod assistant;
mod room;
mod visitor;

use synod_app::prelude::*;
use synod_proxy::{Login, trial_sign_in};

pub fn app() -> App {
    App::new("chat")
        .entity::<room::Room>()
        .shards(3)
        .feature::<Login>()
        .files(synod_app::embed_files!("page"))
        .routes(|config| {
            config.route("/sign-in", web::to(trial_sign_in));
        })
        .get("/rooms/{room}", visitor::enter)
        .get("/{file:.*}", synod_app::static_file)
}
