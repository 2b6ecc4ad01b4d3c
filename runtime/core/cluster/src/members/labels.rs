//! The small files that say whose a directory is: its node's name, its cluster's identity, and why the node must not start on it.
//!
//! All functions block.

use std::io;
use std::path::Path;

use synod_actors::links::{ClusterIdentity, FormatLevel, GREETING_BYTES_MAX};
use synod_storage::{Disk, read_page, write_page};
use synod_transport::PeerName;
use synod_wire::decode;

const NODE: &str = "node";
const CLUSTER: &str = "cluster";
/// This file holds `FormatLevel::BASE` of the program that last started on the directory, or restored it.
/// Release 0.4.0 ignores the file.
const BASE_LEVEL: &str = "base-level";
/// The file that keeps a node from starting. An operator deletes it to overrule that.
pub const STOPPED: &str = "stopped";
/// Begins a file `stopped` that stops only versions which do not read the level that follows. Release 0.2.0 shows the text.
const LEVEL_PREFIX: &str = "it has format level ";
const TEXT_BYTES_MAX: usize = 4096;

/// Checks that the directory is not another node's. Says whether it has a node's name at all.
///
/// # Errors
/// It is another node's, or cannot be read.
pub fn check_owner(disk: &dyn Disk, node: &PeerName) -> io::Result<bool> {
    match read_text(disk, NODE)? {
        Some(owner) if owner != node.as_str() => Err(io::Error::other(belongs_to(&owner, node))),
        owner => Ok(owner.is_some()),
    }
}

/// The refusal of a directory that is `owner`'s.
pub fn belongs_to(owner: &str, node: &PeerName) -> String {
    format!(
        "it belongs to {owner}, and this node is {node}: give each node its own directory, or an empty one"
    )
}

pub fn write_owner(disk: &dyn Disk, node: &PeerName) -> io::Result<()> {
    write_page(disk, Path::new(NODE), node.as_str().as_bytes())
}

/// Checks that the node has not stopped on this directory because it met another cluster. Gives the directory's format level.
///
/// # Errors
/// It has, this version does not read the level, or the directory cannot be read.
pub fn check_stopped(disk: &dyn Disk) -> io::Result<FormatLevel> {
    let Some(reason) = read_text(disk, STOPPED)? else { return Ok(FormatLevel::ZERO) };
    level_in(&reason).filter(|level| *level <= FormatLevel::LATEST).ok_or_else(|| io::Error::other(reason))
}

/// Raises the directory's format level, unless the node has stopped on it.
pub fn write_level(disk: &dyn Disk, level: FormatLevel) -> io::Result<()> {
    let stored = read_text(disk, STOPPED)?.map_or(Some(FormatLevel::ZERO), |reason| level_in(&reason));
    if stored.is_none_or(|stored| stored >= level) {
        return Ok(());
    }
    let advice =
        "which earlier versions of synod cannot read: start the node with the version that it ran last";
    write_stopped(disk, &format!("{LEVEL_PREFIX}{}, {advice}", level.0))
}

/// Whether this release has started on the directory before, or has restored it.
pub fn has_base_level(disk: &dyn Disk) -> io::Result<bool> {
    let level = read_text(disk, BASE_LEVEL)?.and_then(|text| text.parse().ok()).map(FormatLevel);
    Ok(level >= Some(FormatLevel::BASE))
}

/// Notes that the directory needs no migration. Unlike [`write_level`], it gives a node of release 0.4.0 no level to spread.
pub fn write_base_level(disk: &dyn Disk) -> io::Result<()> {
    write_page(disk, Path::new(BASE_LEVEL), FormatLevel::BASE.0.to_string().as_bytes())
}

fn level_in(reason: &str) -> Option<FormatLevel> {
    reason.strip_prefix(LEVEL_PREFIX)?.split_once(',')?.0.parse().ok().map(FormatLevel)
}

pub(crate) fn write_stopped(disk: &dyn Disk, reason: &str) -> io::Result<()> {
    write_page(disk, Path::new(STOPPED), reason.as_bytes())
}

/// The cluster's identity. A node whose file is missing or damaged learns it again from the first map.
pub fn read_identity(disk: &dyn Disk) -> io::Result<Option<ClusterIdentity>> {
    let page = read_page(disk, Path::new(CLUSTER), GREETING_BYTES_MAX)?;
    Ok(page.and_then(|page| decode(&page, GREETING_BYTES_MAX).ok()))
}

pub fn write_identity(disk: &dyn Disk, identity: &ClusterIdentity) -> io::Result<()> {
    write_page(disk, Path::new(CLUSTER), &identity.encoded())
}

fn read_text(disk: &dyn Disk, file: &str) -> io::Result<Option<String>> {
    let page = read_page(disk, Path::new(file), TEXT_BYTES_MAX)?;
    Ok(page.map(|page| String::from_utf8_lossy(&page).into_owned()))
}
