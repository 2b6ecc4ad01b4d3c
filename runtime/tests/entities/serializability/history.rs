//! Checks that a history of appends to lists is strictly serializable. It knows nothing about synod.
//!
//! The final lists give the order of all writes. A read is a length and a digest, which name a prefix of its final list.

use std::collections::{BTreeMap, BTreeSet};

/// No two appends have the same one.
pub(super) type Element = u32;
/// The length and the digest of a list.
pub(super) type Version = (u32, u64);

/// A transaction, or one message.
#[derive(Clone, Debug)]
pub(super) struct Operation {
    /// On a counter that all clients share.
    pub(super) began: u64,
    pub(super) ending: Ending,
    pub(super) accesses: Vec<Access>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Ending {
    Committed(u64),
    Aborted,
    Unknown,
    /// It takes effect after the operation with this number, and only if that does.
    SentBy(usize),
}

#[derive(Clone, Debug)]
pub(super) struct Access {
    pub(super) list: usize,
    /// The list before the append.
    pub(super) read: Option<Version>,
    pub(super) appended: Option<Element>,
}

/// The numbers are those of operations.
#[derive(Debug, PartialEq)]
pub(super) enum Anomaly {
    Duplicate(Element),
    NeverAppended(Element),
    AbortedWrite(usize),
    LostWrite(usize),
    PartialWrite(usize),
    /// It read a version that the list never had.
    AbortedRead(usize),
    /// It did not see exactly its own earlier appends, or they are out of order.
    Internal(usize),
    /// Each operation, with its edge to the next.
    Cycle(Vec<(usize, Edge)>),
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Edge {
    WriteWrite,
    WriteRead,
    ReadWrite,
    RealTime,
    Send,
}

/// The edges that leave each operation.
type Graph = Vec<Vec<(usize, Edge)>>;

pub(super) fn extended((length, digest): Version, element: Element) -> Version {
    (length + 1, (digest.rotate_left(23) ^ (u64::from(element) + 1)).wrapping_mul(0x9E37_79B9_7F4A_7C15))
}

pub(super) fn version_of(list: &[Element]) -> Version {
    list.iter().copied().fold((0, 0), extended)
}

pub(super) fn check(history: &[Operation], lists: &[Vec<Element>]) -> Result<(), Anomaly> {
    let writers = writers_of(history, lists)?;
    check_atomicity(history, &writers)?;
    let mut graph: Graph = vec![Vec::new(); history.len()];
    for pair in writers.iter().flat_map(|list| list.windows(2)) {
        graph[pair[0]].push((pair[1], Edge::WriteWrite));
    }
    for (number, operation) in history.iter().enumerate() {
        let mut lengths = BTreeMap::new();
        for Access { list, read, appended } in &operation.accesses {
            let Some(read) = read else { continue };
            let (length, writers) = (read.0 as usize, &writers[*list]);
            if lists[*list].get(..length).map(version_of) != Some(*read) {
                return Err(Anomaly::AbortedRead(number));
            }
            let expected = lengths.insert(list, length + usize::from(appended.is_some()));
            if expected.map_or_else(|| writers[..length].contains(&number), |it| it != length) {
                return Err(Anomaly::Internal(number));
            }
            if let Some(writer) = writers[..length].last() {
                graph[*writer].push((number, Edge::WriteRead));
            }
            graph[number].extend(writers.get(length).map(|writer| (*writer, Edge::ReadWrite)));
        }
        match operation.ending {
            Ending::Committed(ended) => graph[number].extend(successors(history, ended)),
            Ending::SentBy(sender) => graph[sender].push((number, Edge::Send)),
            Ending::Aborted | Ending::Unknown => {}
        }
    }
    find_cycle(&graph).map_or(Ok(()), |cycle| Err(Anomaly::Cycle(cycle)))
}

/// The operation that appended each element of each list.
fn writers_of(history: &[Operation], lists: &[Vec<Element>]) -> Result<Vec<Vec<usize>>, Anomaly> {
    let (mut appends, mut found) = (BTreeMap::new(), BTreeSet::new());
    for (number, operation) in history.iter().enumerate() {
        appends.extend(operation.accesses.iter().filter_map(|it| Some(((it.list, it.appended?), number))));
    }
    let mut writer = |list, element| {
        if !found.insert(element) {
            return Err(Anomaly::Duplicate(element));
        }
        appends.get(&(list, element)).copied().ok_or(Anomaly::NeverAppended(element))
    };
    lists.iter().enumerate().map(|(list, all)| all.iter().map(|it| writer(list, *it)).collect()).collect()
}

fn check_atomicity(history: &[Operation], writers: &[Vec<usize>]) -> Result<(), Anomaly> {
    let mut kept = vec![0; history.len()];
    writers.iter().flatten().for_each(|writer| kept[*writer] += 1);
    for (number, operation) in history.iter().enumerate() {
        let appends = operation.accesses.iter().filter(|it| it.appended.is_some()).count();
        let is_committed = match operation.ending {
            Ending::Committed(_) => true,
            Ending::Aborted => false,
            Ending::Unknown => kept[number] > 0,
            Ending::SentBy(sender) => kept[sender] > 0,
        };
        match (is_committed, kept[number]) {
            (false, 1..) => return Err(Anomaly::AbortedWrite(number)),
            (true, 0) if appends > 0 => return Err(Anomaly::LostWrite(number)),
            (true, kept) if kept < appends => return Err(Anomaly::PartialWrite(number)),
            _ => {}
        }
    }
    Ok(())
}

/// The operations that began after `ended`, without those that follow from the edges of the others.
fn successors(history: &[Operation], ended: u64) -> impl Iterator<Item = (usize, Edge)> {
    let later = history.iter().enumerate().filter(move |(_, it)| it.began > ended);
    let end = |it: &Operation| if let Ending::Committed(end) = it.ending { end } else { u64::MAX };
    let first_end = later.clone().map(|(_, it)| end(it)).min().unwrap_or(u64::MAX);
    later.filter(move |(_, it)| it.began <= first_end).map(|(number, _)| (number, Edge::RealTime))
}

/// A depth-first search. The path holds each operation with the number of its edges that were followed.
fn find_cycle(graph: &Graph) -> Option<Vec<(usize, Edge)>> {
    let mut is_done = vec![false; graph.len()];
    for root in (0..graph.len()).rev() {
        let mut path = vec![(root, 0)];
        while let Some((from, followed)) = path.pop() {
            let Some(&(to, _)) = graph[from].get(followed) else {
                is_done[from] = true;
                continue;
            };
            path.push((from, followed + 1));
            if to == from || is_done[to] {
                continue;
            }
            if let Some(start) = path.iter().position(|(on_path, _)| *on_path == to) {
                return Some(path[start..].iter().map(|&(it, edges)| (it, graph[it][edges - 1].1)).collect());
            }
            path.push((to, 0));
        }
    }
    None
}

/// An operation such as `0-9 x=12 y+3`: from 0 to 9, it read `[1, 2]` in x and appended 3 to y.
fn parsed(text: &str) -> Operation {
    let (times, accesses) = text.trim().split_once(' ').unwrap();
    let (began, end) = times.split_once('-').unwrap();
    let ending = match end {
        "aborted" => Ending::Aborted,
        "unknown" => Ending::Unknown,
        "sent" => Ending::SentBy(0),
        time => Ending::Committed(time.parse().unwrap()),
    };
    let access = |text: &str| {
        let (read, appended) = text[1..].split_once('+').unwrap_or((&text[1..], ""));
        let read = read.strip_prefix('=').map(|list| version_of(&digits(list)));
        Access { list: usize::from(text.starts_with('y')), read, appended: appended.parse().ok() }
    };
    Operation { began: began.parse().unwrap(), ending, accesses: accesses.split(' ').map(access).collect() }
}

fn digits(text: &str) -> Vec<Element> {
    text.chars().map(|it| it.to_digit(10).unwrap()).collect()
}

#[test]
fn the_checker_finds_each_known_anomaly_and_accepts_valid_histories() {
    for (name, history, lists, expected) in [
        ("serial", "0-1 x=+1 y=+2 x=1; 2-3 x=1+3 y=2", ["13", "2"], "Ok"),
        ("concurrent", "0-9 x+1 y+2; 1-2 x= y=; 3-4 x=1 y=2", ["1", "2"], "Ok"),
        ("late commit", "0-unknown x+1; 1-2 x=; 3-unknown y+2; 4-aborted y+3", ["1", ""], "Ok"),
        ("late send", "0-1 x+1; 0-sent y+2; 2-3 x=1 y=", ["1", "2"], "Ok"),
        ("dirty write", "0-9 x+1 y+2; 0-9 x+3 y+4", ["13", "42"], "(1, WriteWrite), (0, WriteWrite)"),
        ("circular reads", "0-9 x+1 y=2; 0-9 y+2 x=1", ["1", "2"], "(1, WriteRead), (0, WriteRead)"),
        ("write skew", "0-9 x= y+1; 0-9 y= x+2", ["2", "1"], "(1, ReadWrite), (0, ReadWrite)"),
        ("lost update", "0-9 x=+1; 0-9 x=+2", ["12", ""], "(1, ReadWrite), (0, WriteWrite)"),
        ("partial read", "0-9 x+1 y+2; 0-9 x=1 y=", ["1", "2"], "(1, ReadWrite), (0, WriteRead)"),
        ("intermediate read", "0-9 x+1 x+2; 0-9 x=1", ["12", ""], "Cycle"),
        ("long fork", "0-9 x+1; 0-9 y+2; 0-9 x=1 y=; 0-9 x= y=2", ["1", "2"], "Cycle"),
        ("stale read", "0-1 x+1; 2-3 y=; 4-5 x=", ["1", ""], "RealTime"),
        ("one half first", "0-9 x+1 y+2; 1-2 x=1; 3-4 y=", ["1", "2"], "RealTime"),
        ("early send", "0-9 x+1; 0-sent y+2; 0-9 x= y=2", ["1", "2"], "Send"),
        ("aborted read", "0-aborted x+1; 0-9 x=1; 0-9 x+2", ["2", ""], "AbortedRead(1)"),
        ("aborted write", "0-aborted x+1", ["1", ""], "AbortedWrite(0)"),
        ("aborted send", "0-unknown x+1; 0-sent y+2", ["", "2"], "AbortedWrite(1)"),
        ("lost write", "0-1 x+1", ["", ""], "LostWrite(0)"),
        ("lost send", "0-1 x+1; 0-sent y+2", ["1", ""], "LostWrite(1)"),
        ("half a commit", "0-unknown x+1 y+2", ["1", ""], "PartialWrite(0)"),
        ("own write missed", "0-1 x=+1 x=", ["1", ""], "Internal(0)"),
        ("own writes swapped", "0-1 x=2+1 x=+2", ["21", ""], "Internal(0)"),
        ("twice", "0-1 x+1", ["11", ""], "Duplicate(1)"),
        ("wrong list", "0-1 x+1", ["", "1"], "NeverAppended(1)"),
    ] {
        let history: Vec<_> = history.split(';').map(parsed).collect();
        let found = format!("{:?}", check(&history, &lists.map(digits)));
        assert!(found.contains(expected), "{name}: {found}");
    }
}
