//! Versions of a program that know different fields of one entity.

use serde::de::DeserializeOwned;
use synod::prelude::*;
use synod::services::entities::{Entity, Kinds, Live, Receive};

use crate::entities::world::{TIMEOUT, World, run_with};

/// A part of the state, and also the event that is added to it.
trait Profile: Clone + Default + Serialize + DeserializeOwned + Send + 'static {
    const REMOVED: &'static [&'static str] = &[];

    fn points(&mut self) -> Option<&mut u32> {
        None
    }
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct First {}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Second {
    #[serde(default)]
    points: u32,
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Third {}

impl Profile for First {}

impl Profile for Second {
    fn points(&mut self) -> Option<&mut u32> {
        Some(&mut self.points)
    }
}

impl Profile for Third {
    const REMOVED: &'static [&'static str] = &["points"];
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Account<P> {
    visits: u32,
    profile: P,
}

/// So many visits, each worth a point. The answer is all visits and points.
#[derive(Clone, Debug, Message, Wire, Serialize, Deserialize)]
#[rtype(result = "(u32, u32)")]
#[wire(id = "test.account.Visit")]
struct Visit(u32);

interface!(Accounts = "test.accounts" { Visit });

impl<P: Profile> Entity for Account<P> {
    type Event = P;
    const REMOVED: &'static [&'static str] = P::REMOVED;

    fn apply(&mut self, mut visit: P) {
        self.visits += 1;
        if let Some((all, more)) = self.profile.points().zip(visit.points()) {
            *all += *more;
        }
    }
}

impl<P: Profile> Receive<Visit> for Account<P> {
    fn receive(account: &mut Live<'_, Self>, Visit(visits): Visit) -> (u32, u32) {
        for _ in 0..visits {
            let mut visit = P::default();
            visit.points().into_iter().for_each(|points| *points = 1);
            account.persist(visit);
        }
        assert_eq!(account.event_number(), u64::from(account.visits));
        (account.visits, account.profile.clone().points().map_or(0, |points| *points))
    }
}

fn kinds<P: Profile>() -> Kinds {
    Kinds::default().with::<Account<P>, Accounts>("account")
}

async fn visit(world: &World, id: &str, visits: u32) -> Result<(u32, u32), AskError> {
    world.entity::<Accounts>("writer", "account", id).ask(Visit(visits)).deadline(TIMEOUT).await
}

#[test]
fn a_roll_back_keeps_the_fields_that_it_does_not_know() {
    run_with(kinds::<Second>(), 8 << 20, 1, |world| async move {
        assert_eq!(visit(&world, "state", 100).await, Ok((100, 100)));
        assert_eq!(visit(&world, "events", 7).await, Ok((7, 7)));
        world.restart(Some(kinds::<First>())).await;
        for _ in 0..3 {
            visit(&world, "state", 100).await.unwrap();
            visit(&world, "events", 100).await.unwrap();
        }
        world.restart(Some(kinds::<Second>())).await;
        assert_eq!(visit(&world, "state", 1).await, Ok((401, 101)));
        assert_eq!(visit(&world, "events", 1).await, Ok((308, 8)));
    });
}

#[test]
#[ignore = "slow"]
fn events_that_no_state_may_replace_are_limited_until_the_field_is_called_removed() {
    run_with(kinds::<Second>(), 8 << 20, 2, |world| async move {
        assert_eq!(visit(&world, "one", 100).await, Ok((100, 100)));
        world.restart(Some(kinds::<First>())).await;
        assert_eq!(visit(&world, "one", 100_000).await, Ok((100_100, 0)));
        assert_eq!(visit(&world, "one", 1).await, Err(AskError::not_executed(Cause::Decode)));
        assert_eq!(visit(&world, "one", 0).await, Ok((100_100, 0)));
        world.restart(Some(kinds::<Third>())).await;
        assert_eq!(visit(&world, "one", 1).await, Ok((100_101, 0)));
        world.restart(Some(kinds::<Second>())).await;
        assert_eq!(visit(&world, "one", 0).await, Ok((100_101, 0)));
    });
}
