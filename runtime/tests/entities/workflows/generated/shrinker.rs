//! Makes a failing case smaller for as long as it fails.

use super::generator::Scenario;
use super::program::{Action, Attempts, Block, Case, Form, Mode, Statement, statements};

/// `first_failing` tries candidates, which are sorted by size. It gets all at once, so that they can share a cluster.
pub(super) fn shrink(mut case: Case, mut first_failing: impl FnMut(Vec<Case>) -> Option<Case>) -> Case {
    while let Some(smaller) =
        Some(smaller_cases(&case)).filter(|it| !it.is_empty()).and_then(&mut first_failing)
    {
        case = smaller;
    }
    case
}

fn smaller_cases(case: &Case) -> Vec<Case> {
    let mut cases = vec![
        Case { cancel_ms: None, ..case.clone() },
        Case { continues: false, ..case.clone() },
        Case { signals: Vec::new(), ..case.clone() },
    ];
    cases.extend(without_each(&case.signals, 1).map(|signals| Case { signals, ..case.clone() }));
    cases.extend(without_each(&case.edits, 1).map(|edits| Case { edits, ..case.clone() }));
    cases.extend(smaller_blocks(&case.program).into_iter().map(|program| Case { program, ..case.clone() }));
    let size = case.size();
    cases.retain(|it| it.is_valid() && it.size() < size);
    cases.sort_by_cached_key(Case::size);
    cases
}

fn smaller_blocks(block: &Block) -> Vec<Block> {
    let mut blocks = Vec::from_iter(without_each(block, 1));
    for (at, statement) in block.iter().enumerate() {
        blocks.extend((block.len() > 2).then(|| vec![statement.clone()]));
        let smaller = smaller_statements(statement).into_iter().map(|it| vec![it]);
        let replacements = smaller.chain(statement.blocks.iter().cloned());
        blocks.extend(replacements.map(|it| [&block[..at], &it, &block[at + 1..]].concat()));
    }
    blocks
}

fn smaller_statements(statement: &Statement) -> Vec<Statement> {
    let (Statement { id, form, blocks }, mut smaller) = (statement.clone(), Vec::new());
    let width = match form {
        Form::Join | Form::TryJoin | Form::FanOut(_) => 1,
        _ => 2,
    };
    if blocks.len() >= 2 * width {
        let (fixed, branches) = blocks.split_at(blocks.len() % width);
        smaller.extend(without_each(branches, width).map(|it| Statement {
            id,
            form,
            blocks: [fixed, &it].concat(),
        }));
    }
    for (at, block) in blocks.iter().enumerate() {
        for block in smaller_blocks(block) {
            smaller.push(Statement {
                id,
                form,
                blocks: [&blocks[..at], &[block], &blocks[at + 1..]].concat(),
            });
        }
    }
    let mut plain = statement.clone();
    if let Some(step) = plain.form.step_mut() {
        (step.mode, step.attempts) = (Mode::Ordinary, Attempts::Succeed);
        smaller.push(plain);
    }
    smaller
}

fn without_each<T: Clone>(items: &[T], width: usize) -> impl Iterator<Item = Vec<T>> {
    (0..items.len()).step_by(width).map(move |at| [&items[..at], &items[at + width..]].concat())
}

#[test]
fn a_case_shrinks_to_what_makes_it_fail() {
    let is_call = |it: &Statement| matches!(it.form, Form::Step(step) if step.action == Action::Call);
    let races_call = |it: &&Statement| matches!(it.form, Form::Select) && it.blocks[0].iter().any(is_call);
    let fails = |case: &Case| statements(&case.program).iter().any(races_call);
    let large = (0..).map(|number| Scenario::new(0).case(number)).find(|it| it.size() > 120 && fails(it));
    let small = shrink(large.unwrap(), |cases| cases.into_iter().find(fails));
    assert_eq!((statements(&small.program).len(), small.signals.len()), (2, 0), "{small:?}");
}
