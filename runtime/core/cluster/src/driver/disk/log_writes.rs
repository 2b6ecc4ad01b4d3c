//! The writes of all machines of a driver: one at a time to the log, while the next one gathers.
//!
//! One at a time keeps the order of a machine's writes when the log has no room and a write has to be made again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::BytesMut;
use synod_protocols::{LogIndex, Place, Placed, Protocol, Records, Timestamp, WriteId};
use synod_storage::Write;
use synod_wire::address::MachineId;
use synod_wire::{Form, encode};

use crate::driver::machine_instance::MachineInstance;

/// How long to wait before a write is made again for which there was no room.
const RETRY: Duration = Duration::from_millis(500);

/// Room made for a record before it is encoded.
const USUAL_BYTES: usize = 128;

/// What is to be written, and what is being written.
#[derive(Debug, Default)]
pub(crate) struct LogWrites {
    gathering: LogBatch,
    in_flight: Option<LogBatch>,
    /// Writes for which there was no room. Their machines write nothing else before them; the others still write what the log
    /// takes without room for entries, such as ballots.
    put_off: LogBatch,
    /// When what was put off is to be written again.
    retry_at: Option<Timestamp>,
}

/// One write to the log.
#[derive(Debug, Default)]
pub(crate) struct LogBatch {
    writes: BTreeMap<MachineInstance, (WriteId, Vec<Write>)>,
}

impl LogWrites {
    /// Lets a machine's records go with the next write.
    pub(crate) fn add(
        &mut self,
        instance: MachineInstance,
        id: WriteId,
        records: impl IntoIterator<Item = Write>,
    ) {
        let (last, writes) = self.gathering.writes.entry(instance).or_default();
        *last = id;
        writes.extend(records);
    }

    /// What is to be given to the log, if it waits for something: what was put off, if it is time, or the next write.
    pub(crate) fn begin(&mut self, now: Timestamp) -> Option<Vec<(MachineId, Vec<Write>)>> {
        if self.in_flight.is_some() {
            return None;
        }
        if self.put_off.is_empty() {
            // Whoever waited for room has left.
            self.retry_at = None;
        }
        let batch = if self.retry_at.is_some_and(|at| at <= now) {
            self.retry_at = None;
            std::mem::take(&mut self.put_off)
        } else if self.put_off.is_empty() {
            std::mem::take(&mut self.gathering)
        } else {
            let put_off = &self.put_off;
            self.gathering
                .split(|instance, writes| !put_off.writes.contains_key(instance) && !has_entries(writes))
        };
        if batch.is_empty() {
            return None;
        }
        let writes =
            batch.writes.iter().map(|(instance, (_, writes))| (instance.machine, writes.clone())).collect();
        self.in_flight = Some(batch);
        Some(writes)
    }

    /// The write in flight is durable; gives each machine's last write in it.
    pub(crate) fn finish(&mut self) -> Vec<(MachineInstance, WriteId)> {
        let batch = self.in_flight.take().unwrap_or_default();
        batch.writes.into_iter().map(|(instance, (id, _))| (instance, id)).collect()
    }

    /// There was no room for the write in flight: it is made again later, and what of it needs no room for entries at once.
    pub(crate) fn put_off(&mut self, now: Timestamp) {
        let mut refused = self.in_flight.take().unwrap_or_default();
        let light = refused.split(|_, writes| !has_entries(writes));
        if refused.is_empty() {
            // Not even that was taken.
            self.put_off.writes.extend(light.writes);
        } else {
            self.gathering.precede(light);
        }
        self.put_off.writes.extend(refused.writes);
        self.retry_at = Some(now.after(RETRY));
    }

    /// The first entry of a machine that waits for room, or that the writes which wait take back: what comes before is in the log. `None`
    /// while there is room, or none of its entries waits.
    pub(crate) fn refused_from(&self, instance: MachineInstance) -> Option<LogIndex> {
        if !self.is_put_off() {
            return None;
        }
        let index = |write: &Write| match write {
            Write::Entry { index, .. } | Write::Truncate { from: index } => Some(*index),
            Write::Cell { .. } | Write::Compact { .. } | Write::Forget => None,
        };
        let batches = [&self.put_off, &self.gathering];
        let writes = batches.into_iter().filter_map(|batch| batch.writes.get(&instance));
        writes.flat_map(|(_, writes)| writes.iter().filter_map(index)).min()
    }

