//! Clients that write the same value over and over, each the next time when the last write is acknowledged.

use std::time::Duration;

use tokio::time::Instant;

/// What is written.
pub(crate) const VALUE: [u8; 256] = [b'v'; 256];

/// What clients ask for, and of which keys.
#[derive(Clone, Copy)]
pub(crate) struct Load {
    pub(crate) write: Write,
    pub(crate) keys: Keys,
}

/// How clients write.
#[derive(Clone, Copy)]
pub(crate) enum Write {
    /// Whatever is there.
    Put,
    /// If the key has the version that the client saw last. After a conflict the client reads the version again.
    CompareAndSet,
}

/// Where clients write.
#[derive(Clone, Copy)]
pub(crate) enum Keys {
    /// Each client has a key of its own.
    Own,
    /// All clients write the same key.
    Shared,
}

/// One client of a contestant.
pub(crate) trait Client: 'static {
    /// The version of a key that has a value.
    ///
    /// # Errors
    /// What came instead.
    async fn version(&mut self, key: &str) -> Result<u64, String>;

    /// Writes [`VALUE`], if the key has the expected version. Gives the new version, or `None` when it has another one.
    ///
    /// # Errors
    /// What came instead.
    async fn write(&mut self, key: &str, expected: Option<u64>) -> Result<Option<u64>, String>;
}

/// Successful writes a second of all clients together. The first tenth of the time does not count.
///
/// # Errors
/// The first failure of any.
pub(crate) async fn rate<C: Client>(clients: Vec<C>, load: Load, duration: Duration) -> Result<f64, String> {
    let begin = Instant::now() + duration / 10;
    let writing: Vec<_> = clients
        .into_iter()
        .enumerate()
        .map(|(number, client)| {
            let key = match load.keys {
                Keys::Own => format!("own-{number}"),
                Keys::Shared => "shared".to_owned(),
            };
            tokio::task::spawn_local(write_until(client, key, load.write, begin, begin + duration))
        })
        .collect();
    let mut writes = 0;
    for written in writing {
        writes += written.await.map_err(|error| error.to_string())??;
    }
    Ok(writes as f64 / duration.as_secs_f64())
}

/// Counts the successful writes that were answered between two moments.
async fn write_until(
    mut client: impl Client,
    key: String,
    write: Write,
    begin: Instant,
    end: Instant,
) -> Result<u32, String> {
    let (mut writes, mut seen) = (0, None);
    loop {
        let written = client.write(&key, seen).await?;
        let now = Instant::now();
        if now >= end {
            return Ok(writes);
        }
        writes += u32::from(written.is_some() && now >= begin);
        seen = match (write, written) {
            (Write::Put, _) => None,
            (Write::CompareAndSet, Some(version)) => Some(version),
            (Write::CompareAndSet, None) => Some(client.version(&key).await?),
        };
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    /// A key that another client changes before every second write. A write takes a millisecond.
    #[derive(Default)]
    struct Disturbed {
        version: u64,
        writes: u64,
    }

    impl Client for Disturbed {
        async fn version(&mut self, _: &str) -> Result<u64, String> {
            Ok(self.version)
        }

        async fn write(&mut self, _: &str, expected: Option<u64>) -> Result<Option<u64>, String> {
            sleep(Duration::from_millis(1)).await;
            self.writes += 1;
            self.version += self.writes % 2;
            let fits = expected.is_none_or(|expected| expected == self.version);
            self.version += u64::from(fits);
            Ok(fits.then_some(self.version))
        }
    }

    #[tokio::test(start_paused = true)]
    async fn writes_that_met_a_conflict_do_not_count() {
        for (write, expected) in [(Write::Put, 1_000.0), (Write::CompareAndSet, 500.0)] {
            let load = Load { write, keys: Keys::Own };
            let clients = vec![Disturbed::default()];
            let local = tokio::task::LocalSet::new();
            let rate = local.run_until(rate(clients, load, Duration::from_secs(1))).await;
            assert_eq!(rate, Ok(expected));
        }
    }
}
