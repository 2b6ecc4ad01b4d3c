//! Draws the settings of a cluster and its cases from a seed.

use synod::protocols::prng::Prng;

use super::program::{
    Action, Afterwards, Attempts, Block, Case, ENDLESS_MS, Edit, Form, Mode, Signal, Statement, Step,
    statements,
};

/// When the second version replaces the first.
pub(super) const DEPLOY_MS: u64 = 9_000;
/// Most times are multiples of this. Results then come together, and the workflows share their commits.
pub(super) const GRID_MS: u64 = 200;
const SIGNALS_MAX: usize = 4;

/// What the cases of one cluster share.
#[derive(Clone, Copy, Debug)]
pub(super) struct Scenario {
    pub(super) seed: u64,
    pub(super) hosts: usize,
    pub(super) calls_max: usize,
    /// Whether histories have small limits until the deploy.
    pub(super) has_small_histories: bool,
    /// Whether the cluster begins before `synod upgrade finish`.
    pub(super) is_upgrading: bool,
    /// Whether runs begin as those of release 0.4.0 did in a kind without `strict`.
    pub(super) is_lax: bool,
}

impl Scenario {
    pub(super) fn new(seed: u64) -> Self {
        let calls_max = [1_024, 1, 1_024, 3, 16][(seed % 5) as usize];
        // Replication takes most of the time, and a single host also loses rounds in a crash.
        let hosts = if seed.is_multiple_of(9) { 3 } else { 1 };
        let is_upgrading = seed % 16 == 2;
        let is_lax = is_upgrading || seed % 8 == 3;
        Self { seed, hosts, calls_max, has_small_histories: seed % 7 == 1, is_upgrading, is_lax }
    }

    /// So many cases, and a tenth more whose deploy renames steps.
    pub(super) fn cases(self, count: u64) -> Vec<Case> {
        let renames = if self.is_upgrading { 0 } else { count / 10 };
        let renaming = (count..count + renames).map(|number| self.generator(number).renaming_case());
        (0..count).map(|number| self.case(number)).chain(renaming).collect()
    }

    pub(super) fn case(self, number: u64) -> Case {
        self.generator(number).case()
    }

    fn generator(self, number: u64) -> Generator {
        let mut rng = Prng::fork(self.seed, 1_000 + number);
        let (room, has_failures) =
            (*rng.pick(&[1, 2, 3, 4, 6, 12]).expect("there are some"), rng.chance(0.5));
        let mode = if !self.is_upgrading && rng.chance(0.3) { Mode::Strict } else { Mode::Ordinary };
        Generator { scenario: self, rng, last_id: 0, room, has_failures, mode }
    }
}

struct Generator {
    scenario: Scenario,
    rng: Prng,
    last_id: u32,
    /// Statements with a greater id are single steps.
    room: u32,
    has_failures: bool,
    /// That of most steps.
    mode: Mode,
}

/// The most restrictive construct around a statement.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Within {
    Sequence,
    Join,
    Race,
}

impl Generator {
    fn case(mut self) -> Case {
        let purpose = if self.scenario.is_upgrading { 0 } else { self.rng.below(20) };
        self.has_failures &= !(9..13).contains(&purpose);
        let program = (0..self.rng.between(1, 3)).map(|_| self.statement()).collect();
        let mut case = Case { program, start_ms: self.grid_ms(DEPLOY_MS + 3_000), ..Case::default() };
        if self.rng.chance(if purpose < 9 { 0.2 } else { 0.7 }) {
            // All that comes before it is replayed.
            let step = Step { action: Action::Sleep, ms: 3_000, ..self.endless() };
            case.program.push(self.numbered(Form::Step(step), Vec::new()));
        }
        match purpose {
            0..3 => {}
            3 => case.continues = true,
            4..9 => self.cancel(&mut case),
            9..13 => self.edit(&mut case, Self::harmless_edit),
            13..15 => self.edit(&mut case, Self::patch),
            _ => (0..self.rng.between(1, 3)).for_each(|_| self.edit(&mut case, Self::any_edit)),
        }
        case.is_harmless = purpose < 15;
        if purpose >= 13 && self.rng.chance(0.25) {
            case.cancel_ms = Some(self.grid_ms(6_000));
        }
        let version = self.pick(&[0, 1]);
        self.signals(&case.version(version), "", &mut case.signals);
        if case.continues {
            self.signals(&case.program, "+", &mut case.signals);
        }
        while case.signals.len() > SIGNALS_MAX {
            case.signals.swap_remove(self.rng.below(case.signals.len() as u64) as usize);
        }
        case
    }

