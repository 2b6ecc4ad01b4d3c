//! What a fold gives and what it refuses, without faults.

use std::time::Duration;

use synod::internal::ProgramMachines;
use synod::node::RestoreOptions;
use synod::sim::group_states;
use tokio::time::sleep;

use super::files::{BUDGETS, Chain, PointFiles, assert_same, full_backup};
use super::savers::{Clients, MACHINE, TOTAL, balances, kinds, machines, open_bank, turnover};
use crate::entities::backup::contents;
use crate::entities::world::{NAMES, World, run_cluster};

const PACE: Duration = Duration::from_millis(60);
const SECOND: Duration = Duration::from_secs(1);
const MACHINE_PART: &str = "service/synod/machines/turnover";

/// A chain with three segments under load, and a full backup from before the last of them. The base is taken under load too.
async fn recorded(world: &World) -> (PointFiles, Vec<u8>) {
    open_bank(world, kinds()).await;
    let clients = Clients::start(world, PACE);
    let mut chain = Chain::begin(world).await;
    for _ in 0..2 {
        sleep(2 * SECOND).await;
        chain.cut().await;
    }
    let full = full_backup(world).await;
    sleep(SECOND).await;
    chain.cut().await;
    clients.stop().await;
    (chain.files, full)
}

#[test]
#[ignore = "slow"]
fn a_fold_equals_a_full_backup_with_any_budget_and_any_overlap() {
    run_cluster(&NAMES, 1, async |world| {
        let ((files, full), machines) = (recorded(&world).await, machines::<1>());
        let (expected, report) = files.fold(&machines, BUDGETS[2]).unwrap();
        assert!(report.entries > 100 && contents(&expected).is_moment, "{report:?}");
        assert!(report.stale.is_empty() && report.differing.is_empty(), "{report:?}");
        let segments = [2, 1, 0, 3, 2, 3].map(|position| files.segments[position].clone()).to_vec();
        let overlapping = PointFiles { segments, ..files.clone() };
        let straddling = PointFiles { base: full.clone(), ..files.clone() };
        for budget in BUDGETS {
            files.assert_folds_to(&group_states(&full), &machines, budget);
            let (file, again) = overlapping.fold(&machines, budget).unwrap();
            assert_eq!(again.header, report.header, "two machines restore into one cluster");
            assert_same(&group_states(&file), &group_states(&expected));
            assert_same(
                &group_states(&straddling.fold(&machines, budget).unwrap().0),
                &group_states(&expected),
            );
        }
        let ahead = straddling.at(1).fold(&machines, BUDGETS[2]).unwrap();
        assert_same(&group_states(&ahead.0), &group_states(&full));
        assert_ne!(files.at(2).fold(&machines, BUDGETS[2]).unwrap().1.header.id, report.header.id);

        let world = world.restore(&NAMES, &NAMES, &expected, &RestoreOptions::default()).await;
        assert_eq!(balances(&world).await.iter().sum::<i64>(), TOTAL);
        assert!(turnover(&world).await > 0);
    });
}

#[test]
#[ignore = "slow"]
fn a_missing_or_damaged_file_is_an_error() {
    run_cluster(&NAMES, 3, async |world| {
        let ((files, _), machines) = (recorded(&world).await, machines::<1>());
        let failure = |change: &dyn Fn(&mut PointFiles)| {
            let mut changed = files.clone();
            change(&mut changed);
            changed.fold(&machines, BUDGETS[2]).map(drop).unwrap_err().to_string()
        };
        for position in 1..3 {
            let text = failure(&|files| drop(files.segments.remove(position)));
            assert!(text.contains("a segment is missing"), "{text}");
        }
        let length = files.segments[2].len();
        for at in (0..length).step_by(length / 20).chain([length - 1]) {
            assert!(failure(&|files| files.segments[2][at] ^= 4).contains("segment-2"));
            assert!(failure(&|files| files.segments[2].truncate(at)).contains("segment-2"));
        }
        let length = files.base.len();
        for at in (0..length).step_by(length / 20).chain([length - 1]) {
            assert!(failure(&|files| files.base[at] ^= 4).contains("base"));
        }
    });
}

#[test]
#[ignore = "slow"]
fn a_program_without_the_machine_or_with_another_update_is_told() {
    run_cluster(&NAMES, 4, async |world| {
        let (files, _) = recorded(&world).await;
        let machine_in =
            |file: &[u8]| group_states(file).into_iter().find(|it| it.part == MACHINE_PART).unwrap();
        let (file, report) = files.fold(&ProgramMachines::default(), BUDGETS[2]).unwrap();
        assert_eq!(report.stale, [MACHINE_PART]);
        assert_eq!(contents(&file).stale, [MACHINE_PART]);
        assert_eq!(machine_in(&file), machine_in(&files.base));

        let skipping = PointFiles { skip: vec![MACHINE_PART.to_owned()], ..files.clone() };
        assert!(skipping.fold(&machines::<2>(), BUDGETS[2]).unwrap().0 == file);

        let (file, report) = files.fold(&machines::<2>(), BUDGETS[2]).unwrap();
        assert_eq!(report.differing, [MACHINE]);
        assert_eq!(contents(&file).differing, [MACHINE]);
    });
}

#[test]
#[ignore = "slow"]
fn indexes_continue_above_those_of_a_cluster_that_was_restored_since() {
    run_cluster(&NAMES, 6, async |world| {
        let ((mut files, full), machines) = (recorded(&world).await, machines::<1>());
        let world = world.restore(&NAMES, &NAMES, &full, &RestoreOptions::default()).await;
        balances(&world).await;
        turnover(&world).await;
        let successor = full_backup(&world).await;
        let mixed = PointFiles { base: successor.clone(), ..files.clone() }.fold(&machines, BUDGETS[2]);
        assert!(mixed.map(drop).unwrap_err().to_string().contains("a restore or a recovery"));

        files.later.push(successor);
        let (file, _) = files.fold(&machines, BUDGETS[2]).unwrap();
        let world = world.restore(&NAMES, &NAMES, &file, &RestoreOptions::default()).await;
        assert_eq!(balances(&world).await.iter().sum::<i64>(), TOTAL);
        turnover(&world).await;
        assert!(group_states(&full_backup(&world).await).iter().all(|group| group.index >> 40 == 2));
    });
}
