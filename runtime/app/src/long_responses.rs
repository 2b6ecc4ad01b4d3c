//! Keeps responses without a known length from taking all connections of the program's port, and one client from taking all of theirs.

use std::error::Error;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use actix_web::body::{BodySize, BoxBody, MessageBody};
use actix_web::dev::ServiceResponse;
use actix_web::http::header::{CONTENT_TYPE, HeaderValue, RETRY_AFTER};
use actix_web::http::{ConnectionType, StatusCode};
use actix_web::web::{Bytes, Data};
use actix_web::{HttpMessage, HttpResponse};
use synod::internal::actors::actor::{CallerShare, ShareCharge};
use synod::services::Outcome;
use synod::services::entities::Principal;
use synod_http::HttpError;
use synod_http::internal::ConnectionLimit;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Sleep, sleep};

use crate::client_address::{client_address, unlisted_proxy};
use crate::live::responder::EndlessBody;

/// How long a stream may last without a permit. A compressed answer has no known length either, and ends at once.
const GRACE: Duration = Duration::from_secs(2);

struct LongBody {
    body: BoxBody,
    tenure: BodyTenure,
}

/// Why a long response gets no connection.
#[derive(Clone, Copy)]
pub(crate) enum NoRoom {
    PortFull,
    OverShare,
}

enum BodyTenure {
    Admitted { _permit: OwnedSemaphorePermit, _charge: Option<ShareCharge> },
    Until(Pin<Box<Sleep>>),
}

/// Counts a stream towards the port's limit. Without room, it refuses a subscription, and gives another stream a short time.
pub(crate) fn limit(response: ServiceResponse) -> ServiceResponse {
    if response.response().body().size() != BodySize::Stream {
        return response;
    }
    // A simulated node has no connections.
    let Some(limit) = response.request().app_data::<Data<ConnectionLimit>>() else { return response };
    let tenure = match admit(limit, &response) {
        Ok(tenure) => tenure,
        Err(cause) if is_subscription(&response) => return refuse(response, cause),
        Err(_) => BodyTenure::Until(Box::pin(sleep(GRACE))),
    };
    response.map_body(|_, body| LongBody { body, tenure }.boxed())
}

/// Only a subscription is refused for its client's share. Another stream would break off after its status.
fn admit(limit: &ConnectionLimit, response: &ServiceResponse) -> Result<BodyTenure, NoRoom> {
    let request = response.request();
    let permit = limit.admit_long().ok_or(NoRoom::PortFull)?;
    let caller = request.extensions().get::<Principal>().map(Principal::id);
    let client = client_address(request).map(|address| CallerShare::at(address, caller.as_deref()));
    let charge = match client.map(|client| limit.admit_client(client, unlisted_proxy(request))) {
        Some(None) if is_subscription(response) => return Err(NoRoom::OverShare),
        charge => charge.flatten(),
    };
    Ok(BodyTenure::Admitted { _permit: permit, _charge: charge })
}

fn is_subscription(response: &ServiceResponse) -> bool {
    let media_type = response.headers().get(CONTENT_TYPE);
    let has_events = media_type.is_some_and(|it| it.as_bytes().starts_with(b"text/event-stream"));
    let is_upgrade = response.status() == StatusCode::SWITCHING_PROTOCOLS;
    response.request().method().is_safe() && (has_events || is_upgrade)
}

fn refuse(response: ServiceResponse, cause: NoRoom) -> ServiceResponse {
    // A live read begins with its body. The handler of another stream may have begun its work.
    let is_live_read = response.response().extensions().contains::<EndlessBody>();
    let outcome = if is_live_read { Outcome::NotExecuted } else { Outcome::Unknown };
    let mut refusal = refusal(cause, outcome);
    // A page of another origin needs these to read the refusal.
    for (name, value) in response.headers() {
        if name.as_str().starts_with("access-control-") {
            refusal.headers_mut().append(name.clone(), value.clone());
        }
    }
    response.into_response(refusal)
}

/// The answer of a port without room.
pub(crate) fn refusal(cause: NoRoom, outcome: Outcome) -> HttpResponse {
    let mut refusal = HttpResponse::from_error(HttpError::from(cause).with_outcome(outcome));
    refusal.head_mut().set_connection_type(ConnectionType::Close);
    refusal.headers_mut().insert(RETRY_AFTER, HeaderValue::from_static("5"));
    refusal
}

impl From<NoRoom> for HttpError {
    fn from(cause: NoRoom) -> Self {
        match cause {
            NoRoom::PortFull => Self::new(StatusCode::SERVICE_UNAVAILABLE, ConnectionLimit::REFUSAL),
            NoRoom::OverShare => Self::new(StatusCode::TOO_MANY_REQUESTS, ConnectionLimit::OVER_SHARE),
        }
    }
}

impl MessageBody for LongBody {
    type Error = Box<dyn Error>;

    fn size(&self) -> BodySize {
        BodySize::Stream
    }

    fn poll_next(
        mut self: Pin<&mut Self>,
        task: &mut Context<'_>,
    ) -> Poll<Option<Result<Bytes, Self::Error>>> {
        if let BodyTenure::Until(end) = &mut self.tenure
            && end.as_mut().poll(task).is_ready()
        {
            return Poll::Ready(Some(Err(ConnectionLimit::REFUSAL.into())));
        }
        self.body.as_pin_mut().poll_next(task)
    }
}
