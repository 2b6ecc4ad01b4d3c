//! Runs the three experiments, and compares the first with the paper.

use serde_json::{Value as Json, json};
use synod::protocols::store::invariants::Resolution;

use super::replicas::N;
use super::scripts::{availability, new_then_old};
use super::staleness::{MeasuredRow, QUORUMS, SYSTEMS, measure};
use crate::check::{Consistency, is_linearizable};
use crate::lab::chart::{Chart, Scale, Series, SeriesStyle};
use crate::lab::finding::Finding;
use crate::lab::trials::{bar, each_long, seed_of};
use crate::table::{Align, Table};

const TOLERANCE: f64 = 0.15;
const FIGURES: [&str; 3] = ["read", "write", "visible after"];
/// The probability that a replica is up.
const UP: f64 = 0.99;

pub(in crate::lab) fn run(trials: u64, seed: u64) -> Finding {
    let rows = (SYSTEMS.len() * QUORUMS.len()) as u64;
    let bar = bar(rows);
    let measured = each_long(rows, &bar, |row| {
        measure(
            &SYSTEMS[row as usize / QUORUMS.len()],
            row as usize % QUORUMS.len(),
            trials,
            seed_of(row, seed),
        )
    });
    bar.finish_and_clear();
    let mut misses = Vec::new();
    let (staleness, lines) = compare(&measured, &mut misses);

    let mut table =
        Table::new(&[("N, W, R", Align::Left), ("reads", Align::Right), ("writes", Align::Right)]);
    let mut chances = Vec::new();
    for (w, r) in QUORUMS {
        let [read, write] = availability(w, r, UP);
        let percent = |chance: f64| format!("{:.4} %", 100.0 * chance);
        table.row(vec![format!("{N}, {w}, {r}"), percent(read), percent(write)]);
        chances.push(json!({ "n": N, "w": w, "r": r, "read": read, "write": write }));
    }

    let (history, steps) = new_then_old();
    let is_regular = Consistency::Regular.check(Resolution::LastWriterWins, &history).is_ok();
    let linearizable = is_linearizable(&history) != Some(false);
    if linearizable || !is_regular {
        misses.push("the reads beside an unfinished write did not see new, then old".to_owned());
    }
    let not = |holds: bool| if holds { "" } else { "not " };
    let text = format!(
        "99.9th percentiles in ms, with the published ones in brackets, from {trials} writes a row:\n\n{staleness}\n\
         The chance that a request is answered, if each replica is up {} % of the time and no other node stands in:\n\n{}\n\
         W + R > N is not linearizable. With (3, 2, 2) on the replicas A, B and C:\n\n  {}\n\n\
         The checkers find this history {}regular and {}linearizable.\n",
        100.0 * UP,
        table.render(),
        steps.join("\n  "),
        not(is_regular),
        not(linearizable),
    );
    let json = json!({
        "trials": trials, "seed": seed, "lines": lines, "availability": chances,
        "history": { "steps": steps, "regular": is_regular, "linearizable": linearizable },
    });
    Finding { text, json, svg: chart(&measured).svg(), misses }
}

fn compare(measured: &[MeasuredRow], misses: &mut Vec<String>) -> (String, Vec<Json>) {
    let mut columns = vec![("delays", Align::Left), ("N, W, R", Align::Left)];
    columns.extend(FIGURES.into_iter().chain(["stale at once"]).map(|name| (name, Align::Right)));
    let (mut table, mut lines) = (Table::new(&columns), Vec::new());
    for (system, rows) in SYSTEMS.iter().zip(measured.chunks(QUORUMS.len())) {
        for (((w, r), published), row) in QUORUMS.into_iter().zip(system.results).zip(rows) {
            let mut cells = vec![system.name.to_owned(), format!("{N}, {w}, {r}")];
            for ((name, figure), published) in FIGURES.into_iter().zip(row.figures).zip(published) {
                let digits = if published < 100.0 && published > 0.0 { 2 } else { 0 };
                cells.push(format!("{figure:.digits$} ({published})"));
                let is_near = (figure - published).abs() <= TOLERANCE * published;
                if !is_near {
                    misses.push(format!(
                        "{} ({N}, {w}, {r}): {name} {figure:.2} ms, published {published}",
                        system.name
                    ));
                }
            }
            if w + r > N && row.stale > 0.0 {
                misses.push(format!("({N}, {w}, {r}) has stale reads"));
            }
            cells.push(format!("{:.2} %", 100.0 * row.stale));
            table.row(cells);
            let names = |[read, write, visible]: [f64; 3]| json!({ "read_ms": read, "write_ms": write, "visible_ms": visible });
            lines.push(json!({
                "delays": system.name, "n": N, "w": w, "r": r, "stale": row.stale,
                "measured": names(row.figures), "published": names(published),
            }));
        }
    }
    (table.render(), lines)
}

fn chart(measured: &[MeasuredRow]) -> Chart {
    let published = || SYSTEMS.iter().flat_map(|system| system.results);
    let equal = vec![(0.1, 0.1), (10_000.0, 10_000.0)];
    let mut series =
        vec![Series { name: "equal".to_owned(), mark: SeriesStyle::Dashes, colour: 7, points: equal }];
    series.extend(FIGURES.into_iter().enumerate().map(|(at, name)| {
        let points = published().zip(measured).map(|(published, row)| (published[at], row.figures[at]));
        let points = points.filter(|(published, figure)| *published > 0.0 && figure.is_finite()).collect();
        Series { name: name.to_owned(), mark: SeriesStyle::Dots, colour: at, points }
    }));
    let axis =
        |name| (name, Scale::Logarithmic(0.1, 10_000.0), vec![0.1, 1.0, 10.0, 100.0, 1_000.0, 10_000.0]);
    let title = "99.9th percentiles for six choices of W and R".to_owned();
    Chart { title, across: axis("published, ms"), up: axis("synod, ms"), series }
}
