//! Accounts that send each other money, of which none is lost or made, whichever node fails.
//!
//! ```sh
//! cargo run -p synod-samples --bin bank
//! cargo run -p synod-samples --bin bank -- --sim --seed 7
//! ```

use std::error::Error;
use std::process::ExitCode;
use std::time::Duration;

use synod::prelude::*;
use synod::services::entities::{Entity, EntityOptions, Kinds, Live, Receive};
use synod_compatible::{Ground, Stage, perform};

const NODES: [&str; 3] = ["n1", "n2", "n3"];
const ACCOUNTS: [&str; 4] = ["ann", "bob", "cid", "dot"];
/// What each account has at first.
const BEGINNING: u64 = 100;
const TRANSFERS: usize = 120;
/// Long enough for another node to take over.
const PATIENCE: Duration = Duration::from_secs(30);

/// Sends money to another account, if there is enough.
#[derive(Message, Wire, Serialize, Deserialize)]
#[rtype(result = "bool")]
#[wire(id = "bank.Transfer")]
struct Transfer {
    to: String,
    amount: u64,
}

/// Money that arrives.
#[derive(Message, Wire, Serialize, Deserialize)]
#[rtype(result = "()")]
#[wire(id = "bank.Credit")]
struct Credit {
    amount: u64,
}

/// Asks for the books of an account.
#[derive(Message, Wire, Serialize, Deserialize)]
#[rtype(result = "Account")]
#[wire(id = "bank.Books")]
struct Books;

interface!(AccountApi = "bank.accounts" { Transfer, Credit, Books });

#[derive(Default, Clone, Copy, Wire, Serialize, Deserialize)]
struct Account {
    received: u64,
    sent: u64,
}

impl Account {
    fn balance(self) -> u64 {
        BEGINNING + self.received - self.sent
    }
}

#[derive(Serialize, Deserialize)]
enum Booked {
    Received(u64),
    Sent(u64),
}

impl Entity for Account {
    type Event = Booked;

    fn apply(&mut self, event: Booked) {
        match event {
            Booked::Received(amount) => self.received += amount,
            Booked::Sent(amount) => self.sent += amount,
        }
    }
}

impl Receive<Transfer> for Account {
    fn receive(account: &mut Live<'_, Self>, Transfer { to, amount }: Transfer) -> bool {
        if amount > account.balance() {
            return false;
        }
        // Both are kept, or neither. The message takes effect at the other account once.
        account.persist(Booked::Sent(amount));
        account.send::<AccountApi, _>("account", &to, Credit { amount });
        true
    }
}

impl Receive<Credit> for Account {
    fn receive(account: &mut Live<'_, Self>, Credit { amount }: Credit) {
        account.persist(Booked::Received(amount));
    }
}

impl Receive<Books> for Account {
    fn receive(account: &mut Live<'_, Self>, Books: Books) -> Account {
        **account
    }
}

pub fn main() -> ExitCode {
    perform("bank", &NODES, trade)
}

async fn trade(stage: Stage) -> Result<(), Box<dyn Error>> {
    let ground = Ground::new("bank", stage)?;
    let node = host(&ground, "n1").await?;
    for name in ["n2", "n3"] {
        host(&ground, name).await?;
    }
    for number in 0..TRANSFERS {
        if number == TRANSFERS / 3 {
            ground.end("n2").await?;
            println!("n2 is gone");
        }
        if number == 2 * TRANSFERS / 3 {
            host(&ground, "n2").await?;
            ground.end("n3").await?;
            println!("n2 is back, and n3 is gone");
        }
        let (from, to) = (ACCOUNTS[number % 4], ACCOUNTS[(number * 7 + 1) % 4]);
        let transfer = Transfer { to: to.to_owned(), amount: number as u64 % 50 };
        node.entity::<AccountApi>("account", from)?.ask(transfer).deadline(PATIENCE).await?;
        on_its_way(&node).await?;
    }
    while on_its_way(&node).await? > 0 {
        actix::clock::sleep(Duration::from_millis(50)).await;
    }
    let mut total = 0;
    for id in ACCOUNTS {
        total += books(&node, id).await?.balance();
    }
    println!("after {TRANSFERS} transfers the accounts have {total} together, as at first");
    if total == BEGINNING * ACCOUNTS.len() as u64 { Ok(()) } else { Err("money was lost or made".into()) }
}

/// Starts a node that hosts accounts. Every node names the same nodes and kinds.
async fn host(ground: &Ground, name: &str) -> Result<Node, Box<dyn Error>> {
    let node = ground.start(name).await?;
    let kinds = Kinds::default().with::<Account, AccountApi>("account");
    // A sample has few accounts. A cluster does well with the default of 256 shards.
    node.host_entities(NODES, kinds, EntityOptions { shards: 8, ..EntityOptions::default() }).await?;
    Ok(node)
}

async fn books(node: &Node, id: &str) -> Result<Account, Box<dyn Error>> {
    Ok(node.entity::<AccountApi>("account", id)?.ask(Books).deadline(PATIENCE).await?)
}

/// The money that was sent and has not arrived. There is never less than none: what has arrived is looked at first.
async fn on_its_way(node: &Node) -> Result<u64, Box<dyn Error>> {
    let (mut received, mut sent) = (0, 0);
    for id in ACCOUNTS {
        received += books(node, id).await?.received;
    }
    for id in ACCOUNTS {
        sent += books(node, id).await?.sent;
    }
    sent.checked_sub(received).ok_or_else(|| format!("{received} has arrived of {sent}").into())
}
