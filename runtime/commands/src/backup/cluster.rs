//! Downloads the backup of a whole cluster, and verifies it on the way.

use std::collections::BTreeSet;
use std::io::BufReader;
use std::thread;
use std::time::{Duration, Instant};

use percent_encoding::utf8_percent_encode;
use synod_http::internal::BackupFrameReader;
use ureq::http::Response;
use ureq::{Agent, Body};

use super::description::Description;
use super::destination::Destination;
use super::online::{BackupFailure, GRACE, PAUSE, TIMEOUT, accepted, ask, copy};
use super::progress::{bar, reading};
use crate::connection::{Connection, Endpoint, RESERVED, Refusals};
use crate::failure::Failure;
use crate::output::warn;

/// The longest time that a node grants for one part.
const TIMEOUT_MAX: Duration = Duration::from_secs(3_600);
/// How often a backup that broke off begins again, if there are fewer addresses.
const RESTARTS_MIN: usize = 4;
const BUFFER_BYTES: usize = 256 << 10;
const UPGRADE: &str = "it has no route /backup/all: upgrade the node, or give the address of its listen.http";

/// Asks the nodes in turn until one has given a whole backup. Gives its length too.
///
/// It fails when too many backups broke off, or no node began one for `--timeout`.
pub(super) fn take(
    connection: &Connection,
    skip: &[String],
    destination: &mut Destination,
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
            if !destination.can_begin_again() {
                return Err(Failure::new(format!("{reason}; the output is no backup, so discard it")));
            }
            (deadline, broken) = (Instant::now() + time_limit, broken + 1);
        }
        if broken > addresses.len().max(RESTARTS_MIN)
            || (asked >= addresses.len() && !has_begun && Instant::now() >= deadline)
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
    destination: &mut Destination,
) -> Result<(Description, u64), BackupFailure> {
    let bar = bar(None, "taking the backup");
    // No byte of the file comes while the node waits for a part.
    bar.enable_steady_tick(PAUSE);
    let source = reading(BackupFrameReader::new(answer.into_body().into_reader()), &bar);
    let taken = copy(source, destination, |copied, name| {
        Description::of_cluster(&mut BufReader::with_capacity(BUFFER_BYTES, copied), name)
    });
    bar.finish_and_clear();
    Ok((taken?, destination.length))
}
