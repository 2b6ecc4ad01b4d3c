//! One call of `grpc.health.v1.Health/Check`. Its request and its response have one field each, so it needs no library for protobuf.

use bytes::Bytes;
use hyper::header::{CONTENT_TYPE, TE};
use hyper::{HeaderMap, Request, StatusCode};
use percent_encoding::percent_decode;

use crate::outbound::http::{OutboundError, TlsChoice, connect, drive};

/// Maximum size of the response's head, and of its message.
const RESPONSE_BYTES_MAX: u32 = 16 << 10;

/// The address and the service of `host:port[/service]`.
pub(super) fn split_target(target: &str) -> (&str, &str) {
    target.split_once('/').unwrap_or((target, ""))
}

/// Succeeds if the answer is `SERVING`.
pub(super) async fn check(target: &str, tls: TlsChoice) -> Result<(), OutboundError> {
    let ((address, service), scheme) = (split_target(target), if tls.is_some() { "https" } else { "http" });
    let request = Request::post(format!("{scheme}://{address}/grpc.health.v1.Health/Check"))
        .header(CONTENT_TYPE, "application/grpc")
        .header(TE, "trailers")
        .body(())?;
    let (stream, mut builder) = (connect(address, tls, "h2").await?, h2::client::Builder::new());
    let (sender, connection) =
        builder.enable_push(false).max_header_list_size(RESPONSE_BYTES_MAX).handshake(stream).await?;
    let exchange = async {
        let (response, mut stream) = sender.ready().await?.send_request(request, false)?;
        stream.send_data(request_message(service), true)?;
        let hint =
            |error| format!("no answer in HTTP/2, so check the port and whether it needs TLS: {error}");
        let ((head, mut body), mut message) = (response.await.map_err(hint)?.into_parts(), Vec::new());
        if head.status != StatusCode::OK {
            return Err(format!("HTTP {}", head.status).into());
        }
        while let Some(data) = body.data().await {
            message.extend_from_slice(&data?);
            if message.len() > RESPONSE_BYTES_MAX as usize {
                return Err("the answer is too long for a health check of gRPC".into());
            }
        }
        // A failed call may have its status in the head.
        judge(&body.trailers().await?.unwrap_or(head.headers), &message)
    };
    drive(connection, exchange).await
}

/// The prefix of gRPC, and field 1 as a string. A valid name has less than 16 KiB, so its length takes at most two bytes.
fn request_message(service: &str) -> Bytes {
    let field = match service.len() {
        0 => Vec::new(),
        length @ 1..128 => vec![0x0a, length as u8],
        length => vec![0x0a, length as u8 | 0x80, (length >> 7) as u8],
    };
    let length = ((field.len() + service.len()) as u32).to_be_bytes();
    [&[0][..], &length, &field, service.as_bytes()].concat().into()
}

fn judge(trailers: &HeaderMap, message: &[u8]) -> Result<(), OutboundError> {
    let text = |name| trailers.get(name).map(|it| percent_decode(it.as_bytes()).decode_utf8_lossy());
    Err(match (text("grpc-status").as_deref(), message) {
        (Some("0"), [0, _, _, _, _, 0x08, 1, ..]) => return Ok(()),
        (Some("0"), [0, _, _, _, _, 0x08, 2, ..]) => "gRPC NOT_SERVING".into(),
        (Some("0"), [0, _, _, _, _, 0x08, 3, ..]) | (Some("5"), _) => {
            "the server does not know this service".into()
        }
        (Some("0"), _) => "gRPC UNKNOWN".into(),
        (Some("12"), _) => "the server lacks the service grpc.health.v1.Health".into(),
        (Some(status), _) => {
            format!("gRPC status {status} {}", text("grpc-message").unwrap_or_default()).into()
        }
        (None, _) => "the answer is not gRPC".into(),
    })
}
