//! A process of a cluster that is upgraded while it works: a shelf that the others take from and send notes
//! to, and a counter that all of them raise.
//!
//! Knows no edition's messages: those stand in the two programs `stock_old.rs` and `stock_new.rs`.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::error::Error;
use std::future::Future;
use std::io::BufRead;
use std::path::Path;
use std::rc::Rc;
use std::sync::mpsc::{Receiver, TryRecvError, channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use synod::actor::{Accepts, Interface, RemoteMessage, RemoteValue, Serves};
use synod::prelude::*;
use synod::transport::AUTHORITY_FILE;

use crate::counter::{Add, Counter, Total};

/// The members of the cluster.
pub const MEMBERS: [&str; 3] = ["n1", "n2", "n3"];
/// What lies on every shelf.
pub const ARTICLE: &str = "bolts";
/// How many pieces there are before anything is taken.
pub const STOCK: u64 = 1 << 40;

/// Long enough for an election, and for a node that starts again.
const DEADLINE: Duration = Duration::from_secs(20);
/// How long a request may take while its target is being replaced.
const TIMEOUT: Duration = Duration::from_secs(2);
const PAUSE: Duration = Duration::from_millis(2);
/// How many requests are on their way to each other shelf.
const ASKERS: usize = 8;
/// How many notes follow each other without a pause.
const BURST: u64 = 16;

/// How one version of the program says what all versions have to say.
pub trait Edition: 'static {
    /// What its lines begin with.
    const NAME: &'static str;
    /// The interface of a shelf.
    type Shelf: Interface + Serves<Self::Keeper> + Accepts<Self::Take> + Accepts<Self::Note>;
    /// The actor that keeps it, and a book.
    type Keeper: synod::actor::Remote + From<Book>;
    /// Takes some pieces of [`ARTICLE`].
    type Take: RemoteMessage + Message<Result = Self::Taken>;
    /// How many are left, and of what.
    type Taken: RemoteValue;
    /// Is written into the book.
    type Note: RemoteMessage + Message<Result = ()>;

    /// Says it.
    fn take(pieces: u64) -> Self::Take;
    /// Understands the answer.
    fn taken(taken: Self::Taken) -> (String, u64);
    /// Says it.
    fn note(series: &str, number: u64) -> Self::Note;
    /// Says what only this edition says, if it does.
    fn more(shelf: &ActorRef<Self::Shelf>) -> impl Future<Output = Option<Result<u64, AskError>>>;
}

/// The notes that came to a shelf.
#[derive(Clone, Default)]
pub struct Book(Arc<Mutex<Notes>>);

#[derive(Default)]
struct Notes {
    /// The last number of each series.
    last: BTreeMap<String, u64>,
    heard: u64,
    /// How many came twice, or after a later one.
    astray: u64,
    /// Those of this process that came back.
    returned: u64,
}

impl Book {
    /// Enters a note. The numbers of a series ascend.
    pub fn write(&self, series: &str, number: u64) {
        let mut notes = self.notes();
        notes.heard += 1;
        let last = notes.last.entry(series.to_owned()).or_default();
        let follows = number > *last;
        *last = number;
        notes.astray += u64::from(!follows);
    }

