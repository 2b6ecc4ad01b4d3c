//! Calls between programs whose methods have other parameters: each program calls each other one, by each way that a message takes.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use synod::internal::actors::actor::CallRules;
use synod::prelude::*;
use synod::protocols::prng::Prng;
use synod::services::entities::{WorkflowError, WorkflowStatus};
use synod::sim::for_each_seed;

use crate::entities::workflows::job::seconds;
use crate::entities::world::{TIMEOUT, World, run_cluster};

/// The value of each parameter by its name in the message. Zero stands for the default.
type Arguments = BTreeMap<String, u32>;
type Answer = Result<Arguments, AskError>;

#[derive(Clone, Copy, Debug)]
enum Target {
    Entity,
    Workflow,
    Actor,
}

struct Program {
    name: &'static str,
    parameters: &'static [&'static str],
    removed: &'static [&'static str],
    kinds: fn() -> Kinds,
    spawn: fn(Node) -> LocalBoxFuture<'static, ()>,
    /// Calls with an id that was not used before.
    call: fn(Node, Target, String, Arguments) -> LocalBoxFuture<'static, Answer>,
}

trait Parameter {
    fn of(number: u32) -> Self;
    fn number(self) -> u32;
}

impl Parameter for u32 {
    fn of(number: u32) -> Self {
        number
    }

    fn number(self) -> u32 {
        self
    }
}

impl Parameter for Option<u32> {
    fn of(number: u32) -> Self {
        (number > 0).then_some(number)
    }

    fn number(self) -> u32 {
        self.unwrap_or(0)
    }
}

impl Parameter for String {
    fn of(number: u32) -> Self {
        "x".repeat(number as usize)
    }

    fn number(self) -> u32 {
        self.len() as u32
    }
}

