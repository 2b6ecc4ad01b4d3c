//! An actor and an entity on three nodes.

use synod_app::prelude::*;

struct Greeter(u64); // an actor: each node has one, in memory

#[actor("greeter")]
impl Greeter {
    pub fn greet(&mut self, name: String, visits: u64) -> String {
        self.0 += 1;
        format!("Hello {name}! Your visits: {visits}. Greetings by this process: {}.\n", self.0)
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Guest(u64); // an entity: the cluster has one for each name, on three disks

#[entity("guest")]
impl Guest {
    fn apply(&mut self, visits: u64) {
        self.0 += visits;
    }

    pub fn visit(guest: &mut Live<Self>) -> u64 {
        guest.persist(1); // calls `apply`; the answer waits until a majority has stored it
        guest.0
    }
}

async fn visit(node: Data<Node>, name: String) -> HttpResult<String> {
    let visits = node.entities_of::<Guest>()?.get(&name).visit().await?; // on whichever node
    Ok(GreeterRef::from(node.lookup("greeter").await?).greet(name, visits).await?)
}

fn main() -> std::process::ExitCode {
    App::new("hello").actor("greeter", || Greeter(0)).entity::<Guest>().post("/visit", visit).run()
}
