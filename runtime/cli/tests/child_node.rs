//! Runs an `App` as a node, in a test that another test has started as a process.

use std::path::PathBuf;

use clap::Parser;
use synod_app::App;
use synod_app::internal::{NodeOptions, run_node};

#[derive(Parser)]
struct Arguments {
    config: PathBuf,
    #[command(flatten)]
    options: NodeOptions,
}

/// The arguments are the node's file and its options. The node ends with its standard input.
pub(crate) fn run(app: App, arguments: &[String]) {
    let line = ["node", "--exit-with-stdin"].into_iter().chain(arguments.iter().map(String::as_str));
    let Arguments { config, options } = Arguments::parse_from(line);
    assert!(run_node(app, config, options).is_ok());
}
