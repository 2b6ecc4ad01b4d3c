//! synod's side: a program with the default settings, whose sockets broadcast, appear, or post to a room as those of the chat do.

use synod::services::entities::{Collection, RowPage};
use synod_app::prelude::*;
use synod_app::sockets::{Channel, Socket, SocketResponse, Upgrade};

const POSTS: Collection<u64, String> = Collection::new("posts");

pub(crate) fn app() -> App {
    App::new("versus")
        .entity::<Room>()
        .shards(3)
        .get("/channels/{name}", join)
        .get("/presence/{name}/{user}", appear)
        .get("/rooms/{name}", follow)
}

#[derive(Clone)]
pub struct Publisher {
    channel: Channel<String>,
}

#[actor("publisher")]
impl Publisher {
    pub fn publish(&mut self, text: String) -> Result<(), AskError> {
        Ok(self.channel.publish(&text)?)
    }
}

#[derive(Clone)]
pub struct Author {
    room: RoomRef,
    socket: Socket,
}

#[actor("author")]
impl Author {
    /// Each post has another text, which thus serves as its key.
    pub async fn post(&mut self, text: String) -> Result<(), AskError> {
        self.room.say(text.clone()).idempotent(&text).await?;
        self.socket.send(&json!({ "confirmed": true }));
        Ok(())
    }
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

    pub fn say(room: &mut Live<Self>, text: String) {
        let number = room.last_number + 1;
        POSTS.put(room, number, text);
        room.persist(number);
    }

    pub fn posts(room: &Live<Self>) -> RowPage<u64, String> {
        POSTS.range(..).page(room, 100)
    }
}

async fn join(node: Data<Node>, name: Path<String>, upgrade: Upgrade) -> HttpResult<SocketResponse> {
    accept_member(Channel::open(&node, &name)?, upgrade).await
}

async fn appear(
    node: Data<Node>,
    path: Path<(String, String)>,
    upgrade: Upgrade,
) -> HttpResult<SocketResponse> {
    let (name, user) = path.into_inner();
    let channel = Channel::open(&node, &name)?;
    upgrade.socket().appear(&channel, &user, "online")?;
    accept_member(channel, upgrade).await
}

async fn accept_member(channel: Channel<String>, upgrade: Upgrade) -> HttpResult<SocketResponse> {
    upgrade.socket().join(&channel).await?;
    upgrade.accept(Publisher { channel }, |actor: &PublisherRef, text: String| actor.publish(text)).await
}

async fn follow(node: Data<Node>, name: Path<String>, upgrade: Upgrade) -> HttpResult<SocketResponse> {
    let room = node.entities_of::<Room>()?.get(name.as_str());
    let socket = upgrade.socket();
    socket.forward("posts", room.posts().follow());
    upgrade.accept(Author { room, socket }, |actor: &AuthorRef, text: String| actor.post(text)).await
}
