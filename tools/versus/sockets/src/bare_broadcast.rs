//! The lower bound: one process of actix-ws that sends each message to its channel, without a cluster, JSON, pings or limits.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;

use actix_web::web::{self, Data, Path, Payload};
use actix_web::{App, HttpRequest, HttpResponse, HttpServer, rt};
use actix_ws::{Message, Session};
use tokio::sync::Mutex;

type Channels = Mutex<HashMap<String, Arc<Mutex<Vec<Session>>>>>;

fn main() -> io::Result<()> {
    let address = std::env::args().nth(1).ok_or_else(|| io::Error::other("usage: bare-broadcast ADDRESS"))?;
    let channels = Data::new(Channels::default());
    let app = move || App::new().app_data(channels.clone()).route("/channels/{name}", web::get().to(join));
    rt::System::new().block_on(async { HttpServer::new(app).tcp_nodelay(true).bind(address)?.run().await })
}

async fn join(
    request: HttpRequest,
    body: Payload,
    name: Path<String>,
    channels: Data<Channels>,
) -> actix_web::Result<HttpResponse> {
    let (response, session, mut messages) = actix_ws::handle(&request, body)?;
    let members = channels.lock().await.entry(name.into_inner()).or_default().clone();
    members.lock().await.push(session);
    rt::spawn(async move {
        while let Some(Ok(Message::Text(text))) = messages.recv().await {
            for member in members.lock().await.iter_mut() {
                // The client counts what does not arrive.
                let _closed = member.text(text.clone()).await;
            }
        }
    });
    Ok(response)
}
