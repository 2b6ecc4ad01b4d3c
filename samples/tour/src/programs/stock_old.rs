//! The first version of a program whose messages change: a node of a cluster that is upgraded while it works.
//!
//! `samples/tour/tests/rolling.rs` runs it together with `stock_new.rs`; what differs between the two is all in these two files.
//! Their messages are written by hand, so that the fields on the wire can be compared.

use std::error::Error;

use synod::prelude::*;
use synod_samples::rolling::{ARTICLE, Book, Edition, STOCK, process};

/// Takes pieces off the shelf.
#[derive(Message, Wire, Serialize, Deserialize)]
#[rtype(result = "Taken")]
#[wire(id = "stock.Take")]
struct Take {
    /// Optional, so that a later version can do without it.
    #[serde(default)]
    remark: Option<String>,
    article: String,
    pieces: u64,
}

#[derive(MessageResponse, Wire, Serialize, Deserialize)]
struct Taken {
    article: String,
    left: u64,
}

/// A line for the book.
#[derive(Message, Wire, Serialize, Deserialize)]
#[rtype(result = "()")]
#[wire(id = "stock.Note")]
struct Note {
    series: String,
    number: u64,
}

interface!(Shelf = "stock" { Take, Note });

#[derive(Remote)]
#[remote(Shelf)]
struct Keeper {
    left: u64,
    book: Book,
}

impl From<Book> for Keeper {
    fn from(book: Book) -> Self {
        Self { left: STOCK, book }
    }
}

impl Actor for Keeper {
    type Context = Context<Self>;
}

impl Handler<Take> for Keeper {
    type Result = Taken;

    fn handle(&mut self, take: Take, _: &mut Context<Self>) -> Taken {
        self.left -= take.pieces;
        Taken { article: take.article, left: self.left }
    }
}

impl Handler<Note> for Keeper {
    type Result = ();

    fn handle(&mut self, note: Note, _: &mut Context<Self>) {
        self.book.write(&note.series, note.number);
    }
}

struct Old;

impl Edition for Old {
    const NAME: &'static str = "old";
    type Shelf = Shelf;
    type Keeper = Keeper;
    type Take = Take;
    type Taken = Taken;
    type Note = Note;

    fn take(pieces: u64) -> Take {
        Take { remark: Some("as usual".to_owned()), article: ARTICLE.to_owned(), pieces }
    }

    fn taken(taken: Taken) -> (String, u64) {
        (taken.article, taken.left)
    }

    fn note(series: &str, number: u64) -> Note {
        Note { series: series.to_owned(), number }
    }

    async fn more(_: &ActorRef<Shelf>) -> Option<Result<u64, AskError>> {
        None
    }
}

pub(crate) fn main(arguments: &[String]) -> Result<(), Box<dyn Error>> {
    process::<Old>(arguments)
}
