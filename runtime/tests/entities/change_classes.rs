//! `check` calls a change safe only if no value is lost by a deploy, a roll-back and a deploy.
#![allow(dead_code, reason = "the kinds are only examined")]

use synod::prelude::*;
use synod::services::entities::Collection;

/// A version of the kind `club`. It has the types at the top of this file, except those that it defines itself.
macro_rules! version {
    ($module:ident $(removed $removed:literal)? { $($item:item)* }) => {
        mod $module {
            use super::*;

            $($item)*

            const ROWS: Collection<Key, Row> = Collection::new("rows");

            #[derive(Default, Serialize, Deserialize)]
            struct Club(State);

            #[entity("club", strict, collections(ROWS))]
            impl Club {
                const REMOVED: &'static [&'static str] = &[$($removed)?];

                fn apply(&mut self, _: Event) {}

                pub(crate) fn ask(&self, question: Question) -> Answer {
                    let _unused = question;
                    Answer::default()
                }
            }

            pub(super) fn kinds() -> Kinds {
                Kinds::default().entity::<Club>()
            }
        }
    };
}

/// A struct with the field `count` and these further ones.
macro_rules! counted {
    ($name:ident { $($fields:tt)* }) => {
        #[derive(Default, Wire, Serialize, Deserialize)]
        pub(crate) struct $name {
            count: u32,
            $($fields)*
        }
    };
}

counted!(State {});
counted!(Event {});
counted!(Row {});
counted!(Question {});
counted!(Answer {});
type Key = String;

/// The schema file of a program.
fn file_of(program: &Kinds) -> String {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("schema.txt");
    program.assert_schema(&file);
    std::fs::read_to_string(file).unwrap()
}

/// The class and path of each difference.
fn classes(stored: &str, own: &Kinds) -> Vec<String> {
    let all = own.schema_differences(stored).unwrap().into_iter().map(|it| it.to_json());
    all.map(|it| format!("{} {}", it["class"], it["path"]).replace('"', "").replace("club/", "")).collect()
}

macro_rules! assert_change {
    ($old:ident => $new:ident, $expected:expr) => {
        let expected: &[&str] = &$expected;
        assert_eq!(classes(&file_of(&$old::kinds()), &$new::kinds()), expected);
    };
}

version!(first {});
version!(noted { counted!(State { #[serde(default)] note: String }); });
version!(unnoted removed "note" {});
version!(noted_row removed "note" { counted!(Row { #[serde(default)] note: String }); });
version!(noted_event {
    counted!(State { #[serde(default)] note: String });
    counted!(Event { #[serde(default)] note: String });
});
version!(noted_question { counted!(Question { #[serde(default)] note: String }); });
version!(single { counted!(State { ratio: f32 }); });
version!(double { counted!(State { ratio: f64 }); });
version!(enum_key {
    #[derive(Serialize, Deserialize)]
    enum Key {
        Gold,
    }
});

#[test]
fn a_new_field_is_safe_unless_the_earlier_program_can_lose_its_value() {
    assert_change!(first => noted, ["safe state/note"]);
    assert_change!(first => noted_event, ["safe state/note", "unchecked event/note"]);
    assert_change!(noted => noted_event, ["unchecked event/note"]);
    assert_change!(first => noted_question, ["unchecked message club.Ask/question/note"]);
}

#[test]
fn a_removed_name_is_not_safe_for_a_new_field() {
    assert_change!(unnoted => noted_row, ["unchecked collection rows/row/note"]);
    assert_change!(unnoted => noted, ["unchecked state/note"]);
}

#[test]
fn a_removal_is_safe_only_if_it_is_listed_or_a_roll_back() {
    assert_change!(noted => first, ["unchecked state/note"]);
    assert_change!(noted => unnoted, ["safe state/note"]);
    let both = file_of(&first::kinds()) + &file_of(&noted::kinds());
    assert_eq!(classes(&both, &first::kinds()), ["safe state/note"]);
}

#[test]
fn a_type_that_decodes_with_another_result_is_unchecked() {
    assert_change!(single => double, ["unchecked state/ratio"]);
    assert_change!(first => enum_key, ["unchecked collection rows/key"]);
}
