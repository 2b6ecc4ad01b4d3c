//! The sentence that `check` prints for each change. Nothing reads these sentences.

use crate::schema_changes::change::{
    Difference, FactChange, LackingField, NewField, Readability, SchemaChange,
};
use crate::schema_changes::difference::DifferenceClass;
use crate::schema_changes::role::{Owner, Place};

const LACKS: &str = "this program lacks it";
const OLD_MESSAGES: &str = "no caller, send, reminder or workflow may still have the old message";
const MIXED_ANSWERS: &str =
    "add a new method instead, unless each program reads the other's answers during the deploy";

struct Sentence {
    finding: String,
    /// What follows for stored data. It continues the finding, and begins with a comma.
    consequence: String,
    advice: String,
}

/// The words in which kinds and state machines differ.
struct Terms {
    /// What a program refuses.
    values: &'static str,
    removed: &'static str,
    /// Another way out than to restore a type.
    conversion: &'static str,
}

/// What has changed, and what to do about it.
pub(super) fn text_of(difference: &Difference, owner: Owner) -> String {
    let Sentence { finding, consequence, advice } = Terms::of(owner).sentence(difference);
    let is_breaking = difference.change.class() >= DifferenceClass::Refuses;
    match difference.place {
        Place::Answer => format!("{finding}: {MIXED_ANSWERS}"),
        Place::Message if is_breaking => format!("{finding}: {OLD_MESSAGES}"),
        _ if advice.is_empty() => format!("{finding}{consequence}"),
        Place::Entity | Place::Row | Place::Message | Place::Command | Place::Call => {
            format!("{finding}{consequence}: {advice}")
        }
    }
}

impl Terms {
    const fn of(owner: Owner) -> Self {
        match owner {
            Owner::Kind => Self {
                values: "entities",
                removed: "Entity::REMOVED",
                conversion: ", or convert it by STATE_VERSION or Collection::with_earlier",
            },
            Owner::Machine => Self { values: "values", removed: "REMOVED", conversion: "" },
        }
    }

