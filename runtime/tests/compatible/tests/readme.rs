//! The example of the README: it checks itself.

use std::process::Command;

#[test]
fn the_example_of_the_readme_works() {
    let run = Command::new(env!("CARGO_BIN_EXE_released_readme_815b648")).output().unwrap();
    assert!(run.status.success(), "{}", String::from_utf8_lossy(&run.stderr));
}
