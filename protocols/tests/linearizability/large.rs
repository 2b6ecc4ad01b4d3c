//! Ten thousand operations of ten clients on one object: the answer within a bounded number of steps, for every model.

use synod_protocols::prng::Prng;
use synod_protocols::sim::check::{Call, Model, Returned, Start, Value, Verdict, check};
use synod_protocols::sim::{Ending, History, OperationId};
use synod_protocols::types::{ClientId, Timestamp};

use super::generator::{ONCE, Options, draw, mutate};

const OPERATIONS: usize = 10_000;

fn options(model: Model, values: u64, unknown: f64) -> Options {
    Options { model, operations: OPERATIONS, clients: 10, values, unknown, fail: 0.02, looks: 0.5 }
}

/// The verdict and its steps; [`Verdict::Unknown`] beyond the bound.
fn judge(
    model: Model,
    history: &[synod_protocols::sim::Operation<Call, Returned>],
    bound: u64,
) -> (Verdict, u64) {
    let mut steps = 0;
    let verdict = check(model, &Start::Usual, history, |effort| {
        steps = effort.steps;
        effort.steps < bound
    });
    (verdict.expect("the history fits the model"), steps)
}

#[test]
#[ignore = "slow"]
fn a_linearizable_history_of_any_model_is_accepted_in_few_steps() {
    for model in Model::ALL {
        // Additions of many amounts that nobody knows of make a knapsack of a counter; see below.
        let few = if model == Model::Counter { 1 } else { 5 };
        for (values, unknown) in [(5, 0.0), (1_000_000, 0.0), (few, 0.01)] {
            let history = draw(7, options(model, values, unknown));
            let (verdict, steps) = judge(model, &history, 2_000_000);
            println!("{model}, {values} values, {unknown} unknown: {steps} steps");
            assert!(
                matches!(verdict, Verdict::Linearizable(_)),
                "{model}, {values}, {unknown}: {steps} steps"
            );
        }
    }
}