    fn notes(&self) -> MutexGuard<'_, Notes> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// What became of this process's requests.
#[derive(Debug, Default)]
struct Account {
    /// By the node asked.
    taken: BTreeMap<&'static str, u64>,
    /// Notes that were accepted.
    told: u64,
    /// By cause and outcome.
    refused: BTreeMap<String, u64>,
    /// What only this edition says: understood, and not.
    more: (u64, u64),
    added: u64,
    unknown: u64,
}

impl Account {
    fn refuse(&mut self, error: AskError) {
        *self.refused.entry(format!("{}/{:?}", error.cause.as_str(), error.outcome)).or_default() += 1;
    }
}

/// What the tasks of a process share.
struct Desk {
    node: Node,
    account: RefCell<Account>,
    stopped: Cell<bool>,
    series: Cell<u64>,
}

/// Runs one process: `<name> <directory> <address> [<address of another>…]`. It works until its input says `stop`, answers `total`, and
/// ends with its input.
///
/// # Errors
/// A wrong argument, a failed start, or an answer that cannot be true.
pub fn process<E: Edition>(arguments: &[String]) -> Result<(), Box<dyn Error>> {
    System::new().block_on(live::<E>(arguments))
}

async fn live<E: Edition>(arguments: &[String]) -> Result<(), Box<dyn Error>> {
    let [name, directory, address, others @ ..] = arguments else {
        return Err("usage: NAME DIRECTORY ADDRESS [ADDRESS OF ANOTHER]…".into());
    };
    let directory = Path::new(directory);
    let file = |file: &str| directory.join(file);
    let identity = Identity::load(
        &file(&format!("{name}.pem")),
        &file(&format!("{name}-key.pem")),
        &file(AUTHORITY_FILE),
    )?;
    let book = Book::default();
    let returned = book.clone();
    let builder = Node::builder("stock", name).tls(identity).bind(address.parse()?);
    let builder = builder.dead_letters(DeadLetterHook(Arc::new(move |_| returned.notes().returned += 1)));
    let node = builder.directory(directory.join("data")).join(others).start().await?;
    let shelf = book.clone();
    node.spawn(format!("shelf/{name}"), move || E::Keeper::from(shelf.clone())).await?;
    let counter = node.replicated("counter", MEMBERS, Counter::default()).await?;
    println!("{} ready {}", E::NAME, node.address());

    let words = words();
    let desk = Rc::new(Desk {
        node: node.clone(),
        account: RefCell::default(),
        stopped: Cell::new(false),
        series: Cell::new(0),
    });
    work::<E>(&desk, &counter, &words).await?;
    println!("{} stopped {}", E::NAME, desk.account.borrow());
    while let Ok(word) = words.recv() {
        if word == "total" {
            println!("{} total {}", E::NAME, counter.query(&Total, DEADLINE).await?.0);
        }
    }
    node.shutdown(Duration::from_secs(1)).await;
    let Notes { heard, astray, returned, .. } = &*book.notes();
    println!("{} closed heard={heard} astray={astray} returned={returned}", E::NAME);
    Ok(())
}

/// The lines of the input, until it ends.
fn words() -> Receiver<String> {
    let (sender, receiver) = channel();
    std::thread::spawn(move || {
        for line in std::io::stdin().lock().lines() {
            let Ok(line) = line else { return };
            if sender.send(line).is_err() {
                return;
            }
        }
    });
    receiver
}

/// Takes from all other shelves, sends them notes and raises the counter, again and again, until it is told to stop.
async fn work<E: Edition>(
    desk: &Rc<Desk>,
    counter: &Replicated<Counter>,
    words: &Receiver<String>,
) -> Result<(), Box<dyn Error>> {
    let mut tasks = Vec::new();
    for other in MEMBERS.into_iter().filter(|other| *other != desk.node.name().as_str()) {
        tasks.extend((0..ASKERS).map(|_| actix::spawn(take_all::<E>(desk.clone(), other))));
        tasks.push(actix::spawn(note_all::<E>(desk.clone(), other)));
    }
    for round in 1.. {
        match counter.execute(&Add(1), DEADLINE).await {
            Ok(_) => desk.account.borrow_mut().added += 1,
            Err(error) if error.outcome == Outcome::NotExecuted => {}
            Err(_) => desk.account.borrow_mut().unknown += 1,
        }
        if round % 10 == 0 {
            println!("{} account {}", E::NAME, desk.account.borrow());
        }
        match words.try_recv() {
            Err(TryRecvError::Empty) => {}
            Ok(_) | Err(TryRecvError::Disconnected) => break,
        }
        actix::clock::sleep(PAUSE).await;
    }
    desk.stopped.set(true);
    for task in tasks {
        task.await??;
    }
    Ok(())
}

/// Takes from one shelf after the other that a node has.
async fn take_all<E: Edition>(desk: Rc<Desk>, of: &'static str) -> Result<(), String> {
    let mut known = None;
    while !desk.stopped.get() {
        actix::clock::sleep(PAUSE).await;
        if known.is_none() {
            known = desk.node.lookup::<E::Shelf>(&format!("shelf/{of}")).await.ok();
        }
        let Some(shelf) = &known else { continue };
        if let Err(error) = take::<E>(shelf, of, &desk).await? {
            desk.account.borrow_mut().refuse(error);
            // Of an earlier process, perhaps: looked up anew.
            known = None;
        }
    }
    Ok(())
}

/// Takes from one shelf. Fails when the answer cannot be true.
async fn take<E: Edition>(
    shelf: &ActorRef<E::Shelf>,
    of: &'static str,
    desk: &Desk,
) -> Result<Result<(), AskError>, String> {
    let taken = match shelf.ask(E::take(3)).deadline(TIMEOUT).await {
        Ok(taken) => E::taken(taken),
        Err(error) => return Ok(Err(error)),
    };
    let (article, left) = taken;
    if article != ARTICLE || left >= STOCK || !(STOCK - left).is_multiple_of(3) {
        return Err(format!("{of} has {left} {article} left: a field took another's place"));
    }
    *desk.account.borrow_mut().taken.entry(of).or_default() += 1;
    let more = E::more(shelf).await;
    let mut account = desk.account.borrow_mut();
    match more {
        None => {}
        Some(Ok(_)) => account.more.0 += 1,
        Some(Err(AskError { cause: Cause::Unsupported, outcome: Outcome::NotExecuted })) => {
            account.more.1 += 1;
        }
        Some(Err(error)) => return Ok(Err(error)),
    }
    Ok(Ok(()))
}

/// Sends notes to one shelf after the other that a node has: a series to each.
async fn note_all<E: Edition>(desk: Rc<Desk>, to: &'static str) -> Result<(), String> {
    while !desk.stopped.get() {
        actix::clock::sleep(PAUSE).await;
        let Ok(shelf) = desk.node.lookup::<E::Shelf>(&format!("shelf/{to}")).await else { continue };
        desk.series.update(|series| series + 1);
        let series = format!("{}/{}/{}", desk.node.name(), std::process::id(), desk.series.get());
        let mut number = 0;
        while !desk.stopped.get() {
            number += 1;
            if let Err(error) = shelf.tell(E::note(&series, number)).await {
                desk.account.borrow_mut().refuse(error);
                break;
            }
            desk.account.borrow_mut().told += 1;
            if number % BURST == 0 {
                actix::clock::sleep(PAUSE).await;
            }
        }
    }
    Ok(())
}

impl std::fmt::Display for Account {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (understood, unsupported) = self.more;
        write!(
            f,
            "added={} unknown={} told={} more={understood} unsupported={unsupported}",
            self.added, self.unknown, self.told
        )?;
        for (of, taken) in &self.taken {
            write!(f, " from-{of}={taken}")?;
        }
        for (error, count) in &self.refused {
            write!(f, " error:{error}={count}")?;
        }
        Ok(())
    }
}
