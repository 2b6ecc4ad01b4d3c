//! Finds the spans of rows that overlap a given one, in logarithmic time: an interval tree (CLRS §14.3) that is balanced as a treap.

use std::cmp::Ordering;
use std::hash::{BuildHasher, RandomState};

use bytes::Bytes;

use crate::persistence::rows::keys::RowSpan;

/// Each span has a value. No result depends on the random priorities.
pub(super) struct SpanTree<T> {
    root: Subtree<T>,
    priorities: RandomState,
    inserted: u64,
}

type Subtree<T> = Option<Box<SpanNode<T>>>;

/// The nodes are sorted by start and value, and a parent has a higher priority than its children.
struct SpanNode<T> {
    span: RowSpan,
    value: T,
    priority: u64,
    /// The greatest end of this node and all below it.
    end_max: Bytes,
    children: [Subtree<T>; 2],
}

impl<T> Default for SpanTree<T> {
    fn default() -> Self {
        Self { root: None, priorities: RandomState::new(), inserted: 0 }
    }
}

impl<T: Copy + Ord> SpanTree<T> {
    pub(super) const fn is_empty(&self) -> bool {
        self.root.is_none()
    }

    /// The value must be new to the tree.
    pub(super) fn insert(&mut self, span: RowSpan, value: T) {
        self.inserted += 1;
        let [before, after] = split(self.root.take(), (&span.start, value));
        let (priority, end_max) = (self.priorities.hash_one(self.inserted), span.end.clone());
        let node = Box::new(SpanNode { span, value, priority, end_max, children: [None, None] });
        self.root = join(join(before, Some(node)), after);
    }

    pub(super) fn remove(&mut self, span: &RowSpan, value: T) {
        self.root = without(self.root.take(), (&span.start, value));
    }

    /// Adds the values of the spans that overlap this one, in order.
    pub(super) fn find_overlaps(&self, span: &RowSpan, found: &mut Vec<T>) {
        find_overlaps(self.root.as_deref(), span, found);
    }
}

impl<T: Copy + Ord> SpanNode<T> {
    fn compare(&self, position: (&Bytes, T)) -> Ordering {
        (&self.span.start, self.value).cmp(&position)
    }

    /// Replaces the left (0) or the right (1) child.
    fn with_child(mut self: Box<Self>, side: usize, child: Subtree<T>) -> Subtree<T> {
        self.children[side] = child;
        let end_max = self.children.iter().flatten().map(|it| &it.end_max).fold(&self.span.end, Ord::max);
        if *end_max != self.end_max {
            self.end_max = end_max.clone();
        }
        Some(self)
    }
}

/// The nodes before a position, and the others.
fn split<T: Copy + Ord>(tree: Subtree<T>, position: (&Bytes, T)) -> [Subtree<T>; 2] {
    let Some(mut node) = tree else { return [None, None] };
    if node.compare(position).is_lt() {
        let [before, after] = split(node.children[1].take(), position);
        [node.with_child(1, before), after]
    } else {
        let [before, after] = split(node.children[0].take(), position);
        [before, node.with_child(0, after)]
    }
}

/// All nodes of `before` precede those of `after`.
fn join<T: Copy + Ord>(before: Subtree<T>, after: Subtree<T>) -> Subtree<T> {
    match (before, after) {
        (Some(mut before), Some(after)) if before.priority > after.priority => {
            let rest = join(before.children[1].take(), Some(after));
            before.with_child(1, rest)
        }
        (before, Some(mut after)) => {
            let rest = join(before, after.children[0].take());
            after.with_child(0, rest)
        }
        (before, None) => before,
    }
}

fn without<T: Copy + Ord>(tree: Subtree<T>, position: (&Bytes, T)) -> Subtree<T> {
    let mut node = tree?;
    let side = match node.compare(position) {
        Ordering::Equal => return join(node.children[0].take(), node.children[1].take()),
        Ordering::Greater => 0,
        Ordering::Less => 1,
    };
    let rest = without(node.children[side].take(), position);
    node.with_child(side, rest)
}

fn find_overlaps<T: Copy>(tree: Option<&SpanNode<T>>, span: &RowSpan, found: &mut Vec<T>) {
    let Some(node) = tree.filter(|node| node.end_max > span.start) else { return };
    find_overlaps(node.children[0].as_deref(), span, found);
    if node.span.start < span.end {
        found.extend((node.span.end > span.start).then_some(node.value));
        find_overlaps(node.children[1].as_deref(), span, found);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use synod_protocols::prng::Prng;

    use super::*;

    #[test]
    fn it_finds_the_same_overlaps_as_a_search_of_all_spans() {
        let (mut tree, mut all, mut rng) = (SpanTree::default(), BTreeMap::new(), Prng::new(1));
        let any_span = |rng: &mut Prng| {
            let start = rng.below(200) as u8;
            RowSpan { start: vec![start].into(), end: vec![start + rng.between(1, 30) as u8].into() }
        };
        for _ in 0..3_000 {
            let (value, span) = (rng.below(100), any_span(&mut rng));
            match all.remove(&value) {
                Some(old) => tree.remove(&old, value),
                None => tree.insert(all.entry(value).or_insert(span).clone(), value),
            }
            let (wanted, mut found) = (any_span(&mut rng), Vec::new());
            tree.find_overlaps(&wanted, &mut found);
            found.sort_unstable();
            let expected = all.iter().filter(|(_, span)| !span.within(&wanted).is_empty());
            assert_eq!(found, Vec::from_iter(expected.map(|(value, _)| *value)));
        }
    }
}
