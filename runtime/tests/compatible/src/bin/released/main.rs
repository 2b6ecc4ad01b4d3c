//! Runs the released program that `RELEASED_PROGRAM` names.
//!
//! The name is no argument, because the programs read their own arguments, and `hello` starts itself again.

mod bank;
mod carts;
mod counter;
mod family;
mod hello;
mod hello_815b648;
mod lock;
mod near_cache;
mod orders;
mod own_protocol;
mod readme_815b648;
mod scheduler;
mod stock_new;
mod stock_old;

use std::process::{ExitCode, Termination};

fn main() -> ExitCode {
    match std::env::var("RELEASED_PROGRAM").unwrap_or_default().as_str() {
        "bank" => bank::main(),
        "carts" => carts::main(),
        "counter" => counter::main(),
        "family" => family::main(),
        "hello" => hello::main(),
        "hello_815b648" => hello_815b648::main(),
        "lock" => lock::main(),
        "near_cache" => near_cache::main(),
        "orders" => orders::main(),
        "own_protocol" => own_protocol::main(),
        "readme_815b648" => readme_815b648::main().report(),
        "scheduler" => scheduler::main(),
        "stock_new" => stock_new::main(),
        "stock_old" => stock_old::main(),
        other => panic!("RELEASED_PROGRAM is {other:?}, which names no program"),
    }
}
