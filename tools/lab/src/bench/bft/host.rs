//! A process that is a member of both groups of the benchmark. It ends with the one that started it.

use std::io::{self, Read};
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use synod::prelude::*;
use synod_bft::ByzantineNode;

use crate::failure::Failure;
use crate::stop_requests::{Ends, Input};
use crate::test_keys::{test_key, test_roster};

/// The name of both groups.
pub(super) const GROUP: &str = "bench";
pub(super) const GRACE: Duration = Duration::from_secs(2);

/// Hosts the groups for `synod bench bft`, which starts it.
#[derive(Args, Debug)]
pub(crate) struct BftHostCommand {
    /// The node's file. Its peers are the other members.
    #[arg(long)]
    config: PathBuf,
}

/// Counts the bytes of its commands.
#[derive(Default)]
pub(super) struct ByteCount(u64);

impl StateMachine for ByteCount {
    type Command = Bytes;
    type Reply = u64;
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, _: Applied, command: Bytes) -> u64 {
        self.0 += command.len() as u64;
        self.0
    }

    fn query(&self, (): ()) -> u64 {
        self.0
    }

    fn snapshot(&self) -> Frozen {
        let count = self.0;
        Frozen::new(move |writer| writer.write_all(&count.to_le_bytes()))
    }

    fn restore(reader: &mut dyn Read) -> io::Result<Self> {
        let mut bytes = [0; 8];
        reader.read_exact(&mut bytes)?;
        Ok(Self(u64::from_le_bytes(bytes)))
    }
}

impl BftHostCommand {
    /// Hosts the groups until standard input ends.
    ///
    /// # Errors
    /// When the node does not start.
    pub(crate) fn run(self) -> Result<(), Failure> {
        let config = NodeConfig::from_file(&self.config, &[]).map_err(Failure::of)?;
        let names: Vec<&str> = config.peers.keys().chain([&config.node]).map(PeerName::as_str).collect();
        actix_rt::System::new().block_on(async {
            let mut ends = Ends::listen(Input::Held)
                .map_err(|error| Failure::new(format!("cannot catch signals: {error}")))?;
            // Threads as in `synod node`.
            let builder = NodeBuilder::from_config(&config)
                .map_err(Failure::of)?
                .link_thread(LinkThread::WithProtocols);
            let node = builder.open_to_clients(GROUP).start().await.map_err(Failure::of)?;
            let _raft = node.replicated(GROUP, &names, ByteCount::default()).await.map_err(Failure::of)?;
            let participant = test_roster(names.iter().copied()).with_key(test_key(node.name().as_str()));
            let _bft = node.byzantine(GROUP, participant, ByteCount::default()).await.map_err(Failure::of)?;
            ends.next().await;
            node.shutdown(GRACE).await;
            Ok(())
        })
    }
}
