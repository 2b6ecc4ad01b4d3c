//! Accounts that send each other money, of which none is lost or made, whichever node fails.
//!
//! ```sh
//! cargo run -p synod-samples -- bank
//! cargo run -p synod-samples -- bank --sim --seed 7
//! ```

use std::error::Error;
use std::time::Duration;

use synod::prelude::*;
use synod_samples::{LocalCluster, Mode, run};

const NODES: [&str; 3] = ["n1", "n2", "n3"];
const ACCOUNTS: [&str; 4] = ["ann", "bob", "cid", "dot"];
/// What each account has at first.
const BEGINNING: u64 = 100;
const TRANSFERS: usize = 120;
/// Long enough for another node to take over.
const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Default, Clone, Copy, Wire, Serialize, Deserialize)]
pub(crate) struct Account {
    received: u64,
    sent: u64,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Booked {
    Received(u64),
    Sent(u64),
}

#[entity("account")]
impl Account {
    fn apply(&mut self, event: Booked) {
        match event {
            Booked::Received(amount) => self.received += amount,
            Booked::Sent(amount) => self.sent += amount,
        }
    }

    /// Sends money to another account, if there is enough.
    pub(crate) fn transfer(account: &mut Live<Self>, to: String, amount: u64) -> bool {
        if amount > account.balance() {
            return false;
        }
        // Both are kept, or neither. The message takes effect at the other account once.
        account.persist(Booked::Sent(amount));
        Account::at(&to).credit(amount).send(account);
        true
    }

    pub(crate) fn credit(account: &mut Live<Self>, amount: u64) {
        account.persist(Booked::Received(amount));
    }

    pub(crate) fn books(&self) -> Account {
        *self
    }

    /// A private method is no message.
    fn balance(self) -> u64 {
        BEGINNING + self.received - self.sent
    }
}

pub(crate) fn main(arguments: &[String]) -> Result<(), Box<dyn Error>> {
    run(arguments, &NODES, trade)
}

async fn trade(mode: Mode) -> Result<(), Box<dyn Error>> {
    let cluster = LocalCluster::new("bank", mode)?;
    let node = host(&cluster, "n1").await?;
    for name in ["n2", "n3"] {
        host(&cluster, name).await?;
    }
    for number in 0..TRANSFERS {
        if number == TRANSFERS / 3 {
            cluster.end("n2").await?;
            println!("n2 is gone");
        }
        if number == 2 * TRANSFERS / 3 {
            host(&cluster, "n2").await?;
            cluster.end("n3").await?;
            println!("n2 is back, and n3 is gone");
        }
        let (from, to) = (ACCOUNTS[number % 4], ACCOUNTS[(number * 7 + 1) % 4]);
        node.entities_of::<Account>()?.get(from).transfer(to, number as u64 % 50).deadline(TIMEOUT).await?;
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
async fn host(cluster: &LocalCluster, name: &str) -> Result<Node, Box<dyn Error>> {
    let node = cluster.start(name).await?;
    let kinds = Kinds::default().entity::<Account>();
    // A sample has few accounts. A cluster does well with the default of 256 shards.
    node.host_entities(NODES, kinds, EntityOptions { shards: 8, ..EntityOptions::default() }).await?;
    Ok(node)
}

async fn books(node: &Node, id: &str) -> Result<Account, Box<dyn Error>> {
    Ok(node.entities_of::<Account>()?.get(id).books().deadline(TIMEOUT).await?)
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
