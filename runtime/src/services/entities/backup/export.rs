//! The section of one shard in a backup: its index, term and log time as three `u64`, then the snapshot of its journal.

use std::io::{self, Read};
use std::sync::Arc;

use bytes::Bytes;
use futures_util::{Stream, StreamExt, stream};
use synod_protocols::log::Position;
use synod_protocols::{LogIndex, LogTime, Term};

use crate::services::entities::persistence::journal::Journal;
use crate::services::entities::persistence::pages::Pages;
use crate::services::replicated::Replicated;

/// Freezes a journal now. The stream still works after the shard has left this node.
///
/// Its pieces are empty while it counts the records. They show progress to the reader, whose timeout is for one piece.
pub(crate) fn export(
    journal: &Replicated<Journal>,
    pages: Arc<Pages>,
) -> impl Stream<Item = io::Result<Bytes>> + use<> {
    let shared = &journal.replica().shared;
    let term = shared.standing().get().term;
    let (frozen, numbers) = {
        let state = shared.state();
        let machine = &state.application.machine;
        (machine.freeze(), [state.application.applied.0, term.0, machine.time().0])
    };
    let head = Bytes::copy_from_slice(numbers.map(u64::to_le_bytes).as_flattened());
    let body = stream::try_unfold((frozen, pages), |(mut frozen, pages)| async move {
        let read = pages.on_reader(move || (frozen.next_piece(), frozen)).await;
        let (piece, frozen) = read.ok_or_else(|| io::Error::other("the node shuts down"))?;
        Ok(piece?.map(|piece| (Bytes::from(piece), (frozen, pages))))
    });
    stream::iter([Ok(head)]).chain(body)
}

/// Reads the numbers before the snapshot.
pub(crate) fn read_head(section: &mut dyn Read) -> io::Result<(Position, LogTime)> {
    let mut numbers = [[0; 8]; 3];
    section.read_exact(numbers.as_flattened_mut())?;
    let [index, term, time] = numbers.map(u64::from_le_bytes);
    Ok((Position { term: Term(term), index: LogIndex(index) }, LogTime(time)))
}
