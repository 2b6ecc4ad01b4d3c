//! An overwrite resets no omitted field, and moves unique values between the entities that it changes.

use synod::internal::entities::{ImportCheck, ImportMode};

use super::{GUEST_MAIL, assert_refused, guest, import, kinds, run};
use crate::entities::workflows::job::seconds;

/// As the command sends it with --overwrite.
fn guarded(line: &str) -> String {
    let kinds = kinds();
    let mut check = ImportCheck::new(&kinds);
    check.guard_omitted_fields(Vec::new());
    check.line(line).unwrap().unwrap().text
}

#[test]
fn an_omitted_field_is_not_reset() {
    run(0, async |world, _| {
        let with =
            |age: u16, field: &str| guest("ann", "", age).replace("\"age\"", &format!("{field}\"age\""));
        for line in [with(30, ""), with(31, ""), with(31, "\"is_vip\":true,")] {
            assert_eq!(import(&world, &guarded(&line), ImportMode::Overwrite).await.written, 1, "{line}");
        }
        assert_refused(&world, &guarded(&with(32, "")), ImportMode::Overwrite, "reset its field is_vip")
            .await;
        let explicit = guarded(&with(32, "\"is_vip\":false,"));
        assert_eq!(import(&world, &explicit, ImportMode::Overwrite).await.written, 1);
    });
}

#[test]
#[ignore = "medium"]
fn unique_values_move_in_cycles_and_chains_but_not_from_an_owner_that_stays() {
    let ids = ["a", "b", "c", "d"];
    // The addresses of the four guests, each of which begins with its id, and what they have after the import.
    for (wanted, stored) in [
        (["b", "a", "c", "d"], ["b", "a", "c", "d"]),
        (["b", "c", "d", "a"], ["b", "c", "d", "a"]),
        (["b", "c", "d", "x"], ["b", "c", "d", "x"]),
        (["b", "c", "d", "d"], ["a", "b", "c", "d"]),
    ] {
        run(0, async |world, node| {
            let lines = |mails: [&str; 4]| String::from_iter((0..4).map(|at| guest(ids[at], mails[at], 7)));
            assert_eq!(import(&world, &lines(ids), ImportMode::Keep).await.written, 4);
            let report = import(&world, &lines(wanted), ImportMode::Overwrite).await;
            assert_eq!(report.refused.len(), if wanted == stored { 0 } else { 3 }, "{report:?}");
            seconds(3).await;
            for (id, mail) in ids.into_iter().zip(stored) {
                assert_eq!(
                    GUEST_MAIL.owner_of(&node, mail).await.unwrap().as_deref(),
                    Some(id),
                    "{wanted:?}"
                );
                assert_refused(&world, &guest("eve", mail, 1), ImportMode::Overwrite, "belongs to another")
                    .await;
            }
        });
    }
}
