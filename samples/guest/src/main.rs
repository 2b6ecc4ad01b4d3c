//! An axum server that counts the likes of posts in entities. It takes its address, and `--config FILE` for data that lasts.
//!
//! It also has the commands of an `App`, such as `check` and `export`.

use std::collections::BTreeSet;
use std::process::ExitCode;

use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::put;
use synod_app::prelude::*;
use tokio::signal::unix::{SignalKind, signal};
use uuid::Uuid;

const USAGE: &str = "usage: guest [ADDRESS] [--config FILE]";

#[derive(Default, Serialize, Deserialize)]
struct Post(BTreeSet<Uuid>);

#[entity("post")]
impl Post {
    fn apply(&mut self, user: Uuid) {
        self.0.insert(user);
    }

    pub(crate) fn like(post: &mut Live<Self>, user: Uuid) -> usize {
        post.persist(user);
        post.0.len()
    }
}

async fn like(
    State(posts): State<EntitiesOf<Post>>,
    Path((post, user)): Path<(String, Uuid)>,
) -> Result<String, (StatusCode, String)> {
    // A second like changes nothing, so a client may repeat the request after any error.
    match posts.get(&post).like(user).await {
        Ok(likes) => Ok(format!("{likes}\n")),
        Err(error) => Err((StatusCode::SERVICE_UNAVAILABLE, error.to_string())),
    }
}

#[tokio::main]
async fn main() -> Result<ExitCode, Box<dyn std::error::Error>> {
    let app = || App::new("likes").entity::<Post>();
    if let Some(code) = App::run_command(std::env::args_os(), app) {
        return Ok(code);
    }

    let mut arguments = std::env::args().skip(1);
    let (mut address, mut config) = ("127.0.0.1:8000".to_owned(), None);
    while let Some(argument) = arguments.next() {
        match argument.as_str() {
            // The service that `guest deploy` writes passes this flag.
            "--config" => config = Some(arguments.next().ok_or(USAGE)?),
            flag if flag.starts_with('-') => return Err(USAGE.into()),
            _ => address = argument,
        }
    }
    let listener = tokio::net::TcpListener::bind(&address).await?;
    let node = match config {
        Some(config) => App::start(config, app).await?,
        None => App::start_temporary(app).await?,
    };
    // A service manager stops the program with SIGTERM.
    let (mut terminate, mut interrupt) = (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    let router = axum::Router::new().route("/{post}/likes/{user}", put(like));
    println!("try: curl -X PUT http://{address}/hello/likes/{}", Uuid::max());
    tokio::select! {
        served = axum::serve(listener, router.with_state(node.entities_of::<Post>()?)) => served?,
        ended = App::ended(&node) => ended?,
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
    }
    node.shutdown(std::time::Duration::from_secs(2)).await;
    Ok(ExitCode::SUCCESS)
}
