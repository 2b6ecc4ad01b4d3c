//! [`FieldFacts`]: what a stored type does beyond its structure, as a few words for each field.
//!
//! Clusters and the repositories of users keep the words. So a word never changes its meaning, and readers skip unknown ones.

use synod_protocols::vec_map::VecMap;

use super::schema_node::SchemaNode;

/// Whether a field is written, with the words of `FieldWriting`.
pub const WRITTEN: &str = "written";
/// The name of a hand-written visitor.
pub(crate) const VISITOR: &str = "visitor";
/// A hash of the field's value in the state's `Default`.
pub(crate) const START: &str = "start";
/// A hash of the value that serde gives when a field is missing. The depth of that field follows: it may be one around this one.
pub(super) const MISSING: &str = "default@";
/// Stands for the hash of a value that is not always the same.
pub(crate) const VARIES: &str = "varies";
/// Stands for the hash of a value that the type does not write.
pub(crate) const LEFT_OUT: &str = "left-out";

/// By the path of a field and the name of a fact.
#[derive(Default)]
pub struct FieldFacts(VecMap<String, VecMap<String, String>>);

/// When a type writes one of its fields.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum FieldWriting {
    Always,
    /// Always, but not with the bytes that it has read.
    Altered,
    UnlessEmpty,
    UnlessFilled,
    UnlessDefault,
    Never,
}

/// Why stored values that lack a field do not all get the same value for it.
#[derive(Clone, Copy)]
pub(crate) enum DefaultConflict {
    Varies,
    Differs,
}

impl FieldFacts {
    /// The reverse of [`Self::to_lines`].
    pub(crate) fn of_lines(lines: &[SchemaNode]) -> Self {
        let mut facts = Self::default();
        for line in lines {
            for (fact, word) in line.form.split(' ').filter_map(|it| it.split_once('=')) {
                facts.note(&line.name, fact, word);
            }
        }
        facts
    }

    /// One for each field, such as `state/credit: start=5f0c27d1 written=always`.
    pub fn to_lines(&self) -> Vec<SchemaNode> {
        let mut lines = Vec::new();
        for (path, facts) in self.0.iter() {
            let words = Vec::from_iter(facts.iter().map(|(fact, word)| format!("{fact}={word}")));
            lines.push(SchemaNode::new(path, &words.join(" "), Vec::new()));
        }
        lines
    }

    /// The path and name of each fact that both have with different words.
    pub(crate) fn changed_since(&self, earlier: &Self) -> Vec<(&str, &str)> {
        let mut changed = Vec::new();
        for (path, facts) in self.0.iter() {
            for (fact, word) in facts.iter() {
                if earlier.word(path, fact).is_some_and(|it| it != word) {
                    changed.push((path.as_str(), fact.as_str()));
                }
            }
        }
        changed
    }

    /// Takes from an earlier program each fact that `wanted` has and this lacks. Its field may have got an alias or an `Option` since.
    pub(crate) fn adopt(&mut self, earlier: &Self, wanted: &Self) {
        for (path, facts) in wanted.0.iter() {
            for fact in facts.keys() {
                if self.word(path, fact).is_some() {
                    continue;
                }
                let mut alike = earlier.0.keys().filter(|it| is_same_field(it, path));
                if let Some(word) =
                    earlier.word(path, fact).or_else(|| alike.find_map(|it| earlier.word(it, fact)))
                {
                    self.note(path, fact, word);
                }
            }
        }
    }

    pub fn word(&self, path: &str, fact: &str) -> Option<&str> {
        self.0.lookup(path)?.lookup(fact).map(String::as_str)
    }

    pub(crate) fn writing(&self, path: &str) -> Option<FieldWriting> {
        let word = self.word(path, WRITTEN)?;
        FieldWriting::ALL.into_iter().find(|it| it.word() == word)
    }

    /// Compares all the ways in which a field, and each field inside it, gets a value that was not stored.
    pub(crate) fn default_conflict(&self, field: &str) -> Option<DefaultConflict> {
        let is_inside =
            |path: &str| path.strip_prefix(field).is_some_and(|it| it.is_empty() || it.starts_with('/'));
        let depth = |fact: &str| fact.strip_prefix(MISSING)?.parse::<usize>().ok();
        let applies = |fact: &str| fact == START || depth(fact).is_some_and(|it| it <= depth_of(field));
        for (_, facts) in self.0.iter().filter(|(path, _)| is_inside(path)) {
            let words =
                Vec::from_iter(facts.iter().filter(|(fact, _)| applies(fact)).map(|(_, word)| word.as_str()));
            if words.contains(&VARIES) {
                return Some(DefaultConflict::Varies);
            }
            if words.iter().any(|word| *word != words[0]) {
                return Some(DefaultConflict::Differs);
            }
        }
        None
    }

    /// A fact that is noted with two different words varies.
    pub(super) fn note(&mut self, path: &str, fact: &str, word: &str) {
        let known = self.0.entry(path.to_owned(), VecMap::new).entry(fact.to_owned(), || word.to_owned());
        if known != word {
            VARIES.clone_into(known);
        }
    }
}

impl FieldWriting {
    const ALL: [Self; 6] = [
        Self::Always,
        Self::Altered,
        Self::UnlessEmpty,
        Self::UnlessFilled,
        Self::UnlessDefault,
        Self::Never,
    ];

    /// Whether a stored value can lack the field.
    pub(crate) const fn may_leave_out(self) -> bool {
        !matches!(self, Self::Always | Self::Altered)
    }

    pub(super) const fn word(self) -> &'static str {
        match self {
            Self::Always => "always",
            Self::Altered => "altered",
            Self::UnlessEmpty => "unless-empty",
            Self::UnlessFilled => "unless-filled",
            Self::UnlessDefault => "unless-default",
            Self::Never => "never",
        }
    }
}

fn is_same_field(one: &str, other: &str) -> bool {
    let [mut one, mut other] = [one, other].map(|path| path.split('/').filter(|it| *it != "some"));
    loop {
        match (one.next(), other.next()) {
            (Some(names), Some(others))
                if names.split('|').any(|it| others.split('|').any(|other| other == it)) => {}
            (names, others) => return names.is_none() && others.is_none(),
        }
    }
}

pub(super) fn depth_of(path: &str) -> usize {
    path.matches('/').count()
}
