//! The node's connections to PostgreSQL, and the tables of the shop.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use futures_util::lock::Mutex;
use synod_app::actix_web::rt::{spawn, time::timeout};
use synod_app::prelude::*;
use tokio_postgres::{Client, Config, NoTls};

const TIMEOUT: Duration = Duration::from_secs(20);

/// Ends the transaction of a frozen node.
const SESSION: &str = "SET idle_in_transaction_session_timeout = '10s'";

/// The lock lets one node at a time create the tables.
const SETUP: &str = r#"
    SELECT pg_advisory_xact_lock(hashtext('shop'));
    CREATE TABLE IF NOT EXISTS shop_offsets (shard bigint PRIMARY KEY, position text NOT NULL);
    CREATE TABLE IF NOT EXISTS shop_orders (
        id text COLLATE "C" PRIMARY KEY, shard bigint NOT NULL, user_id text NOT NULL,
        paid boolean NOT NULL, total_cost numeric NOT NULL);
    CREATE INDEX IF NOT EXISTS shop_orders_by_user ON shop_orders (user_id, id);
"#;

/// Two connections, so that requests do not wait for the projection.
#[derive(Deserialize)]
#[serde(try_from = "String")]
pub struct Database {
    pub reader: Connection,
    pub writer: Arc<Connection>,
}

impl TryFrom<String> for Database {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let config: Config = text.parse().map_err(|error| describe(&error))?;
        let connection = || Connection { config: config.clone(), client: Mutex::new(None) };
        Ok(Self { reader: connection(), writer: Arc::new(connection()) })
    }
}

/// It opens at its first use, and again after any failure.
pub struct Connection {
    config: Config,
    client: Mutex<Option<Client>>,
}

impl Connection {
    pub async fn with<T>(
        &self,
        work: impl AsyncFnOnce(&mut Client) -> Result<T, Box<dyn Error>>,
    ) -> Result<T, Box<dyn Error>> {
        let run = async {
            let mut slot = self.client.lock().await;
            let mut client = match slot.take().filter(|client| !client.is_closed()) {
                Some(client) => client,
                None => self.connect().await?,
            };
            work(&mut client).await.inspect(|_| *slot = Some(client))
        };
        let result = timeout(TIMEOUT, run).await.unwrap_or_else(|late| Err(late.into()));
        Ok(result.map_err(|error| format!("PostgreSQL: {}", describe(&*error)))?)
    }

    async fn connect(&self) -> Result<Client, tokio_postgres::Error> {
        let (client, connection) = self.config.connect(NoTls).await?;
        spawn(connection);
        client.batch_execute(SESSION).await?;
        // A read-only database refuses CREATE, also of what exists.
        let is_new = "SELECT to_regclass('shop_orders') IS NULL OR to_regclass('shop_offsets') IS NULL";
        if client.query_one(is_new, &[]).await?.get(0) {
            client.batch_execute(SETUP).await?;
        }
        Ok(client)
    }
}

fn describe(error: &dyn Error) -> String {
    error.source().map_or_else(|| error.to_string(), |cause| format!("{error}: {cause}"))
}