    /// What machines that wait for room forget of their logs. It need not wait, and may be what makes the room. Those that write first what
    /// stands where their log begins write that along with it.
    pub(crate) fn take_forgotten(&mut self) -> Vec<(MachineId, Vec<Write>)> {
        let instances: BTreeSet<MachineInstance> =
            self.put_off.writes.keys().chain(self.gathering.writes.keys()).copied().collect();
        let mut forgotten = Vec::new();
        for instance in instances {
            // What is being written may be refused, and be written after this.
            let Some(first) = self.refused_from(instance).filter(|_| !self.is_writing(instance)) else {
                continue;
            };
            let batches = [&mut self.put_off, &mut self.gathering];
            let writes = batches.into_iter().filter_map(|batch| batch.writes.get_mut(&instance));
            let free = take_free(writes.map(|(_, writes)| writes).collect(), first);
            if !free.is_empty() {
                forgotten.push((instance.machine, free));
            }
        }
        forgotten
    }

    /// Whether something waits for room.
    pub(crate) fn is_put_off(&self) -> bool {
        !self.put_off.is_empty()
    }

    /// Whether the log is yet to say if there is room for what is written.
    pub(crate) fn is_in_question(&self) -> bool {
        self.in_flight.is_some() || self.is_put_off()
    }

    /// The log refused the write in flight because of the machines that `refused` picks: it is made again without them.
    /// Gives those machines.
    pub(crate) fn evict(&mut self, refused: impl Fn(MachineId, &[Write]) -> bool) -> Vec<MachineInstance> {
        let Some(mut batch) = self.in_flight.take() else { return Vec::new() };
        let guilty = batch.split(|instance, writes| refused(instance.machine, writes));
        for instance in guilty.writes.keys() {
            self.gathering.writes.remove(instance);
        }
        self.gathering.precede(batch);
        guilty.writes.into_keys().collect()
    }

    /// Whether the write in flight has records of a machine.
    pub(crate) fn is_writing(&self, instance: MachineInstance) -> bool {
        self.in_flight.as_ref().is_some_and(|batch| batch.writes.contains_key(&instance))
    }

    /// Forgets what a machine has written that is not in the log: it writes nothing any more.
    pub(crate) fn forget(&mut self, instance: MachineInstance) {
        self.withdraw(instance);
        if let Some(batch) = &mut self.in_flight {
            batch.writes.remove(&instance);
        }
    }

    /// Forgets what of a machine the log is yet to be given, or to be given again.
    pub(crate) fn withdraw(&mut self, instance: MachineInstance) {
        self.gathering.writes.remove(&instance);
        self.put_off.writes.remove(&instance);
    }

    /// There is room again.
    pub(crate) fn retry(&mut self) {
        if self.retry_at.is_some() {
            self.retry_at = Some(Timestamp::ZERO);
        }
    }

    /// Forgets everything, after a failed write.
    pub(crate) fn clear(&mut self) {
        *self = Self::default();
    }

    /// How many records the write in flight has.
    pub(crate) fn records(&self) -> usize {
        let batch = self.in_flight.iter().flat_map(|batch| batch.writes.values());
        batch.map(|(_, writes)| writes.len()).sum()
    }

    /// When to look again.
    pub(crate) fn retry_at(&self) -> Option<Timestamp> {
        self.retry_at
    }

    /// Whether nothing is to be written and nothing is being written.
    pub(crate) fn is_idle(&self) -> bool {
        self.in_flight.is_none() && self.gathering.is_empty() && self.put_off.is_empty()
    }
}

impl LogBatch {
    fn is_empty(&self) -> bool {
        self.writes.is_empty()
    }

    /// Takes the writes of the machines that `chosen` picks out.
    fn split(&mut self, chosen: impl Fn(&MachineInstance, &[Write]) -> bool) -> Self {
        let (taken, left) = std::mem::take(&mut self.writes)
            .into_iter()
            .partition(|(instance, (_, writes))| chosen(instance, writes));
        self.writes = left;
        Self { writes: taken }
    }

    /// Puts earlier writes in front.
    fn precede(&mut self, earlier: Self) {
        for (instance, (id, mut writes)) in earlier.writes {
            let (last, later) = self.writes.entry(instance).or_insert((id, Vec::new()));
            *last = (*last).max(id);
            writes.append(later);
            *later = writes;
        }
    }
}

/// Takes out of a machine's batches what forgets entries before `first`, with all that was to say until then where the log begins: of that
/// nothing older may be written after it.
fn take_free(mut batches: Vec<&mut Vec<Write>>, first: LogIndex) -> Vec<Write> {
    let is_free = |write: &Write| matches!(write, Write::Compact { upto } if *upto < first);
    let ends: Vec<_> = batches.iter().map(|writes| writes.iter().rposition(is_free)).collect();
    let Some(last) = ends.iter().rposition(Option::is_some) else { return Vec::new() };
    let mut free = Vec::new();
    for (place, writes) in batches.iter_mut().enumerate().take(last + 1) {
        let end = if place == last { ends[last].map_or(0, |end| end + 1) } else { writes.len() };
        free.extend(writes.extract_if(..end, |write| is_free(write) || write.is_anchor()));
    }
    free
}

