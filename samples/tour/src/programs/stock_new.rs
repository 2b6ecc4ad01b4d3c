//! The version after `stock_old.rs`. The message `Take` has another name in the program and the same on the wire; one field is gone,
//! one is new, the others have changed places; the answer says more; and there is one more message.

use std::error::Error;

use synod::prelude::*;
use synod_samples::rolling::{ARTICLE, Book, Edition, STOCK, process};

/// Takes pieces off the shelf.
#[derive(Message, Wire, Serialize, Deserialize)]
#[rtype(result = "Withdrawn")]
#[wire(id = "stock.Take")]
struct Withdraw {
    pieces: u64,
    /// The old version does not say for whom, and refuses a message that does. So it stays `None` until all nodes have it.
    #[serde(default)]
    customer: Option<String>,
    article: String,
}

#[derive(MessageResponse, Wire, Serialize, Deserialize)]
struct Withdrawn {
    left: u64,
    /// The old version does not say how often.
    #[serde(default)]
    withdrawals: u64,
    article: String,
}

/// How often has something been taken? The old version does not know the question: who asks it is told `Unsupported`, and nothing is sent.
#[derive(Message, Wire, Serialize, Deserialize)]
#[rtype(result = "u64")]
#[wire(id = "stock.Withdrawals")]
struct Withdrawals;

/// A line for the book.
#[derive(Message, Wire, Serialize, Deserialize)]
#[rtype(result = "()")]
#[wire(id = "stock.Note")]
struct Note {
    number: u64,
    /// The old version has none.
    #[serde(default)]
    remark: String,
    series: String,
}

interface!(Shelf = "stock" { Note, Withdrawals, Withdraw });

#[derive(Remote)]
#[remote(Shelf, removed("remark"))]
struct Keeper {
    left: u64,
    withdrawals: u64,
    book: Book,
}

impl From<Book> for Keeper {
    fn from(book: Book) -> Self {
        Self { left: STOCK, withdrawals: 0, book }
    }
}

impl Actor for Keeper {
    type Context = Context<Self>;
}

impl Handler<Withdraw> for Keeper {
    type Result = Withdrawn;

    fn handle(&mut self, withdraw: Withdraw, _: &mut Context<Self>) -> Withdrawn {
        self.left -= withdraw.pieces;
        self.withdrawals += 1;
        Withdrawn { left: self.left, withdrawals: self.withdrawals, article: withdraw.article }
    }
}

impl Handler<Withdrawals> for Keeper {
    type Result = u64;

    fn handle(&mut self, _: Withdrawals, _: &mut Context<Self>) -> u64 {
        self.withdrawals
    }
}

impl Handler<Note> for Keeper {
    type Result = ();

    fn handle(&mut self, note: Note, _: &mut Context<Self>) {
        self.book.write(&note.series, note.number);
    }
}

struct New;

impl Edition for New {
    const NAME: &'static str = "new";
    type Shelf = Shelf;
    type Keeper = Keeper;
    type Take = Withdraw;
    type Taken = Withdrawn;
    type Note = Note;

    fn take(pieces: u64) -> Withdraw {
        Withdraw { pieces, customer: None, article: ARTICLE.to_owned() }
    }

    fn taken(withdrawn: Withdrawn) -> (String, u64) {
        (withdrawn.article, withdrawn.left)
    }

    fn note(series: &str, number: u64) -> Note {
        Note { number, remark: String::new(), series: series.to_owned() }
    }

    async fn more(shelf: &ActorRef<Shelf>) -> Option<Result<u64, AskError>> {
        Some(shelf.ask(Withdrawals).await)
    }
}

pub(crate) fn main(arguments: &[String]) -> Result<(), Box<dyn Error>> {
    process::<New>(arguments)
}
