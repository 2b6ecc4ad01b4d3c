//! Limits how far a message may raise the term. A peer that names the last possible term would leave the group without a leader for ever.
//!
//! Who campaigns once a millisecond needs 34 years for [`COMMON`], so nobody honest is refused. Whoever raises terms on purpose gets
//! [`STRIDE`] further with each message, and waits for a ballot to be durable each time: the terms that are left outlast him.

use crate::raft::message::Message;
use crate::raft::state::Raft;
use crate::types::Term;

/// Terms that everybody believes.
const COMMON: u64 = 1 << 40;

/// By how much a message may be ahead beyond those.
const STRIDE: u64 = 1 << 20;

/// What a node believes that has never heard of a term: it may join a group in which terms were raised on purpose.
const FIRST: u64 = 1 << 63;

/// The term at which a group goes on without members that know terms up to about `known`. They do not believe it, and it takes theirs for
/// past, so neither ever follows the other.
pub(crate) fn out_of_reach(known: Term) -> Term {
    Term((known.0 / COMMON).max(1).saturating_add(1).saturating_mul(COMMON))
}

impl Raft {
    /// Whether a message names a term to which no campaigns have led.
    pub(crate) fn is_beyond_reach(&self, message: &Message) -> bool {
        // A founder that asks for votes and is answered from such a term has met another group: one that went on without it.
        let is_answer = matches!(message, Message::PreVoteReply { .. } | Message::Ahead { .. });
        let reach = match self.term {
            Term::ZERO if !is_answer => FIRST,
            Term(term) => term.max(COMMON).saturating_add(STRIDE),
        };
        message.term().is_some_and(|term| term.0 > reach)
    }
}
