//! The smallest whole application: one entity, one route, three nodes.

#![allow(unreachable_pub, reason = "a public function of an entity is a message")]

use synod_app::prelude::*;

#[derive(Default, Serialize, Deserialize)]
struct Counter {
    total: u64,
}

#[entity("counter")]
impl Counter {
    fn apply(&mut self, added: u64) {
        self.total = self.total.saturating_add(added);
    }

    pub fn add(counter: &mut Live<Self>, n: u64) -> u64 {
        counter.persist(n); // on the disks of a majority before the answer leaves
        counter.total
    }
}

async fn add(node: Data<Node>, path: Path<(String, u64)>) -> HttpResult<Json<u64>> {
    let (name, n) = path.into_inner();
    Ok(Json(node.entities_of::<Counter>()?.get(&name).add(n).await?))
}

fn main() -> std::process::ExitCode {
    App::new("counters").entity::<Counter>().post("/add/{name}/{n}", add).run()
}
