//! The first word of each end over a connection: which session it holds, and how much of it it has received; and what follows from both.

use crate::lane::REPLAYED;

/// How many bytes it takes.
pub(crate) const RESUME_BYTES: usize = 16 + 8 * REPLAYED + 16;

/// What both ends call a session: the arbiter's incarnation and its number for the connection that began it. Later ones are greater.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SessionName(pub(crate) u64, pub(crate) u64);

/// The word.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Resume {
    /// The session; when the end holds none, the one that this connection begins.
    pub(crate) session: SessionName,
    /// Frames of each lane that were handed to the receiver.
    pub(crate) received: [u64; REPLAYED],
    /// The latest session that the end has ever held with the other: of those after it, it has never heard.
    pub(crate) latest: SessionName,
}

impl Resume {
    /// The word of an end that holds this session, or none.
    pub(crate) fn of(
        held: Option<(SessionName, [u64; REPLAYED])>,
        begun: SessionName,
        latest: SessionName,
    ) -> Self {
        let (session, received) = held.unwrap_or((begun, [0; REPLAYED]));
        Self { session, received, latest }
    }

    /// Which session both ends go on with, or begin, over the connection that can begin `begun`: both come to the same answer. A session
    /// of which one end has never heard is begun there, for nothing of it can have been received.
    pub(crate) fn settle(&self, theirs: &Self, begun: SessionName) -> SessionName {
        let unheard_of = |one: &Self, other: &Self| other.session == begun && one.session > other.latest;
        if self.session == theirs.session || unheard_of(self, theirs) {
            self.session
        } else if unheard_of(theirs, self) {
            theirs.session
        } else {
            begun
        }
    }

    pub(crate) fn encode(&self) -> [u8; RESUME_BYTES] {
        let mut bytes = [0; RESUME_BYTES];
        let (session, latest) = (self.session, self.latest);
        let numbers = [session.0, session.1].into_iter().chain(self.received).chain([latest.0, latest.1]);
        for (place, number) in bytes.as_chunks_mut().0.iter_mut().zip(numbers) {
            *place = number.to_le_bytes();
        }
        bytes
    }

    pub(crate) fn decode(bytes: &[u8; RESUME_BYTES]) -> Self {
        let mut numbers = [0; 2 + REPLAYED + 2];
        for (number, place) in numbers.iter_mut().zip(bytes.as_chunks().0) {
            *number = u64::from_le_bytes(*place);
        }
        let [arbiter, link, received @ .., latest_arbiter, latest_link] = numbers;
        let latest = SessionName(latest_arbiter, latest_link);
        Self { session: SessionName(arbiter, link), received, latest }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_back_what_it_wrote() {
        let (session, latest) = (SessionName(7, u64::MAX), SessionName(8, 9));
        let resume = Resume { session, received: [1, 2, 3, u64::MAX, 5], latest };
        assert_eq!(Resume::decode(&resume.encode()), resume);
    }

    #[test]
    fn both_ends_settle_for_the_same_session() {
        let name = |number| SessionName(1, number);
        let holds = |held: u64| Resume::of(Some((name(held), [0; REPLAYED])), name(9), name(held));
        let none = |latest: u64| Resume::of(None, name(9), name(latest));
        let cases = [
            ("the same one", holds(4), holds(4), 4),
            ("neither has one", none(4), none(3), 9),
            ("one has given it up", holds(4), none(4), 9),
            ("one has given up a later one", holds(4), none(5), 9),
            ("one has never heard of it", holds(4), none(3), 4),
            ("both have one that the other has not", holds(4), holds(5), 9),
        ];
        for (case, one, other, settled) in cases {
            assert_eq!(one.settle(&other, name(9)), name(settled), "{case}");
            assert_eq!(other.settle(&one, name(9)), name(settled), "{case}, from the other end");
        }
    }
}
