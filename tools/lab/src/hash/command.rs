//! `synod hash`: which node owns which key on a consistent-hash ring, and what moves when nodes change.

use std::borrow::Cow;
use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use serde_json::json;
use synod::protocols::shard::{Ring, RingNode};

use crate::delimited::{self, parse_delimiter};
use crate::failure::Failure;
use crate::hash::node_file::nodes;
use crate::output::{Form, print, print_json};
use crate::table::{Align, Table, printable};
use crate::text;

/// The exit code for a file with wrong contents (`EX_DATAERR`).
const DATA: u8 = 65;
/// The exit code for a file that cannot be read (`EX_IOERR`).
const FILES: u8 = 74;

/// Shows how a hash ring spreads keys over nodes.
///
/// A file of nodes has one on each line: NAME [WEIGHT [ZONE]], separated by spaces, tabs, commas or semicolons. A first
/// row with the words name, weight and zone may give the columns another order.
///
/// Exits with 64 for wrong arguments, 65 for a file with wrong contents, 74 for a file that cannot be read.
#[derive(Args, Debug)]
pub(crate) struct HashCommand {
    /// How nodes are chosen.
    #[arg(long, value_enum, default_value_t = Strategy::Ring)]
    strategy: Strategy,
    /// File of the nodes; `-` reads it from standard input.
    #[arg(long, value_name = "FILE")]
    nodes: PathBuf,
    /// Character between the fields of a node, `\t` for a tab. Default: a comma, or spaces in a line without one.
    #[arg(long, value_name = "CHARACTER", value_parser = parse_delimiter)]
    delimiter: Option<char>,
    /// Points on the ring for a node with weight 1.
    #[arg(long, value_name = "N", default_value_t = Ring::POINTS, value_parser = clap::value_parser!(u32).range(1..))]
    vnodes: u32,
    /// File with one key per line; `-` reads it from standard input. Shows the nodes of each key.
    #[arg(long, value_name = "FILE")]
    keys: Option<PathBuf>,
    /// Number of nodes that keep each key.
    #[arg(long, value_name = "R", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..))]
    replicas: u16,
    /// Other file of nodes. Shows the share of keys that get another owner with it.
    #[arg(long, value_name = "FILE")]
    diff: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Strategy {
    /// A consistent-hash ring.
    Ring,
}

impl HashCommand {
    /// Does it.
    ///
    /// # Errors
    /// The sentence names the file and the line.
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        let Strategy::Ring = self.strategy;
        let ring = self.ring(&self.nodes)?;
        let other = self.diff.as_deref().map(|file| self.ring(file)).transpose()?;
        let listed = self.keys.as_deref().map(read).transpose()?;
        let cells: Option<Vec<Cow<str>>> = self
            .keys
            .as_deref()
            .zip(listed.as_deref())
            .map(|(file, text)| delimited::keys(file, text).collect());
        let keys: Option<Vec<&str>> = cells.as_ref().map(|cells| cells.iter().map(|key| &**key).collect());
        let moved = other.map(|other| match &keys {
            Some(keys) if !keys.is_empty() => {
                let moves = |key: &&&str| {
                    let owner = |ring: &Ring| ring.owner(key.as_bytes()).map(|node| node.name.clone());
                    owner(&ring) != owner(&other)
                };
                keys.iter().filter(moves).count() as f64 / keys.len() as f64
            }
            Some(_) | None => ring.moved(&other),
        });
        let owners = |key: &str| -> Vec<&str> {
            ring.owners(key.as_bytes(), self.replicas.into()).into_iter().map(|node| &*node.name).collect()
        };
        match form {
            Form::People => {
                let mut text = String::new();
                for key in keys.iter().flatten() {
                    text += &format!("{}\t{}\n", printable(key), owners(key).join(", "));
                }
                print(text)?;
                if keys.is_none() {
                    print(table(&ring))?;
                }
                let moved = moved.map(|moved| format!("keys that move: {:.2} %\n", moved * 100.0));
                let balance = format!("largest share: {:.3} times the mean\n", ring.balance());
                print(balance + &moved.unwrap_or_default())
            }
            Form::Programs => {
                let owned = |key: &&str| json!({ "key": key, "nodes": owners(key) });
                let node = |(node, share): (&RingNode, f64)| json!({ "name": node.name, "weight": node.weight, "zone": node.zone, "share": share });
                print_json(&json!({
                    "strategy": "ring",
                    "vnodes": self.vnodes,
                    "balance": ring.balance(),
                    "moved": moved,
                    "nodes": ring.nodes().iter().zip(ring.shares()).map(node).collect::<Vec<_>>(),
                    "keys": keys.map(|keys| keys.iter().map(owned).collect::<Vec<_>>()),
                }))
            }
        }
    }

    fn ring(&self, file: &Path) -> Result<Ring, Failure> {
        let nodes =
            nodes(&read(file)?, self.delimiter).map_err(|fault| fault.in_file(file).with_code(DATA))?;
        let wrong = |reason: String| Failure::new(format!("{}: {reason}", text::name(file))).with_code(DATA);
        if nodes.is_empty() {
            return Err(wrong("there are no nodes in it, one on each line".to_owned()));
        }
        Ring::new(nodes, self.vnodes).map_err(|error| wrong(error.to_string()))
    }
}

fn table(ring: &Ring) -> String {
    let mut table = Table::new(&[("node", Align::Left), ("share", Align::Right)]);
    for (node, share) in ring.nodes().iter().zip(ring.shares()) {
        table.row(vec![node.name.clone(), format!("{:.2} %", share * 100.0)]);
    }
    table.render()
}

fn read(file: &Path) -> Result<String, Failure> {
    let bytes = text::read(file).map_err(|failure| failure.with_code(FILES))?;
    let text = text::decode(&bytes).map_err(|fault| fault.in_file(file).with_code(DATA))?;
    Ok(text.into_owned())
}
