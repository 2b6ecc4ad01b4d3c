//! A change that may alter stored data stops a host until the program accepts it. Other edits of `apply` stop nothing.
#![allow(dead_code, reason = "most kinds are only examined")]

use std::panic::{AssertUnwindSafe, catch_unwind};

use synod::internal::wire::schema_changes::accepted_changes::WaivedChanges;
use synod::prelude::*;
use synod::services::entities::{Entity, StateVersion};

use crate::entities::beyond_memory::has_problem;
use crate::entities::change_classes::{classes, file_of};
use crate::entities::workflows::job::seconds;
use crate::entities::world::{TIMEOUT, World, run_cluster};

/// A version of the kind `club` with these items in its block. It has the `Event` of this file, unless it defines one.
macro_rules! version {
    ($module:ident $(as $kind:literal)? { $($block:tt)* } $($item:item)*) => {
        version!(@ $module [$($kind)? "club"] { $($block)* } $($item)*);
    };
    (@ $module:ident [$kind:literal $($unused:literal)?] { $($block:tt)* } $($item:item)*) => {
        mod $module {
            use super::*;

            $($item)*

            #[derive(Default, Serialize, Deserialize)]
            pub(crate) struct Club {
                cents: u32,
            }

            #[entity($kind, strict)]
            impl Club {
                $($block)*

                pub(crate) fn pay(club: &mut Live<Self>, cents: u32) -> u32 {
                    club.persist(Event::Paid(cents));
                    club.cents
                }
            }

            pub(super) fn kinds() -> Kinds {
                Kinds::default().entity::<Club>()
            }
        }
    };
}

/// An `Event` with the variant `Paid` and these further ones.
macro_rules! event {
    ($($variants:tt)*) => {
        #[derive(Serialize, Deserialize)]
        #[serde(rename_all = "snake_case")]
        pub(crate) enum Event {
            Paid(u32),
            $($variants)*
        }
    };
}

event!(Moved { from: u32, to: u32 }, Closed);

