//! The share of the samples' stored fields that their schemas check. The shop has this test in its own package.

#[rustfmt::skip]
#[allow(dead_code, unreachable_pub, reason = "it belongs to a program of its own")]
#[path = "../../tutorial/src/account.rs"]
mod account;
#[allow(dead_code, unreachable_pub, reason = "it belongs to a program of its own")]
#[path = "../../auction/src/lot.rs"]
mod lot;

use synod::prelude::*;
use synod_testkit::assert_mostly_traced;

use crate::user::User;

#[derive(Default, Serialize, Deserialize)]
struct Untyped {
    count: u32,
    content: synod_app::prelude::serde_json::Value,
}

#[entity("untyped")]
impl Untyped {
    fn apply(&mut self, count: u32) {
        self.count = count;
    }

    pub(crate) fn look(&self) {}
}

fn count(program: &str, names: &[&str], kinds: &Kinds) {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("schema.txt");
    kinds.assert_schema(&file);
    assert_mostly_traced(program, names, &file);
}

#[test]
fn nine_of_ten_stored_fields_are_traced() {
    count("auction", &["lot", "user"], &Kinds::default().entity::<lot::Lot>().entity::<User>());
    count("tutorial", &["account"], &Kinds::default().entity::<account::Account>());
}

#[test]
#[should_panic(expected = "too many unchecked fields: [\"content: unchecked")]
fn an_untyped_field_counts_as_unchecked() {
    count("untyped", &["untyped"], &Kinds::default().entity::<Untyped>());
}
