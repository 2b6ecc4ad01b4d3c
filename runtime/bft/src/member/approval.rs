//! Orders this member's consent to other members or clients, or withdraws it.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use synod::internal::actors::actor::CallRules;
use synod::wire::Form;
use tokio::time::{Instant, sleep, timeout};

use crate::client::peers::BACKOFF;
use crate::error::{BftCause, BftError};
use crate::member::local::LocalMember;
use crate::messages::{MemberRequest, MemberResponse};
use crate::operation::pack_own;
use crate::protocol::{BftCommand, BftRefusal, BftReply, Committee, CommitteeMember};
use crate::setup::roster::Roster;

const ASK_TIMEOUT: Duration = Duration::from_secs(2);

impl LocalMember {
    /// Returns once the approval of `next` is ordered. If it completes the change, also waits for the new epoch.
    pub(crate) async fn approve(&self, next: &Roster, deadline: Duration) -> Result<(), BftError> {
        CallRules::check_write_or(BftCause::Forbidden).map_err(BftCause::not_executed)?;
        let begun = Instant::now();
        self.observe().await;
        let current = self.peers.committee();
        let wanted = committee_of(next, current.epoch())?;
        if wanted != *current {
            self.await_quorum_of(&wanted, deadline / 2).await?;
        }
        let ordered = timeout(deadline.saturating_sub(begun.elapsed()), self.order_approval(next)).await;
        ordered.unwrap_or(Err(BftCause::Timeout.unknown()))
    }

    /// A committee without a quorum of running keys could never approve another, so the group would stop for good.
    async fn await_quorum_of(&self, next: &Committee, limit: Duration) -> Result<(), BftError> {
        let mut silent: BTreeSet<&str> = next.members().iter().map(|member| &*member.name).collect();
        let mut proofs: FuturesUnordered<_> = next.members().iter().map(|it| self.await_key_of(it)).collect();
        let gather = async {
            while silent.len() > next.faults()
                && let Some(name) = proofs.next().await
            {
                silent.remove(name);
            }
        };
        let gathered = timeout(limit, gather).await;
        gathered.map_err(|_late| {
            let silent = Vec::from_iter(silent).join(", ");
            let reason = format!(
                "the group would stop, because {silent} do not answer with the keys that this roster gives them. \
                 Check the keys, and start those members with the first roster"
            );
            BftCause::Forbidden(reason).not_executed()
        })
    }

    /// Asks a node until it shows a signature of its key for this group. Returns its name.
    async fn await_key_of<'a>(&self, member: &'a CommitteeMember) -> &'a str {
        let (peers, body) = (&self.peers, pack_own(&MemberRequest::Key, Form::Named));
        let mut pauses = BACKOFF.pauses(peers.system.env().seed);
        loop {
            if let Some(MemberResponse::Key(claim)) = peers.ask(&member.name, &body, ASK_TIMEOUT).await
                && claim.key == member.key
                && claim.is_signed(&peers.id, &peers.key)
            {
                return &member.name;
            }
            sleep(pauses.take()).await;
        }
    }

    /// An approval of the current members and clients replaces an earlier one, and so withdraws it.
    async fn order_approval(&self, next: &Roster) -> Result<(), BftError> {
        let mut pauses = BACKOFF.pauses(self.peers.system.env().seed);
        loop {
            let approved = self.observe().await.map(|status| status.approved).unwrap_or_default();
            let current = self.peers.committee();
            let wanted = committee_of(next, current.epoch() + 1)?;
            match approved.get(&self.claims.own.key) {
                None if committee_of(next, current.epoch())? == *current => return Ok(()),
                Some(own) if *own == wanted.digest() => {
                    if approved.values().filter(|other| *other == own).count() < current.quorum() {
                        return Ok(());
                    }
                }
                Some(_) | None => match self.command(BftCommand::Approve(wanted)).await? {
                    // Also if the epoch is ending, because the change is complete.
                    BftReply::Signed(_) | BftReply::Refused(BftRefusal::Busy | BftRefusal::WrongEpoch(_)) => {
                    }
                    BftReply::Refused(_) if self.peers.committee().epoch() > current.epoch() => {}
                    BftReply::Refused(refusal) => return Err(BftCause::Refused(refusal).unknown()),
                    _ => return Err(BftCause::Unsupported.unknown()),
                },
            }
            sleep(pauses.take()).await;
        }
    }
}

fn committee_of(roster: &Roster, epoch: u64) -> Result<Committee, BftError> {
    roster.committee(epoch).map_err(|error| BftCause::Forbidden(error.to_string()).not_executed())
}
