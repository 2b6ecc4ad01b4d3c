//! Finds the map of a request: that of the group in its path, or the first one.
//!
//! The route decides, which knows paths however they are written (`/%67roups/x`), and nobody else.

use actix_web::HttpRequest;

/// The group in a request's path, unless the request is about the first map.
pub(crate) fn group(request: &HttpRequest) -> Option<String> {
    request.match_info().get("group").map(str::to_owned)
}

/// The group that the route has found in the path.
pub(crate) fn named(request: &HttpRequest) -> String {
    request.match_info().query("group").to_owned()
}

/// The path as it stands in a request, without the group to which it leads.
pub(crate) fn within(request: &HttpRequest) -> &str {
    let path = request.uri().path();
    if group(request).is_some() { below(path) } else { path }
}

/// What follows the first two segments of a path, however they are written.
pub(crate) fn below(path: &str) -> &str {
    path.match_indices('/').nth(2).map_or("", |(end, _)| &path[end..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn below_a_group_stands_what_stands_below_the_first_map() {
        let cases = [
            ("/groups/x/kv/a/groups/b", "/kv/a/groups/b"),
            ("/%67roups/x/kv/a%2Fb", "/kv/a%2Fb"),
            ("/groups/x/kv/", "/kv/"),
            ("/groups/x", ""),
        ];
        for (path, rest) in cases {
            assert_eq!(below(path), rest, "{path}");
        }
    }
}
