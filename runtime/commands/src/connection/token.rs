//! The token by which a command proves itself to nodes, and to whom it is shown. It stands in no argument, address or message.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use synod_http::internal::TOKEN_PREFIX;
use ureq::http::header::{AUTHORIZATION, HeaderValue};
use ureq::http::{Request, Response, Uri};
use ureq::middleware::{Middleware, MiddlewareNext};
use ureq::{Body, SendBody};

use crate::failure::Failure;
use crate::output::warn;

/// Where a token may stand besides a file.
const VARIABLE: &str = "SYNOD_TOKEN";
const FILE_VARIABLE: &str = "SYNOD_TOKEN_FILE";
/// The permission bits that let group or others read a file.
const OTHERS_READ: u32 = 0o044;

/// Creates a random token.
///
/// # Errors
/// When the system has no randomness.
pub fn new_token() -> Result<String, Failure> {
    let mut secret = [0; 32];
    getrandom::fill(&mut secret).map_err(|error| Failure::new(format!("no randomness: {error}")))?;
    Ok(format!("{TOKEN_PREFIX}{}", URL_SAFE_NO_PAD.encode(secret)))
}

/// Adds the token to requests.
pub(super) struct Bearer {
    header: HeaderValue,
    /// The schemes of the addresses that the user named.
    schemes: Vec<&'static str>,
}

impl Bearer {
    /// The token of the file, or else of the environment, if there is one; for nodes that are reached by these schemes.
    ///
    /// # Errors
    /// When the file cannot be read, or what was given is no token.
    pub(super) fn find(file: Option<&Path>, mut schemes: Vec<&'static str>) -> Result<Option<Self>, Failure> {
        let variable = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty());
        let named = variable(FILE_VARIABLE);
        let (text, origin) = match (file, variable(VARIABLE), named.as_deref().map(Path::new)) {
            (Some(path), _, _) => (read(path)?, path.display().to_string()),
            (None, None, Some(path)) => {
                // The token belongs to the shell's cluster, and an `--addr` without `https://` must not reveal it.
                if std::env::var("SYNOD_ADDR").is_ok_and(|it| it.starts_with("https://")) {
                    schemes.retain(|scheme| *scheme == "https");
                }
                (read(path)?, path.display().to_string())
            }
            (None, Some(token), _) => (token.to_string_lossy().into_owned(), VARIABLE.to_owned()),
            (None, None, None) => return Ok(None),
        };
        Self::new(&text, schemes).map(Some).ok_or_else(|| {
            Failure::new(format!("{origin}: it holds no token, which is one line without spaces"))
        })
    }

    fn new(text: &str, schemes: Vec<&'static str>) -> Option<Self> {
        let token = text.trim();
        let is_token = !token.is_empty() && token.bytes().all(|byte| byte.is_ascii_graphic());
        let mut header = HeaderValue::from_str(&format!("Bearer {token}")).ok().filter(|_| is_token)?;
        header.set_sensitive(true);
        Some(Self { header, schemes })
    }

    /// Whether the token may be shown there: at a named address, or at one that a node told, in the same way as at a named one. Nobody is to lead
    /// it from an encrypted connection to an open one.
    fn is_for(&self, address: &Uri) -> bool {
        address.scheme_str().is_some_and(|scheme| self.schemes.contains(&scheme))
    }
}

impl Middleware for Bearer {
    fn handle(
        &self,
        mut request: Request<SendBody>,
        next: MiddlewareNext,
    ) -> Result<Response<Body>, ureq::Error> {
        if self.is_for(request.uri()) {
            request.headers_mut().insert(AUTHORIZATION, self.header.clone());
        }
        next.handle(request)
    }
}

fn read(path: &Path) -> Result<String, Failure> {
    let failure = |error| Failure::at(path, "read the token", error);
    let mode = fs::metadata(path).map_err(failure)?.permissions().mode();
    if mode & OTHERS_READ != 0 {
        warn(&format!("others may read the token in {0}: chmod 600 {0}", path.display()));
    }
    fs::read_to_string(path).map_err(failure)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_goes_to_nodes_that_are_reached_like_the_named_ones() {
        for (named, at, shown) in [
            ("http", "http://told:1/kv", true),
            ("https", "https://told:1/kv", true),
            ("https", "http://told:1/kv", false),
            ("http", "https://told:1/kv", false),
        ] {
            let bearer = Bearer::new("synod_a\n", vec![named]).unwrap();
            assert_eq!(bearer.is_for(&at.parse().unwrap()), shown, "{at} beside {named}");
        }
    }

    #[test]
    fn what_is_no_token_is_refused_without_being_told() {
        for bad in ["", " \n", "synod_a synod_b", "synod_a\nsynod_b", "synod_ä"] {
            assert!(Bearer::new(bad, Vec::new()).is_none(), "{bad:?}");
        }
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(file.path(), "synod_a b").unwrap();
        let failure = Bearer::find(Some(file.path()), Vec::new()).err().unwrap().to_string();
        assert!(failure.contains("it holds no token") && !failure.contains("synod_a"), "{failure}");
    }
}
