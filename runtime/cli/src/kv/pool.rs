//! Many rows in flight: threads that take the next ones until there are none, and a bar that shows how far they are.

use std::io::IsTerminal;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc;
use std::thread;

use indicatif::{ProgressBar, ProgressStyle};

use super::rows::Row;

/// Does `action` to all rows, with `jobs` of the blocks at a time, and gives the results in the order in which they came. The bar goes
/// to standard error, and only to a terminal.
pub(super) fn each<T: Send>(
    blocks: &[&[Row]],
    jobs: usize,
    verb: &'static str,
    action: impl Fn(&[Row]) -> T + Sync,
) -> Vec<T> {
    let bar = bar(blocks.iter().map(|block| block.len()).sum(), verb);
    let next = AtomicUsize::new(0);
    let (sender, results) = mpsc::channel();
    let collected = thread::scope(|scope| {
        for _ in 0..jobs.min(blocks.len()) {
            let (sender, next, action) = (sender.clone(), &next, &action);
            scope.spawn(move || {
                while let Some(block) = blocks.get(next.fetch_add(1, Ordering::Relaxed)) {
                    if sender.send((block.len(), action(block))).is_err() {
                        return;
                    }
                }
            });
        }
        drop(sender);
        let counted = |(rows, result)| {
            bar.inc(rows as u64);
            result
        };
        results.iter().map(counted).collect()
    });
    bar.finish_and_clear();
    collected
}

fn bar(rows: usize, verb: &'static str) -> ProgressBar {
    if !std::io::stderr().is_terminal() {
        return ProgressBar::hidden();
    }
    let style = "{msg} {wide_bar} {human_pos}/{human_len}  {per_sec}  {eta} left";
    let style = ProgressStyle::with_template(style).unwrap_or_else(|_| ProgressStyle::default_bar());
    ProgressBar::new(rows as u64).with_style(style).with_message(verb)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_row_is_done_once() {
        let rows: Vec<Row> =
            (1..=500).map(|line| Row { line, key: line.to_string(), value: Vec::new() }).collect();
        let blocks: Vec<&[Row]> = rows.chunks(7).collect();
        let lines = |block: &[Row]| block.iter().map(|row| row.line).collect::<Vec<_>>();
        let mut done = each(&blocks, 8, "testing", lines).concat();
        done.sort_unstable();
        assert_eq!(done, (1..=500).collect::<Vec<_>>());
    }
}
