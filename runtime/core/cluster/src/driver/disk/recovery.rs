//! Reads a machine's records from the disk piece by piece, and decodes them off the driver's thread.

use synod_protocols::log::Outline;
use synod_protocols::{Protocol, Recovered};
use synod_storage::{RecoverError, Store};
use synod_wire::address::MachineId;
use synod_wire::decode;

use crate::driver::create_error::CreateError;

/// The longest record that is read, in bytes: the log writes none above its segment size.
const RECORD_BYTES: usize = 1 << 30;
/// How much of the log is read at once.
const PIECE_BYTES: usize = 4 << 20;

/// What was found of a machine, once in the life of a process. What its entries carry stays on the disk: a piece of the log is in
/// memory at a time.
///
/// # Errors
/// [`CreateError`]; the machine must not start.
pub(crate) async fn recover<P: Protocol>(
    store: &Store,
    machine: MachineId,
    config: &P::Config,
) -> Result<Recovered<P::Record>, CreateError> {
    let found = store.recover(machine)?;
    let record = |body: &[u8]| {
        let record = decode::<P::Record>(body, RECORD_BYTES);
        let record = record.map_err(|error| CreateError::Record(error.to_string()))?;
        match P::objection(config, &record) {
            Some(objection) => Err(CreateError::Unfit(objection)),
            None => Ok(record),
        }
    };
    let cells = found.cells.iter().map(|(_, body)| record(body)).collect::<Result<_, _>>()?;
    let mut log = Outline::default();
    let mut last = found.after;
    while last < found.last {
        let piece = store.entries(machine, last.next(), found.last, PIECE_BYTES).await?;
        let Some((index, _)) = piece.last() else {
            let removed = store.has_removed(machine);
            return Err(match removed {
                true => RecoverError::Removed { machine },
                false => RecoverError::Cut { machine, index: last.next() },
            }
            .into());
        };
        last = *index;
        for (_, body) in &piece {
            log.push(record(body)?);
        }
    }
    Ok(Recovered { cells, snapshot: found.snapshot, log })
}
