//! A guest with a state machine: its start after a change, and the commands `check`, `export` and `import`.

use std::fs;
use std::process::ExitCode;

use synod_app::prelude::*;
use synod_app::synod::services::SerdeStateMachine;
use synod_testkit::TIMEOUT;

use super::apps::{app, files};
use super::program::GRACE;

macro_rules! ledger {
    ($machine:ident, $command:ident { $($field:ident),+ }) => {
        #[derive(Clone, Default, Serialize, Deserialize)]
        struct $machine {
            total: u64,
        }

        #[derive(Serialize, Deserialize)]
        struct $command { $($field: u64),+ }

        impl SerdeStateMachine for $machine {
            type Command = $command;
            type Reply = u64;

            fn update(&mut self, $command { price, rebate }: $command) -> u64 {
                self.total += price - rebate;
                self.total
            }
        }
    };
}

ledger!(Ledger, Sale { price, rebate });
ledger!(SwappedLedger, SwappedSale { rebate, price });

fn first() -> App {
    App::new("demo").state_machine("ledger", Ledger::default())
}

fn swapped() -> App {
    App::new("demo").state_machine("ledger", SwappedLedger::default())
}

async fn sell(node: &Node) -> u64 {
    let ledger = node.state_machine::<Ledger>("ledger").unwrap();
    ledger.execute(&Sale { price: 9, rebate: 2 }, TIMEOUT).await.unwrap()
}

#[tokio::test]
async fn a_state_machine_that_would_be_misread_fails_check_and_the_start() {
    let (places, _kept) = files(1);
    let node = App::start(places[0].config(), first).await.unwrap();
    assert_eq!(sell(&node).await, 7);
    let check = ["demo", "check", "--addr", &places[0].http.to_string()];
    assert_eq!(App::run_command(check, first), Some(ExitCode::SUCCESS));
    assert_eq!(App::run_command(check, swapped), Some(ExitCode::FAILURE));
    node.shutdown(GRACE).await;

    let error = App::start(places[0].config(), swapped).await.err().unwrap().to_string();
    assert!(error.contains("as (price, rebate), and this program has (rebate, price)"), "{error}");
    let node = App::start(places[0].config(), first).await.unwrap();
    assert_eq!(sell(&node).await, 14);
    node.shutdown(GRACE).await;
}

#[tokio::test]
async fn a_program_without_entities_exports_its_state_machine_and_an_import_passes_it_at_any_size() {
    let (places, (root, _ports)) = files(1);
    let node = App::start(places[0].config(), first).await.unwrap();
    sell(&node).await;
    let file = root.path().join("export.jsonl");
    let export = ["demo", "export", file.to_str().unwrap(), "--addr", &places[0].http.to_string()];
    assert_eq!(App::run_command(export, first), Some(ExitCode::SUCCESS));
    node.shutdown(GRACE).await;
    let text = fs::read_to_string(&file).unwrap();
    let state = r#"{"machine":"ledger","state":{"total":7}}"#;
    assert_eq!(
        Vec::from_iter(text.lines()),
        [r#"{"export":"begin"}"#, state, r#"{"export":"end","left_out":{}}"#]
    );

    let import = ["demo", "import", file.to_str().unwrap(), "--check"];
    for total in ["7".to_owned(), format!("\"{}\"", "7".repeat(9 << 20))] {
        fs::write(&file, text.replace('7', &total)).unwrap();
        assert_eq!(App::run_command(import, app), Some(ExitCode::FAILURE));
        assert_eq!(
            App::run_command([&import[..], &["--only-states"]].concat(), app),
            Some(ExitCode::SUCCESS)
        );
    }
}
