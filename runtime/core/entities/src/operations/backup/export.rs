//! The section of one shard in a backup: its index, term and log time as three `u64`, then the snapshot of its journal.

use std::io::{self, Read};
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::lazy;
use futures_util::{Stream, StreamExt, stream};
use synod_cluster::replicated::Replicated;
use synod_protocols::log::Position;
use synod_protocols::{LogIndex, LogTime, Term};

use crate::persistence::journal::Journal;
use crate::persistence::pages::Pages;
use crate::persistence::recovery_epoch::STRIDE;
use crate::persistence::salvage::ShardSalvage;

/// Freezes a journal now. The stream still works after the shard has left this node. With `salvage` it skips damage.
///
/// Its pieces are empty while it counts the records. They show progress to the reader, whose timeout is for one piece.
pub(crate) fn export(
    journal: &Replicated<Journal>,
    pages: Arc<Pages>,
    salvage: Option<Arc<ShardSalvage>>,
) -> impl Stream<Item = io::Result<Bytes>> + use<> {
    let shared = &journal.replica().shared;
    let term = shared.standing().get().term;
    let (mut frozen, numbers) = {
        let state = shared.state();
        let machine = &state.application.machine;
        (machine.freeze(), [state.application.applied.0, term.0, machine.time().0])
    };
    frozen.salvage = salvage;
    let body = stream::try_unfold((frozen, pages), |(mut frozen, pages)| async move {
        let read = pages.on_reader(move || (frozen.next_piece(), frozen)).await;
        let (piece, frozen) = read.ok_or_else(|| io::Error::other("the node shuts down"))?;
        Ok(piece.map_err(with_advice)?.map(|piece| (Bytes::from(piece), (frozen, pages))))
    });
    stream::iter([Ok(head_of(numbers))]).chain(body)
}

/// Lines on what the export with this `salvage` has left out. Read them after that export.
pub(crate) fn losses(salvage: Arc<ShardSalvage>, shard: String) -> impl Stream<Item = io::Result<Bytes>> {
    let lines = move || {
        String::from_iter(
            salvage.losses().iter().map(|loss| [shard.as_str(), ": ", loss.as_str(), "\n"].concat()),
        )
    };
    stream::once(lazy(move |_| Ok(Bytes::from(lines()))))
}

/// The section of a shard without entities. Like a recovered one, it numbers its entries and sends above all up to `index`.
pub(super) fn empty_section(index: u64) -> impl Stream<Item = io::Result<Bytes>> {
    let mut journal = Journal::default();
    journal.skip_sends_to((index / STRIDE + 1) * STRIDE);
    let mut frozen = journal.freeze();
    let body = std::iter::from_fn(move || frozen.next_piece().transpose()).map(|it| it.map(Bytes::from));
    stream::iter(Vec::from_iter([Ok(head_of([index, 1, 0]))].into_iter().chain(body)))
}

/// Reads the numbers before the snapshot.
pub(crate) fn read_head(section: &mut dyn Read) -> io::Result<(Position, LogTime)> {
    let mut numbers = [[0; 8]; 3];
    section.read_exact(numbers.as_flattened_mut())?;
    let [index, term, time] = numbers.map(u64::from_le_bytes);
    Ok((Position { term: Term(term), index: LogIndex(index) }, LogTime(time)))
}

/// The beginning of a section: its index, term and time.
pub(super) fn head_of(numbers: [u64; 3]) -> Bytes {
    Bytes::copy_from_slice(numbers.map(u64::to_le_bytes).as_flattened())
}

fn with_advice(error: io::Error) -> io::Error {
    if error.kind() != io::ErrorKind::InvalidData {
        return error;
    }
    io::Error::other(format!(
        "{error}. If no replica is intact, a continuous backup still has this data (`backup PLACE --at latest FILE`). \
         Without one, give --skip damaged to save all that is readable"
    ))
}
