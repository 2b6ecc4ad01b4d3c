//! `synod lab byzantine`: f liars cannot make 3f + 1 members disagree, and they can make 3f members disagree.

use serde_json::json;
use synod::protocols::bft::simulation::{Twins, TwinsOutcome};

use super::chart::{Chart, Scale, Series, SeriesStyle};
use super::finding::Finding;
use super::trials::{bar, each, seed_of};
use crate::table::{Align, Table};

/// Members, and the liars that their quorums are sized for. Each group has that many.
const GROUPS: [(usize, usize); 4] = [(3, 1), (4, 1), (6, 2), (7, 2)];

struct GroupResult {
    twins: Twins,
    /// The runs in which honest members executed different blocks.
    forks: Vec<TwinsOutcome>,
}

pub(super) fn run(trials: u64, seed: u64) -> Finding {
    let bar = bar(trials.saturating_mul(GROUPS.len() as u64));
    let mut misses = Vec::new();
    let groups = GROUPS.map(|(members, faults)| {
        let twins = Twins::new(members, faults, faults);
        let play = |trial| Some(twins.run(seed_of(trial, seed))).filter(|it| it.violation.is_some());
        let mut forks: Vec<_> = each(trials, &bar, play).into_iter().flatten().collect();
        let first = forks.first().and_then(|outcome| outcome.violation.clone());
        forks.retain(|outcome| outcome.violation.as_ref().is_some_and(|it| it.invariant == "agreement"));
        match first {
            Some(violation) if members > 3 * faults => misses.push(format!("{members} members: {violation}")),
            _ if members <= 3 * faults && forks.is_empty() => {
                misses.push(format!("{members} members never disagreed; use more trials"));
            }
            _ => {}
        }
        GroupResult { twins, forks }
    });
    bar.finish_and_clear();
    let shortest = groups[0].forks.iter().min_by_key(|outcome| outcome.story.len());
    let story: Vec<_> = shortest
        .into_iter()
        .flat_map(|it| it.story.iter().cloned().chain(it.violation.iter().map(ToString::to_string)))
        .collect();
    let mut text = format!(
        "A liar is two processes with one key. Each view has its own leader and partitions. {trials} runs a row.\n\n{}",
        table(&groups).render()
    );
    if !story.is_empty() {
        text += "\nThe shortest run in which three members disagree. The liar is n0 and n0', and | parts the network.\n\n";
        text += &(story.join("\n") + "\n");
    }
    let line = |GroupResult { twins, forks }: &GroupResult| json!({"members": twins.members, "liars": twins.twins, "disagreements": forks.len()});
    let lines: Vec<_> = groups.iter().map(line).collect();
    let json = json!({"trials": trials, "seed": seed, "lines": lines, "shortest_run": story});
    Finding { text, json, svg: chart(&groups, trials).svg(), misses }
}

fn table(groups: &[GroupResult]) -> Table {
    let columns = ["members", "liars", "quorum", "runs with a disagreement"].map(|name| (name, Align::Right));
    let mut table = Table::new(&columns);
    for GroupResult { twins, forks } in groups {
        let numbers = [twins.members, twins.twins, twins.members - twins.faults, forks.len()];
        table.row(numbers.iter().map(ToString::to_string).collect());
    }
    table
}

fn chart(groups: &[GroupResult], trials: u64) -> Chart {
    let point =
        |group: &GroupResult| (group.twins.members as f64, 100.0 * group.forks.len() as f64 / trials as f64);
    let series = groups.chunks(2).enumerate().map(|(colour, pair)| Series {
        name: format!("f = {}", pair[0].twins.faults),
        mark: SeriesStyle::Line,
        colour,
        points: pair.iter().map(point).collect(),
    });
    Chart {
        title: "Runs in which f liars make honest members disagree".to_owned(),
        across: ("members", Scale::Linear(2.0, 8.0), vec![3.0, 4.0, 5.0, 6.0, 7.0]),
        up: ("% of the runs", Scale::Linear(0.0, 100.0), vec![0.0, 50.0, 100.0]),
        series: series.collect(),
    }
}
