//! Under crashes, partitions and moves, each answer is committed, fresh and newer than the last. Readers become current, and miss no row.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::{join, join_all, join3};
use synod::prelude::*;
use synod::protocols::prng::Prng;
use tokio::time::{sleep, timeout};

use crate::entities::live::rooms::{RoomRef, SECOND, room, with_rooms};
use crate::entities::sweep::{trouble, trouble_while_shards_move};
use crate::entities::world::{SHARDS, World, id_in};

/// Longer than any fault, so that each outcome is known.
const DEADLINE: Duration = Duration::from_secs(60);

struct CheckedRoom {
    room: RoomRef,
    /// The acknowledged posts by number. No two are equal.
    posts: RefCell<BTreeMap<u64, u64>>,
}

#[test]
#[ignore = "slow"]
fn each_answer_is_committed_and_each_reader_becomes_current() {
    for seed in crate::seeds::seeds_or(1..3) {
        with_rooms(seed, async |world| {
            let checked = |shard| CheckedRoom {
                room: room(&world, &id_in("room", "one", shard)),
                posts: RefCell::default(),
            };
            let (rooms, is_calm, is_over) =
                (Vec::from_iter((0..SHARDS).map(checked)), Cell::new(false), Cell::new(false));
            let faults = async {
                if seed.is_multiple_of(2) {
                    trouble(&world, seed).await
                } else {
                    trouble_while_shards_move(&world, seed).await
                }
                is_calm.set(true);
            };
            let writing = async {
                join(faults, join_all((0..3).map(|writer| write(&world, &rooms, writer, &is_calm)))).await;
                // Enough for a slow follower to catch up.
                sleep(10 * SECOND).await;
                is_over.set(true);
            };
            let read = async |(number, room): (u64, &CheckedRoom)| {
                let reader = Reader { room, seed, number, is_calm: &is_calm, is_over: &is_over };
                // A new reader causes an ask, which would hide a lost announcement. So the lasting one has its own question.
                join3(reader.lasting(), reader.reconnecting(), reader.following()).await.0
            };
            let answers: usize = join(writing, join_all((10..).zip(&rooms).map(read))).await.1.iter().sum();
            println!("seed {seed}: {answers} answers");
            assert!(answers > 20, "seed {seed}");
        });
    }
}

async fn write(world: &World, rooms: &[CheckedRoom], writer: u64, is_calm: &Cell<bool>) {
    let (seed, node) = (world.simulation.seed(), world.node("writer"));
    let mut rng = Prng::fork(seed, writer);
    while !is_calm.get() {
        sleep(rng.duration(Duration::ZERO, SECOND / 2)).await;
        let [(one, first), (other, second)] = [(); 2].map(|()| (rng.pick(rooms).unwrap(), rng.next_u64()));
        if rng.chance(0.6) {
            let number = one.room.post(first).deadline(DEADLINE).await.unwrap();
            one.posts.borrow_mut().insert(number, first);
            continue;
        }
        let messages =
            (one.room.post(first), other.room.post(second), rng.chance(0.4).then(|| other.room.refuse()));
        match node.transact(messages).deadline(DEADLINE).await {
            Ok(numbers) => {
                one.posts.borrow_mut().insert(numbers.0, first);
                other.posts.borrow_mut().insert(numbers.1, second);
            }
            Err(error) => assert_eq!(error.outcome(), Outcome::NotExecuted, "seed {seed}"),
        }
    }
}

struct Reader<'a> {
    room: &'a CheckedRoom,
    seed: u64,
    number: u64,
    is_calm: &'a Cell<bool>,
    is_over: &'a Cell<bool>,
}

impl Reader<'_> {
    async fn lasting(&self) -> usize {
        let (mut read, mut seen) = (self.room.room.newest().live(), Vec::new());
        while !self.is_over.get() {
            seen.extend(timeout(SECOND, read.next()).await.map(|it| it.unwrap().unwrap()));
        }
        self.check(&seen);
        seen.len()
    }

    /// Each new read joins the question of the one before.
    async fn reconnecting(&self) {
        let (mut rng, mut read, mut seen) =
            (Prng::fork(self.seed, self.number), self.room.room.head().live(), Vec::new());
        while !self.is_over.get() {
            if !self.is_calm.get() && rng.chance(0.3) {
                let (acknowledged, mut new) = (self.acknowledged(), self.room.room.head().live());
                let head = timeout(DEADLINE, new.next()).await.unwrap().unwrap().unwrap();
                assert!(head.0 >= acknowledged, "seed {}: a new reader lacks a write", self.seed);
                seen.extend(Some(head).filter(|head| seen.last() != Some(head)));
                read = new;
            }
            seen.extend(timeout(SECOND, read.next()).await.map(|it| it.unwrap().unwrap()));
            sleep(rng.duration(Duration::ZERO, SECOND / 5)).await;
        }
        self.check(&Vec::from_iter(seen.into_iter().map(|(count, post)| (count > 0).then_some(post))));
    }

    async fn following(&self) {
        let follow = || self.room.room.posts(None).follow();
        let (mut rng, mut read, mut rows) = (Prng::fork(!self.seed, self.number), follow(), Vec::new());
        while !self.is_over.get() {
            if let Ok(page) = timeout(SECOND, read.next()).await {
                rows.extend(page.unwrap().unwrap().rows);
            }
            if !self.is_calm.get() && rng.chance(0.1) {
                read = follow().after(read.cursor());
                sleep(rng.duration(Duration::ZERO, 3 * SECOND)).await;
            }
        }
        assert_eq!(rows, Vec::from_iter(self.room.posts.borrow().clone()), "seed {}", self.seed);
    }

    /// `seen` has the newest post of each answer.
    fn check(&self, seen: &[Option<u64>]) {
        let (posts, seed) = (self.room.posts.borrow(), self.seed);
        let number_of = |post| match posts.iter().find(|(_, it)| **it == post) {
            Some((number, _)) => *number,
            None => panic!("seed {seed}: an answer was not committed"),
        };
        let numbers = Vec::from_iter(seen.iter().map(|post| post.map_or(0, number_of)));
        assert!(numbers.is_sorted_by(|one, next| one < next), "seed {seed}: older or repeated: {numbers:?}");
        assert_eq!(numbers.last(), Some(&self.acknowledged()), "seed {seed}: the reader is not current");
    }

    fn acknowledged(&self) -> u64 {
        self.room.posts.borrow().last_key_value().map_or(0, |(number, _)| *number)
    }
}
