//! The actor of one open page. It handles what the page says. Posts, pieces of answers and presence go to the socket without it.

use synod::services::entities::IdempotencyError;
use synod_app::prelude::*;
use synod_app::sockets::{Channel, Socket, SocketResponse, Upgrade};
use synod_proxy::SignedIn;

use crate::room::{Activity, HISTORY_POSTS, Room, RoomAnswer, RoomRef, StoredPost, User, channel_of};

/// What a page sends.
#[derive(Wire, Serialize, Deserialize)]
pub enum Command {
    /// The page chooses the id, and repeats the post on each new connection until it is confirmed.
    Say {
        id: String,
        text: String,
    },
    Typing,
    /// Stops the answer whose pieces have this id. The page repeats it in the same way.
    Stop {
        id: String,
    },
}

/// What only this page gets.
#[derive(Serialize)]
enum Reply {
    Welcome(User),
    Confirmation { id: String, refusal: Option<String> },
}

#[derive(Clone)]
pub struct Visitor {
    user: User,
    room: RoomRef,
    channel: Channel<Activity>,
    socket: Socket,
}

pub async fn enter(
    node: Data<Node>,
    room: Path<String>,
    login: SignedIn,
    upgrade: Upgrade,
) -> HttpResult<SocketResponse> {
    let channel = channel_of(&node, &room)?;
    let room = room_of(&node, &room)?;
    let caller = login.caller();
    let name = login.claim("name").map_or_else(|| caller.subject().to_owned(), String::from);
    let user = User { id: caller.id(), name };

    let socket = upgrade.socket();
    socket.send(&Reply::Welcome(user.clone()));
    socket.join(&channel).await?;
    socket.appear(&channel, &user.id, &user.name)?;
    socket.forward("posts", room.posts().follow().tail(HISTORY_POSTS));
    socket.forward("pieces", room.pieces().follow());
    upgrade.accept(Visitor { user, room, channel, socket }, VisitorRef::receive).await
}

/// The posts before those that a page has. They do not change, so they need no socket.
pub async fn older_posts(
    node: Data<Node>,
    path: Path<(String, u64)>,
    _login: SignedIn,
) -> HttpResult<Json<Vec<(u64, StoredPost)>>> {
    let (room, number) = path.into_inner();
    Ok(Json(room_of(&node, &room)?.posts_before(number).await?.rows))
}

fn room_of(node: &Node, name: &str) -> HttpResult<RoomRef> {
    if name.len() > 32 || !name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-')) {
        return Err(HttpError::bad_request("a room's name has 1 to 32 small letters, digits and hyphens"));
    }
    Ok(node.entities_of::<Room>()?.get(name))
}

#[actor("visitor")]
impl Visitor {
    /// An `Err` closes the socket. The page then connects again, and repeats its open posts.
    pub async fn receive(&mut self, command: Command) -> Result<(), AskError> {
        match command {
            Command::Say { id, text } => self.say(id, text).await,
            Command::Typing => Ok(self.channel.publish(&Activity::Typing(self.user.clone()))?),
            Command::Stop { id } => self.stop_answer(&id).await,
        }
    }
}

impl Visitor {
    async fn say(&self, id: String, text: String) -> Result<(), AskError> {
        // With the user in the key, no user can block the post of another.
        let key = format!("{}/{id}", self.user.id);
        let refusal = match self.room.say(key.clone(), self.user.clone(), text).idempotent(&key).await {
            Ok(answer) => answer.err(),
            Err(IdempotencyError::Ask(error)) => return Err(error),
            Err(refused) => Some(refused.to_string()),
        };
        self.socket.send(&Reply::Confirmation { id, refusal });
        Ok(())
    }

    async fn stop_answer(&self, id: &str) -> Result<(), AskError> {
        match self.room.workflow::<RoomAnswer>(id).cancel().await {
            Err(WorkflowError::Ask(error)) => return Err(error),
            // It has stopped, has ended by itself, or never existed.
            _ => self.socket.send(&Reply::Confirmation { id: id.to_owned(), refusal: None }),
        }
        Ok(())
    }
}
