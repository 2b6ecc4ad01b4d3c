//! Files that are part of the program. A request selects an entry of a table, so no path reaches a disk.

use std::sync::Arc;

use actix_web::http::StatusCode;
use actix_web::http::header::{HeaderValue, VARY};
use actix_web::web::{Data, Path};
use actix_web::{HttpRequest, HttpResponse};
use synod::internal::wire::address::stable_hash;
use synod::node::{Node, Service};
use synod::protocols::small_code::SortCold;

use crate::app::App;
use crate::http::{HttpError, HttpResult};
use crate::startup::Step;

/// The client for browsers, which the manual's page "Call from a browser" describes.
const CLIENT: (&str, &[u8]) = ("synod.js", include_bytes!("../browser/synod.js"));

/// The files of [`App::files`]. [`embed_files!`](crate::embed_files) makes them from a folder.
pub struct StaticFiles(Vec<StaticFile>);

struct StaticFile {
    name: &'static str,
    content: &'static [u8],
    hash: u64,
}

/// The answer to a request for a file, for any server.
pub struct FileResponse {
    /// 200, 304, 307 or 412.
    pub status: u16,
    /// Names are in lower case.
    pub headers: Vec<(&'static str, String)>,
    /// Empty unless the status is 200.
    pub body: &'static [u8],
}

impl App {
    /// Gives the program its static files: `.files(embed_files!("page"))`. Call it once.
    ///
    /// The handler [`static_file`] serves them, and so do routes of the API gateway with `to.file`.
    pub fn files(mut self, files: StaticFiles) -> Self {
        self.program.first_steps.push(Step::new("add the static files", async move |node| {
            if node.service::<StaticFiles>().is_some() {
                return Err("App::files was called twice: put all files into one folder".into());
            }
            node.add_service(Arc::new(files));
            Ok(())
        }));
        self
    }
}

/// A handler that serves [`App::files`]. The path's only parameter names the file: `.get("/{file:.*}", static_file)`.
///
/// # Errors
/// Status 404, or 400 for a path with `%2F`.
pub async fn static_file(
    node: Data<Node>,
    name: Path<String>,
    request: HttpRequest,
) -> HttpResult<HttpResponse> {
    serve(&node, &name, None, &request)
}

/// As [`static_file`], for a single-page application: `index.html` answers for each page that is no file.
///
/// # Errors
/// As [`static_file`].
pub async fn single_page(
    node: Data<Node>,
    name: Path<String>,
    request: HttpRequest,
) -> HttpResult<HttpResponse> {
    serve(&node, &name, Some("index.html"), &request)
}

fn serve(node: &Node, name: &str, fallback: Option<&str>, request: &HttpRequest) -> HttpResult<HttpResponse> {
    // Routes are matched with these two escapes in place, so they would pass the route that guards a folder.
    let matched = request.match_info().as_str().to_ascii_uppercase();
    if matched.contains("%2F") || matched.rsplit_once('/').is_some_and(|(folder, _)| folder.contains("%2B")) {
        return Err(HttpError::bad_request("the path has %2F, or %2B in a folder: write / and +"));
    }
    let header = |name: &str| request.headers().get_all(name).filter_map(|it| it.to_str().ok()).collect();
    let uri = (request.uri().path(), request.uri().query());
    let found = node.service::<StaticFiles>().and_then(|it| it.answer(name, fallback, uri, &header));
    let mut response = response_with(found);
    if fallback.is_some() {
        // `Accept` decides between the fallback and 404.
        response.headers_mut().insert(VARY, HeaderValue::from_static("Accept"));
    }
    Ok(response)
}

fn response_with(found: Option<FileResponse>) -> HttpResponse {
    let Some(FileResponse { status, headers, body }) = found else {
        return HttpResponse::from_error(HttpError::new(StatusCode::NOT_FOUND, "there is no such file"));
    };
    let mut response = HttpResponse::build(StatusCode::from_u16(status).unwrap_or_default());
    for header in headers {
        response.insert_header(header);
    }
    response.body(body)
}

impl StaticFiles {
    /// The name of each file, such as `images/logo.svg`, and its content. It adds `synod.js`, unless a file has that name.
    #[must_use]
    pub fn new(files: &[(&'static str, &'static [u8])]) -> Self {
        let mut files: Vec<_> = files
            .iter()
            .chain(files.iter().all(|(name, _)| *name != CLIENT.0).then_some(&CLIENT))
            .map(|&(name, content)| StaticFile { name, content, hash: stable_hash(content) })
            .collect();
        files.sort_cold_by_key(|file| file.name);
        Self(files)
    }

