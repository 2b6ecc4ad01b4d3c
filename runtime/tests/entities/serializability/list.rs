//! The entities of the sweep: lists with coins, in three kinds and two pools. Each keeps its elements in a collection, and has two indexes.

use synod::prelude::*;
use synod::services::entities::{Collection, EntityKind, TransactionError};

use super::history::{Element, Version, extended};

/// The last ones share one shard by their key, and two lists are in the pool `far`.
pub(super) const LISTS: [(&str, &str); 10] = [
    ("list", "0"),
    ("list", "1"),
    ("list", "2"),
    ("list", "3"),
    ("list", "4"),
    ("far", "5"),
    ("far", "6"),
    ("near@team", "red:7"),
    ("near@team", "red:8"),
    ("near@team", "red:9"),
];
/// So many lists are of the kind with indexes.
pub(super) const INDEXED: usize = 5;
pub(super) const FIRST_NEAR: usize = 7;

const ELEMENTS: Collection<u32, Element> = Collection::new("elements");

/// One message.
#[derive(Clone, Debug, Default, Wire, Serialize, Deserialize)]
pub(super) struct Step {
    pub(super) list: usize,
    pub(super) appends: Option<Element>,
    pub(super) coins: i64,
    /// A list, and the element that a send appends to it.
    pub(super) sends: Option<(usize, Element)>,
    /// The handler includes these. Only a step that appends has some, and the first of them appends too.
    pub(super) includes: Vec<Step>,
    /// It comes after all changes.
    pub(super) failure: Option<StepFailure>,
}

impl Step {
    /// Its own failure, or that of a step that it leads to.
    pub(super) fn failure_within(&self) -> Option<StepFailure> {
        self.failure.or_else(|| self.includes.iter().find_map(Self::failure_within))
    }
}

/// The steps with all that they include, in the order in which they run.
pub(super) fn with_included(steps: &[Step]) -> Vec<&Step> {
    let (mut all, mut next) = (Vec::from_iter(steps), 0);
    while let Some(&step) = all.get(next) {
        all.extend(&step.includes);
        next += 1;
    }
    all
}

#[derive(Clone, Copy, Debug, PartialEq, Wire, Serialize, Deserialize)]
pub(super) enum StepFailure {
    Refusal,
    Panic,
}

/// A list before a step.
#[derive(Clone, Copy, Debug, PartialEq, Wire, Serialize, Deserialize)]
pub(super) struct Seen {
    pub(super) version: Version,
    pub(super) coins: i64,
    pub(super) matches_rows: bool,
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct List {
    version: Version,
    coins: i64,
    /// The last three elements, the newest first.
    latest: Vec<Element>,
}

#[entity("list")]
impl List {
    fn apply(&mut self, (element, coins): (Element, i64)) {
        (self.version, self.coins) = (extended(self.version, element), self.coins + coins);
        self.latest.insert(0, element);
        self.latest.truncate(3);
    }

    #[index]
    pub(super) fn by_version(&self) -> Option<Version> {
        (self.version.0 > 0).then_some(self.version)
    }

    #[index]
    pub(super) fn by_latest(&self) -> Vec<Element> {
        self.latest.clone()
    }

    pub(super) fn take(list: &mut Live<Self>, mut step: Step) -> Result<Seen, ()> {
        let length = list.version.0;
        let matches_rows = ELEMENTS.get(list, length) == list.latest.first().copied()
            && ELEMENTS.get(list, length + 1).is_none();
        let seen = Seen { version: list.version, coins: list.coins, matches_rows };
        if let Some(first) = step.includes.first_mut() {
            // The coins add up only if the included step stems from the state that this one commits on.
            let stake = (list.version.1 % 1_000) as i64;
            first.coins += stake;
            step.coins -= stake;
            list.include(messages(&step.includes));
        }
        if let Some(element) = step.appends {
            list.persist((element, step.coins));
            ELEMENTS.put(list, length + 1, element);
        }
        if let Some((to, element)) = step.sends {
            unbound(to)
                .take(Step { list: to, appends: Some(element), ..Step::default() })
                .send_ignoring_error(list);
        }
        match step.failure {
            None => Ok(seen),
            Some(StepFailure::Refusal) => Err(()),
            // Without the hook, which would print it.
            Some(StepFailure::Panic) => std::panic::resume_unwind(Box::new("as planned")),
        }
    }

    pub(super) fn elements(list: &Live<Self>) -> Vec<Element> {
        ELEMENTS.range(..).page(list, 1000).rows.into_iter().map(|(_, element)| element).collect()
    }

    /// The error is the position of the step that refused.
    pub(super) async fn run(
        flow: Workflow<Self>,
        steps: Vec<Step>,
    ) -> Result<Result<Vec<Seen>, Option<usize>>, StepError> {
        let is_plain = |step: &Step| step.failure.is_none() && step.includes.is_empty();
        Ok(match &steps[..] {
            [step] if is_plain(step) && LISTS[step.list].1 == flow.entity_id() => {
                let step = step.clone();
                Ok(Vec::from_iter(flow.change("own", move |list| Self::take(list, step)).await?))
            }
            [step] if is_plain(step) => {
                Ok(Vec::from_iter(flow.ask("one", unbound(step.list).take(step.clone())).await?))
            }
            _ => answers(flow.transact("all", messages(&steps)).await?).map_err(|error| error.position()),
        })
    }
}

/// The kind of `LISTS[N]`.
struct KindOf<const N: usize>;

impl<const N: usize> EntityKind for KindOf<N> {
    const KIND: &'static str = LISTS[N].0;
    type Api = ListApi;
    type Ref = ListRef;
}

fn unbound(list: usize) -> ListRef {
    match list {
        ..INDEXED => List::at(LISTS[list].1),
        INDEXED..FIRST_NEAR => KindOf::<INDEXED>::at(LISTS[list].1),
        FIRST_NEAR.. => KindOf::<FIRST_NEAR>::at(LISTS[list].1),
    }
}

pub(super) fn list_at(node: &Node, list: usize) -> ListRef {
    node.entity::<ListApi>(LISTS[list].0, LISTS[list].1).unwrap().into()
}

pub(super) fn messages(steps: &[Step]) -> Vec<synod::actor::Invocation<ListApi, ListTake>> {
    steps.iter().map(|step| unbound(step.list).take(step.clone())).collect()
}

pub(super) fn answers(
    result: Result<Vec<Result<Seen, ()>>, TransactionError>,
) -> Result<Vec<Seen>, TransactionError> {
    Ok(result?.into_iter().map(|answer| answer.expect("a refusal aborts")).collect())
}

pub(super) fn reads_of_all() -> Vec<Step> {
    (0..LISTS.len()).map(|list| Step { list, ..Step::default() }).collect()
}
