//! Books seats with all five actors of a node. Try `curl 127.0.0.1:8000/seats/a1 -d Ada` twice, and kill a node.

use synod::services::registers::{Condition, Written};
use synod::services::{SerdeStateMachine, replicated::DEADLINE};
use synod_app::{actix_web::http::StatusCode, prelude::*};

#[derive(Clone, Serialize, Deserialize)]
struct Tickets(u64);

impl SerdeStateMachine for Tickets {
    type Command = ();
    type Reply = u64;

    fn update(&mut self, (): ()) -> u64 {
        self.0 += 1;
        self.0
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Guest(u64);

#[entity("guest")]
impl Guest {
    fn apply(&mut self, price: u64) {
        self.0 += price;
    }

    pub(crate) fn charge(guest: &mut Live<Self>, price: u64) -> u64 {
        guest.persist(price);
        guest.0
    }
}

/// A failure halfway leaves the seat taken. The shop shows transactions and workflows, which finish or undo their steps.
async fn book(node: Data<Node>, seat: Path<String>, guest: String) -> HttpResult<String> {
    let prices = node.cache::<String, u64>("prices", CacheOptions::default())?;
    let price = prices.get_with(seat.as_str(), async { std::io::Result::Ok(40) }).await?; // stands for a query
    let seats = node.registers_of("seats")?;
    if let Written::Unchanged(_) = seats.compare_and_set(&seat, Condition::Absent, guest.clone()).await? {
        return Err(HttpError::new(StatusCode::CONFLICT, "the seat is taken"));
    }
    let ticket = node.state_machine::<Tickets>("tickets")?.execute(&(), DEADLINE).await?;
    let bill = node.entities_of::<Guest>()?.get(&guest).charge(price).await?;
    let nodes = node.failure_detector()?.trusted().len(); // every node has one
    Ok(format!("Ticket {ticket}. {guest} owes {bill}. Trusted nodes: {nodes}.\n"))
}

fn main() -> std::process::ExitCode {
    App::new("theatre")
        .state_machine("tickets", Tickets(0)) // Raft
        .registers("seats") // Paxos
        .cache("prices", CacheOptions::default())
        .entity::<Guest>() // shards
        .shards(12)
        .post("/seats/{seat}", book)
        .run()
}