    fn renaming_case(mut self) -> Case {
        let program = (0..self.rng.between(2, 4)).map(|_| self.statement()).collect();
        let mut case = Case { program, ..Case::default() };
        (0..self.rng.between(1, 2)).for_each(|_| self.edit(&mut case, Self::rename));
        case
    }

    fn cancel(&mut self, case: &mut Case) {
        case.cancel_ms = Some(self.time_ms());
        if self.rng.chance(0.3) {
            let (form, body) = (Form::UntilCancel(self.endless()), std::mem::take(&mut case.program));
            case.program = vec![self.numbered(form, vec![body])];
        }
        if self.rng.chance(0.5) {
            self.room = self.last_id + 2;
            let blocks = vec![std::mem::take(&mut case.program), self.block(1)];
            case.program = vec![self.numbered(Form::Compensate, blocks)];
        }
    }

    fn block(&mut self, least: u64) -> Block {
        (0..least + self.rng.below(2)).map(|_| self.statement()).collect()
    }

    fn statement(&mut self) -> Statement {
        let (step, width) = (self.step(), self.pick(&[2, 2, 3]));
        let afterwards = self.pick(&[Afterwards::Await, Afterwards::Drop]);
        let choices = if self.scenario.is_upgrading { 16 } else { 28 };
        let (form, count) = match if self.last_id < self.room { self.rng.below(choices) } else { 0 } {
            0..10 => (Form::Step(step), 0),
            10 => (Form::If(step), 2),
            11 => (Form::Loop(width as u32), 1),
            12 => (Form::Compensate, 2),
            13 => (Form::Recover, 2),
            14 | 15 => (Form::Join, width),
            16 => (Form::TryJoin, width),
            17 => (Form::FanOut(self.pick(&[1, 2, 3])), width + 1),
            18..21 => (Form::Select, 2 * width),
            21 | 22 => (Form::Stream, 2 * width),
            23 | 24 => (Form::Pinned(afterwards), 2 * width - 1),
            25 | 26 => (Form::Reenter(step, afterwards), 2 * width - 2),
            _ => (Form::Timeout(self.endless()), 1),
        };
        let mut statement = self.numbered(form, Vec::new());
        statement.blocks = (0..count).map(|at| self.block(form.needs_step(at).into())).collect();
        statement
    }

    fn step(&mut self) -> Step {
        let (action, ms) = match self.rng.below(20) {
            0..3 => (Action::Change, 0),
            3..6 => (Action::Ask, 0),
            // All calls of a cluster have to pass its limit in a few seconds.
            6..12 => (Action::Call, self.time_ms().min(2 * self.scenario.calls_max as u64)),
            12 if !self.scenario.is_upgrading => (Action::Child, self.time_ms()),
            12..16 => (Action::Sleep, self.time_ms()),
            16 => (Action::SleepUntil, self.time_ms()),
            _ => (Action::Signal, self.grid_ms(4_000)),
        };
        let attempts = match self.rng.below(20) {
            _ if action.is_wait() => Attempts::Succeed,
            0..3 if self.has_failures => Attempts::FailAlways,
            _ if action == Action::Child => Attempts::Succeed,
            3 if self.has_failures => Attempts::PauseOnce,
            4 | 5 => Attempts::FailOnce,
            6..9 if action == Action::Call => Attempts::JustInTime,
            _ => Attempts::Succeed,
        };
        let mode =
            if self.rng.chance(0.2) { self.pick(&[Mode::WithoutCancel, Mode::Ordinary]) } else { self.mode };
        Step { action, ms, mode, attempts }
    }

    fn endless(&mut self) -> Step {
        let action = self.pick(&[Action::Sleep, Action::Signal, Action::Child]);
        Step { action, ms: ENDLESS_MS, mode: self.mode, attempts: Attempts::Succeed }
    }

    /// The longest ones let a host drop the function from memory.
    fn time_ms(&mut self) -> u64 {
        let bound = self.pick(&[0, 0, 400, 1_000, 3_600]);
        self.grid_ms(bound) + self.pick(&[0, 0, 0, 3])
    }

    fn grid_ms(&mut self, most_ms: u64) -> u64 {
        GRID_MS * self.rng.below(most_ms / GRID_MS + 1)
    }

