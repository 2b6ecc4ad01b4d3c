//! The program's workflow, queue and Byzantine group. Each keeps a list of numbers.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::io::{self, Read};
use std::num::NonZeroU32;
use std::rc::Rc;

use synod::prelude::*;
use synod_bft::{BftClient, Byzantine, ByzantineNode, Roster, SecretKey, SetupError};

use crate::world::seconds;

const QUEUE: &str = "mails";
const BYZANTINE_GROUP: &str = "audit";

/// The numbers that any node has taken from the queue.
pub(super) type Received = Rc<RefCell<BTreeSet<u32>>>;

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Bookings(Vec<u32>);

#[entity("bookings")]
impl Bookings {
    fn apply(&mut self, number: u32) {
        self.0.push(number);
    }

    pub(super) fn record(bookings: &mut Live<Self>, number: u32) {
        bookings.persist(number);
    }

    pub(super) fn list(&self) -> Vec<u32> {
        self.0.clone()
    }

    pub(super) async fn book(flow: Workflow<Self>, number: u32) -> Result<(), StepError> {
        flow.sleep("wait", seconds(1)).await?;
        flow.ask("record", Bookings::at("all").record(number)).await
    }
}

#[derive(Default)]
pub(super) struct Audit(Vec<u32>);

impl StateMachine for Audit {
    type Command = u32;
    type Reply = ();
    type Query = ();
    type Answer = Vec<u32>;

    fn apply(&mut self, _at: Applied, number: u32) {
        self.0.push(number);
    }

    fn query(&self, (): ()) -> Vec<u32> {
        self.0.clone()
    }

    fn snapshot(&self) -> Frozen {
        let numbers = self.0.clone();
        Frozen::new(move |writer| Ok(serde_json::to_writer(writer, &numbers)?))
    }

    fn restore(reader: &mut dyn Read) -> io::Result<Self> {
        Ok(Self(serde_json::from_reader(reader)?))
    }
}

/// Sends and receives. The handler gives each message back once, so for a while only the sender's disk has it.
pub(super) async fn open_queue(node: &Node, received: Received) -> Result<ReliableSender<u32>, ServiceError> {
    let mut inbox = node.reliable_receiver::<u32>(QUEUE, ReceiverOptions::at_once(NonZeroU32::MIN)).await?;
    actix::spawn(async move {
        while let Ok(mail) = inbox.next().await {
            if mail.attempt() > 0 {
                received.borrow_mut().insert(*mail);
                mail.confirm();
            }
        }
    });
    node.reliable_sender(QUEUE, SenderOptions::jobs()).await
}

/// Starts the node's member if it is one of `members`, and a client if there are any.
pub(super) async fn open_audit(
    node: &Node,
    members: &[&str],
    key_number: u8,
) -> Result<(Option<Byzantine<Audit>>, Option<BftClient<Audit>>), SetupError> {
    if members.is_empty() {
        return Ok((None, None));
    }
    let (name, first) = (node.name().as_str(), roster(members, |_| 0));
    let client = Some(node.byzantine_client(BYZANTINE_GROUP, first.clone().with_key(key("wallet", 0)))?);
    if !members.contains(&name) {
        return Ok((None, client));
    }
    let participant = first.with_key(key(name, key_number));
    Ok((Some(node.byzantine(BYZANTINE_GROUP, participant, Audit::default()).await?), client))
}

pub(super) fn roster(members: &[&str], key_number: impl Fn(&str) -> u8) -> Roster {
    let roster = Roster::default().client("wallet", key("wallet", 0).public_key()).checkpoint_bytes(32 << 10);
    members.iter().fold(roster, |roster, name| roster.member(*name, key(name, key_number(name)).public_key()))
}

fn key(name: &str, number: u8) -> SecretKey {
    let mut secret = [number; 32];
    secret[..name.len()].copy_from_slice(name.as_bytes());
    SecretKey::from_bytes(secret)
}
