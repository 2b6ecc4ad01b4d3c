//! A ledger that four organisations share. One of them lies, payments go on, and no customer is deceived.
//!
//! ```sh
//! cargo run -p synod-samples -- ledger
//! cargo run -p synod-samples -- ledger --lie wrong-replies --sim --seed 7
//! ```

use std::collections::BTreeMap;
use std::error::Error;
use std::io::{self, Read};
use std::time::Duration;

use synod::prelude::*;
use synod_bft::{BftClient, ByzantineNode, Lie, Roster, SecretKey};
use synod_samples::{LocalCluster, Mode, run};

/// The first organisation leads at first, and lies. The last node is no member: the customers use it.
const NODES: [&str; 5] = ["acme", "bank", "city", "dock", "wallet"];
const OPENING_BALANCE: u64 = 100;
const DEADLINE: Duration = Duration::from_secs(60);

/// The balance of each client. An ordered map, because every member has to write the same snapshot.
#[derive(Clone)]
struct Ledger(BTreeMap<u64, u64>);

/// Pays from the account of the key that signed the command.
#[derive(Serialize, Deserialize)]
struct Pay {
    to: u64,
    amount: u64,
}

impl StateMachine for Ledger {
    type Command = Pay;
    /// The payer's new balance, or `None` if the payment is refused.
    type Reply = Option<u64>;
    type Query = u64;
    type Answer = Option<u64>;

    fn apply(&mut self, at: Applied, Pay { to, amount }: Pay) -> Option<u64> {
        // Every member has checked the signature, so nobody can pay in another's name.
        let from = at.session?.client.0;
        let rest = self.0.get(&from)?.checked_sub(amount).filter(|_| to != from)?;
        *self.0.get_mut(&to)? += amount;
        self.0.insert(from, rest);
        Some(rest)
    }

    fn query(&self, account: u64) -> Option<u64> {
        self.0.get(&account).copied()
    }

    fn snapshot(&self) -> Frozen {
        let numbers: Vec<u64> = self.0.iter().flat_map(|(account, balance)| [*account, *balance]).collect();
        Frozen::new(move |writer| {
            numbers.iter().try_for_each(|number| writer.write_all(&number.to_le_bytes()))
        })
    }

    fn restore(reader: &mut dyn Read) -> io::Result<Self> {
        let mut bytes = Vec::new();
        reader.read_to_end(&mut bytes)?;
        let numbers: Vec<u64> = bytes.as_chunks().0.iter().copied().map(u64::from_le_bytes).collect();
        Ok(Self(numbers.as_chunks().0.iter().map(|[account, balance]| (*account, *balance)).collect()))
    }
}

pub(crate) fn main(arguments: &[String]) -> Result<(), Box<dyn Error>> {
    let mut arguments = arguments.to_vec();
    let name = match arguments.iter().position(|argument| argument == "--lie") {
        Some(at) => arguments.drain(at..arguments.len().min(at + 2)).nth(1).unwrap_or_default(),
        None => Lie::Equivocate.name().to_owned(),
    };
    let Some(lie) = Lie::ALL.into_iter().find(|lie| lie.name() == name) else {
        let names = Lie::ALL.map(Lie::name).join(", ");
        return Err(format!("--lie takes one of {names}, not {name:?}").into());
    };
    run(&arguments, &NODES, |mode| keep_ledger(mode, lie))
}

async fn keep_ledger(mode: Mode, lie: Lie) -> Result<(), Box<dyn Error>> {
    // Fixed keys, so that a simulation repeats. Real ones come from `synod bft keygen`, and each stays with its owner.
    let [alice, bob, member_keys @ ..] = [1, 2, 3, 4, 5, 6].map(|secret| SecretKey::from_bytes([secret; 32]));
    let mut roster = Roster::default().client("alice", alice.public_key()).client("bob", bob.public_key());
    for (name, key) in NODES.into_iter().zip(&member_keys) {
        roster = roster.member(name, key.public_key());
    }
    let accounts = [&alice, &bob].map(|key| Roster::client_id(&key.public_key()).0);
    let opening = Ledger(accounts.map(|account| (account, OPENING_BALANCE)).into());

    let (cluster, mut members) = (LocalCluster::new("ledger", mode)?, Vec::new());
    for (name, key) in NODES.into_iter().zip(member_keys) {
        let honest = roster.clone().with_key(key).timeout(Duration::from_millis(500));
        let participant = if name == NODES[0] { honest.lying(lie) } else { honest };
        members.push(cluster.start(name).await?.byzantine("ledger", participant, opening.clone()).await?);
    }
    println!("four organisations keep a ledger; {} leads, and lies: {}", NODES[0], lie.name());

    let wallet = cluster.start(NODES[4]).await?;
    let client = |key| wallet.byzantine_client::<Ledger>("ledger", roster.clone().with_key(key));
    let customers = [("alice", client(alice)?), ("bob", client(bob)?)];
    pay(&customers, accounts).await?;

    // A member's key orders commands. It cannot sign any, because the roster does not list it as a client.
    let theft = members[0].execute(&Pay { to: accounts[1], amount: 1 }, DEADLINE).await;
    println!("{} tries to pay: {}", NODES[0], theft.err().ok_or("a member has paid")?);

    let status = members[1].status().await;
    println!("{} leads now, in view {}", status.leader.unwrap_or_default(), status.view);
    println!("the customers ignored {} false replies", customers[0].1.wrong_replies());
    let mut evidence = Vec::new();
    for member in &members[1..] {
        evidence.extend(member.evidence().await?);
    }
    match evidence.first() {
        // Anybody with the roster can check it.
        Some(accusation) => println!("evidence, verified: {}", accusation.verify(&roster)?),
        None => println!("no evidence: only conflicting votes prove a lie"),
    }
    Ok(())
}

/// The customers pay each other in turn. Each answer is checked against what they work out themselves.
async fn pay(customers: &[(&str, BftClient<Ledger>); 2], accounts: [u64; 2]) -> Result<(), Box<dyn Error>> {
    let mut expected = [OPENING_BALANCE; 2];
    for (turn, amount) in [30, 5, 500, 20, 45, 10].into_iter().enumerate() {
        let (payer, payee) = (turn % 2, 1 - turn % 2);
        let (name, client) = &customers[payer];
        let rest = client.execute(&Pay { to: accounts[payee], amount }, DEADLINE).await?;
        if rest != expected[payer].checked_sub(amount) {
            return Err(format!("{name} was deceived: {rest:?}").into());
        }
        let Some(rest) = rest else {
            println!("{name} cannot pay {amount}");
            continue;
        };
        (expected[payer], expected[payee]) = (rest, expected[payee] + amount);
        println!("{name} pays {amount}, and has {rest}");
    }
    for (((name, client), account), expected) in customers.iter().zip(accounts).zip(expected) {
        let (balance, _index) = client.query(&account, DEADLINE).await?;
        if balance != Some(expected) {
            return Err(format!("{name} was deceived: {balance:?}").into());
        }
        println!("{name} has {expected}");
    }
    Ok(())
}
