//! The workflow that Restate runs, and the server of its SDK. It does what `Errand::call` of `synod bench entities` does.

use std::future::pending;
use std::net::{Ipv4Addr, SocketAddr};
use std::num::NonZero;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::available_parallelism;

use restate_sdk::prelude::*;
use tokio::net::TcpSocket;
use tokio::runtime::{Builder, Runtime};

use crate::Failure;

static STEPS_RUN: AtomicU64 = AtomicU64::new(0);

struct Errand;

#[workflow]
impl Errand {
    /// Each step returns at once, and the next one waits until its result is stored. Gives the number of steps.
    #[handler]
    async fn run(&self, context: WorkflowContext<'_>, steps: u32) -> Result<u32, HandlerError> {
        let mut done = 0;
        for step in 0..steps {
            let call = move || async move {
                STEPS_RUN.fetch_add(1, Ordering::Relaxed);
                Ok(step + 1)
            };
            done = context.run(call).name(format!("call {step}")).await?;
        }
        Ok(done)
    }
}

/// The server, on threads of its own. Dropping it stops them.
pub(crate) struct Deployment {
    pub(crate) address: SocketAddr,
    _runtime: Runtime,
}

impl Deployment {
    pub(crate) fn start() -> Result<Self, Failure> {
        // Restate's nodes need most of the cores.
        let threads = available_parallelism().map_or(1, NonZero::get).div_ceil(4);
        let runtime = Builder::new_multi_thread().worker_threads(threads).enable_all().build()?;
        let listener = runtime.block_on(async {
            let socket = TcpSocket::new_v4()?;
            // Connections inherit it. The SDK does not set it, and a step could then wait for a delayed acknowledgement.
            socket.set_nodelay(true)?;
            socket.bind((Ipv4Addr::LOCALHOST, 0).into())?;
            socket.listen(1_024)
        })?;
        let (address, server) =
            (listener.local_addr()?, HttpServer::new(Endpoint::builder().bind(Errand).build()));
        runtime.spawn(server.serve_with_cancel(listener, pending::<()>()));
        Ok(Self { address, _runtime: runtime })
    }
}

/// How many steps have run in this process.
pub(crate) fn steps_run() -> u64 {
    STEPS_RUN.load(Ordering::Relaxed)
}