fn has_entries(writes: &[Write]) -> bool {
    writes.iter().any(|write| matches!(write, Write::Entry { .. }))
}

/// The records of one `Persist` as the log takes them, their bytes in one piece of memory.
///
/// # Errors
/// When a record cannot be encoded; the machine cannot go on then.
pub fn encode_records<P: Protocol>(records: &Records<P::Record>) -> Result<Vec<Write>, String> {
    let mut buffer = BytesMut::with_capacity(records.len() * USUAL_BYTES);
    let mut places = Vec::with_capacity(records.len());
    for record in records.iter() {
        encode(&*record, Form::Compact, &mut buffer).map_err(|error| error.to_string())?;
        places.push((record.place(), buffer.len()));
    }
    let (all, mut start) = (buffer.freeze(), 0);
    let write = |(place, end): (Place, usize)| {
        let body = all.slice(start..end);
        start = end;
        match place {
            Place::Entry(index) => Write::Entry { index, body },
            Place::Cell(key) => Write::Cell { key, body },
        }
    };
    Ok(places.into_iter().map(write).collect())
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    const NOW: Timestamp = Timestamp(1);

    fn instance(machine: u64) -> MachineInstance {
        MachineInstance { machine: MachineId(machine), generation: machine }
    }

    fn entry(index: u64) -> Write {
        Write::Entry { index: LogIndex(index), body: Bytes::new() }
    }

    fn cell(key: u64) -> Write {
        Write::Cell { key, body: Bytes::new() }
    }

    fn machines(batch: Option<Vec<(MachineId, Vec<Write>)>>) -> Vec<(u64, usize)> {
        batch.unwrap_or_default().into_iter().map(|(machine, writes)| (machine.0, writes.len())).collect()
    }

    #[test]
    fn ballots_of_other_machines_do_not_wait_for_room() {
        let mut writes = LogWrites::default();
        writes.add(instance(1), WriteId(1), [entry(1)]);
        writes.add(instance(2), WriteId(1), [cell(1)]);
        assert_eq!(machines(writes.begin(NOW)), [(1, 1), (2, 1)]);
        writes.add(instance(2), WriteId(2), [cell(1), cell(2)]);
        writes.put_off(NOW);
        assert_eq!(machines(writes.begin(NOW)), [(2, 3)], "in the order in which they were made");
        assert_eq!(writes.finish(), [(instance(2), WriteId(2))]);
        assert!(writes.is_put_off() && !writes.is_idle());

        writes.add(instance(1), WriteId(2), [cell(1)]);
        writes.add(instance(2), WriteId(3), [entry(1)]);
        writes.add(instance(3), WriteId(1), [cell(1)]);
        assert_eq!(machines(writes.begin(NOW)), [(3, 1)], "a machine writes nothing before what was put off");
        writes.finish();
        assert_eq!(machines(writes.begin(NOW)), []);
        writes.retry();
        assert_eq!(machines(writes.begin(NOW)), [(1, 1)]);
        assert_eq!(writes.finish(), [(instance(1), WriteId(1))]);
        assert_eq!(machines(writes.begin(NOW)), [(1, 1), (2, 1)]);
        writes.finish();
        assert!(writes.is_idle());
    }

    #[test]
    fn what_is_forgotten_does_not_wait_for_the_room_that_it_makes() {
        let compact = |upto| Write::Compact { upto: LogIndex(upto) };
        let mut writes = LogWrites::default();
        writes.add(instance(1), WriteId(1), [entry(7), entry(8)]);
        writes.begin(NOW);
        writes.add(instance(1), WriteId(2), [compact(5), cell(1), compact(7)]);
        assert_eq!(writes.take_forgotten(), [], "nothing waits yet");
        writes.put_off(NOW);
        assert_eq!(writes.refused_from(instance(1)), Some(LogIndex(7)));
        // Nor do those whose entries have not even been tried.
        writes.add(instance(2), WriteId(1), [entry(3), compact(2)]);
        assert_eq!(
            writes.take_forgotten(),
            [(MachineId(1), vec![compact(5)]), (MachineId(2), vec![compact(2)])]
        );
        assert_eq!(writes.take_forgotten(), [], "once");
        writes.add(instance(3), WriteId(1), [entry(3), cell(Place::ANCHOR), compact(2)]);
        let both = vec![cell(Place::ANCHOR), compact(2)];
        assert_eq!(
            writes.take_forgotten(),
            [(MachineId(3), both)],
            "what says where its log begins goes along"
        );
        writes.forget(instance(3));
        writes.retry();
        assert_eq!(machines(writes.begin(NOW)), [(1, 2)]);
        assert_eq!(writes.finish(), [(instance(1), WriteId(1))]);
        assert_eq!(
            machines(writes.begin(NOW)),
            [(1, 2), (2, 1)],
            "an entry is forgotten after it was written"
        );
        assert_eq!(writes.finish(), [(instance(1), WriteId(2)), (instance(2), WriteId(1))]);
        assert_eq!(writes.refused_from(instance(1)), None);
    }

    #[test]
    fn what_is_said_of_where_a_log_begins_is_written_in_its_order() {
        let compact = |upto| Write::Compact { upto: LogIndex(upto) };
        let anchor = |text: &'static str| Write::Cell { key: Place::ANCHOR, body: text.into() };
        let mut writes = LogWrites::default();
        writes.add(instance(1), WriteId(1), [entry(7), anchor("early")]);
        writes.begin(NOW);
        writes.add(instance(1), WriteId(2), [anchor("late"), compact(6), anchor("latest")]);
        writes.put_off(NOW);
        let taken = vec![anchor("early"), anchor("late"), compact(6)];
        assert_eq!(writes.take_forgotten(), [(MachineId(1), taken)]);
    }

    #[test]
    fn what_is_written_again_comes_before_what_came_later() {
        let mut writes = LogWrites::default();
        writes.add(instance(1), WriteId(1), [cell(1)]);
        writes.add(instance(2), WriteId(1), [entry(1)]);
        writes.begin(NOW);
        writes.add(instance(1), WriteId(2), [cell(2)]);
        writes.put_off(NOW);
        assert_eq!(writes.begin(NOW), Some(vec![(MachineId(1), vec![cell(1), cell(2)])]));
    }

    #[test]
    fn nothing_is_forgotten_ahead_of_what_is_being_written() {
        let compact = Write::Compact { upto: LogIndex(2) };
        let mut writes = LogWrites::default();
        writes.add(instance(1), WriteId(1), [entry(1)]);
        writes.begin(NOW);
        writes.put_off(NOW);
        writes.add(instance(2), WriteId(1), [cell(1)]);
        assert_eq!(machines(writes.begin(NOW)), [(2, 1)]);
        writes.add(instance(2), WriteId(2), [compact.clone(), entry(3)]);
        assert_eq!(writes.take_forgotten(), [], "that may yet be refused, and be written after it");
        writes.finish();
        assert_eq!(writes.take_forgotten(), [(MachineId(2), vec![compact])]);
    }

    #[test]
    fn what_is_refused_again_waits_again() {
        let mut writes = LogWrites::default();
        writes.add(instance(1), WriteId(1), [entry(1)]);
        writes.begin(NOW);
        writes.put_off(NOW);
        assert_eq!(machines(writes.begin(NOW)), []);
        let later = writes.retry_at().expect("it is tried again");
        assert_eq!(machines(writes.begin(later)), [(1, 1)]);
        writes.put_off(later);
        assert!(writes.is_put_off() && writes.retry_at() == Some(later.after(RETRY)));
        // Not even what needs no room for entries is taken: it waits too, and is not tried in a circle.
        writes.add(instance(2), WriteId(1), [cell(1)]);
        assert_eq!(machines(writes.begin(later)), [(2, 1)]);
        writes.put_off(later);
        assert_eq!(machines(writes.begin(later)), []);
        writes.retry();
        assert_eq!(machines(writes.begin(later)), [(1, 1), (2, 1)]);
    }

    #[test]
    fn who_leaves_while_waiting_for_room_holds_nobody_up() {
        let mut writes = LogWrites::default();
        writes.add(instance(1), WriteId(1), [entry(1)]);
        writes.begin(NOW);
        writes.put_off(NOW);
        let later = writes.retry_at().expect("it is tried again");
        writes.withdraw(instance(1));
        writes.add(instance(2), WriteId(1), [entry(1)]);
        assert_eq!(machines(writes.begin(later)), [(2, 1)]);
        assert_eq!(writes.retry_at(), None);
    }

    #[test]
    fn who_is_evicted_goes_and_the_others_are_written_again() {
        let mut writes = LogWrites::default();
        writes.add(instance(1), WriteId(1), [entry(1)]);
        writes.add(instance(2), WriteId(1), [entry(1)]);
        writes.begin(NOW);
        writes.add(instance(1), WriteId(2), [entry(2)]);
        writes.add(instance(2), WriteId(2), [entry(2)]);
        assert_eq!(writes.evict(|machine, _| machine == MachineId(1)), [instance(1)]);
        assert_eq!(machines(writes.begin(NOW)), [(2, 2)]);
    }
}
