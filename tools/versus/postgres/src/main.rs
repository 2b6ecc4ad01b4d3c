//! The shop's checkout as most teams would build it: an HTTP service with a pool of connections to PostgreSQL.
//!
//! `tools/bench/shop_throughput.py` creates the tables and the stored function, and starts this as `versus-postgres ADDRESS DATABASE`.

use std::error::Error;

use actix_web::error::ErrorServiceUnavailable;
use actix_web::web::{Data, Path};
use actix_web::{App, HttpResponse, HttpServer, post};
use deadpool_postgres::{Manager, Pool};
use tokio_postgres::NoTls;

/// Maximum number of connections to the database. Further requests wait for one.
const CONNECTIONS_MAX: usize = 64;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[actix_web::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = std::env::args().skip(1);
    let (address, database) =
        arguments.next().zip(arguments.next()).ok_or("usage: versus-postgres ADDRESS DATABASE")?;
    let pool = Pool::builder(Manager::new(database.parse()?, NoTls)).max_size(CONNECTIONS_MAX).build()?;
    let pool = Data::new(pool);
    HttpServer::new(move || App::new().app_data(pool.clone()).service(checkout)).bind(address)?.run().await?;
    Ok(())
}

#[post("/orders/checkout/{order}")]
async fn checkout(pool: Data<Pool>, order: Path<i32>) -> actix_web::Result<HttpResponse> {
    pay(&pool, *order).await.map_err(ErrorServiceUnavailable)?;
    Ok(HttpResponse::Ok().content_type("application/json").body(r#"{"paid":true}"#))
}

/// One round trip, with a statement that each connection prepares once.
async fn pay(pool: &Pool, order: i32) -> Result<(), Box<dyn Error>> {
    let connection = pool.get().await?;
    let statement = connection.prepare_cached("select checkout($1)").await?;
    connection.execute(&statement, &[&order]).await?;
    Ok(())
}
