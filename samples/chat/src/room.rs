//! A room. Its posts and the pieces of unfinished answers are stored. Typing is not stored, and passes through its channel.

use std::time::UNIX_EPOCH;

use synod::services::entities::{Collection, RowPage};
use synod_app::prelude::*;
use synod_app::sockets::{Channel, ChannelError};

use crate::assistant;

const POSTS: Collection<u64, StoredPost> = Collection::new("posts");
/// By the number of the room's last post, and a count. So keys keep growing although the pieces of finished answers are removed.
const PIECES: Collection<(u64, u64), Piece> = Collection::new("pieces");
const TEXT_CHARS_MAX: usize = 1000;
/// How many earlier posts a page gets at a time.
pub const HISTORY_POSTS: usize = 50;
const MENTION: &str = "@assistant";

#[derive(Clone, Wire, Serialize, Deserialize)]
pub struct User {
    pub id: String,
    pub name: String,
}

#[derive(Wire, Serialize, Deserialize)]
pub struct Post {
    /// Lets a page replace the unsent post, or the draft, that has this id.
    pub id: String,
    /// `None` for the assistant.
    pub author: Option<User>,
    pub text: String,
    /// The assistant gave no answer, and the text says why.
    pub is_notice: bool,
}

#[derive(Wire, Serialize, Deserialize)]
pub struct StoredPost {
    post: Post,
    /// Seconds since 1970.
    seconds: u64,
}

/// A part of an answer that the assistant is writing.
#[derive(Wire, Serialize, Deserialize)]
pub struct Piece {
    /// The id of the post that will replace the pieces.
    id: String,
    /// `None` when an attempt begins. A page then drops the earlier pieces.
    text: Option<String>,
}

/// What the room's channel carries.
#[derive(Serialize)]
pub enum Activity {
    Typing(User),
}

#[derive(Default, Serialize, Deserialize)]
pub struct Room {
    last_number: u64,
}

#[entity("room")]
impl Room {
    fn apply(&mut self, number: u64) {
        self.last_number = number;
    }

    /// A follower goes on from page to page, and then gets each new post.
    pub fn posts(room: &Live<Self>) -> RowPage<u64, StoredPost> {
        POSTS.range(..).page(room, 100)
    }

    /// A follower gets the unfinished answers from their start, and then each new piece.
    pub fn pieces(room: &Live<Self>) -> RowPage<(u64, u64), Piece> {
        PIECES.range(..).page(room, 500)
    }

    /// The posts before the one with this number, the latest first.
    pub fn posts_before(room: &Live<Self>, number: u64) -> RowPage<u64, StoredPost> {
        POSTS.range(..number).descending().page(room, HISTORY_POSTS)
    }

    /// Stores a post. If it is a question for the assistant, the same commit starts the answer.
    pub fn say(room: &mut Live<Self>, id: String, author: User, text: String) -> Result<(), String> {
        if text.trim().is_empty() || text.chars().count() > TEXT_CHARS_MAX {
            return Err(format!("A post has 1 to {TEXT_CHARS_MAX} characters."));
        }
        let question = question_in(&text).map(str::to_owned);
        let number = Self::append(room, Post { id, author: Some(author), text, is_notice: false });
        if let Some(question) = question {
            room.this().answer(question).send(&format!("answer-{number}"), room);
        }
        Ok(())
    }

    /// Stores the answer piece by piece, and then as a post. If its node fails, another node begins the answer again.
    pub async fn answer(flow: Workflow<Self>, question: String) -> Result<(), StepError> {
        let stoppable = flow.with_retry(RetryPolicy::fail_after(3)).interruptible();
        let answer = stoppable.call_with("generate", async |attempt| {
            let store = async |text: Option<String>| {
                let id = flow.id().to_owned();
                flow.progress(&attempt, move |room| Self::add_piece(room, id.clone(), text.clone())).await
            };
            store(None).await?;
            assistant::generate(&question, async |words| store(Some(words)).await).await
        });
        let (text, is_notice) = match answer.await {
            Ok(text) => (text, false),
            Err(error) if error.is_cancelled() => ("The answer was stopped.".to_owned(), true),
            Err(_) => ("The assistant cannot answer now.".to_owned(), true),
        };
        let post = Post { id: flow.id().to_owned(), author: None, text, is_notice };
        flow.without_cancel().change("post", move |room| Self::replace_pieces(room, post)).await?;
        Ok(())
    }

    fn add_piece(room: &mut Live<Self>, id: String, text: Option<String>) {
        let count = PIECES.range(..).descending().first(room).map_or(0, |((_, count), _)| count + 1);
        PIECES.put(room, (room.last_number, count), Piece { id, text });
    }

    fn replace_pieces(room: &mut Live<Self>, post: Post) -> u64 {
        let pieces: Vec<_> = PIECES.range(..).iter(room).filter(|(_, piece)| piece.id == post.id).collect();
        pieces.into_iter().for_each(|(key, _)| PIECES.remove(room, key));
        Self::append(room, post)
    }

    /// Gives the number of the post. Followers need each new key to be greater than all earlier ones.
    fn append(room: &mut Live<Self>, post: Post) -> u64 {
        let number = room.last_number + 1;
        let seconds = room.now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        POSTS.put(room, number, StoredPost { post, seconds });
        room.persist(number);
        number
    }
}

/// The rest of a post whose first word is the mention, in any case.
fn question_in(text: &str) -> Option<&str> {
    let (start, rest) = text.split_at_checked(MENTION.len())?;
    let is_longer_word = rest.starts_with(|next: char| next.is_alphanumeric() || next == '_' || next == '-');
    (start.eq_ignore_ascii_case(MENTION) && !is_longer_word).then_some(rest)
}

pub fn channel_of(node: &Node, room: &str) -> Result<Channel<Activity>, ChannelError> {
    Channel::open(node, &format!("room/{room}"))
}
