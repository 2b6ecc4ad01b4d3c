//! Compares the routes in the first column of the reference's tables with the calls that construct a `Route`.

use std::collections::BTreeSet;

use super::repository::{captures, files, first_cells, read, sources_with};

#[test]
fn the_tables_have_exactly_the_routes_of_the_code() {
    let (in_code, documented) = (in_code(), documented());
    assert!(in_code.contains("GET /healthz") && in_code.contains("PUT /stores/{store}"), "{in_code:?}");
    let missing: Vec<_> =
        in_code.iter().filter(|it| !documented.iter().any(|row| describes(row, it))).collect();
    let unknown: Vec<_> =
        documented.iter().filter(|row| !in_code.iter().any(|it| describes(row, it))).collect();
    assert!(
        missing.is_empty() && unknown.is_empty(),
        "only in the code: {missing:?}, only in the pages: {unknown:?}"
    );
}

#[test]
fn a_row_describes_a_route_with_the_same_method_and_literal_segments() {
    for (row, route, expected) in [
        ("GET /a/{x}", "GET /a/{y}", true),
        ("GET /a/{x}/{y}", "GET /a/{rest:.*}", true),
        ("PUT /a", "GET /a", false),
        ("GET /a", "GET /a/{rest:.*}", false),
        ("GET /a/b", "GET /a/{rest:.*}", false),
        ("GET /a/{x}/{y}", "GET /a/{x}", false),
    ] {
        assert_eq!(describes(row, route), expected, "{row} and {route}");
    }
}

fn in_code() -> BTreeSet<String> {
    let shared_constants = read("runtime/http/api/src/request/key.rs");
    let mut routes = BTreeSet::new();
    for source in sources_with("Route::") {
        let scope = format!("{source}\n{shared_constants}");
        let call = r#"\bRoute::(?:new\(\s*)?((?i:get|put|post|delete))[(,]\s*"?([^",]+)"#;
        for [method, mut path] in captures(call, &source) {
            if !path.starts_with('/') {
                let values = captures(&format!(r#"const {path}: &str = "(.+)""#), &scope);
                [path] = *values.first().unwrap_or_else(|| panic!("{path} is no constant of its file"));
            }
            // The table adds this prefix with `Route::below`.
            let prefix = if path.starts_with("/{store}") { "/registers" } else { "" };
            routes.insert(format!("{} {prefix}{path}", method.to_uppercase()));
        }
    }
    routes
}

fn documented() -> BTreeSet<String> {
    let cells: String = files("docs/reference", ".md").iter().map(|it| first_cells(&read(it))).collect();
    let rows = captures(r"`([A-Z][A-Z, ]+) (/[^`?]*)", &cells).into_iter();
    rows.flat_map(|[methods, path]| methods.split(", ").map(move |it| format!("{it} {path}"))).collect()
}

/// Names of parameters do not count. A last `{name:.*}` stands for one or more parameters.
fn describes(row: &str, route: &str) -> bool {
    let is_open = route.ends_with(":.*}");
    let [row, route] = [row, route].map(|text| {
        text.split('/').map(|segment| (!segment.starts_with('{')).then_some(segment)).collect::<Vec<_>>()
    });
    row.strip_prefix(route.as_slice()).is_some_and(|rest| rest.iter().all(|it| is_open && it.is_none()))
}