    /// The answer for a decoded name, to a request with this path, query and `If-None-Match`.
    #[doc(hidden)]
    #[must_use]
    pub fn response(
        &self,
        name: &str,
        uri: (&str, Option<&str>),
        known: Option<&str>,
    ) -> Option<FileResponse> {
        self.answer(name, None, uri, &|header| Vec::from_iter(known.filter(|_| header == "if-none-match")))
    }

    /// The same with all lines of each header. `fallback` answers for a missing page, but not for a script, image or call.
    #[doc(hidden)]
    #[must_use]
    pub fn answer<'a>(
        &self,
        name: &str,
        fallback: Option<&str>,
        (path, query): (&str, Option<&str>),
        header: &dyn Fn(&str) -> Vec<&'a str>,
    ) -> Option<FileResponse> {
        let slash = if name.is_empty() || name.ends_with('/') { "" } else { "/" };
        let file = self.find(name).or_else(|| self.find(&format!("{name}{slash}index.html")));
        if file.is_some_and(|it| it.name != name) && !path.ends_with('/') {
            // The relative links of a folder's page need the slash.
            let mut location = format!("./{}/", path.rsplit('/').next()?);
            location.extend(query.into_iter().flat_map(|query| ["?", query]));
            return Some(FileResponse { status: 307, headers: vec![("location", location)], body: &[] });
        }
        let has_extension = name.rsplit('/').next()?.contains('.');
        let accepts = |media: &str| header("accept").iter().any(|it| it.contains(media));
        let is_page =
            || accepts("text/html") || !(has_extension || accepts("json") || accepts("event-stream"));
        let file = file.or_else(|| self.find(fallback.filter(|_| is_page())?))?;
        let tag = format!("\"{:016x}\"", file.hash);
        let required = header("if-match");
        let is_met = |line: &&str| line.split(',').map(str::trim).any(|it| it == "*" || it == tag);
        let (status, body) = if !required.is_empty() && !required.iter().any(is_met) {
            (412, &[][..])
        } else if header("if-none-match").iter().any(|tags| *tags == "*" || tags.contains(&tag)) {
            (304, &[][..])
        } else {
            (200, file.content)
        };
        let headers = [
            ("content-type", content_type(file.name)),
            ("x-content-type-options", "nosniff"),
            ("cache-control", "no-cache"),
            ("etag", &tag),
        ];
        Some(FileResponse { status, headers: headers.map(|(name, it)| (name, it.to_owned())).into(), body })
    }

    fn find(&self, name: &str) -> Option<&StaticFile> {
        self.0.binary_search_by_key(&name, |file| file.name).ok().map(|position| &self.0[position])
    }
}

impl Service for StaticFiles {}

fn content_type(name: &str) -> &'static str {
    match name.rsplit_once('.').unwrap_or_default().1.to_ascii_lowercase().as_str() {
        "html" | "htm" => "text/html; charset=utf-8",
        "css" => "text/css; charset=utf-8",
        "js" | "mjs" => "text/javascript; charset=utf-8",
        "txt" | "md" => "text/plain; charset=utf-8",
        "json" | "map" => "application/json",
        "webmanifest" => "application/manifest+json",
        "xml" => "application/xml",
        "pdf" => "application/pdf",
        "wasm" => "application/wasm",
        "svg" => "image/svg+xml",
        "png" => "image/png",
        "jpg" | "jpeg" => "image/jpeg",
        "gif" => "image/gif",
        "webp" => "image/webp",
        "avif" => "image/avif",
        "ico" => "image/x-icon",
        "woff" => "font/woff",
        "woff2" => "font/woff2",
        "ttf" => "font/ttf",
        "otf" => "font/otf",
        "apng" => "image/apng",
        "bmp" => "image/bmp",
        "tif" | "tiff" => "image/tiff",
        "mp4" | "m4v" => "video/mp4",
        "webm" => "video/webm",
        "ogv" => "video/ogg",
        "mov" => "video/quicktime",
        "mp3" => "audio/mpeg",
        "m4a" => "audio/mp4",
        "aac" => "audio/aac",
        "ogg" | "oga" | "opus" => "audio/ogg",
        "wav" => "audio/wav",
        "flac" => "audio/flac",
        "csv" => "text/csv; charset=utf-8",
        "vtt" => "text/vtt; charset=utf-8",
        "ics" => "text/calendar; charset=utf-8",
        "yaml" | "yml" => "application/yaml",
        "rss" => "application/rss+xml",
        "atom" => "application/atom+xml",
        "zip" => "application/zip",
        "gz" => "application/gzip",
        _ => "application/octet-stream",
    }
}
