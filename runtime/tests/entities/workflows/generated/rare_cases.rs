//! Cases that the generator draws too rarely for a short sweep.

use super::checker::check;
use super::cluster::run_cases;
use super::generator::{DEPLOY_MS, Scenario};
use super::program::Action::{self, Call, Change, Child, Sleep};
use super::program::{
    Afterwards, Attempts, Block, Case, ENDLESS_MS, Edit, Form, Mode, Signal, Statement, Step,
};

#[test]
fn cancels_and_pauses_keep_the_guarantees() {
    let (wait, signal) =
        (step(Action::Signal, 5_000), |value| vec![Signal { name: "1".into(), at_ms: 100, value }]);
    let strict = group(1, Form::Step(Step { mode: Mode::Strict, ..wait }), []);
    let pausing = group(2, Form::Step(Step { attempts: Attempts::PauseOnce, ..step(Call, 0) }), []);
    let delay = group(3, Form::Step(Step { mode: Mode::WithoutCancel, ..step(Sleep, 800) }), []);
    let reentry = Form::Reenter(step(Call, 0), Afterwards::Await);
    let slow_call = |id| one(id, Call, 800);
    let programs = [
        // A strict step fails although its signal came early.
        (group(3, Form::Recover, [one(2, Sleep, 5_000), strict]), signal(Some(1_000))),
        // A paused workflow refuses a wrong type.
        (group(3, Form::Join, [group(1, Form::Step(wait), []), pausing]), signal(None)),
        // A call that was dropped before its first attempt does not begin.
        (group(1, reentry, [one(2, Change, 0), delay]), Vec::new()),
        // A call that a pause at the limit of steps interrupts is repeated.
        (
            group(
                1,
                Form::Join,
                [
                    slow_call(2),
                    [one(3, Sleep, 100), group(4, Form::Join, [5, 6, 7, 8, 9].map(slow_call))].concat(),
                ],
            ),
            Vec::new(),
        ),
    ];
    let cases =
        programs.map(|(program, signals)| Case { program, signals, cancel_ms: Some(400), ..Case::default() });
    assert_pass(Scenario { calls_max: 16, ..Scenario::new(1) }, &cases);
}

#[test]
fn deploys_keep_the_guarantees() {
    let case = |parts: &[Block], edits| Case {
        program: parts.concat(),
        edits,
        start_ms: DEPLOY_MS - 500,
        ..Case::default()
    };
    let timeout = group(1, Form::Timeout(step(Child, ENDLESS_MS)), [one(2, Sleep, 2_000)]);
    let fan_out = group(2, Form::FanOut(1), [one(3, Sleep, 9_000), one(4, Change, 0)]);
    let join = group(1, Form::Join, [one(2, Call, 30), one(3, Change, 0)]);
    let added = |id| one(id, Call, 0).remove(0);
    let edits = vec![(1, Edit::SwapWithNext), (3, Edit::AddBefore(added(6))), (5, Edit::AddBefore(added(7)))];
    let branches = group(1, Form::Join, [one(2, Sleep, 0), one(3, Call, 30)]);
    let before = |mut added: Block| {
        case(&[branches.clone(), one(4, Sleep, 9_000)], vec![(2, Edit::AddBefore(added.remove(0)))])
    };
    let cases = [
        // Older results of another branch wait for an added child.
        Case { is_harmless: true, ..before(one(5, Child, 200)) },
        // They go on without one that takes long.
        before(one(5, Child, 20_000)),
        // The child of a removed step is cancelled.
        case(&[timeout], vec![(1, Edit::Remove)]),
        // A cancelled fan-out starts nothing after a resume.
        Case { cancel_ms: Some(2_000), ..case(&[one(1, Change, 0), fan_out], vec![(1, Edit::Remove)]) },
        // An added step keeps its place among reordered ones.
        case(&[join, one(4, Call, 0), one(5, Sleep, 9_000)], edits),
    ];
    assert_pass(Scenario::new(5), &cases);
}

#[test]
fn a_stream_takes_an_added_step_while_its_loop_waits() {
    let item = [one(2, Action::Signal, 0), one(3, Call, 800)].concat();
    let program =
        group(1, Form::Stream, [item, Vec::new(), one(4, Child, 100), one(5, Action::Signal, 1_200)]);
    let cases = [Call, Change, Action::Ask].map(|action| Case {
        program: program.clone(),
        edits: vec![(3, Edit::AddBefore(one(6, action, 0).remove(0)))],
        is_harmless: true,
        start_ms: DEPLOY_MS - 500,
        ..Case::default()
    });
    assert_pass(Scenario::new(5), &cases);
}

fn assert_pass(scenario: Scenario, cases: &[Case]) {
    for (case, record) in cases.iter().zip(run_cases(scenario, cases)) {
        println!("{case:?}\n{record}");
        assert!(check(scenario, case, &record).unwrap().is_some(), "it stays paused");
    }
}

fn step(action: Action, ms: u64) -> Step {
    Step { action, ms, mode: Mode::Ordinary, attempts: Attempts::Succeed }
}

fn one(id: u32, action: Action, ms: u64) -> Block {
    group(id, Form::Step(step(action, ms)), [])
}

fn group<const N: usize>(id: u32, form: Form, blocks: [Block; N]) -> Block {
    vec![Statement { id, form, blocks: blocks.into() }]
}
