//! Runs the sample that the first argument names, or lists all of them.

mod programs;

use std::error::Error;
use std::process::ExitCode;

use programs::{
    bank, carts, counter, family, hello, ledger, lock, near_cache, orders, own_protocol, scheduler,
    stock_new, stock_old,
};

/// Gets the arguments after the sample's name.
type Main = fn(&[String]) -> Result<(), Box<dyn Error>>;

const SAMPLES: &[(&str, Main, &str)] = &[
    ("bank", bank::main, "transactions between accounts, with #[entity]"),
    ("hello", hello::main, "an actor that another process calls, with #[actor]"),
    ("scheduler", scheduler::main, "an actor on one node at a time, with #[actor]"),
    ("orders", orders::main, "a durable queue and a topic"),
    ("lock", lock::main, "a lock on registers that fences a paused holder"),
    ("near_cache", near_cache::main, "a cache that three nodes share"),
    ("counter", counter::main, "a replicated state machine that loses its leader"),
    ("ledger", ledger::main, "four organisations, of which one lies as --lie says"),
    ("carts", carts::main, "entities by hand, while nodes come and go"),
    ("family", family::main, "actors by hand that fail, restart and depend on each other"),
    ("own_protocol", own_protocol::main, "a protocol of your own"),
    ("stock_old", stock_old::main, "one node before a rolling upgrade; takes NAME DIRECTORY ADDRESS"),
    ("stock_new", stock_new::main, "the same node after it"),
];

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let chosen = arguments.split_first().filter(|(name, _)| !["-h", "--help"].contains(&name.as_str()));
    let Some((name, arguments)) = chosen else {
        println!("{}", usage());
        return ExitCode::SUCCESS;
    };
    let result = match SAMPLES.iter().find(|(known, ..)| known == name) {
        Some((_, main, _)) => main(arguments),
        None => Err("there is no such sample; run without arguments for the list".into()),
    };
    let Err(error) = result else { return ExitCode::SUCCESS };
    eprintln!("{name}: {error}");
    ExitCode::FAILURE
}

fn usage() -> String {
    let lines: Vec<_> = SAMPLES.iter().map(|(name, _, subject)| format!("  {name:14}{subject}")).collect();
    format!("Usage: cargo run -p synod-samples -- NAME [--sim --seed N]\n\n{}", lines.join("\n"))
}