version!(first {
    fn apply(&mut self, event: Event) {
        match event {
            Event::Paid(cents) => self.cents += cents,
            Event::Moved { from, to } => self.cents += [to].iter().map(|to| to - from).sum::<u32>(),
            Event::Closed => {}
        }
    }
});
version!(reformatted {
    fn apply(&mut self, happened: Event) {
        // A comment.
        match happened {
            Event::Closed => {}
            Event::Moved { to, from, } => {
                self.cents += [to,].iter().map(|to| { to - from }).sum::<u32>();
            }
            Event::Paid(cents) => {
                self.cents += cents;
            }
        }
    }
});
version!(fee {
    fn apply(&mut self, event: Event) {
        match event {
            Event::Paid(cents) => self.cents += cents - 1,
            Event::Moved { from, to } => self.cents += [to].iter().map(|to| to - from).sum::<u32>(),
            Event::Closed => {}
        }
    }
});
version!(other_fee {
    fn apply(&mut self, event: Event) {
        match event {
            Event::Paid(cents) => self.cents += cents - 2,
            Event::Moved { from, to } => self.cents += [to].iter().map(|to| to - from).sum::<u32>(),
            Event::Closed => {}
        }
    }
});
version!(swapped_and_capped {
    fn apply(&mut self, event: Event) {
        match event {
            Event::Paid(cents) if cents > 100 => {}
            Event::Paid(cents) => self.cents += cents,
            Event::Moved { from: to, to: from } => self.cents += [to].iter().map(|to| to - from).sum::<u32>(),
            Event::Closed => {}
        }
        self.cents = self.cents.min(1_000);
    }
});
version!(extended {
    fn apply(&mut self, event: Event) {
        match event {
            Event::Paid(cents) | Event::Tipped(cents) => self.cents += cents,
            Event::Moved { from, to, .. } => self.cents += [to].iter().map(|to| to - from).sum::<u32>(),
            Event::Ended => {}
            Event::Emptied => self.cents = 0,
        }
    }
} event!(Moved { from: u32, to: u32, #[serde(default)] note: String }, #[serde(rename = "closed")] Ended, Tipped(u32), Emptied););
version!(renamed_and_changed {
    fn apply(&mut self, event: Event) {
        match event {
            Event::Paid(cents) => self.cents += cents,
            Event::Moved { from, to } => self.cents += [to].iter().map(|to| to - from).sum::<u32>(),
            Event::Ended => self.cents = 0,
        }
    }
} event!(Moved { from: u32, to: u32 }, #[serde(rename = "closed")] Ended););

version!(with_refund {
    fn apply(&mut self, event: Event) {
        match event {
            Event::Paid(cents) | Event::Tipped(cents) => self.cents += cents,
            Event::Refunded(cents) => self.cents -= cents,
        }
    }
} event!(Tipped(u32), Refunded(u32)););
version!(merged {
    fn apply(&mut self, event: Event) {
        match event {
            Event::Paid(cents) => self.cents += cents,
        }
    }
} #[derive(Serialize, Deserialize)]
  #[serde(rename_all = "snake_case")]
  pub(crate) enum Event { #[serde(alias = "tipped", alias = "refunded")] Paid(u32) });

/// The paths of the changes that a program would have to accept.
fn altered(old: &Kinds, new: &Kinds) -> Vec<String> {
    classes(&file_of(old), new)
        .iter()
        .filter_map(|it| it.strip_prefix("alters "))
        .map(str::to_owned)
        .collect()
}

macro_rules! assert_alters {
    ($old:ident => $new:ident, $expected:expr) => {
        let expected: &[&str] = &$expected;
        assert_eq!(altered(&$old::kinds(), &$new::kinds()), expected);
    };
}

#[test]
fn a_changed_arm_alters_stored_data() {
    assert_alters!(first => fee, ["apply/Paid"]);
    assert_alters!(first => swapped_and_capped, ["apply", "apply/Moved", "apply/Paid"]);
    assert_alters!(first => renamed_and_changed, ["apply/Closed"]);
    assert_alters!(with_refund => merged, ["apply/Refunded"]);
}

#[test]
fn formatting_new_events_and_new_fields_are_free() {
    assert_eq!(file_of(&first::kinds()), file_of(&reformatted::kinds()));
    assert_alters!(first => extended, []);
}

/// Clusters and the repositories of users keep this text, and programs keep the entry.
#[test]
fn the_hashes_of_apply_stay_the_same() {
    let file = file_of(&first::kinds());
    let code = &file[file.find("  code: ").unwrap()..file.find("club checked").unwrap()];
    assert_eq!(
        code,
        "  code: hashes\n    apply: 7e202f96\n      Closed: 864b90da\n      Moved: 20f824aa\n      Paid: 26faa903\n"
    );
    assert_eq!(entry_of(&file, &fee::kinds()), "club/apply/Paid 3f2f561e");
}

version!(ignoring {
    fn apply(&mut self, event: Event) {
        match event {
            Event::Paid(0) => self.cents = 0,
            Event::Paid(cents) => self.cents += cents,
            _ => {}
        }
    }
});
version!(spelt_out {
    fn apply(&mut self, event: Event) {
        match event {
            Event::Paid(0) => self.cents = 0,
            Event::Paid(cents) => self.cents += cents,
            Event::Moved { .. } | Event::Closed => {}
        }
    }
});
version!(noticing {
    fn apply(&mut self, event: Event) {
        match event {
            Event::Paid(0) => self.cents = 0,
            Event::Paid(cents) => self.cents += cents,
            Event::Closed | Event::PaidOut => self.cents = 0,
            _ => {}
        }
    }
} event!(Moved { from: u32, to: u32 }, Closed, PaidOut, Seen););

#[test]
fn an_arm_that_takes_stored_events_from_a_catch_all_alters_them() {
    assert_alters!(ignoring => noticing, ["apply/Closed"]);
    assert_alters!(noticing => ignoring, ["apply/Closed", "apply/PaidOut"]);
    assert_alters!(ignoring => spelt_out, []);
    assert_alters!(spelt_out => ignoring, []);
}

version!(nested {
    fn apply(&mut self, event: Event) {
        self.cents += match event {
            Event::Paid(cents) => cents,
            Event::Won(prize) => match prize {
                Prize::Gold => 100,
                Prize::Silver => 10,
            },
        };
    }
} event!(Won(Prize)); #[derive(Serialize, Deserialize)] pub(crate) enum Prize { Gold, Silver });
version!(other_nested {
    fn apply(&mut self, event: Event) {
        self.cents += match event {
            Event::Paid(cents) => cents,
            Event::Won(Prize::Gold) => 100,
            Event::Won(Prize::Silver) => 20,
            Event::Won(Prize::Bronze) => 1,
        };
    }
} event!(Won(Prize)); #[derive(Serialize, Deserialize)] pub(crate) enum Prize { Gold, Silver, Bronze });
version!(whole {
    fn apply(&mut self, event: Event) {
        if let Event::Paid(cents) = event {
            self.cents += cents;
        }
    }
});
version!(other_whole {
    fn apply(&mut self, event: Event) {
        if let Event::Paid(cents) = event {
            self.cents += 2 * cents;
        }
    }
});
version!(next {
    const STATE_VERSION: StateVersion<Self> = StateVersion::after::<Earlier>();

    fn apply(&mut self, event: Event) {
        if let Event::Paid(cents) = event {
            self.cents += 2 * cents;
        }
    }
} impl From<Earlier> for Club { fn from(old: Earlier) -> Self { Self { cents: old.cents } } });

#[derive(Default, Serialize, Deserialize)]
struct Earlier {
    cents: u32,
}

impl Entity for Earlier {
    type Event = Event;

    fn apply(&mut self, event: Event) {
        if let Event::Paid(cents) = event {
            self.cents += cents;
        }
    }
}

#[test]
fn an_inner_enum_has_its_own_arms_and_a_body_without_a_match_is_one_part() {
    assert_alters!(nested => other_nested, ["apply/Won/Silver"]);
    assert_alters!(whole => other_whole, ["apply"]);
    assert_alters!(whole => next, []);
}

/// The entry that the first stopping difference asks for.
fn entry_of(stored: &str, program: &Kinds) -> String {
    let differences = program.schema_differences(stored).unwrap();
    let line = differences.iter().find(|it| it.needs_acceptance()).unwrap().to_string();
    line.split_once(".accept_changes(&[\"").unwrap().1.split_once('"').unwrap().0.to_owned()
}

#[test]
fn an_entry_accepts_one_change_in_a_schema_file() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("schema.txt");
    let refusal = |program: Kinds| {
        let asserted = catch_unwind(AssertUnwindSafe(|| program.assert_schema(&file)));
        asserted.err().map(|it| *it.downcast::<String>().unwrap())
    };
    let stored = file_of(&first::kinds());
    let entry = entry_of(&stored, &fee::kinds());
    assert_eq!(classes(&stored, &fee::kinds().accept_changes(&[&entry])), ["accepted apply/Paid"]);
    assert_eq!(refusal(first::kinds()), None);
    assert!(refusal(fee::kinds()).unwrap().contains(&entry));
    assert!(refusal(other_fee::kinds().accept_changes(&[&entry])).is_some());
    assert_eq!(refusal(fee::kinds().accept_changes(&[&entry])), None);
    assert!(refusal(other_fee::kinds().accept_changes(&[&entry])).is_some());
    assert_eq!(refusal(fee::kinds()), None);
}

#[test]
fn the_code_of_a_release_without_hashes_is_adopted() {
    let file = file_of(&first::kinds());
    let earlier = &file[..file.find("  code: ").unwrap()];
    assert_eq!(classes(earlier, &fee::kinds()), [""; 0]);
    assert_eq!(classes(&format!("{earlier}{file}"), &fee::kinds()), ["alters apply/Paid"]);
}

version!(society as "society" {
    fn apply(&mut self, _: Event) {}
});

#[test]
fn a_lacking_kind_needs_an_entry_only_beside_a_new_one() {
    assert_alters!(first => society, ["club"]);
    assert_eq!(altered(&first::kinds(), &Kinds::default()), [""; 0]);
    assert_eq!(altered(&first::kinds(), &first::kinds().entity::<society::Club>()), [""; 0]);
    let both = first::kinds().entity::<society::Club>();
    assert_eq!(altered(&both, &first::kinds().with_jobs::<first::Club>()), [""; 0]);
}

/// Restarts the one host, and says whether it becomes ready.
async fn starts(world: &World, program: Kinds) -> bool {
    world.restart(Some(program)).await;
    seconds(10).await;
    world.node("a").readiness().await.is_ok()
}

#[test]
#[ignore = "medium"]
fn a_host_starts_only_with_an_accepted_change_or_a_roll_back() {
    run_cluster(&["a"], 1, async |world| {
        seconds(3).await;
        world.waive(None);
        assert!(starts(&world, first::kinds()).await);
        let club = world.node("writer").entities_of::<first::Club>().unwrap().get("one");
        assert_eq!(club.pay(10).deadline(TIMEOUT).await, Ok(10));
        let stored = file_of(&first::kinds());
        for program in [fee::kinds(), society::kinds()] {
            let entry = entry_of(&stored, &program);
            assert!(!starts(&world, program.clone()).await);
            assert!(has_problem(&world, "a", &entry).await);
            assert!(!starts(&world, other_fee::kinds().accept_changes(&[&entry])).await);
            assert!(starts(&world, program.clone().accept_changes(&[&entry])).await);
            assert!(starts(&world, program).await, "the entry can be deleted");
            assert!(starts(&world, first::kinds()).await, "a roll-back starts");
        }
        assert_eq!(club.pay(10).deadline(TIMEOUT).await, Ok(20));
    });
}

#[test]
fn a_host_for_development_only_lists_a_changed_apply() {
    run_cluster(&["a"], 1, async |world| {
        seconds(3).await;
        world.waive(Some(WaivedChanges::OfApply));
        assert!(starts(&world, first::kinds()).await);
        assert!(starts(&world, fee::kinds()).await);
        assert!(
            world.node("a").statuses().await["waived_changes"][0].to_string().contains("club/apply/Paid")
        );
        assert!(!starts(&world, society::kinds()).await);
    });
}
