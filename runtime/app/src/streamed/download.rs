//! [`StreamDownload`]: sends the items of a stream as the body of a response.

use actix_web::body::BoxBody;
use actix_web::http::header::ContentDisposition;
use actix_web::web::Bytes;
use actix_web::{HttpRequest, HttpResponse, Responder};
use futures_util::stream::LocalBoxStream;
use futures_util::{StreamExt, TryStreamExt};
use serde::de::DeserializeOwned;
use synod::actor::{StreamError, Streaming};

use crate::http::HttpError;
use crate::methods::is_head;

/// A response whose body is the items of a stream, one after the other.
///
/// If the stream fails, the connection is aborted, so that the client cannot take a part for the whole. A client that leaves stops the source.
#[must_use]
pub struct StreamDownload {
    content_type: String,
    file_name: Option<String>,
    refusal: Option<StreamError>,
    chunks: LocalBoxStream<'static, Result<Bytes, StreamError>>,
}

impl StreamDownload {
    /// A body of this media type, such as `text/csv`. The items are usually `String` or `Bytes`.
    pub fn of<T: DeserializeOwned + Into<Bytes> + 'static>(content_type: &str, stream: Streaming<T>) -> Self {
        let refusal = stream.refusal();
        let chunks = stream.map_ok(T::into).boxed_local();
        Self { content_type: content_type.to_owned(), file_name: None, refusal, chunks }
    }

    /// Lets a browser save the body under this name, instead of showing it.
    pub fn file_name(self, name: &str) -> Self {
        Self { file_name: Some(name.to_owned()), ..self }
    }
}

impl Responder for StreamDownload {
    type Body = BoxBody;

    fn respond_to(self, request: &HttpRequest) -> HttpResponse {
        if let Some(error) = self.refusal {
            return HttpResponse::from_error(HttpError::from(error));
        }
        let mut response = HttpResponse::Ok();
        response.content_type(self.content_type);
        if let Some(name) = self.file_name {
            response.insert_header(ContentDisposition::attachment(name));
        }
        if is_head(request) {
            return response.streaming(futures_util::stream::empty::<Result<Bytes, StreamError>>());
        }
        let path = request.path().to_owned();
        // An empty chunk would end a chunked body as if it were complete.
        let chunks = self.chunks.try_filter(|chunk| std::future::ready(!chunk.is_empty()));
        response
            .streaming(chunks.inspect_err(move |error| tracing::warn!(path, %error, "a download is aborted")))
    }
}
