//! A workflow program as data, its edits, and the requests of its callers.

use std::fmt;

/// The length of a wait that no test outlasts.
pub(super) const ENDLESS_MS: u64 = 86_400_000;
/// What a rename adds to the id of a statement.
const RENAMED: u32 = 10_000;

/// One workflow. Times of requests count from its start.
#[derive(Clone, Debug, Default)]
pub(super) struct Case {
    pub(super) program: Block,
    /// They make the second version. Each names a statement by its id.
    pub(super) edits: Vec<(u32, Edit)>,
    /// Whether the edits must not pause the workflow.
    pub(super) is_harmless: bool,
    /// Whether the program runs a second time, by `continue_as`.
    pub(super) continues: bool,
    pub(super) start_ms: u64,
    pub(super) cancel_ms: Option<u64>,
    pub(super) signals: Vec<Signal>,
}

#[derive(Clone, Debug)]
pub(super) struct Signal {
    pub(super) name: String,
    pub(super) at_ms: u64,
    /// `None` sends a value of the wrong type.
    pub(super) value: Option<u64>,
}

/// Statements in sequence. The first error ends it.
pub(super) type Block = Vec<Statement>;

#[derive(Clone)]
pub(super) struct Statement {
    pub(super) id: u32,
    pub(super) form: Form,
    pub(super) blocks: Vec<Block>,
}

/// Each variant says what the statement's blocks are.
#[derive(Clone, Copy, Debug)]
pub(super) enum Form {
    Step(Step),
    /// One for an even result, and one for an odd one.
    If(Step),
    /// The body.
    Loop(u32),
    /// The body, and what follows its error. The error is then returned.
    Compensate,
    /// The same, but the program goes on.
    Recover,
    /// The branches.
    Join,
    TryJoin,
    FanOut(usize),
    /// Pairs of a branch and what follows if it wins.
    Select,
    /// Pairs of an item of an unordered stream, and what the consumer awaits when the item ends.
    Stream,
    /// A future that is pinned outside a loop of selects. Then a pair for each round: its rival, and what follows if that wins.
    Pinned(Afterwards),
    /// Such pairs. Each round enters the step again.
    Reenter(Step, Afterwards),
    /// The body, in a race with an endless step.
    Timeout(Step),
    /// The body, joined with an endless step.
    UntilCancel(Step),
    /// The old code and the new code.
    Patched,
}

/// What happens to a future that has lost every round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Afterwards {
    Await,
    Drop,
}

