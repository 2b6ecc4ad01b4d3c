//! Streams the registers of a store into its part of a backup, and reads that part again.
//!
//! A majority lists the keys, and each value comes from an ordinary read. The part is a sequence of frames: a length of four bytes, and a list
//! of keys with values. It has no versions, because a restore gives new ones.

use std::collections::{BTreeSet, VecDeque};
use std::io::{self, Read};
use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use futures_util::future::try_join_all;
use futures_util::stream::{self, FuturesUnordered};
use futures_util::{Stream, StreamExt};
use synod_actors::actor::ActorSystem;
use synod_wire::address::MachineId;
use synod_wire::{decode, encode_body};
use tokio::time::{Instant, sleep};

use crate::registers::error::RegisterError;
use crate::registers::handle::Registers;
use crate::registers::key::PROBE_KEY;
use crate::registers::key_server::{ListStoreKeys, StoreKeys, StoreKeysApi, key_server_name};
use crate::registers::records::{all_members, is_quorum};

/// Stands before the name of a store in the name of its part.
pub const PART_PREFIX: &str = "registers/";
/// Maximum number of reads at a time.
const WINDOW: usize = 32;
/// The size from which a frame is sent.
const FRAME_BYTES: usize = 256 << 10;
/// How long a member may take for a page of keys.
const LIST_TIMEOUT: Duration = Duration::from_secs(5);
/// How long new attempts begin for a page or a value.
const RETRY_TIMEOUT: Duration = Duration::from_secs(8);
/// How long a frame may be filled. The node that takes the backup gives up after 20 s without one.
const FRAME_TIMEOUT: Duration = Duration::from_secs(1);
const PAUSE: Duration = Duration::from_millis(100);

/// A backup of one store that is being taken.
pub(super) struct StoreExport {
    system: ActorSystem,
    machine: MachineId,
    registers: Registers,
    /// Keys that are listed and not read yet.
    keys: VecDeque<String>,
    /// The last key that was listed.
    after: String,
    /// The greatest key at the beginning. Writers of ever greater keys cannot keep the backup from ending.
    end: String,
}

impl StoreExport {
    /// Lists the first keys. `None` if no majority answers.
    pub(super) async fn begin(system: ActorSystem, machine: MachineId, registers: Registers) -> Option<Self> {
        let (keys, after, end) = Default::default();
        let mut export = Self { system, machine, registers, keys, after, end };
        let pages = export.pages().await?;
        export.end = pages.iter().map(|page| page.greatest.clone()).max().unwrap_or_default();
        export.merge(pages);
        Some(export)
    }

    /// Begins a listing of the keys of one namespace, whose bounds are no keys.
    pub(super) fn between(
        system: ActorSystem,
        machine: MachineId,
        registers: Registers,
        (after, end): (String, String),
    ) -> Self {
        Self { system, machine, registers, keys: VecDeque::new(), after, end }
    }

    /// The next keys, as many as may be asked for at a time. Empty after the last.
    pub(super) async fn next_keys(&mut self) -> io::Result<Vec<String>> {
        while self.keys.is_empty() && self.after < self.end {
            self.list().await?;
        }
        Ok(self.keys.drain(..self.keys.len().min(WINDOW)).collect())
    }

    pub(super) fn frames(self) -> impl Stream<Item = io::Result<Bytes>> {
        stream::try_unfold(self, |mut export| async move {
            Ok(export.next_frame().await?.map(|frame| (frame, export)))
        })
    }

