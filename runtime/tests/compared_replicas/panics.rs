//! A panic in `update` is named with its way out, and does not end the backups of the rest.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use crate::compared_replicas::bank::{Command, DEADLINE, FRAGILE, PLAIN, THREE_VOTERS, VOTERS, run_bank};

const PART: &str = "service/synod/machines/bank";

#[test]
#[ignore = "medium"]
fn a_panic_is_named_by_status_and_backups_until_a_program_applies_the_command() {
    run_bank(1, THREE_VOTERS, FRAGILE, async |bank| {
        bank.deposit(1, 10).await;
        assert!(bank.alarms().await.is_empty());
        let cause = format!("panicked at the command with index {}", bank.index().await + 1);
        bank.handle().await.execute(&Command::Deposit(1, 0), Duration::from_secs(3)).await.unwrap_err();
        let status = bank.status().await.join("\n");
        assert!(status.contains(&cause) && status.contains("deploy a program"), "{status}");
        assert!(!status.contains("then restart"), "{status}");

        let backup = timeout(Duration::from_secs(10), bank.back_up(&[])).await.expect("it fails early");
        let error = backup.unwrap_err().to_string();
        assert!(error.contains(&cause) && error.contains(&format!("--skip {PART}")), "{error}");
        bank.back_up(&[PART]).await.unwrap();

        for name in VOTERS {
            bank.restart(name, PLAIN);
            sleep(Duration::from_secs(3)).await;
        }
        assert_eq!(bank.deposit(1, 10).await, 20);
        assert!(bank.alarms().await.is_empty());
    });
}

#[test]
fn a_panic_of_one_replica_does_not_fail_a_backup() {
    run_bank(2, THREE_VOTERS, PLAIN, async |bank| {
        bank.deploy("a", FRAGILE).await;
        bank.adopt("a").await.unwrap();
        // After the panic no replica can lead until c is back, so the backup has to wait.
        bank.cluster.kill("c");
        sleep(Duration::from_secs(10)).await;
        let handle = bank.handle().await;
        handle.execute(&Command::Deposit(1, 1), DEADLINE).await.unwrap();
        let _unknown = handle.execute(&Command::Deposit(1, 0), Duration::from_millis(100)).await;
        let come_back = async {
            sleep(Duration::from_secs(2)).await;
            bank.deploy("c", PLAIN).await;
        };
        tokio::join!(bank.back_up(&[]), come_back).0.unwrap();
        assert!(bank.status().await.concat().contains("panicked"));
        let error = bank.adopt("a").await.unwrap_err().to_string();
        assert!(error.contains("panicked") && error.contains("deploy a program"), "{error}");
    });
}
