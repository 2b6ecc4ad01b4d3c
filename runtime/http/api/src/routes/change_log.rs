//! Logs which client changes the data of entities by an administrator's route. It logs no bodies, which an erasure could not reach.

use actix_web::HttpRequest;

use crate::auth::authenticator::Caller;

pub(crate) fn log_change(request: &HttpRequest, stage: &str) {
    let caller = Caller::of(request);
    let client: &str = if let Ok(Caller::Known(client)) = &caller { &client.name } else { "-" };
    let peer = request.peer_addr().map(|it| it.to_string()).unwrap_or_default();
    tracing::info!(client, %peer, request = %logged_url(request), stage, "an administrator changes entities");
}

/// It lacks the `subject`, which is often a user's mail address.
fn logged_url(request: &HttpRequest) -> String {
    let kept =
        form_urlencoded::parse(request.query_string().as_bytes()).filter(|(name, _)| name != "subject");
    let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(kept).finish();
    format!("{}?{query}", request.path())
}

#[cfg(test)]
mod tests {
    use actix_web::test::TestRequest;

    use super::*;

    #[test]
    fn the_log_lacks_the_subject() {
        let request = TestRequest::post().uri("/call?id=1&subject=ann&issuer=i").to_http_request();
        assert_eq!(logged_url(&request), "/call?id=1&issuer=i");
    }
}