    async fn next_frame(&mut self) -> io::Result<Option<Bytes>> {
        if self.keys.is_empty() {
            if self.after >= self.end {
                return Ok(None);
            }
            self.list().await?;
        }
        let (mut registers, mut bytes, begun) = (Vec::new(), 0, Instant::now());
        while !self.keys.is_empty() && bytes < FRAME_BYTES && begun.elapsed() < FRAME_TIMEOUT {
            let keys: Vec<String> = self.keys.drain(..self.keys.len().min(WINDOW)).collect();
            let reads = keys.into_iter().map(|key| read(self.registers.clone(), key));
            let reads: Vec<_> = reads.collect();
            for (key, value) in try_join_all(reads).await.map_err(io::Error::other)?.into_iter().flatten() {
                bytes += key.len() + value.len();
                registers.push((key, value));
            }
        }
        let body = encode_body(&registers);
        let mut frame = BytesMut::with_capacity(4 + body.len());
        frame.put_u32(u32::try_from(body.len()).map_err(io::Error::other)?);
        frame.put_slice(&body);
        Ok(Some(frame.freeze()))
    }

    async fn list(&mut self) -> io::Result<()> {
        let until = Instant::now() + RETRY_TIMEOUT;
        while Instant::now() < until {
            if let Some(pages) = self.pages().await {
                self.merge(pages);
                return Ok(());
            }
            sleep(PAUSE).await;
        }
        Err(io::Error::other("no majority of the store's members lists its keys"))
    }

    /// The next pages of a quorum. It overlaps the quorum of every acknowledged write, so each key is on one of them.
    async fn pages(&self) -> Option<Vec<StoreKeys>> {
        // The read also tells this node of a later epoch.
        self.registers.get(PROBE_KEY).await.ok()?;
        let members = self.registers.stand().await.ok()?.members;
        let mut asked = FuturesUnordered::new();
        for node in all_members(&members) {
            let server = self.system.named::<StoreKeysApi>(&key_server_name(self.machine, node));
            let request = ListStoreKeys { members: members.clone(), after: self.after.clone() };
            let answer = server.ask(request).deadline(LIST_TIMEOUT).repeatable().into_future();
            asked.push(async move { (node, answer.await) });
        }
        let (mut voters, mut pages) = (BTreeSet::new(), Vec::new());
        while !is_quorum(&members, &voters) {
            if let (node, Ok(Some(page))) = asked.next().await? {
                voters.insert(node);
                pages.push(page);
            }
        }
        Some(pages)
    }

    /// Takes the keys up to the first end of a page. Beyond it, that member may have keys that it has not listed yet.
    fn merge(&mut self, pages: Vec<StoreKeys>) {
        let ends = pages.iter().filter_map(|page| page.keys.last());
        self.after = ends.fold(&self.end, Ord::min).clone();
        let keys = pages.into_iter().flat_map(|page| page.keys).filter(|key| *key <= self.after);
        self.keys = keys.collect::<BTreeSet<_>>().into_iter().collect();
    }
}

/// The keys and values of the next frame of a part; `None` at its end. Blocks.
pub(super) fn read_frame(part: &mut impl Read) -> io::Result<Option<Vec<(String, Bytes)>>> {
    let (mut length, mut body) = ([0; 4], Vec::new());
    if part.read(&mut length[..1])? == 0 {
        return Ok(None);
    }
    part.read_exact(&mut length[1..])?;
    part.take(u32::from_be_bytes(length).into()).read_to_end(&mut body)?;
    decode(&body, usize::MAX).map(Some).map_err(io::Error::other)
}

/// Whether these bytes are a whole frame without a register.
pub fn is_empty_frame(mut bytes: &[u8]) -> bool {
    read_frame(&mut bytes).is_ok_and(|registers| registers.is_none_or(|it| it.is_empty()))
}

/// The key with its value, if it has one.
async fn read(registers: Registers, key: String) -> Result<Option<(String, Bytes)>, RegisterError> {
    let until = Instant::now() + RETRY_TIMEOUT;
    loop {
        match registers.read_stored(Bytes::copy_from_slice(key.as_bytes())).await {
            Err(_) if Instant::now() < until => sleep(PAUSE).await,
            read => return Ok(read?.value.map(|value| (key, value))),
        }
    }
}
