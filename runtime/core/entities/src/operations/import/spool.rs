//! Writes checked lines in an order that gives each batch few shards. A shard then commits hundreds of them in one round.

use std::io::{self, Write};

use crate::naming::placement_key::shard_of;
use crate::operations::import::check::CheckedLine;

/// Lines are grouped so many bytes at a time.
const HELD_BYTES_MAX: usize = 8 << 20;

/// Lines on their way to a file. Those of one entity keep their order.
#[derive(Debug, Default)]
pub struct ImportSpool {
    /// One for each of 256 ranges of hashes. Shards are such ranges too, so this suits any number of them.
    groups: Vec<Vec<u8>>,
    bytes: usize,
}

impl ImportSpool {
    /// Adds its number, entity and JSON, between tabs. None of them has a raw tab.
    ///
    /// # Errors
    /// Those of `out`.
    pub fn push(&mut self, number: u64, line: &CheckedLine, out: &mut dyn Write) -> io::Result<()> {
        self.groups.resize(256, Vec::new());
        // Neighbours then belong to different shards in a small pool too, which work at the same time.
        let place = (shard_of(line.entity.as_bytes(), 256) as u8).reverse_bits();
        let group = &mut self.groups[usize::from(place)];
        let before = group.len();
        writeln!(group, "{number}\t{:?}\t{}", line.entity, line.text)?;
        self.bytes += group.len() - before;
        if self.bytes < HELD_BYTES_MAX { Ok(()) } else { self.flush(out) }
    }

    /// Writes the lines that it holds.
    ///
    /// # Errors
    /// Those of `out`.
    pub fn flush(&mut self, out: &mut dyn Write) -> io::Result<()> {
        std::mem::take(self).groups.iter().try_for_each(|group| out.write_all(group))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(number: u64, bytes: usize) -> CheckedLine {
        CheckedLine {
            entity: format!("user/{}", number % 500),
            is_row: true,
            is_duplicate: false,
            text: "x".repeat(bytes),
        }
    }

    #[test]
    fn the_lines_of_a_shard_come_together_and_in_their_order() {
        let (mut spool, mut out) = (ImportSpool::default(), Vec::<u8>::new());
        (0..2_000).for_each(|number| spool.push(number, &line(number, 1), &mut out).unwrap());
        spool.flush(&mut out).unwrap();
        let text = String::from_utf8(out).unwrap();
        let numbers =
            Vec::from_iter(text.lines().map(|it| it.split_once('\t').unwrap().0.parse::<u64>().unwrap()));
        let shard = |number: u64| shard_of(line(number, 0).entity.as_bytes(), 256);
        assert_eq!(numbers.len(), 2_000);
        for run in numbers.chunk_by(|one, next| shard(*one) == shard(*next)).take(20) {
            assert_eq!(run, Vec::from_iter((0..2_000_u64).filter(|it| shard(*it) == shard(run[0]))));
        }
    }

    #[test]
    fn a_full_spool_writes_its_lines_once() {
        let (mut spool, mut out) = (ImportSpool::default(), Vec::<u8>::new());
        (0..5).for_each(|number| spool.push(number, &line(number, 2 << 20), &mut out).unwrap());
        assert_eq!(out.len() >> 20, 8);
        spool.flush(&mut out).unwrap();
        assert_eq!(out.len() >> 20, 10);
    }
}