#[test]
#[ignore = "slow"]
fn queues_that_stay_short_or_grow_long_are_accepted_whatever_is_unknown() {
    for (looks, values, unknown) in
        [(0.7, 3, 0.0), (0.45, 3, 0.0), (0.5, 2, 0.05), (0.7, 5, 0.05), (0.45, 50, 0.05)]
    {
        for seed in 0..3 {
            let history = draw(seed, Options { looks, ..options(Model::Queue, values, unknown) });
            let (verdict, steps) = judge(Model::Queue, &history, 5_000_000);
            println!("{looks} out, {values} values, {unknown} unknown: {steps} steps");
            assert!(
                matches!(verdict, Verdict::Linearizable(_)),
                "{looks} out, {values} values, {unknown} unknown, seed {seed}: {steps} steps"
            );
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_counter_with_unknown_additions_of_many_amounts_is_accepted() {
    for seed in 0..3 {
        let history = draw(seed, options(Model::Counter, 1_000_000, 0.01));
        let (verdict, steps) = judge(Model::Counter, &history, 20_000_000);
        println!("seed {seed}: {steps} steps");
        assert!(matches!(verdict, Verdict::Linearizable(_)), "seed {seed}: {steps} steps");
    }
}

/// Ten clients append words of their own to one text, which is seldom replaced: each order of the appends makes another text.
#[test]
#[ignore = "slow"]
fn a_text_that_grows_is_explained_from_what_is_read_of_it_later() {
    for (replaced, unknown) in [(0, 0), (25, 0), (0, 300), (25, 300)] {
        let mut history = growing(replaced, unknown);
        let (verdict, steps) = judge(Model::Kv, &history, 2_000_000);
        println!("{replaced} replaced, {unknown} unknown: {steps} steps");
        assert!(
            matches!(verdict, Verdict::Linearizable(_)),
            "{replaced} replaced, {unknown} unknown: {steps} steps"
        );
        let read = |ending: &Ending<Returned>| matches!(ending, Ending::Ok(Returned::Value(_)));
        let spoiled = (OPERATIONS / 2..).find(|&number| read(&history[number].ending)).unwrap();
        history[spoiled].ending = Ending::Ok(Returned::Value(Value::Text("never written".to_owned())));
        let (verdict, steps) = judge(Model::Kv, &history, 2_000_000);
        let Verdict::NotLinearizable(refutation) = verdict else { panic!("{steps} steps") };
        assert_eq!((refutation.last, refutation.shortest), (spoiled, true));
    }
}

/// A history of a text that grows: of a thousand operations so many replace it, and of so many nobody hears.
fn growing(replaced: u64, unknown: usize) -> Vec<synod_protocols::sim::Operation<Call, Returned>> {
    let (mut prng, mut history) = (Prng::new(5), History::default());
    let mut open: Vec<Option<(OperationId, Call, Option<Returned>)>> = (0..10).map(|_| None).collect();
    let (mut text, mut asked, mut lost, mut line) = (String::new(), 0, 0, 0);
    while asked < OPERATIONS || open.iter().any(Option::is_some) {
        line += 1;
        let (at, now) = (prng.below(10) as usize, Timestamp(line));
        open[at] = match open[at].take() {
            None if asked < OPERATIONS => {
                asked += 1;
                let call = match prng.below(1_000) {
                    drawn if drawn < replaced => Call::Write(Value::Text(format!("{asked},"))),
                    drawn if drawn < 600 => Call::Append(format!("{asked},")),
                    _ => Call::Read,
                };
                Some((history.invoke(now, ClientId(line), call.clone()), call, None))
            }
            Some((_, call, None)) if lost < unknown && call != Call::Read && prng.chance(0.05) => {
                lost += 1;
                None
            }
            Some((id, call, None)) => {
                let returned = match &call {
                    Call::Read => Returned::Value(Value::Text(text.clone())),
                    Call::Write(Value::Text(new)) => {
                        text.clone_from(new);
                        Returned::Done
                    }
                    Call::Append(more) => {
                        text.push_str(more);
                        Returned::Done
                    }
                    other => panic!("a text knows no {other:?}"),
                };
                Some((id, call, Some(returned)))
            }
            Some((id, _, Some(returned))) => {
                history.succeed(now, id, returned);
                None
            }
            None => None,
        };
    }
    history.operations().to_vec()
}

#[test]
#[ignore = "slow"]
fn unknown_writes_that_can_be_told_apart_do_not_explode() {
    for model in [Model::Register, Model::CasRegister, Model::Set, Model::MultiRegister] {
        let history = draw(3, options(model, 1_000_000, 0.05));
        let (verdict, steps) = judge(model, &history, 20_000_000);
        println!("{model}: {steps} steps");
        assert!(matches!(verdict, Verdict::Linearizable(_)), "{model}: {steps} steps");
    }
}

/// What `synod chaos` writes: every value once, and compare-and-sets of which many fail.
#[test]
#[ignore = "slow"]
fn unknown_writes_among_failed_compare_and_sets_do_not_explode() {
    for (seed, unknown) in [(0, 0.05), (1, 0.1), (2, 0.2)] {
        let history = draw(seed, options(Model::CasRegister, ONCE, unknown));
        let (verdict, steps) = judge(Model::CasRegister, &history, 1_000_000);
        println!("{unknown} unknown: {steps} steps");
        assert!(matches!(verdict, Verdict::Linearizable(_)), "{unknown} unknown: {steps} steps");
    }
    is_found(Model::CasRegister, ONCE, 0.05);
}

/// Three thousand items that are put in at once, and come out one after the other.
#[test]
#[ignore = "slow"]
fn a_queue_of_many_items_that_went_in_together_is_accepted() {
    let (items, mut history) = (3_000, History::default());
    let asked: Vec<OperationId> = (0..items)
        .map(|item| {
            let call = Call::Enqueue(Value::Integer(item as i64));
            history.invoke(Timestamp(item), ClientId(item), call)
        })
        .collect();
    asked.into_iter().for_each(|operation| history.succeed(Timestamp(items), operation, Returned::Done));
    for item in 0..items {
        let (at, taken) = (items + 2 * item + 1, Value::Integer((item * 7 % items) as i64));
        let operation = history.invoke(Timestamp(at), ClientId(0), Call::Dequeue);
        history.succeed(Timestamp(at + 1), operation, Returned::Value(taken));
    }
    let (verdict, steps) = judge(Model::Queue, history.operations(), 100_000);
    assert!(matches!(verdict, Verdict::Linearizable(_)), "{steps} steps");
}

#[test]
#[ignore = "slow"]
fn a_changed_answer_in_the_middle_is_found() {
    for model in [Model::Register, Model::CasRegister, Model::Kv, Model::Counter, Model::Set, Model::Queue] {
        is_found(model, 1_000_000, 0.0);
    }
}

#[test]
#[ignore = "slow"]
fn a_changed_answer_is_found_whatever_is_unknown() {
    for model in [Model::Register, Model::CasRegister, Model::Set] {
        for (values, unknown) in [(5, 0.01), (1_000_000, 0.01), (1_000_000, 0.05)] {
            is_found(model, values, unknown);
        }
    }
    // Of a register with compare-and-set, so many unknown outcomes among five values take tens of seconds.
    is_found(Model::Register, 5, 0.05);
    is_found(Model::Set, 5, 0.05);
}

/// Changes an answer in the middle to what nobody wrote, and expects it to be named.
fn is_found(model: Model, values: u64, unknown: f64) {
    let mut history = draw(11, options(model, values, unknown));
    let tells =
        |ending: &Ending<Returned>| matches!(ending, Ending::Ok(Returned::Value(_) | Returned::Elements(_)));
    let spoiled = (OPERATIONS / 2..).find(|&number| tells(&history[number].ending)).unwrap();
    match &mut history[spoiled].ending {
        Ending::Ok(Returned::Value(Value::Text(text))) => text.push('!'),
        Ending::Ok(Returned::Value(value)) => *value = Value::Integer(-5),
        Ending::Ok(Returned::Elements(elements)) => _ = elements.insert(Value::Integer(-5)),
        other => panic!("{other:?} tells nothing"),
    }
    let (verdict, steps) = judge(model, &history, 5_000_000);
    println!("{model}, {values} values, {unknown} unknown: {steps} steps");
    let Verdict::NotLinearizable(refutation) = verdict else {
        panic!("{model}, {values}, {unknown}: {steps} steps")
    };
    assert_eq!(refutation.last, spoiled, "{model}, {values}, {unknown}");
    assert!(refutation.shortest, "{model}, {values}, {unknown}");
    assert!(refutation.part.len() < OPERATIONS / 2 + 40, "{model}: {}", refutation.part.len());
}

#[test]
#[ignore = "slow"]
fn stale_answers_among_few_values_are_found_or_explained() {
    let mut refuted = 0;
    for seed in 0..10 {
        let mut history = draw(seed, Options { clients: 3, ..options(Model::CasRegister, 4, 0.001) });
        assert!(mutate(seed, 4, &mut history));
        let (verdict, steps) = judge(Model::CasRegister, &history, 5_000_000);
        assert_ne!(verdict, Verdict::Unknown, "seed {seed}: {steps} steps");
        refuted += u64::from(matches!(verdict, Verdict::NotLinearizable(_)));
    }
    assert!(refuted >= 3, "{refuted} of 10");
}
