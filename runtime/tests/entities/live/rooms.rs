//! A kind with a state, rows and rights, and what its tests share.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::time::Duration;

use synod::actor::RemoteValue;
use synod::prelude::*;
use synod::services::entities::{Collection, LiveRead, RowCursor, RowPage};
use tokio::time::{sleep, timeout};

use crate::entities::world::{NAMES, TIMEOUT, World, run_cluster};

const POSTS: Collection<u64, u64> = Collection::new("posts");
pub(super) const SECOND: Duration = Duration::from_secs(1);

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Room {
    /// The number of posts, and the last one.
    head: (u64, u64),
    banned: String,
}

#[entity("room")]
impl Room {
    fn apply(&mut self, event: Result<u64, String>) {
        match event {
            Ok(post) => self.head = (self.head.0 + 1, post),
            Err(user) => self.banned = user,
        }
    }

    /// Gives the number of the post.
    pub(crate) fn post(room: &mut Live<Self>, post: u64) -> u64 {
        room.persist(Ok(post));
        let number = room.head.0;
        POSTS.put(room, number, post);
        number
    }

    pub(crate) fn edit(room: &mut Live<Self>, number: u64, post: u64) {
        POSTS.put(room, number, post);
    }

    pub(crate) fn ban(room: &mut Live<Self>, user: String) {
        room.persist(Err(user));
    }

    pub(crate) fn post_later(room: &mut Live<Self>, post: u64) {
        room.remind("post", SECOND, RoomPost { post });
    }

    pub(crate) async fn post_by_step(flow: Workflow<Self>, post: u64) -> Result<u64, StepError> {
        flow.change("post", move |room| Self::post(room, post)).await
    }

    pub(crate) fn refuse(&self) -> Result<(), String> {
        Err("refused".to_owned())
    }

    pub(crate) fn head(&self) -> (u64, u64) {
        self.head
    }

    pub(crate) fn newest(room: &Live<Self>) -> Option<u64> {
        POSTS.range(..).descending().page(room, 1).rows.pop().map(|(_, post)| post)
    }

    pub(crate) fn posts(room: &Live<Self>, after: Option<RowCursor>) -> RowPage<u64, u64> {
        POSTS.range(..).after(after).page(room, 3)
    }

    /// A user sees the posts that the length of the name divides.
    pub(crate) fn posts_for(room: &Live<Self>, user: String) -> Result<Vec<u64>, String> {
        let posts = POSTS.range(..).page(room, 100).rows.into_iter().map(|(_, post)| post);
        if user == room.banned {
            return Err("banned".to_owned());
        }
        Ok(posts.filter(|post| post.is_multiple_of(user.len() as u64)).collect())
    }

    pub(crate) fn unpaged(room: &Live<Self>) -> Vec<(u64, u64)> {
        POSTS.range(..).iter(room).collect()
    }

    pub(crate) fn posts_if_open(room: &Live<Self>) -> Option<RowPage<u64, u64>> {
        room.banned.is_empty().then(|| Self::posts(room, None))
    }

    pub(crate) fn bans(&self) -> BTreeMap<String, u64> {
        BTreeMap::from([(self.banned.clone(), 1)])
    }

    pub(crate) fn padding(&self, bytes: usize) -> Bytes {
        vec![0; bytes].into()
    }
}

pub(super) fn kinds() -> Kinds {
    Kinds::default().entity::<Room>()
}

pub(super) fn with_rooms(seed: u64, test: impl AsyncFnOnce(World)) {
    run_cluster(&NAMES, seed, async |world| {
        // A cluster that restarts before it has its format level would wait for `upgrade finish`.
        sleep(3 * SECOND).await;
        world.restart(Some(kinds())).await;
        world.rest().await;
        test(world).await;
    });
}

/// As a node without a vote reaches it.
pub(super) fn room(world: &World, id: &str) -> RoomRef {
    room_at(&world.node("writer"), id)
}

pub(super) fn room_at(node: &Node, id: &str) -> RoomRef {
    node.entities_of::<Room>().unwrap().get(id)
}

pub(super) async fn next<T: RemoteValue>(read: &mut LiveRead<T>) -> T {
    timeout(TIMEOUT, read.next()).await.expect("no answer comes").expect("the read has ended").unwrap()
}

pub(super) async fn assert_silent<T: RemoteValue + Debug>(read: &mut LiveRead<T>) {
    timeout(3 * SECOND, read.next()).await.expect_err("nothing has changed");
}

pub(super) fn watches(world: &World) -> u64 {
    NAMES.iter().map(|host| world.gauge(host, "synod_live_watches")).sum()
}
