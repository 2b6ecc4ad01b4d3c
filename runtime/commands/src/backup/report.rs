//! The summary of a backup, as text or JSON.

use std::path::Path;
use std::time::Duration;

use indicatif::HumanBytes;
use serde::Serialize;
use serde_json::json;
use synod::internal::cluster::node::KV;
use synod::internal::storage::BackupHeader;
use synod::services::backup::{ArchiveContents, ArchiveHeader, ArchivePart};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::description::Description;
use crate::failure::Failure;
use crate::output::{Form, warn};
use crate::table::{Align, Table, printable};

/// The summary of a backup of one map.
#[derive(Debug, Serialize)]
struct Report {
    file: String,
    bytes: u64,
    #[serde(flatten)]
    header: Header,
    left_out: Vec<&'static str>,
}

/// A header as programs read it.
#[derive(Debug, Serialize)]
struct Header {
    cluster: String,
    service: String,
    node: String,
    members: Vec<String>,
    program: String,
    index: u64,
    term: u64,
    log_time_ns: u64,
}

/// The summary of a backup, without a line feed at its end.
pub(super) fn report(
    file: &Path,
    description: &Description,
    bytes: u64,
    form: Form,
) -> Result<String, Failure> {
    let is_complete = description.gaps(&Default::default()).is_none();
    Ok(match (description, form) {
        (Description::Map(header), Form::People) => Report::new(file, header.clone(), bytes).text(),
        (Description::Map(header), Form::Programs) => {
            serde_json::to_string(&Report::new(file, header.clone(), bytes)).map_err(Failure::of)?
        }
        (
            Description::Cluster(ArchiveHeader { cluster, node, program, taken_ms, .. }, contents),
            Form::People,
        ) => {
            let state = match (is_complete, contents.differing.is_empty()) {
                (true, true) if !contents.stale.is_empty() => "intact but partly older",
                (true, true) => "whole",
                (true, false) => "intact but in doubt",
                (false, _) => "intact but incomplete",
            };
            format!(
                "{}: {state}, {}, the cluster {cluster} at {}\n  given by {node}, written by synod {program}\n{}",
                file.display(),
                HumanBytes(bytes),
                utc(taken_ms / 1000),
                parts_table(&contents.parts).trim_end()
            )
        }
        (
            Description::Cluster(
                header,
                ArchiveContents {
                    parts,
                    left_out,
                    silent,
                    is_moment,
                    is_final,
                    differing,
                    stale,
                    lost,
                    queues,
                    ..
                },
            ),
            Form::Programs,
        ) => {
            let report = json!({
                "file": file.display().to_string(), "bytes": bytes, "id": format!("{:016x}", header.id),
                "cluster": header.cluster, "node": header.node, "program": header.program,
                "taken_ms": header.taken_ms, "parts": parts, "left_out": left_out, "silent": silent,
                "complete": is_complete, "moment": is_moment, "final": is_final, "differing": differing,
                "stale": stale, "lost": lost, "queues": queues,
            });
            report.to_string()
        }
    })
}

/// Warns on standard error of what a backup of a whole cluster lacks, or may lack.
pub(crate) fn warn_of_gaps(description: &Description) {
    let Description::Cluster(
        _,
        ArchiveContents { parts, left_out, silent, is_moment, differing, stale, lost, queues, .. },
    ) = description
    else {
        return;
    };
    warn_of_differing(differing);
    warn_of_damage(lost);
    if !is_moment && parts.iter().any(|part| part.name.starts_with("entities/")) {
        warn("the entities are not of one moment: nodes ran an earlier release, or answered too slowly");
    }
    if !stale.is_empty() {
        let parts = stale.join(", ");
        warn(&format!(
            "these parts are older than the rest, and lack the writes since their full backup: {parts}"
        ));
    }
    if !queues.is_empty() {
        let queues = printable(&queues.join(", "));
        warn(&format!(
            "the backup lacks the unconfirmed messages of {queues}, so a restore needs --skip queues"
        ));
    }
    // A backup with losses names them as one more part.
    if left_out.len() > usize::from(!lost.is_empty()) {
        let parts = left_out.join(", ");
        warn(&format!("the backup lacks {parts}: skipped, or not yet started after an earlier restore"));
    }
    if !silent.is_empty() {
        let members = silent.join(", ");
        let stores = match parts.iter().any(|part| part.name.starts_with("stores/")) {
            true => ", and so may writes to causal and eventual stores that no other node has yet",
            false => "",
        };
        warn(&format!(
            "{members} did not answer during the backup: a service that runs only there may be missing{stores}"
        ));
    }
}