    fn edit(&mut self, case: &mut Case, draw: fn(&mut Self, &[Statement], Within) -> Option<Edit>) {
        let mut places = Vec::new();
        list_places(&case.program, Within::Sequence, &mut places);
        case.start_ms = DEPLOY_MS - self.grid_ms(1_000) - self.time_ms();
        for _ in 0..20 {
            let ((rest, within), mut edits) = (self.pick(&places), case.edits.clone());
            self.room = self.last_id + 1;
            let Some(edit) = draw(self, rest, within) else { continue };
            // Removals come first, so that each branch of a race keeps one of its old steps.
            edits.insert(if matches!(edit, Edit::Remove) { 0 } else { edits.len() }, (rest[0].id, edit));
            let edited = Case { edits, ..case.clone() };
            if edited.is_valid() {
                return *case = edited;
            }
        }
    }

    fn any_edit(&mut self, _: &[Statement], _: Within) -> Option<Edit> {
        Some(match self.rng.below(8) {
            0 | 1 => Edit::Remove,
            2 => {
                let step =
                    Step { action: Action::Call, ms: 0, mode: self.mode, attempts: Attempts::FailAlways };
                Edit::AddBefore(self.numbered(Form::Step(step), Vec::new()))
            }
            3 => Edit::AddBefore(self.statement()),
            4 => Edit::AddAfter(self.statement()),
            5 | 6 => Edit::SwapWithNext,
            _ => self.timeout(),
        })
    }

    fn harmless_edit(&mut self, rest: &[Statement], within: Within) -> Option<Edit> {
        let (step, is_step) = (self.step(), matches!(rest[0].form, Form::Step(_)));
        let moves_race = statements(&rest[..rest.len().min(2)]).iter().any(|it| it.form.is_race());
        let is_brief = matches!(step.action, Action::Change | Action::Ask | Action::Call);
        let may_add = within == Within::Sequence || (within == Within::Join && is_brief);
        let added = self.numbered(Form::Step(step), Vec::new());
        match self.rng.below(6) {
            0 if may_add => Some(Edit::AddBefore(added)),
            1 if may_add => Some(Edit::AddAfter(added)),
            2 if is_step && within < Within::Race => Some(Edit::Remove),
            3 | 4 if within < Within::Race && rest.len() > 1 && !moves_race => Some(Edit::SwapWithNext),
            5 if is_step => Some(self.timeout()),
            _ => None,
        }
    }

    fn rename(&mut self, rest: &[Statement], _: Within) -> Option<Edit> {
        rest[0].form.step().filter(|step| !step.action.is_wait()).map(|_| Edit::Rename)
    }

    fn patch(&mut self, _: &[Statement], _: Within) -> Option<Edit> {
        let blocks = vec![Vec::new(), self.block(0)];
        let is_empty = blocks[1].is_empty();
        let patched = self.numbered(Form::Patched, blocks);
        Some(if is_empty || self.rng.chance(0.5) { Edit::Wrap(patched) } else { Edit::AddBefore(patched) })
    }

    fn timeout(&mut self) -> Edit {
        let form = Form::Timeout(Step { action: Action::Sleep, ..self.endless() });
        Edit::Wrap(self.numbered(form, vec![Vec::new()]))
    }

    fn signals(&mut self, block: &Block, suffix: &str, signals: &mut Vec<Signal>) {
        for Statement { id, form, blocks } in block {
            if form.step().is_some_and(|step| step.action == Action::Signal && step.ms < ENDLESS_MS) {
                for _ in 0..self.pick(&[0, 1, 1, 2]) {
                    let value = self.rng.chance(0.85).then_some(1_000 + signals.len() as u64);
                    let at_ms = self.time_ms() + self.time_ms() + self.time_ms();
                    signals.push(Signal { name: format!("{id}{suffix}"), at_ms, value });
                }
            }
            if let Form::Loop(rounds) = form {
                (0..*rounds)
                    .for_each(|round| self.signals(&blocks[0], &format!("{suffix}.{round}"), signals));
            } else {
                blocks.iter().for_each(|block| self.signals(block, suffix, signals));
            }
        }
    }

    fn numbered(&mut self, form: Form, blocks: Vec<Block>) -> Statement {
        self.last_id += 1;
        Statement { id: self.last_id, form, blocks }
    }

    fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        *self.rng.pick(items).expect("there are some")
    }
}

/// A place is a statement with the rest of its block.
fn list_places<'a>(block: &'a Block, within: Within, places: &mut Vec<(&'a [Statement], Within)>) {
    for (index, statement) in block.iter().enumerate() {
        places.push((&block[index..], within));
        for (at, inner) in statement.blocks.iter().enumerate() {
            let own = match statement.form {
                Form::Select if !at.is_multiple_of(2) => Within::Sequence,
                form if form.is_race() => Within::Race,
                Form::Join | Form::TryJoin | Form::FanOut(_) | Form::Stream => Within::Join,
                _ => Within::Sequence,
            };
            list_places(inner, within.max(own), places);
        }
    }
}
