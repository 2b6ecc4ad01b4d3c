//! The file format of a backup of a whole cluster: named parts in compressed frames. `docs/internals/disk-format.md` has the bytes.
//!
//! Each frame's checksum continues that of the frame before, so frames cannot be dropped, swapped or taken from another file.

use bytes::{BufMut, Bytes, BytesMut};
use serde::{Deserialize, Serialize};
use synod_wire::{Form, encode};

use crate::backup::header::MAGIC;

/// Far from the formats of single maps, which share the magic. Earlier releases then ask for a newer version.
pub(super) const FORMAT: u32 = 101;
/// Kind, length and checksum.
pub(super) const FRAME_HEAD_BYTES: usize = 9;
/// Maximum size of the data in one frame, before compression.
pub(super) const CHUNK_BYTES_MAX: usize = 1 << 20;

/// The kinds of frames. A file is a header, then each part with its data, then the contents.
pub(super) mod kind {
    pub(in crate::backup) const HEADER: u8 = 1;
    pub(in crate::backup) const PART: u8 = 2;
    pub(in crate::backup) const DATA: u8 = 3;
    pub(in crate::backup) const CONTENTS: u8 = 4;
}

/// Where and when a backup of a whole cluster was taken.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ArchiveHeader {
    /// A random number that names this backup.
    pub id: u64,
    /// The name of the cluster.
    pub cluster: String,
    /// The node that wrote it.
    pub node: String,
    /// That node's version.
    pub program: String,
    /// When it began, in milliseconds since 1970.
    pub taken_ms: u64,
    /// Fencing tokens and versions continue above this. Only a restore and a fold set it.
    #[serde(default)]
    pub floor: u64,
}

/// The contents of a backup of a whole cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ArchiveContents {
    /// Its parts, in the order of the file.
    pub parts: Vec<ArchivePart>,
    /// The parts that it lacks on purpose: they were skipped, or an earlier restore has not started them yet.
    pub left_out: Vec<String>,
    /// The members that did not answer. A service that runs only on these may be missing, and so may writes that only they have.
    ///
    /// A member is not listed after its repair has begun, if other members gave all its parts.
    pub silent: Vec<String>,
    /// Whether its entities are of one moment: with each write, it has all that were acknowledged before that write was sent.
    ///
    /// `false` without entities, and if their hosts ran an earlier release or answered too slowly.
    #[serde(default)]
    pub is_moment: bool,
    /// Whether all members answered, and were closed for writes from its beginning to its end.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_final: bool,
    /// Whether its cluster was a copy for trying, which drops reminders.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_trial_copy: bool,
    /// The declared state machines whose replicas differed. It has the leader's copy of each, which may be a wrong one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub differing: Vec<String>,
    /// In a backup that was folded from segments: the parts that lack later writes. They are as in its base, or missing if they began since.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stale: Vec<String>,
    /// The data that shards could not read, in words. Only a backup that skips `damaged` has any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lost: Vec<String>,
    /// The durable queues that had unconfirmed messages when the full backup began, such as `the queue mail at node-2`. No backup has
    /// those messages.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub queues: Vec<String>,
}

/// One part of such a backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ArchivePart {
    /// Its name, such as `service/kv`, `registers/default` or `entities/default`.
    pub name: String,
    /// The number of its sections. Entities have one for each shard, and other parts have one.
    pub sections: u32,
    /// Its size before compression.
    pub bytes: u64,
}

/// The beginning of one section of a part.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SectionHeader {
    pub part: String,
    pub section: u32,
}

/// Encodes a file piece by piece, without I/O.
#[derive(Default)]
pub struct ArchiveEncoder {
    checksum: u32,
    /// For the last frame. The encoder counts the parts, and its caller sets the other fields.
    pub contents: ArchiveContents,
}

impl ArchiveEncoder {
    /// Gives the first bytes too.
    pub fn begin(header: &ArchiveHeader) -> (Self, Bytes) {
        Self::begin_as(MAGIC, header)
    }

    /// The same for another kind of file with these frames.
    pub fn begin_as(magic: &[u8; 8], header: &impl Serialize) -> (Self, Bytes) {
        let (mut encoder, mut out) = (Self::default(), BytesMut::new());
        out.put_slice(magic);
        out.put_u32_le(FORMAT);
        encoder.frame(kind::HEADER, &named(header), &mut out);
        (encoder, out.freeze())
    }

    /// Begins a section. The sections of a part follow each other.
    pub fn section(&mut self, header: &SectionHeader) -> Bytes {
        let parts = &mut self.contents.parts;
        match parts.last_mut().filter(|part| part.name == header.part) {
            Some(part) => part.sections += 1,
            None => parts.push(ArchivePart { name: header.part.clone(), sections: 1, bytes: 0 }),
        }
        let mut out = BytesMut::new();
        self.frame(kind::PART, &named(header), &mut out);
        out.freeze()
    }

    /// Adds data to the last section.
    pub fn data(&mut self, data: &[u8]) -> Bytes {
        let part = self.contents.parts.last_mut().expect("data follows a section's header");
        part.bytes += data.len() as u64;
        let mut out = BytesMut::new();
        for chunk in data.chunks(CHUNK_BYTES_MAX) {
            self.frame(kind::DATA, &lz4_flex::block::compress_prepend_size(chunk), &mut out);
        }
        out.freeze()
    }

    /// Whether a part of this name was begun.
    pub fn contains(&self, part: &str) -> bool {
        self.contents.parts.iter().any(|found| found.name == part)
    }

    /// Gives the last bytes.
    pub fn finish(mut self) -> Bytes {
        let (body, mut out) = (named(&self.contents), BytesMut::new());
        self.frame(kind::CONTENTS, &body, &mut out);
        out.freeze()
    }

    fn frame(&mut self, kind: u8, body: &[u8], out: &mut BytesMut) {
        self.checksum = checksum(self.checksum, kind, body);
        out.put_u8(kind);
        out.put_u32_le(body.len() as u32);
        out.put_u32_le(self.checksum);
        out.put_slice(body);
    }
}

pub(super) fn checksum(before: u32, kind: u8, body: &[u8]) -> u32 {
    let length = (body.len() as u32).to_le_bytes();
    [&[kind][..], &length, body].into_iter().fold(before, crc32c::crc32c_append)
}

fn named(value: &impl Serialize) -> BytesMut {
    let mut out = BytesMut::new();
    encode(value, Form::Named, &mut out).expect("text and numbers can be encoded");
    out
}
