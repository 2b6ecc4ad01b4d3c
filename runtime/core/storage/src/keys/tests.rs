//! The keyed store on a simulated disk, its workers stepped by hand.

mod basics;
mod cleaning;
mod damage;
mod model;

use std::sync::{Arc, Mutex};

use bytes::Bytes;
use synod_telemetry::Metrics;
use synod_wire::address::MachineId;

use crate::disk::Disk;
use crate::keys::{Change, Keys, KeysOptions, KeysReport, OpenKeys};
use crate::log::{OpenError, ReadFault, WriteFault};
use crate::log_options::DamagedLog;
use crate::sim_disk::SimDisk;
use crate::steps::Steps;
use crate::worker::Worker;

const M: MachineId = MachineId(0xA);
const N: MachineId = MachineId(0xB);
const SEED: u64 = 42;

/// One process with an open store.
struct Process {
    disk: SimDisk,
    writer: Arc<Steps>,
    reader: Arc<Steps>,
    metrics: Metrics,
    keys: Keys,
    report: KeysReport,
}

/// The answer to a write, once it is there.
type Outcome = Arc<Mutex<Option<Result<(), WriteFault>>>>;

fn open_with(disk: &SimDisk, segment_bytes: u64, damaged: DamagedLog) -> Result<Process, OpenError> {
    let (writer, reader) = (Arc::new(Steps::default()), Arc::new(Steps::default()));
    let (write, read): (Arc<dyn Worker>, Arc<dyn Worker>) = (writer.clone(), reader.clone());
    let metrics = Metrics::default();
    let (keys, report) = Keys::open(OpenKeys {
        disk: Arc::new(disk.clone()),
        writer: write,
        reader: read,
        options: KeysOptions { segment_bytes },
        damaged,
        seed: SEED,
        metrics: metrics.clone(),
    })?;
    Ok(Process { disk: disk.clone(), writer, reader, metrics, keys, report })
}

fn open(disk: &SimDisk) -> Process {
    open_with(disk, 4096, DamagedLog::Refuse).unwrap()
}

impl Process {
    fn queue(&self, changes: Vec<Change>) -> Outcome {
        let outcome = Outcome::default();
        let place = Arc::clone(&outcome);
        self.keys.write(changes, move |result| {
            assert!(place.lock().unwrap().replace(result).is_none(), "answered once");
        });
        outcome
    }

    fn write(&self, changes: Vec<Change>) -> Result<(), WriteFault> {
        let outcome = self.queue(changes);
        self.writer.run();
        outcome.lock().unwrap().take().expect("answered")
    }

    fn remove(&self, machine: MachineId) -> Result<(), WriteFault> {
        let (sender, receiver) = std::sync::mpsc::channel();
        self.keys.remove(machine, move |result| sender.send(result).unwrap());
        self.writer.run();
        receiver.recv().unwrap()
    }

    fn close(&self) -> Result<(), WriteFault> {
        let (sender, receiver) = std::sync::mpsc::channel();
        self.keys.close(move |result| sender.send(result).unwrap());
        self.writer.run();
        receiver.recv().unwrap()
    }

    fn read(&self, machine: MachineId, key: &[u8]) -> Result<Option<Bytes>, ReadFault> {
        let (sender, receiver) = std::sync::mpsc::channel();
        self.keys.read(machine, key, move |read| sender.send(read).unwrap());
        self.reader.run();
        receiver.recv().unwrap()
    }

    /// A value as text; empty for none.
    fn text(&self, machine: MachineId, key: &str) -> String {
        let value = self.read(machine, key.as_bytes()).unwrap().unwrap_or_default();
        String::from_utf8(value.to_vec()).unwrap()
    }

    /// The keys of a machine as text.
    fn keys(&self, machine: MachineId) -> Vec<String> {
        let keys = self.keys.scan(machine, b"", None, usize::MAX);
        keys.into_iter().map(|key| String::from_utf8(key.to_vec()).unwrap()).collect()
    }

    fn metric(&self, name: &str) -> u64 {
        let text = self.metrics.render();
        let line = text.lines().find(|line| line.starts_with(&format!("{name} ")));
        line.unwrap_or_else(|| panic!("no {name}")).rsplit(' ').next().unwrap().parse().unwrap()
    }
}

fn put(machine: MachineId, key: &str, value: &str) -> Change {
    let (key, value) = (key.as_bytes().to_vec(), value.as_bytes().to_vec());
    Change { machine, key: key.into(), value: Some(value.into()) }
}

fn delete(machine: MachineId, key: &str) -> Change {
    Change { machine, key: key.as_bytes().to_vec().into(), value: None }
}
