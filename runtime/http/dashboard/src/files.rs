//! The files of the page, which are part of the binary. They hold no data, and need no token.

use actix_web::http::header::{
    CONTENT_SECURITY_POLICY, CONTENT_TYPE, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS, X_FRAME_OPTIONS,
};
use actix_web::{HttpRequest, HttpResponse};
use synod_http::Route;

/// The path and the text of a file of the folder `ui`.
macro_rules! embed {
    ($name:literal) => {
        (concat!("/ui/", $name), include_str!(concat!("../ui/", $name)))
    };
}

const FILES: &[(&str, &str)] = &[
    embed!("address.js"),
    embed!("api.js"),
    embed!("base.css"),
    embed!("cells.js"),
    embed!("chart.js"),
    embed!("dom.js"),
    embed!("figures.css"),
    embed!("format.js"),
    embed!("graph.js"),
    embed!("icon.svg"),
    embed!("index.html"),
    embed!("links.js"),
    embed!("main.js"),
    embed!("matrix.js"),
    embed!("mesh.js"),
    embed!("pages/actors.js"),
    embed!("pages/consensus.js"),
    embed!("pages/entity.js"),
    embed!("pages/events.js"),
    embed!("pages/network.js"),
    embed!("pages/overview.js"),
    embed!("pages/services.js"),
    embed!("pages/status.js"),
    embed!("pages/stores.js"),
    embed!("pages/top.js"),
    embed!("pages/workflows.js"),
    embed!("parts.css"),
    embed!("parts.js"),
    embed!("pointer.js"),
    embed!("shard_map.js"),
    embed!("shell.js"),
    embed!("table.js"),
    embed!("value.js"),
];

const INDEX: &str = "/ui/index.html";
const INDEX_ALIASES: [&str; 2] = ["/ui", "/ui/"];
/// No inline script, nothing from another origin, and no frame around the page.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
                      connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

pub(crate) fn routes() -> impl Iterator<Item = Route> {
    FILES.iter().map(|(path, _)| *path).chain(INDEX_ALIASES).map(|path| Route::open(path, serve))
}

fn serve(request: &HttpRequest) -> HttpResponse {
    let pattern = request.match_pattern().unwrap_or_default();
    let wanted = if INDEX_ALIASES.contains(&pattern.as_str()) { INDEX } else { &pattern };
    let Some((path, text)) = FILES.iter().find(|(path, _)| *path == wanted) else {
        return HttpResponse::NotFound().finish();
    };
    HttpResponse::Ok()
        .insert_header((CONTENT_TYPE, media_type(path)))
        .insert_header((CONTENT_SECURITY_POLICY, POLICY))
        .insert_header((X_CONTENT_TYPE_OPTIONS, "nosniff"))
        .insert_header((X_FRAME_OPTIONS, "DENY"))
        .insert_header((REFERRER_POLICY, "no-referrer"))
        .body(*text)
}

fn media_type(path: &str) -> &'static str {
    match path.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("js") => "text/javascript; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "text/plain; charset=utf-8",
    }
}
