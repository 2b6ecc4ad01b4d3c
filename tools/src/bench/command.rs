//! The table of benchmarks.

use clap::{Args, Subcommand};

use crate::bench::echo::EchoCommand;
use crate::bench::entities::EntitiesCommand;
use crate::bench::entity_host::EntityHostCommand;
use crate::bench::groups::GroupsCommand;
use crate::bench::kv::KvCommand;
use crate::bench::messaging::MessagingCommand;
use crate::bench::storage::StorageCommand;
use crate::failure::Failure;
use crate::output::Form;

/// Measures the speed of synod on this machine.
///
/// The output has the minimum, median and maximum of several runs. Without a command, it measures `messaging` and `kv`.
#[derive(Args, Debug)]
pub(crate) struct BenchCommand {
    #[command(subcommand)]
    what: Option<What>,
}

#[derive(Subcommand, Debug)]
enum What {
    Messaging(MessagingCommand),
    Kv(KvCommand),
    Storage(StorageCommand),
    Groups(GroupsCommand),
    Entities(EntitiesCommand),
    #[command(hide = true)]
    Echo(EchoCommand),
    #[command(hide = true)]
    EntityHost(EntityHostCommand),
}

impl BenchCommand {
    /// Does it.
    ///
    /// # Errors
    /// When a process does not start, or an answer is wrong.
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        match self.what {
            None => {
                MessagingCommand::default().run(form)?;
                KvCommand::default().run(form)
            }
            Some(What::Messaging(messaging)) => messaging.run(form),
            Some(What::Kv(kv)) => kv.run(form),
            Some(What::Storage(storage)) => storage.run(form),
            Some(What::Groups(groups)) => groups.run(form),
            Some(What::Entities(entities)) => entities.run(form),
            Some(What::Echo(echo)) => echo.run(),
            Some(What::EntityHost(host)) => host.run(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Parser)]
    struct Line {
        #[command(subcommand)]
        what: What,
    }

    #[test]
    fn what_is_measured_without_a_name_is_what_is_measured_by_default() {
        let parsed =
            |name: &str| Line::try_parse_from(["bench", name]).map(|line| format!("{:?}", line.what));
        assert_eq!(
            parsed("messaging").unwrap(),
            format!("{:?}", What::Messaging(MessagingCommand::default()))
        );
        assert_eq!(parsed("kv").unwrap(), format!("{:?}", What::Kv(KvCommand::default())));
    }
}
