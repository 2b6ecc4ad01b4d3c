//! The table of benchmarks.

use clap::{Args, Subcommand};

use crate::bench::bft::command::BftBenchCommand;
use crate::bench::bft::host::BftHostCommand;
use crate::bench::entities::command::EntitiesCommand;
use crate::bench::entities::host::EntityHostCommand;
use crate::bench::groups::command::GroupsCommand;
use crate::bench::kv::command::KvBenchCommand;
use crate::bench::live::command::LiveBenchCommand;
use crate::bench::live::host::LiveHostCommand;
use crate::bench::messaging::command::MessagingCommand;
use crate::bench::messaging::echo::EchoCommand;
use crate::bench::nodes::command::NodesCommand;
use crate::bench::operations::command::OperationsCommand;
use crate::bench::registry::command::RegistryCommand;
use crate::bench::storage::command::StorageCommand;
use crate::bench::store::command::StoreBenchCommand;
use crate::failure::Failure;
use crate::output::Form;

/// Measures the speed of synod on this machine.
///
/// The output has the minimum, median and maximum of several runs. Without a command, it measures `messaging` and `kv`.
#[derive(Args, Debug)]
pub(crate) struct BenchCommand {
    #[command(subcommand)]
    benchmark: Option<Benchmark>,
}

#[derive(Subcommand, Debug)]
enum Benchmark {
    Messaging(MessagingCommand),
    Kv(KvBenchCommand),
    Storage(StorageCommand),
    Bft(BftBenchCommand),
    Groups(GroupsCommand),
    Entities(EntitiesCommand),
    Live(LiveBenchCommand),
    Store(StoreBenchCommand),
    Registry(RegistryCommand),
    Nodes(NodesCommand),
    Operations(OperationsCommand),
    #[command(hide = true)]
    Echo(EchoCommand),
    #[command(hide = true)]
    EntityHost(EntityHostCommand),
    #[command(hide = true)]
    BftHost(BftHostCommand),
    #[command(hide = true)]
    LiveHost(LiveHostCommand),
}

impl BenchCommand {
    /// Does it.
    ///
    /// # Errors
    /// When a process does not start, or an answer is wrong.
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        match self.benchmark {
            None => {
                MessagingCommand::default().run(form)?;
                KvBenchCommand::default().run(form)
            }
            Some(Benchmark::Messaging(messaging)) => messaging.run(form),
            Some(Benchmark::Kv(kv)) => kv.run(form),
            Some(Benchmark::Storage(storage)) => storage.run(form),
            Some(Benchmark::Bft(bft)) => bft.run(form),
            Some(Benchmark::BftHost(host)) => host.run(),
            Some(Benchmark::Groups(groups)) => groups.run(form),
            Some(Benchmark::Entities(entities)) => entities.run(form),
            Some(Benchmark::Live(live)) => live.run(form),
            Some(Benchmark::LiveHost(host)) => host.run(),
            Some(Benchmark::Registry(registry)) => registry.run(form),
            Some(Benchmark::Nodes(nodes)) => nodes.run(form),
            Some(Benchmark::Operations(operations)) => operations.run(form),
            Some(Benchmark::Store(store)) => store.run(form),
            Some(Benchmark::Echo(echo)) => echo.run(),
            Some(Benchmark::EntityHost(host)) => host.run(),
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(subcommand)]
        benchmark: Benchmark,
    }

    #[test]
    fn what_is_measured_without_a_name_is_what_is_measured_by_default() {
        let parsed =
            |name: &str| Line::try_parse_from(["bench", name]).map(|line| format!("{:?}", line.benchmark));
        assert_eq!(
            parsed("messaging").unwrap(),
            format!("{:?}", Benchmark::Messaging(MessagingCommand::default()))
        );
        assert_eq!(parsed("kv").unwrap(), format!("{:?}", Benchmark::Kv(KvBenchCommand::default())));
    }
}
