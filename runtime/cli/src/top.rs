//! `synod top`: why the cluster is slow, and where its time goes.

use std::io::{IsTerminal, stdout};
use std::time::Duration;

use clap::Args;
use synod::internal::telemetry::{LoadKey, LoadRow, time_text};
use synod_dashboard::internal::TopReport;

use crate::client::{Client, Connection, Path, Request, TimeLimit};
use crate::failure::Failure;
use crate::nodes::read;
use crate::output::{Form, print, print_json};
use crate::shards::columns;
use crate::table::printable;

const WATCH_INTERVAL: Duration = Duration::from_secs(2);
const CLEAR_SCREEN: &str = "\x1b[H\x1b[2J";
const MISSING: &str = "-";

/// Says why the cluster is slow, and shows the busiest nodes, shards, entities, methods, routes and callers.
///
/// The figures are means over the last 5 to 10 seconds. `busy` is the share of one thread. It exits with 0 whatever it finds.
#[derive(Args, Debug)]
pub(crate) struct TopCommand {
    /// Maximum number of shards, entities, methods, routes and callers to show, 1 to 50.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u8).range(1..=50))]
    rows: u8,
    /// Show new figures every two seconds.
    #[arg(long)]
    watch: bool,
    #[command(flatten)]
    connection: Connection,
}

impl TopCommand {
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        let client = Client::new(&self.connection)?;
        let clear = if self.watch && stdout().is_terminal() { CLEAR_SCREEN } else { "" };
        loop {
            let report = self.ask(&client)?;
            match form {
                Form::People => print(format!("{clear}{}", render(&report)))?,
                Form::Programs => print_json(&report)?,
            }
            if !self.watch {
                return Ok(());
            }
            std::thread::sleep(WATCH_INTERVAL);
        }
    }

    fn ask(&self, client: &Client) -> Result<TopReport, Failure> {
        let answer = client.call(&Request::read(Path::new("/top")), TimeLimit::of(&self.connection))?;
        if answer.status == 404 {
            return Err(Failure::new(
                "this address has no route /top: give --addr the listen.http of a node that runs 0.4.0 or later",
            ));
        }
        let mut report: TopReport = read(&answer)?;
        report.shards.truncate(self.rows.into());
        for rows in [&mut report.entities, &mut report.methods, &mut report.routes, &mut report.callers] {
            rows.truncate(self.rows.into());
        }
        Ok(report)
    }
}

fn render(report: &TopReport) -> String {
    let mut tables = vec![
        pools(report),
        nodes(report),
        shards(report),
        handlers(&["entity", "method", "shard"], &report.entities, |it| {
            vec![it.name.clone(), it.method.clone(), it.shard.to_string()]
        }),
        handlers(&["method", "kind"], &report.methods, |it| vec![it.method.clone(), it.name.clone()]),
        requests("route", &report.routes),
        requests("caller", &report.callers),
    ];
    tables.retain(|table| table.lines().count() > 1);
    if report.is_redacted {
        tables.push(
            "Entities, methods, routes and callers need a token with `--administer` or `--read ''`.\n"
                .to_owned(),
        );
    }
    format!("{}\n{}", causes(report), tables.join("\n"))
}

fn causes(report: &TopReport) -> String {
    if report.causes.is_empty() {
        return format!("{}\n", printable(&report.summary));
    }
    report
        .causes
        .iter()
        .map(|it| format!("{}.\n  {}\n", printable(&it.what), printable(&it.advice)))
        .collect()
}

fn pools(report: &TopReport) -> String {
    let mut table =
        columns(&["pool"], &["calls/s", "refused/s", "whole call", "waiting", "handler", "commit"]);
    for pool in &report.pools {
        let mut cells = vec![pool.name.clone(), rate(pool.per_second), rate(pool.refused_per_second)];
        cells.extend([pool.call_us, pool.wait_us, pool.handler_us, pool.commit_us].map(time));
        table.row(cells);
    }
    table.render()
}

fn nodes(report: &TopReport) -> String {
    let mut table =
        columns(&["node", "state"], &["cores used", "wait for a core", "disk sync", "round trip"]);
    for node in &report.nodes {
        let delays = node.delays.as_ref();
        let cores = node.cores_used.zip(node.cores_max()).map(|(used, all)| format!("{used:.2} of {all}"));
        table.row(vec![
            node.name.clone(),
            node.state.clone(),
            cores.unwrap_or_else(|| MISSING.to_owned()),
            time(delays.map(|it| it.wake_delay_us)),
            time(delays.map(|it| it.sync_us)),
            time(delays.map(|it| it.round_trip_us)),
        ]);
    }
    table.render()
}

fn shards(report: &TopReport) -> String {
    let mut table =
        columns(&["shard", "pool", "host", "state"], &["calls/s", "busy", "commit", "queued", "oldest"]);
    for shard in &report.shards {
        let state = match (shard.is_overloaded, shard.waiting) {
            (true, _) => "overloaded",
            (false, 0) => "keeps up",
            (false, _) => "behind",
        };
        table.row(vec![
            shard.shard.to_string(),
            shard.pool.clone(),
            shard.host.clone().unwrap_or_else(|| MISSING.to_owned()),
            state.to_owned(),
            rate(shard.per_second),
            percent(shard.busy),
            time(shard.commit_us),
            shard.waiting.to_string(),
            time((shard.waiting > 0).then_some(shard.wait_us)),
        ]);
    }
    table.render()
}

fn handlers(titles: &[&'static str], rows: &[LoadRow], names: fn(&LoadKey) -> Vec<String>) -> String {
    let mut table = columns(titles, &["calls/s", "handler", "busy"]);
    for row in rows {
        let mut cells = names(&row.key);
        cells.extend([rate(row.per_second), time(row.mean_us()), percent(row.busy)]);
        table.row(cells);
    }
    table.render()
}

fn requests(title: &'static str, rows: &[LoadRow]) -> String {
    let mut table = columns(&[title, "port"], &["requests/s", "errors/s", "time"]);
    for row in rows {
        table.row(vec![
            row.key.name.clone(),
            row.key.scope.clone(),
            rate(row.per_second),
            rate(row.errors_per_second),
            time(row.mean_us()),
        ]);
    }
    table.render()
}

fn rate(per_second: f64) -> String {
    let decimals = usize::from(per_second > 0.0 && per_second < 10.0);
    format!("{per_second:.decimals$}")
}

fn percent(share: f64) -> String {
    format!("{} %", rate(share * 100.0))
}

fn time(microseconds: Option<u64>) -> String {
    microseconds.map_or_else(|| MISSING.to_owned(), time_text)
}
