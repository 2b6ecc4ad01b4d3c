//! The actor through which clients and other members reach this node's member.

use std::sync::Arc;

use synod::prelude::*;
use synod::wire::Form;

use crate::member::local::LocalMember;
use crate::messages::{MemberApi, MemberCall, MemberRequest, MemberResponse};
use crate::operation::{pack_own, unpack};
use crate::protocol::{BftCommand, BftReply};

/// Open to the cluster's clients, because signatures decide what a caller may do.
#[derive(Remote)]
#[remote(MemberApi, mailbox = 4096, clients)]
pub(super) struct MemberServer(pub(super) Arc<LocalMember>);

impl Actor for MemberServer {
    type Context = Context<Self>;
}

impl Handler<MemberCall> for MemberServer {
    type Result = ResponseFuture<Bytes>;

    fn handle(&mut self, MemberCall(body): MemberCall, _: &mut Context<Self>) -> Self::Result {
        let member = self.0.clone();
        Box::pin(async move {
            pack_own(&answer(member, body).await.unwrap_or(MemberResponse::Unavailable), Form::Named)
        })
    }
}

async fn answer(member: Arc<LocalMember>, body: Bytes) -> Option<MemberResponse> {
    let command = match unpack(&body)? {
        MemberRequest::Submit(request) => BftCommand::Submit(request),
        MemberRequest::Handovers => BftCommand::Handovers,
        MemberRequest::LastSession(key) => BftCommand::LastSession(key),
        MemberRequest::Health => return Some(MemberResponse::Health(member.health().await)),
        MemberRequest::Key => {
            return member.stopped.get().is_none().then_some(MemberResponse::Key(member.claims.own));
        }
        MemberRequest::Claim(claim) => {
            // In a task, so that the caller cannot cancel the write.
            return actix_rt::spawn(async move { member.claims.witness(&member.peers, claim).await })
                .await
                .ok();
        }
    };
    drop(body);
    match member.command(command).await.ok()? {
        BftReply::Signed(reply) => Some(MemberResponse::Signed(reply)),
        BftReply::Refused(refusal) => Some(MemberResponse::Refused(refusal)),
        BftReply::Handovers(handovers) => Some(MemberResponse::Handovers(handovers)),
        BftReply::LastSession(last) => Some(MemberResponse::LastSession(last)),
        _ => None,
    }
}
