//! Compiles the Rust blocks of the manual and runs their tests. Also runs a client and a transient entity as the guide describes them.

#[allow(dead_code, unreachable_pub, reason = "each page is a program of its own, which nothing calls")]
mod pages {
    include!(concat!(env!("OUT_DIR"), "/pages.rs"));
}

use std::error::Error;
use std::time::Duration;

use synod::prelude::*;
use synod::services::kv::{Call, Consistency, Put};
use synod::services::members::Cluster;
use synod::services::transient::TransientOptions;
use synod::transport::Role;
use synod_samples::{LocalCluster, Mode};

const PATIENCE: Duration = Duration::from_secs(60);

#[actix::test]
async fn a_client_writes_to_the_map() -> Result<(), Box<dyn Error>> {
    let (folder, authority) = (tempfile::tempdir()?, Authority::create("shop", Validity::days(1))?);
    let files = folder.path();
    authority.save(files)?;
    authority.issue(&PeerName::new("app").unwrap(), Role::Client, Validity::days(1))?.save(files)?;
    let node = Node::builder("shop", "node-1").tls(Identity::brief(&authority, "node-1")?);
    let node = node.directory(files.join("data")).open_to_clients("kv").start().await?;
    let map = node.kv("kv", ["node-1"]).await?;
    map.put(Put::new("greeting", "none"), Call { deadline: PATIENCE, ..Call::default() }).await?;
    let address = node.address().to_string();

    let identity = Identity::load(&files.join("app.pem"), &files.join("app-key.pem"), &files.join("ca.pem"))?;
    let app = Node::client("shop", "app").tls(identity).peer("node-1", address)?.start().await?;
    let kv = app.remote_kv("kv", ["node-1"])?;
    kv.put(Put::new("greeting", "hello"), Call::default()).await?;

    let read = map.get_within(PATIENCE, "greeting", Consistency::Linearizable).await?;
    assert_eq!(read.value.unwrap().value, "hello");
    app.shutdown(PATIENCE).await;
    node.shutdown(PATIENCE).await;
    Ok(())
}

#[derive(Message, Wire, Serialize, Deserialize)]
#[rtype(result = "String")]
#[wire(id = "session.User")]
struct User;

interface!(SessionApi = "session" { User });

#[derive(Remote)]
#[remote(SessionApi)]
struct Session(String);

impl Actor for Session {
    type Context = Context<Self>;
}

impl Handler<User> for Session {
    type Result = String;

    fn handle(&mut self, User: User, _: &mut Context<Self>) -> String {
        self.0.clone()
    }
}

async fn user_of_a_session(cluster: LocalCluster) -> Result<String, Box<dyn Error>> {
    let node = cluster.start("n1").await?;
    Cluster::found(&node, ["n1"]).await?;
    let options = TransientOptions::default();
    node.host_transient::<SessionApi, _>("session", options, |id| Session(id.to_owned())).await?;
    // On any member of the cluster:
    let session = node.transient::<SessionApi>("session", "user-42")?;
    Ok(session.ask(User).deadline(PATIENCE).await?)
}

#[test]
fn a_transient_entity_starts_with_its_id() {
    let outcome = simulate(1, &["n1"], |simulation| {
        user_of_a_session(LocalCluster::new("shop", Mode::Simulated(simulation)).unwrap())
    });
    assert_eq!(outcome.value.unwrap(), "user-42");
}
