//! Handlers that take 5 ms, so that 200 requests a second are too many. `tools/bench/overload.py` sends the load.

use std::time::Duration;

use synod::services::kv::{Call, Put};
use synod::services::{SerdeStateMachine, replicated::DEADLINE};
use synod_app::prelude::*;

/// Occupies the thread as a computation would, but leaves the processor to the other nodes and the clients.
fn block_thread() {
    std::thread::sleep(Duration::from_millis(5));
}

#[derive(Default, Serialize, Deserialize)]
struct Counter(u64);

#[entity("counter")]
impl Counter {
    fn apply(&mut self, amount: u64) {
        self.0 += amount;
    }

    pub(crate) fn increment(counter: &mut Live<Self>) -> u64 {
        block_thread();
        counter.persist(1);
        counter.0
    }

    pub(crate) fn total(&self) -> u64 {
        self.0
    }
}

struct Worker(u64);

#[actor("worker")]
impl Worker {
    pub(crate) fn work(&mut self) -> u64 {
        block_thread();
        self.0 += 1;
        self.0
    }
}

#[derive(Clone, Serialize, Deserialize)]
struct Tally(u64);

impl SerdeStateMachine for Tally {
    type Command = ();
    type Reply = u64;

    fn update(&mut self, (): ()) -> u64 {
        block_thread();
        self.0 += 1;
        self.0
    }
}

async fn ask_entity(node: Data<Node>, id: Path<String>) -> HttpResult<Json<u64>> {
    Ok(Json(node.entities_of::<Counter>()?.get(id.as_str()).increment().await?))
}

async fn tell_entity(node: Data<Node>, id: Path<String>) -> HttpResult<Json<()>> {
    node.entities_of::<Counter>()?.get(id.as_str()).increment().tell().await?;
    Ok(Json(()))
}

async fn read_entity(node: Data<Node>, id: Path<String>) -> HttpResult<Json<u64>> {
    Ok(Json(node.entities_of::<Counter>()?.get(id.as_str()).total().await?))
}

async fn ask_actor(node: Data<Node>) -> HttpResult<Json<u64>> {
    Ok(Json(WorkerRef::from(node.lookup("worker").await?).work().await?))
}

async fn update_machine(node: Data<Node>) -> HttpResult<Json<u64>> {
    Ok(Json(node.state_machine::<Tally>("tally")?.execute(&(), DEADLINE).await?))
}

async fn put_in_map(node: Data<Node>, key: Path<String>) -> HttpResult<Json<()>> {
    node.cluster()?.map().put(Put::new(key.as_str(), "value"), Call::default()).await?;
    Ok(Json(()))
}

async fn put_in_register(node: Data<Node>, key: Path<String>) -> HttpResult<Json<u64>> {
    Ok(Json(node.registers_of("values")?.put(key.as_str(), "value").await?))
}

fn main() -> std::process::ExitCode {
    App::new("busy")
        .entity::<Counter>()
        .actor("worker", || Worker(0))
        .state_machine("tally", Tally(0))
        .registers("values")
        .post("/ask/{id}", ask_entity)
        .post("/tell/{id}", tell_entity)
        .get("/read/{id}", read_entity)
        .post("/actor", ask_actor)
        .post("/machine", update_machine)
        .post("/map/{key}", put_in_map)
        .post("/register/{key}", put_in_register)
        .run()
}
