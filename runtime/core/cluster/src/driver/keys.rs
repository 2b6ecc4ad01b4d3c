//! The records that machines keep by key: written, read, and what becomes of that.

use bytes::{Bytes, BytesMut};
use synod_protocols::protocol::KeyWork;
use synod_protocols::{Input, Protocol, RequestId, Timestamp};
use synod_storage::{Change, ReadFault, WriteFault};
use synod_wire::{Form, decode, encode};

use crate::driver::input_queue::DriverInput;
use crate::driver::machine_instance::MachineInstance;
use crate::driver::state::Driver;

impl<P: Protocol> Driver<P> {
    /// Does what a machine wants done with its records; gives the answer if memory has it.
    pub(crate) fn work_on_keys(
        &mut self,
        instance: MachineInstance,
        work: KeyWork<P::Record>,
    ) -> Option<Input<P>> {
        let machine = instance.machine;
        let (id, key, value) = match work {
            KeyWork::Get { request, key } => return self.fetch(instance, request, &key),
            KeyWork::List { request, after, limit } => {
                let store = self.keys.store.as_ref();
                let keys = store.map(|store| store.scan(machine, &[], Some(&after), limit));
                return Some(Input::Listed { request, keys: keys.unwrap_or_default() });
            }
            KeyWork::Delete { id, key } => (id, key, None),
            KeyWork::Put { id, key, record } => {
                let mut body = BytesMut::new();
                if let Err(error) = encode(&record, Form::Compact, &mut body) {
                    tracing::error!(protocol = P::NAME, ?machine, %error, "a record cannot be encoded");
                    self.broken.push(instance);
                    return None;
                }
                (id, key, Some(body.freeze()))
            }
        };
        self.keys.add(instance, id, Change { machine, key, value });
        None
    }

    fn fetch(&mut self, instance: MachineInstance, request: RequestId, key: &[u8]) -> Option<Input<P>> {
        let Some(store) = &self.keys.store else {
            tracing::error!(protocol = P::NAME, "this protocol keeps records by key, and does not say so");
            self.broken.push(instance);
            return None;
        };
        if !store.contains(instance.machine, key) {
            return Some(Input::Fetched { request, record: None });
        }
        let inputs = self.inputs.clone();
        store.read(instance.machine, key, move |result| {
            inputs.push(DriverInput::Fetched { instance, request, result })
        });
        None
    }

    /// A record was read.
    pub(crate) fn fetched(
        &mut self,
        now: Timestamp,
        instance: MachineInstance,
        request: RequestId,
        result: Result<Option<Bytes>, ReadFault>,
    ) {
        let read = result.map_err(|fault| fault.to_string());
        let record = read.and_then(|body| {
            let record = body.map(|body| decode::<P::Record>(&body, usize::MAX)).transpose();
            record.map_err(|error| error.to_string())
        });
        match record {
            Ok(record) => self.step(now, instance.machine, Input::Fetched { request, record }),
            Err(error) => {
                // What was durable and cannot be read is lost: the machine must not go on as if it had it.
                tracing::error!(protocol = P::NAME, machine = ?instance.machine, error, "a record cannot be read back");
                self.fail(now, instance.machine);
            }
        }
    }

    /// Gives the store what waits for it, unless it is writing.
    pub(crate) fn begin_key_write(&mut self, now: Timestamp) {
        let Some(store) = self.keys.store.clone() else { return };
        let Some(changes) = self.keys.begin(now) else { return };
        self.meters.writes.inc();
        self.meters.records.inc_by(changes.len() as u64);
        self.meters.records_per_write.observe(changes.len() as f64);
        let inputs = self.inputs.clone();
        store.write(changes, move |result| inputs.push(DriverInput::Kept(result)));
    }

    /// The store has ended a write.
    pub(crate) fn kept(&mut self, now: Timestamp, result: Result<(), WriteFault>) {
        match result {
            Ok(()) => {
                let finished = self.keys.finish();
                if std::mem::take(&mut self.keys.is_full) {
                    self.step_all(now, &Input::Space { available: self.room.is_available() });
                }
                for (instance, id) in finished {
                    if self.is_current(instance) {
                        self.durable(now, instance.machine, id);
                    }
                }
            }
            Err(WriteFault::NoSpace) => {
                self.keys.put_off(now);
                if !std::mem::replace(&mut self.keys.is_full, true) {
                    tracing::warn!(
                        protocol = P::NAME,
                        "the disk is full: this node keeps no new records until there is room"
                    );
                    self.step_all(now, &Input::Space { available: false });
                }
            }
            Err(fault) => {
                tracing::error!(protocol = P::NAME, %fault, "records could not be kept");
                self.keys.finish();
                for machine in self.machines.keys().copied().collect::<Vec<_>>() {
                    self.fail(now, machine);
                }
            }
        }
    }
}
