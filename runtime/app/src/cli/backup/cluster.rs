//! Downloads the backup of a whole cluster, and verifies it on the way.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufReader, IsTerminal};
use std::os::fd::AsFd;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use percent_encoding::utf8_percent_encode;
use synod_gateway::BackupFrameReader;
use ureq::http::Response;
use ureq::{Agent, Body};

use super::description::Description;
use super::online::{BackupFailure, GRACE, PAUSE, TIMEOUT, accepted, ask, copy};
use super::progress::{bar, reading};
use super::target::Target;
use crate::cli::connection::{Connection, Endpoint, RESERVED, Refusals};
use crate::cli::failure::Failure;
use crate::cli::output::warn;

/// The longest time that a node grants for one part.
const TIMEOUT_MAX: Duration = Duration::from_secs(3_600);
const BUFFER_BYTES: usize = 256 << 10;
const OUTPUT: &str = "standard output";
const UPGRADE: &str = "it has no route /backup/all: upgrade the node, or give the address of its listen.http";

/// Where the bytes go.
pub(super) enum Destination<'a> {
    File(&'a Target),
    /// Standard output, where a backup cannot begin again.
    Output(File),
}

impl Destination<'_> {
    /// Standard output, unless it is a terminal.
    pub(super) fn output() -> Result<Self, Failure> {
        if io::stdout().is_terminal() {
            return Err(Failure::new("standard output is a terminal: redirect it, or name a file"));
        }
        let output = io::stdout().as_fd().try_clone_to_owned();
        Ok(Self::Output(output.map_err(|error| Failure::at(Path::new(OUTPUT), "write it", error))?.into()))
    }
}

/// Asks the nodes in turn until one has given a whole backup. Gives its length too.
///
/// It fails when more backups broke off than there are addresses, or no node began one for `--timeout`.
pub(super) fn take(
    connection: &Connection,
    skip: &[String],
    destination: &Destination<'_>,
) -> Result<(Description, u64), Failure> {
    let (addresses, time_limit) =
        (&connection.addr.0, connection.timeout.unwrap_or(TIMEOUT).min(TIMEOUT_MAX));
    let agent = connection.downloader(time_limit + GRACE)?;
    let path = format!("/backup/all?frames=true&skip={}", utf8_percent_encode(&skip.join(","), RESERVED));
    let (mut deadline, mut broken) = (Instant::now() + time_limit, 0);
    let (mut refusals, mut told) = (Refusals::default(), BTreeSet::new());
    for (asked, endpoint) in (1..).zip(addresses.iter().cycle()) {
        let answer = begin(&agent, endpoint, &path, time_limit);
        let has_begun = answer.is_ok();
        let reason = match answer.and_then(|answer| receive(answer, destination)) {
            Ok(taken) => return Ok(taken),
            Err(BackupFailure::Final(failure)) => return Err(failure),
            Err(BackupFailure::Passing(reason)) => reason,
            Err(BackupFailure::Elsewhere(reason)) => {
                refusals.add(endpoint, addresses, &reason)?;
                reason
            }
        };
        let reason = format!("{endpoint}: {reason}");
        if has_begun {
            if matches!(destination, Destination::Output(_)) {
                return Err(Failure::new(format!("{reason}; the output is no backup, so discard it")));
            }
            (deadline, broken) = (Instant::now() + time_limit, broken + 1);
        }
        if broken > addresses.len() || (asked >= addresses.len() && !has_begun && Instant::now() >= deadline)
        {
            return Err(Failure::new(format!("no node gave a backup, the last attempt was at {reason}")));
        }
        if told.insert(reason.clone()) {
            warn(&format!("{reason}; trying again"));
        }
        thread::sleep(PAUSE);
    }
    Err(Failure::new("no address to ask"))
}

fn begin(
    agent: &Agent,
    endpoint: &Endpoint,
    path: &str,
    time_limit: Duration,
) -> Result<Response<Body>, BackupFailure> {
    let answer = ask(agent, endpoint, path, time_limit)?;
    if answer.status() == 404 {
        return Err(BackupFailure::Elsewhere(UPGRADE.to_owned()));
    }
    accepted(answer, endpoint)
}

fn receive(
    answer: Response<Body>,
    destination: &Destination<'_>,
) -> Result<(Description, u64), BackupFailure> {
    let (file, name) = match destination {
        Destination::File(target) => (target.begin().map_err(BackupFailure::Final)?, target.part()),
        Destination::Output(file) => (file, Path::new(OUTPUT)),
    };
    let bar = bar(None, "taking the backup");
    // No byte of the file comes while the node waits for a part.
    bar.enable_steady_tick(PAUSE);
    let source = reading(BackupFrameReader::new(answer.into_body().into_reader()), &bar);
    let taken = copy(source, file, name, |copied| {
        Description::of_cluster(BufReader::with_capacity(BUFFER_BYTES, copied), name)
    });
    let length = bar.position();
    bar.finish_and_clear();
    let description = taken?;
    // Standard output may be a file too.
    if file.metadata().is_ok_and(|metadata| metadata.is_file()) {
        file.sync_all().map_err(|error| BackupFailure::Final(Failure::at(name, "write it", error)))?;
    }
    Ok((description, length))
}
