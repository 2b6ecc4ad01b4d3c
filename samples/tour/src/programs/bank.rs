//! Transfers between accounts as transactions. An auditor sees the same total at every moment, whichever node fails.
//!
//! ```sh
//! cargo run -p synod-samples -- bank
//! cargo run -p synod-samples -- bank --sim --seed 7
//! ```

use std::error::Error;
use std::time::Duration;

use synod::prelude::*;
use synod::services::entities::TransactionError;
use synod_samples::{LocalCluster, Mode, run};

const NODES: [&str; 3] = ["n1", "n2", "n3"];
const ACCOUNTS: [&str; 4] = ["ann", "bob", "cid", "dot"];
/// What each account has at first.
const BEGINNING: u64 = 100;
const TRANSFERS: usize = 120;
/// Long enough for another node to take over.
const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Default, Serialize, Deserialize)]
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

    /// An `Err` aborts the whole transaction.
    pub(crate) fn withdraw(account: &mut Live<Self>, amount: u64) -> Result<(), String> {
        if amount > account.balance() {
            return Err(format!("{} has only {}", account.id(), account.balance()));
        }
        account.persist(Booked::Sent(amount));
        Ok(())
    }

    pub(crate) fn deposit(account: &mut Live<Self>, amount: u64) {
        account.persist(Booked::Received(amount));
    }

    pub(crate) fn balance(&self) -> u64 {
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
    let mut refused = 0;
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
        let (from, to) = (Account::at(ACCOUNTS[number % 4]), Account::at(ACCOUNTS[(number * 7 + 1) % 4]));
        let amount = number as u64 * 37 % 150;
        // The auditor counts while the money moves.
        let auditor = actix::spawn(total(node.clone()));
        match node.transact((from.withdraw(amount), to.deposit(amount))).deadline(TIMEOUT).await {
            Ok(_) => {}
            Err(TransactionError::Refused(_)) => refused += 1,
            Err(error) => return Err(error.into()),
        }
        if auditor.await?? != BEGINNING * ACCOUNTS.len() as u64 {
            return Err("money was lost or made".into());
        }
    }
    println!("{refused} transfers were refused for lack of money");
    println!("after {TRANSFERS} transfers the accounts have {} together, as at first", total(node).await?);
    Ok(())
}

/// Starts a node that hosts accounts. Every node names the same nodes and kinds.
async fn host(cluster: &LocalCluster, name: &str) -> Result<Node, Box<dyn Error>> {
    let node = cluster.start(name).await?;
    let kinds = Kinds::default().entity::<Account>();
    // Several shards spread the entities over the nodes.
    node.host_entities(NODES, kinds, EntityOptions { shards: 8, ..EntityOptions::default() }).await?;
    Ok(node)
}

/// A transaction that only reads sees all accounts at one moment.
async fn total(node: Node) -> Result<u64, TransactionError> {
    let balances = Vec::from(ACCOUNTS.map(|id| Account::at(id).balance()));
    Ok(node.transact(balances).deadline(TIMEOUT).await?.iter().sum())
}