/// A program whose methods answer with the arguments that they got.
macro_rules! program {
    ($module:ident, [$($(#[$($attribute:tt)*])* $name:ident: $ty:ty = $key:literal),*], $removed:expr) => {
        mod $module {
            use super::*;

            pub(super) const PROGRAM: Program = Program {
                name: stringify!($module),
                parameters: &[$($key),*],
                removed: $removed,
                kinds: || Kinds::default().entity::<Order>(),
                spawn: |node| async move { drop(node.spawn("till", || Till).await.unwrap()) }.boxed_local(),
                call: |node, target, id, sent| call(node, target, id, sent).boxed_local(),
            };

            #[derive(Default, Serialize, Deserialize)]
            pub(crate) struct Order {
                calls: u32,
            }

            #[entity("order")]
            impl Order {
                const REMOVED: &'static [&'static str] = $removed;

                fn apply(&mut self, (): ()) {
                    self.calls += 1;
                }

                pub(crate) fn add(order: &mut Live<Self>, $($(#[$($attribute)*])* $name: $ty),*) -> Arguments {
                    order.persist(());
                    Arguments::from([$(($key.to_owned(), $name.number())),*])
                }

                /// With a delay, it first sets a reminder that has all arguments. Gives the number of calls of `add`.
                pub(crate) fn count(order: &mut Live<Self>, delay: Option<u64>) -> u32 {
                    if let Some(delay) = delay {
                        order.remind("add", Duration::from_secs(delay), OrderAdd { $($name: Parameter::of(7)),* });
                    }
                    order.calls
                }

                pub(crate) async fn add_later(
                    _flow: Workflow<Self>,
                    $($(#[$($attribute)*])* $name: $ty),*
                ) -> Result<Arguments, StepError> {
                    Ok(Arguments::from([$(($key.to_owned(), $name.number())),*]))
                }
            }

            pub(crate) struct Till;

            #[actor("till")]
            impl Till {
                const REMOVED: &'static [&'static str] = $removed;

                pub(crate) fn add(&self, $($(#[$($attribute)*])* $name: $ty),*) -> Arguments {
                    Arguments::from([$(($key.to_owned(), $name.number())),*])
                }
            }

            #[allow(unused_variables, reason = "one program has no parameters")]
            async fn call(node: Node, target: Target, id: String, sent: Arguments) -> Answer {
                $(let $name = <$ty as Parameter>::of(sent[$key]);)*
                let order = node.entities_of::<Order>().unwrap().get(&id);
                match target {
                    Target::Entity => order.add($($name),*).deadline(TIMEOUT).await,
                    Target::Workflow => match order.add_later($($name),*).start(&id).await {
                        Ok(run) => Ok(result_of(run.status(TIMEOUT).await.unwrap())),
                        Err(WorkflowError::Ask(error)) => Err(error),
                        Err(error) => panic!("{error}"),
                    },
                    Target::Actor => {
                        let till = node.system().lookup_on::<TillApi>("a", "till").await.unwrap();
                        TillRef::from(till).add($($name),*).await
                    }
                }
            }
        }
    };
}

program!(first, [#[serde(default)] note: Option<u32> = "note"], &[]);
program!(added, [#[serde(default)] note: Option<u32> = "note", #[serde(default)] discount: u32 = "discount"], &[]);
program!(renamed, [#[serde(default)] remark: Option<u32> = "remark"], &[]);
program!(retyped, [#[serde(default)] text: String = "text"], &[]);
program!(removed, [], &["note"]);

const PROGRAMS: [Program; 5] =
    [first::PROGRAM, added::PROGRAM, renamed::PROGRAM, retyped::PROGRAM, removed::PROGRAM];

fn result_of(status: WorkflowStatus<Arguments>) -> Arguments {
    let WorkflowStatus::Done(arguments) = status else { panic!("the workflow has not ended well") };
    arguments
}

async fn deploy(world: &World, program: &Program) {
    // A cluster that restarts before it has its format level would wait for `upgrade finish`.
    seconds(3).await;
    world.restart(Some((program.kinds)())).await;
    world.rest().await;
    (program.spawn)(world.node("a")).await;
}

/// The arguments other than defaults for which the host has no parameter, and which it does not drop on purpose.
fn unknown<'a>(sent: &'a Arguments, host: &Program) -> Vec<&'a str> {
    let filled = sent.iter().filter(|(_, value)| **value > 0).map(|(name, _)| name.as_str());
    filled.filter(|name| !host.parameters.contains(name) && !host.removed.contains(name)).collect()
}

fn assert_answer(answer: Answer, sent: &Arguments, host: &Program, may_run: bool, case: &str) {
    let value = |name: &&str| ((*name).to_owned(), sent.get(*name).copied().unwrap_or(0));
    let received = host.parameters.iter().map(value).collect();
    let refused: Answer = Err(AskError::not_executed(Cause::Decode));
    let expected = if may_run { Ok(received) } else { refused.clone() };
    // A zero beside a missing parameter may be the `Some(0)` of a renamed one.
    let is_ambiguous = sent.keys().any(|name| !host.parameters.contains(&name.as_str()))
        && host.parameters.iter().any(|name| !sent.contains_key(*name));
    assert!(answer == expected || (is_ambiguous && answer == refused), "{case}: {answer:?}");
}

#[test]
#[ignore = "medium"]
fn a_call_gets_all_its_arguments_or_is_not_executed() {
    for_each_seed(0..1, |seed| {
        run_cluster(&["a"], seed, async |world| {
            let (mut rng, mut ids) = (Prng::fork(seed, 83), (0..).map(|id: u32| id.to_string()));
            for host in &PROGRAMS {
                deploy(&world, host).await;
                for (caller, target) in PROGRAMS.iter().flat_map(|it| {
                    [Target::Entity, Target::Workflow, Target::Actor].map(|target| (it, target))
                }) {
                    // Each bit says whether one argument differs from its default.
                    for filled in 0..1_u64 << caller.parameters.len() {
                        let draw = |(at, name): (usize, &&str)| {
                            ((*name).to_owned(), (((filled >> at) & 1) * rng.between(1, 300)) as u32)
                        };
                        let sent: Arguments = caller.parameters.iter().enumerate().map(draw).collect();
                        let case =
                            format!("{} sends {sent:?} to the {target:?} of {}", caller.name, host.name);
                        let mut call =
                            || (caller.call)(world.node("writer"), target, ids.next().unwrap(), sent.clone());
                        let unknown = unknown(&sent, host);
                        assert_answer(call().await, &sent, host, unknown.is_empty(), &case);
                        if matches!(target, Target::Actor) {
                            continue;
                        }
                        // JSON may have surplus fields, as long as no parameter is missing.
                        let may_run =
                            unknown.is_empty() || host.parameters.iter().all(|it| sent.contains_key(*it));
                        let (answer, refusal) = CallRules::OF_HTTP_API.around(call()).await;
                        assert_answer(answer, &sent, host, may_run, &format!("as JSON, {case}"));
                        assert!(may_run || unknown.contains(&&*refusal.unwrap().field.unwrap()), "{case}");
                    }
                }
            }
        });
    });
}

#[test]
fn check_asks_to_list_a_removed_parameter() {
    run_cluster(&["a"], 1, async |world| {
        deploy(&world, &added::PROGRAM).await;
        let report = world.entities().stored_schemas().await.unwrap();
        let found =
            (first::PROGRAM.kinds)().schema_differences(report["order"]["schemas"][0].as_str().unwrap());
        let lines = Vec::from_iter(found.unwrap().iter().map(ToString::to_string));
        assert!(lines.iter().any(|it| it.contains("/discount") && it.contains("listing it in")), "{lines:?}");
    });
}

#[test]
#[ignore = "medium"]
fn a_stored_message_may_lose_an_added_parameter_and_waits_after_a_rename() {
    run_cluster(&["a"], 1, async |world| {
        let order = || world.node("writer").entities_of::<first::Order>().unwrap().get("one");
        let count = async |delay: Option<u64>| order().count(delay).deadline(TIMEOUT).await.unwrap();
        for (writer, reader, calls) in
            [(added::PROGRAM, first::PROGRAM, 1), (first::PROGRAM, retyped::PROGRAM, 1)]
        {
            deploy(&world, &writer).await;
            count(Some(60)).await;
            deploy(&world, &reader).await;
            seconds(90).await;
            assert_eq!(count(None).await, calls, "{}", reader.name);
        }
        deploy(&world, &first::PROGRAM).await;
        seconds(90).await;
        assert_eq!(count(None).await, 2);
    });
}