#[derive(Clone, Copy)]
pub(super) struct Step {
    pub(super) action: Action,
    /// How long it waits, or an attempt takes.
    pub(super) ms: u64,
    pub(super) mode: Mode,
    pub(super) attempts: Attempts,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Change,
    Ask,
    Call,
    Child,
    Sleep,
    SleepUntil,
    Signal,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mode {
    Ordinary,
    Strict,
    WithoutCancel,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Attempts {
    Succeed,
    /// The only attempt ends shortly before its timeout.
    JustInTime,
    FailOnce,
    /// The first one fails, and the policy pauses the workflow.
    PauseOnce,
    FailAlways,
}

#[derive(Clone, Debug)]
pub(super) enum Edit {
    Remove,
    /// The statement's own step gets another name.
    Rename,
    AddBefore(Statement),
    AddAfter(Statement),
    SwapWithNext,
    /// The statement becomes the first block of this one.
    Wrap(Statement),
}

impl Case {
    pub(super) fn version(&self, version: usize) -> Block {
        let mut program = self.program.clone();
        for (id, edit) in self.edits.iter().filter(|_| version > 0) {
            edit.apply(*id, &mut program);
        }
        program
    }

    /// Whether both versions can end, and no branch ends without a step.
    pub(super) fn is_valid(&self) -> bool {
        let is_valid = |it: &&Statement| {
            (self.cancel_ms.is_some() || !matches!(it.form, Form::UntilCancel(_)))
                && it.blocks.iter().enumerate().all(|(at, block)| !it.form.needs_step(at) || has_step(block))
        };
        let mut program = self.program.clone();
        statements(&program).iter().all(is_valid)
            && self.edits.iter().all(|(id, edit)| {
                edit.apply(*id, &mut program);
                statements(&program).iter().all(is_valid)
            })
    }

    pub(super) fn size(&self) -> usize {
        let steps = |it: &&Statement| {
            let unusual = |step: Step| {
                usize::from(step.mode != Mode::Ordinary) + usize::from(step.attempts != Attempts::Succeed)
            };
            3 + it.form.step().map_or(0, unusual)
        };
        let code: usize =
            (0..2).map(|it| statements(&self.version(it)).iter().map(steps).sum::<usize>()).sum();
        let requests = self.signals.len() + usize::from(self.cancel_ms.is_some());
        code + requests + 6 * self.edits.len() + usize::from(self.continues)
    }
}

impl Form {
    pub(super) fn step(mut self) -> Option<Step> {
        self.step_mut().copied()
    }

    pub(super) fn step_mut(&mut self) -> Option<&mut Step> {
        match self {
            Self::Step(it)
            | Self::If(it)
            | Self::Reenter(it, _)
            | Self::Timeout(it)
            | Self::UntilCancel(it) => Some(it),
            _ => None,
        }
    }

    pub(super) fn is_race(self) -> bool {
        matches!(self, Self::Select | Self::Pinned(_) | Self::Reenter(..) | Self::Timeout(_))
    }

    /// Whether the block at this index has to take a step.
    pub(super) fn needs_step(self, index: usize) -> bool {
        match self {
            Self::Step(_) | Self::If(_) | Self::Patched | Self::UntilCancel(_) => false,
            Self::Loop(_) | Self::Join | Self::TryJoin | Self::FanOut(_) | Self::Timeout(_) => true,
            Self::Compensate | Self::Recover => index == 0,
            Self::Select | Self::Stream | Self::Reenter(..) => index.is_multiple_of(2),
            Self::Pinned(_) => index == 0 || !index.is_multiple_of(2),
        }
    }
}

impl Action {
    pub(super) fn is_wait(self) -> bool {
        matches!(self, Self::Sleep | Self::SleepUntil | Self::Signal)
    }
}

impl Edit {
    fn apply(&self, id: u32, block: &mut Block) {
        let Some(at) = block.iter().position(|it| it.id == id) else {
            return block.iter_mut().flat_map(|it| &mut it.blocks).for_each(|it| self.apply(id, it));
        };
        match self {
            Self::Remove => drop(block.remove(at)),
            Self::Rename => block[at].id += RENAMED,
            Self::AddBefore(new) => block.insert(at, new.clone()),
            Self::AddAfter(new) => block.insert(at + 1, new.clone()),
            Self::SwapWithNext if at + 1 < block.len() => block.swap(at, at + 1),
            Self::SwapWithNext => {}
            Self::Wrap(outer) => {
                let inner = std::mem::replace(&mut block[at], outer.clone());
                block[at].blocks[0] = vec![inner];
            }
        }
    }
}

/// The id of the statement that takes the step of this name.
pub(super) fn id_in(name: &str) -> Option<u32> {
    name.split(['.', '+']).next()?.parse().ok()
}

/// The name that a step had before any rename.
pub(super) fn original_name(name: &str) -> String {
    let rounds = name.trim_start_matches(|it: char| it.is_ascii_digit());
    format!("{}{rounds}", id_in(name).expect("it is the name of a step") % RENAMED)
}

/// All statements, also the nested ones.
pub(super) fn statements(block: &[Statement]) -> Vec<&Statement> {
    let (mut all, mut next) = (Vec::from_iter(block), 0);
    while let Some(&statement) = all.get(next) {
        all.extend(statement.blocks.iter().flatten());
        next += 1;
    }
    all
}

fn has_step(block: &Block) -> bool {
    block.iter().any(|it| !matches!(it.form, Form::Patched) || it.blocks.iter().all(has_step))
}

impl fmt::Debug for Statement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.form {
            Form::Step(step) => write!(f, "{}:{step:?}", self.id),
            form => write!(f, "{}:{form:?}{:?}", self.id, self.blocks),
        }
    }
}

impl fmt::Debug for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = format!("{:?} {}ms {:?} {:?}", self.action, self.ms, self.mode, self.attempts);
        f.write_str(&text.replace(" 0ms", "").replace(" Ordinary", "").replace(" Succeed", ""))
    }
}