    fn sentence(&self, difference: &Difference) -> Sentence {
        let Self { values, removed, .. } = self;
        let refused_after_roll_back = format!("the earlier program refuses the {values} that use it");
        match &difference.change {
            SchemaChange::NewKind | SchemaChange::NewPart => say("it is new", &refused_after_roll_back),
            SchemaChange::LackingKind { name } => {
                self.lacking(&format!("keep it, or write `was = {name:?}` in #[entity] if you renamed it"))
            }
            SchemaChange::ReplacedKind { name, new } => say(
                &format!("this program lacks it, and has the new {new}, which would start empty"),
                &format!("write `was = {name:?}` in #[entity] if you renamed it"),
            ),
            SchemaChange::LackingJobs => self.lacking("add Kinds::with_jobs"),
            SchemaChange::NewMachine => say("it has no stored schema, so nothing is compared", ""),
            SchemaChange::LackingMachine => say(
                "this program does not declare it with App::state_machine, and a voter without it cannot run its data",
                "keep its name",
            ),
            SchemaChange::OtherTrait => say(
                "only one program implements SerdeStateMachine",
                "test that each reads the other's snapshots, queries and answers",
            ),
            SchemaChange::LackingPart => self.lacking("keep it"),
            SchemaChange::NewMessage => say("it is new", "the earlier program does not handle it"),
            SchemaChange::LackingMessage => say(LACKS, ""),
            SchemaChange::NewIndex => say("it is new", "it answers once the hosts have built it"),
            SchemaChange::RemovedIndex => {
                say("it is removed", "hosts delete its entries, and its queries fail")
            }
            SchemaChange::ChangedIndex => {
                say("it has changed", "its queries fail until all hosts have built it again")
            }
            SchemaChange::NewUnique => {
                say("it is new", "hosts claim the stored values, and report duplicates")
            }
            SchemaChange::RemovedUnique => say("it is removed", "its claims no longer follow the states"),
            SchemaChange::ChangedUnique => {
                say("it has changed", "hosts claim the stored values again, and report duplicates")
            }
            SchemaChange::ConvertedCollection => say("it is converted", &refused_after_roll_back),
            SchemaChange::DeclaredCollection => say(
                "the earlier program does not declare it, and may refuse the entities that have rows in it",
                "",
            ),
            SchemaChange::RemovedCollection => {
                say("it is removed", "the earlier program would read outdated rows")
            }
            SchemaChange::LackingCollection { name } => self.lacking(&format!(
                "write .was({name:?}) if you renamed it, or name it in `collections(…)` or in {removed}"
            )),
            SchemaChange::LackingTarget | SchemaChange::RemovedTarget => say(
                "rows have moved into it from a collection that this program still uses",
                &format!("keep it with its converted_from, and do not list it in {removed}"),
            ),
            SchemaChange::PartlyConverted => say(
                "only one program converts it, and the other uses its source too",
                "keep converted_from, and add it only under a new name",
            ),
            SchemaChange::Key { text, .. } => say(text, ""),
            SchemaChange::Untraceable => say("its type cannot be traced", ""),
            SchemaChange::Retyped { old, new, reading } => self.retyped(old, new, *reading),
            SchemaChange::WiderFloat => say(
                "it is stored as f32, and this program has f64",
                "the earlier program rounds the new values",
            ),
            SchemaChange::MovedFields { old, new } | SchemaChange::OtherFieldCount { old, new } => say(
                &format!("its fields are encoded by position as ({old}), and this program has ({new})"),
                "write them as they were, and put the change into a new variant",
            ),
            SchemaChange::LackingAlias { names } => {
                say(&format!("it may be stored as any of {names}"), "keep the alias")
            }
            SchemaChange::NewAlias => say("it has a new name, which the earlier program refuses", ""),
            SchemaChange::LostDefault => say("it had a default", "all stored values need to have it"),
            SchemaChange::NewField(field) => self.new_field(field, difference.place),
            SchemaChange::LackingField(field) => self.lacking_field(field),
            SchemaChange::OtherCode => say(
                "its code has changed, and hosts apply stored events again with the new code",
                "keep it, and add a new event or a new STATE_VERSION",
            ),
            SchemaChange::Fact(fact) => self.fact(fact),
        }
    }

    fn lacking(&self, advice: &str) -> Sentence {
        Sentence {
            consequence: format!(", and refuses the {} that have it", self.values),
            ..say(LACKS, advice)
        }
    }

    fn retyped(&self, old: &str, new: &str, reading: Readability) -> Sentence {
        let article = if old == new { "another " } else { "" };
        let finding = format!("it is stored as {old}, and this program has {article}{new}");
        match reading {
            Readability::All => say(&finding, "the earlier program refuses a value that does not fit"),
            Readability::Some => {
                say(&finding, "it refuses a stored value that does not fit, so keep the type")
            }
            Readability::Unknown => say(&finding, "test that it reads the stored values"),
            Readability::Wrong => say(&finding, &format!("restore the type{}", self.conversion)),
        }
    }

