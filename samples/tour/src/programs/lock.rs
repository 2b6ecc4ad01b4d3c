//! A lock service on registers. Its holder is paused, another one takes over, and the storage refuses what the first one still writes.
//!
//! ```sh
//! cargo run -p synod-samples -- lock
//! cargo run -p synod-samples -- lock --sim --seed 7
//! ```

use std::error::Error;
use std::time::Duration;

use synod::services::registers::{Condition, Register, Registers, Written};
use synod_samples::{LocalCluster, Mode, run};

const NODES: [&str; 3] = ["n1", "n2", "n3"];
const LOCK: &str = "printer";
/// A holder writes its name again more often than this. One that does not is taken for gone.
const LEASE: Duration = Duration::from_secs(2);

/// The lock as one client sees it. Its token is the version of the register: it grows with every holder.
struct Client {
    name: &'static str,
    locks: Registers,
}

impl Client {
    /// Takes the lock when it is free, or when its holder has not renewed it for the time of a lease.
    async fn acquire(&self) -> Result<u64, Box<dyn Error>> {
        let mut seen = Register::default();
        loop {
            let condition = match seen.value {
                Some(_) => Condition::Version(seen.version),
                None => Condition::Absent,
            };
            match self.locks.compare_and_set(LOCK, condition, self.name).await? {
                Written::Changed { version, .. } => return Ok(version),
                Written::Unchanged(register) => seen = register,
            }
            // Whatever the clocks say: nobody renews the version that was seen for so long.
            actix::clock::sleep(LEASE).await;
        }
    }

    /// Keeps the lock for the time of another lease. `None` if another client has it.
    async fn renew(&self, token: u64) -> Result<Option<u64>, Box<dyn Error>> {
        let renewed = self.locks.compare_and_set(LOCK, Condition::Version(token), self.name).await?;
        Ok(if let Written::Changed { version, .. } = renewed { Some(version) } else { None })
    }
}

/// Something outside the cluster that only the holder may change.
#[derive(Default)]
struct Printer {
    last_token: u64,
    pages: Vec<&'static str>,
}

impl Printer {
    /// Prints a page, unless a later holder was here.
    fn print(&mut self, token: u64, page: &'static str) -> bool {
        let is_current = token >= self.last_token;
        if is_current {
            self.last_token = token;
            self.pages.push(page);
        }
        is_current
    }
}

pub(crate) fn main(arguments: &[String]) -> Result<(), Box<dyn Error>> {
    run(arguments, &NODES, share)
}

async fn share(mode: Mode) -> Result<(), Box<dyn Error>> {
    let cluster = LocalCluster::new("lock", mode)?;
    let mut clients = Vec::new();
    for (node, name) in NODES.into_iter().zip(["anna", "ben", "chris"]) {
        let node = cluster.start(node).await?;
        clients.push((node.clone(), Client { name, locks: node.registers("locks", NODES).await? }));
    }
    let [(_, anna), (_, ben), _] = &clients[..] else { return Err("three clients".into()) };
    let mut printer = Printer::default();

    let first = anna.acquire().await?;
    let first = anna.renew(first).await?.ok_or("nobody else wants it yet")?;
    printer.print(first, "anna 1");
    println!("anna has the lock");

    // From here on anna does nothing, as a process that the system has paused.
    let second = ben.acquire().await?;
    printer.print(second, "ben 1");
    println!("anna is paused, and ben takes the lock over");

    if printer.print(first, "anna 2") || anna.renew(first).await?.is_some() {
        return Err("two clients have the lock".into());
    }
    println!("anna wakes up and can neither print nor renew");
    if second <= first || printer.pages != ["anna 1", "ben 1"] {
        return Err(format!("{:?} was printed", printer.pages).into());
    }
    Ok(())
}