/// Lists what a backup with `--skip damaged` has left out.
pub fn warn_of_damage(lost: &[String]) {
    for loss in lost {
        warn(&format!("lost by damage: {}", printable(loss)));
    }
}

/// Warns of the state machines whose replicas differed during a backup.
pub fn warn_of_differing(machines: &[String]) {
    for name in machines {
        warn(&format!(
            "the replicas of the state machine {name} differed: the backup has the leader's copy, which may be wrong"
        ));
    }
}

/// One indented line for each part, below headings.
pub(crate) fn parts_table(parts: &[ArchivePart]) -> String {
    let mut table =
        Table::new(&[("part", Align::Left), ("sections", Align::Right), ("uncompressed", Align::Right)]);
    for part in parts {
        table.row(vec![part.name.clone(), part.sections.to_string(), HumanBytes(part.bytes).to_string()]);
    }
    table.render().lines().flat_map(|line| ["  ", line, "\n"]).collect()
}

/// Seconds since 1970, in the form `2026-12-24T18:00:00Z`.
pub fn utc(seconds: u64) -> String {
    let time = i64::try_from(seconds).ok().and_then(|it| OffsetDateTime::from_unix_timestamp(it).ok());
    time.and_then(|time| time.format(&Rfc3339).ok()).unwrap_or_else(|| seconds.to_string())
}

/// Milliseconds since 1970, in the form `2026-12-24T18:00:00.250Z`.
pub(super) fn utc_ms(time_ms: u64) -> String {
    format!("{}.{:03}Z", utc(time_ms / 1000).trim_end_matches('Z'), time_ms % 1000)
}

impl Report {
    fn new(file: &Path, header: BackupHeader, bytes: u64) -> Self {
        let left_out = left_out(&header);
        let BackupHeader { cluster, service, node, program, members, index, term, time, .. } = header;
        let header = Header {
            cluster,
            service,
            node,
            members,
            program,
            index: index.0,
            term: term.0,
            log_time_ns: time.0,
        };
        Self { file: file.display().to_string(), bytes, header, left_out }
    }

    fn text(&self) -> String {
        let Self { file, bytes, header, left_out } = self;
        let Header { cluster, service, node, members, program, index, term, log_time_ns } = header;
        let time = Duration::from_nanos(*log_time_ns);
        format!(
            "{file}: whole, {}, one map only\n  {service} of {cluster} up to index {index} (term {term}, log time {time:.1?}), \
             given by {node}, written by synod {program}\n  members then: {}\n  not in this backup: {}\n  \
             to save the whole cluster, take a backup without --map and --group",
            HumanBytes(*bytes),
            members.join(", "),
            left_out.join(", ")
        )
    }
}

/// A backup in few words, for sentences.
pub(crate) fn described(header: &BackupHeader) -> String {
    format!("{} of {} up to index {}", header.service, header.cluster, header.index)
}

/// What a cluster may keep beside the map that a backup holds.
pub(crate) fn left_out(header: &BackupHeader) -> Vec<&'static str> {
    let maps: &[&str] =
        if header.service == KV { &["the keys of groups"] } else { &["the first map", "other groups"] };
    [&["entities", "registers", "queues", "other replicated services"], maps].concat()
}
