//! The program: its entity, its login, its page and its routes.

use synod_app::prelude::*;
use synod_proxy::{Login, trial_sign_in};

use crate::{room, visitor};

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
        .get("/rooms/{room}/before/{number}", visitor::older_posts)
        .get("/{file:.*}", synod_app::static_file)
}