    fn new_field(&self, field: &NewField, place: Place) -> Sentence {
        let Self { values, removed, .. } = self;
        let new = |finding: &str, advice: &str| say(&format!("it is new, and {finding}"), advice);
        match field {
            NewField::WithDefault => new("has a default", ""),
            NewField::WithoutDefault => new("has no default", "write #[serde(default)]"),
            NewField::WithUnknownDefault => say("it is new", "make sure that it has a default"),
            NewField::Renamed { stored } => new(
                &format!("may be the stored field {stored:?}"),
                &format!("write #[serde(rename = {stored:?})], or list that in {removed}"),
            ),
            NewField::MaybeRenamed => new("a host may take it for a renamed field", ""),
            NewField::BesideLeftOut { other } => {
                let deploy = if place == Place::Row { "an earlier" } else { "the same" };
                new(
                    &format!("the earlier program refuses a value that has it without {other:?}"),
                    &format!("drop that field's skip_serializing_if in {deploy} deploy"),
                )
            }
            NewField::InMessage => new(
                "a host with the earlier program ignores its value, or refuses a call that has one",
                "send it only once all hosts have it",
            ),
            NewField::ReusedName => new(
                &format!("{removed} has listed its name, so hosts may drop it or read an old value"),
                "choose another name",
            ),
            NewField::InStateAndEvent => new(
                "the state has it too, so an event of the earlier program may reset it",
                "set it by an event of its own",
            ),
            NewField::InListOfRow => say(
                "it is new in an element of a list, and messages of the earlier program fail if they edit that element",
                "do not roll back once such rows are written",
            ),
            NewField::NeverWritten => new("is never written, so its value does not last", ""),
            NewField::TwoDefaults => new(
                &format!("serde gives it another value than Default does, so old {values} get either"),
                "make both the same",
            ),
            NewField::VaryingDefault => new(
                "its default varies, so an old value reads differently each time",
                "give it a constant default, such as None",
            ),
        }
    }

    fn lacking_field(&self, field: &LackingField) -> Sentence {
        let removed = self.removed;
        match field {
            LackingField::Denied => self.lacking("keep it, or drop deny_unknown_fields"),
            LackingField::InConvertedRow => {
                say("the conversion would lose it", &format!("add it to the earlier type, or to {removed}"))
            }
            LackingField::WithoutDefault => {
                say("it is removed", "the earlier program refuses a value without it")
            }
            LackingField::BesideLeftOut { other } => {
                let lacking = self.lacking(&format!("keep it, or list it in {removed}"));
                Sentence { consequence: format!("{} without {other:?}", lacking.consequence), ..lacking }
            }
            LackingField::Unlisted => say(
                LACKS,
                &format!("list it in {removed}, or hosts keep it, and cannot save a state that has it"),
            ),
            LackingField::UnlistedParameter => say(
                "this program lacks it, and refuses a call that has a value for it",
                &format!(
                    "keep its name with #[serde(rename)] if you renamed it, or drop its values by listing it in {removed}"
                ),
            ),
            LackingField::Listed => say("it is removed, and its values are dropped", ""),
            LackingField::Kept => say(
                "this program lacks it, and saves no state that has it",
                &format!("list it in {removed} if this program stays"),
            ),
            LackingField::Ignored => say("this program lacks it, and ignores its values", ""),
        }
    }

    fn fact(&self, fact: &FactChange) -> Sentence {
        let Self { values, removed, .. } = self;
        match fact {
            FactChange::NotWritten => say(
                "this program no longer writes it, and would lose its values",
                &format!("write it, or list it in {removed}"),
            ),
            FactChange::Dropped | FactChange::WrittenOtherwise => say(
                "this program writes it otherwise, or leaves it out",
                "test that each program reads what the other writes",
            ),
            FactChange::OtherVisitor { old, new } => say(
                &format!("{old} has read it, and this program has {new}"),
                "make sure that the stored values keep their meaning",
            ),
            FactChange::OtherStart => say(
                &format!(
                    "its value in Default has changed, which changes stored {values} that lack their starting state"
                ),
                "keep the old Default in an earlier STATE_VERSION",
            ),
            FactChange::OtherDefault | FactChange::VaryingDefault => say(
                "its default for serde has changed, which changes stored values that lack the field",
                "keep the old default, which has to be a constant",
            ),
            FactChange::HiddenDefault => say(
                "one program leaves its default out, so the two cannot be compared",
                "make sure that it is the same",
            ),
        }
    }
}

fn say(finding: &str, advice: &str) -> Sentence {
    Sentence { finding: finding.to_owned(), consequence: String::new(), advice: advice.to_owned() }
}
