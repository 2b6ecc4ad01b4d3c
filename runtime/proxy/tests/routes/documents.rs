//! Mistakes in a document, each with its line.

use synod_discovery::config::{Document, DocumentFormat};
use synod_proxy::{RouteTable, RoutesError};

const ROUTE: &str = "[[route]]\nname = 'a'\npath = '/a/{id}'\n";
const TO: &str = "to = { service = 'api' }\n";

fn parse_as_written(text: &str) -> Result<RouteTable, RoutesError> {
    RouteTable::parse(&Document::new(DocumentFormat::Toml, text).unwrap())
}

/// Gives each route the required keys that it lacks. The line of a mistake is that of `text`.
fn parse(text: &str) -> Result<RouteTable, RoutesError> {
    // Each line with its number in `text`.
    let mut lines = Vec::new();
    for (number, line) in (1..).zip(text.lines()) {
        lines.push((number, line));
        if line != "[[route]]" {
            continue;
        }
        let keys = || text.lines().skip(number).take_while(|it| !it.starts_with('['));
        for (key, added) in [("auth =", "auth = 'none'"), ("methods =", "methods = ['GET', 'PUT']")] {
            let has_default =
                text.lines().any(|it| it.strip_prefix("defaults.").is_some_and(|it| it.starts_with(key)));
            if !has_default && !keys().any(|it| it.starts_with(key)) {
                lines.push((number, added));
            }
        }
    }
    let completed: Vec<&str> = lines.iter().map(|(_, line)| *line).collect();
    parse_as_written(&completed.join("\n")).map_err(|mut error| {
        error.line = lines[error.line - 1].0;
        error
    })
}

#[track_caller]
fn assert_refused(text: &str, line: usize, words: &str) {
    let error = parse(text).expect_err(text);
    assert!(error.line == line && error.reason.contains(words), "{text}\n{error}");
}

#[test]
fn a_mistake_in_a_rule_is_named_with_its_line() {
    for (rule, words) in [
        ("timout = '1s'", "unknown field `timout`"),
        ("timeout = 5", "a duration such as"),
        ("timeout = '5'", "is no duration"),
        ("timeout = '-1s'", "is no duration"),
        ("timeout = '25h'", "is no duration"),
        ("timeout = '0s'", "the minimum"),
        ("retries = 11", "the maximum is 10"),
        ("max_concurrent = 0", "the minimum is 1"),
        ("balancer = 'best'", "round_robin"),
        ("breaker = true", "write a table"),
        ("breaker = { percent = 101 }", "the maximum is 100"),
        ("methods = ['get']", "upper case"),
        ("methods = ['GET', 'PSOT']", "\"PSOT\" is no known method"),
        ("key = 'header.x-user'", "all requests to one instance"),
        ("rewrite = '/b/$1'", "a variable has no $"),
        ("rewrite = '/b/${id}'", "a variable has no $"),
        ("methods = []", "an empty list"),
        ("hosts = ['a.example:80']", "is no host"),
        ("headers = { 'a b' = '1' }", "no name of a header"),
        ("scheme = 'ftp'", "`http` or `https`"),
        ("max_body_bytes = -1", "invalid value"),
        ("sticky.cookie = 'a;b'", "no name of a cookie"),
        ("scopes = ['read']", "need auth"),
        ("claims.role = 'admin'", "need auth"),
        ("end_with_token = true", "needs auth"),
        ("key = '{caller}'", "needs auth"),
        ("auth = 'basic'", "auth is"),
        ("auth = 'jwt.login'", "no table [jwt.login]"),
        ("rate_limit = { requests = 0 }", "the minimum is 1"),
        ("rate_limit = { requests = 1, by = 'address' }", "by is a template"),
        ("rate_limit = { requests = 1, by = '{client}' }", "needs auth"),
        ("cors = { origins = ['*'], credentials = true }", "name each origin"),
        ("cors = { origins = ['https://a.example/'] }", "is no origin"),
        ("rewrite = 'b/{id}'", "does not begin with /"),
        ("rewrite = '/b/{di}'", "{di} is no parameter of /a/{id}"),
        ("rewrite = '/b/{id'", "no partner"),
        ("rewrite = '/b/../{id}'", "no //, . or .."),
        ("rewrite = '/b?id={id}'", "no query"),
        ("key = '{claim.team}'", "needs auth = \"jwt.NAME\""),
        ("request_headers.set.content-length = '1'", "cannot change content-length"),
        ("request_headers.set.Synod-Client = 'root'", "cannot change synod-client"),
        ("response_headers.remove = ['connection']", "cannot change connection"),
        ("response_headers.set.a = \"1\\r\\nb: 2\"", "no control characters"),
    ] {
        assert_refused(&format!("{ROUTE}{TO}{rule}\n"), 5, words);
    }
    assert_refused(&format!("[defaults]\nretries = 99\n{ROUTE}{TO}"), 2, "the maximum");
    assert_refused(&format!("\nstrict = false\n{ROUTE}{TO}"), 2, "no longer exist");
    let hiding = ROUTE.replace("{id}", "{caller}") + TO;
    parse(&format!("{hiding}key = '{{caller}}'")).expect("a document of version 0.2.0");
    let other = "[[route]]\nname = 'z'\npath = '/z'\nauth = 'token'\nkey = '{caller}'\nto.service = 'z'";
    for rest in ["auth = 'login'", other] {
        assert_refused(&format!("{hiding}{rest}"), 1, "would hide the verified caller");
    }
    assert_refused("[defaults]\n\npath = '/'", 3, "has no default");
    assert_refused("\n[route]\nname = 'a'", 2, "[[route]]");
}

#[test]
fn a_mistake_in_a_target_is_named_with_its_line() {
    for (target, words) in [
        ("'api'", "a target such as"),
        ("{ redirect = 'a.example/b' }", "/PATH or https://HOST/PATH"),
        ("{ redirect = 'https://a.example{id}' }", "only {host}"),
        ("{ redirect = '{query.next}' }", "only {host}"),
        ("{ redirect = '//{id}' }", "no //"),
        ("{ redirect = '/a b' }", "percent-encodes"),
        ("{ redirect = '/', status = 200 }", "301, 302"),
        ("{ status = 301 }", "needs redirect"),
        ("{ status = 101 }", "200 to 599"),
        ("{ status = 204, body = 'a' }", "has no body"),
        ("{ status = 200, service = 'a' }", "exactly one of"),
        ("{ service = 'a', body = 'a' }", "need status"),
        ("{ file = 'a', service = 'a' }", "exactly one of"),
        ("{ openapi = 'A', entity = 'a' }", "exactly one of"),
        ("{ sign_in = false }", "exactly one of"),
        ("{ service = 'a', per_caller = true }", "needs a workflow"),
        ("{ entity = 'a', id = '1', workflow = 'a.B', run = '1', per_caller = true }", "needs auth"),
        ("[]", "1 to 16 targets"),
        ("{ service = 'a', weight = 0 }", "a weight above 0"),
        ("{ service = 'a', actor = 'b' }", "exactly one of"),
        ("{ service = '{id}' }", "no name of a service"),
        ("{ service = 'a', message = 'b' }", "do not apply to an HTTP target"),
        ("{ addresses = ['http://a:80'] }", "is no address"),
        ("{ service = 'a', tls = true }", "a table, which may be empty"),
        ("{ service = 'a', tls.name = 'a:443' }", "no host name"),
        ("{ service = 'a', tls.authority = 'ca.pem' }", "BEGIN CERTIFICATE"),
        ("{ service = 'a', tls.authority = '-----BEGIN PRIVATE KEY-----' }", "a private key"),
        ("{ actor = 'a', message = 'a.B', tls = {} }", "only to an HTTP target"),
        ("{ addresses = ['a'] }", "is no address"),
        ("{ addresses = ['a:1', 'a:1'] }", "stands twice"),
        ("{ actor = 'a', message = 'synod.config.AskReport' }", "the node's own actors"),
        ("{ entity = 'cart', message = 'cart.Add' }", "needs id"),
        ("{ entity = 'cart', id = '1', message = 'cart.{id}' }", "without variables"),
        ("{ entity = 'cart', id = '1', workflow = 'cart.Pay' }", "needs run"),
        (
            "{ entity = 'cart', id = '1', message = 'm', arguments = { n = '{id:int}' } }",
            "integer, number or boolean",
        ),
        ("{ entity = 'cart', id = '1', message = 'm', error_status = 200 }", "400 to 599"),
    ] {
        assert_refused(&format!("{ROUTE}to = {target}\n"), 4, words);
    }
    assert_refused(
        &format!("{ROUTE}to = [\n{{ service = 'a' }},\n{{ weight = 2 }},\n]"),
        6,
        "exactly one of",
    );
    assert_refused(&format!("{ROUTE}[[route.to]]\nservice = 'a'\n[[route.to]]\nservice = '?'"), 7, "no name");
    assert_refused(&format!("\n{ROUTE}"), 2, "lacks the key `to`");
}

#[test]
fn a_mistake_in_a_path_or_a_key_is_named_with_its_line() {
    for (path, words) in [
        ("a", "begins with /"),
        ("/a/*", "{*name} for the rest"),
        ("/a/:id", "write {name}"),
        ("/{*a}/b", "the last segment"),
        ("/{a}/{a}", "stands twice"),
        ("/{client}", "another name"),
        ("/a//b", "no empty segment"),
        ("/a/%2e%2e", "normalised"),
        ("/a?b", "no query"),
        ("/admin ", "has a space"),
    ] {
        assert_refused(&format!("[[route]]\nname = 'a'\npath = '{path}'\n{TO}"), 3, words);
    }
    for (key, line, words) in [
        ("", 1, "exactly one of"),
        ("jwks_url = 'a.example/keys'", 4, "not of the form"),
        ("jwks_url = 'http://a.example/keys'", 4, "jwks_allow_http"),
        ("jwks_url = 'https://a.example'\njwks_authority = 'ca.pem'", 5, "BEGIN CERTIFICATE"),
        ("jwks_url = 'https://a.example'\njwks_refresh = '0s'", 5, "the minimum"),
        ("jwks_url = 'https://a.example'\ncookie = 'a'\ncookie_origins = ['*']", 6, "is no origin"),
        ("secret = 'short'", 4, "at least 32 bytes"),
        ("public_key = 'abc'", 4, "BEGIN PUBLIC KEY"),
        ("jwks = 'https://a.example/keys'", 4, "no key set"),
        (r#"jwks = '{"keys": [{"kty": "oct", "k": "YWJj"}]}'"#, 4, "key 1 of jwks is not supported"),
        (r#"jwks = '{"keys": [{"kty": "RSA", "n": "YWJj", "e": "AQAB"}]}'"#, 4, "2048 bits"),
        (r#"jwks = '{"keys": [{"kty": "OKP", "d": "YWJj"}]}'"#, 4, "is private"),
    ] {
        assert_refused(&format!("[jwt.a]\nissuer = 'i'\naudience = 'a'\n{key}"), line, words);
    }
}

#[test]
fn a_rule_on_tokens_that_would_protect_nothing_is_refused() {
    let login = format!(
        "jwt.a = {{ issuer = 'i', jwks_url = 'https://a.example', cookie = 'c' }}\n{ROUTE}auth = 'jwt.a'\n"
    );
    for rule in ["claims.role = []", "claims.role = {}", "claims.a.b = 1.5"] {
        assert_refused(&format!("{login}{TO}{rule}"), 7, "needs a text");
    }
    assert_refused(&format!("{login}{TO}claims.a = '{{header.a}}'"), 7, "cannot be compared");
    assert_refused(&format!("{login}{TO}scopes = ['a b']"), 7, "one word");
    assert_refused(&format!("{login}{TO}sticky.cookie = 'c'"), 2, "would replace the token");
    assert_refused(&format!("defaults.scopes = ['a']\ndefaults.auth = 'none'\n{ROUTE}{TO}"), 1, "need auth");
    parse(&format!("defaults.scopes = ['a']\n{ROUTE}{TO}auth = 'none'")).unwrap();
}

#[test]
fn a_route_that_an_earlier_one_hides_is_refused() {
    for (first, second, is_hidden) in [
        ("path = '/{*all}'", "path = '/admin'\nauth = 'token'", true),
        ("path = '/a/{x}'", "path = '/a/b'", true),
        ("path = '/a'\nmethods = ['GET']", "path = '/a'\nmethods = ['HEAD']", true),
        ("path = '/a'\nhosts = ['*.example']", "path = '/a'\nhosts = ['*.b.example']", true),
        ("path = '/a'\nheaders.b = '*'", "path = '/a'\nheaders.b = '1'", true),
        ("path = '/a'", "path = '/a'\nscheme = 'http'", true),
        ("path = '/a'\nscheme = 'http'", "path = '/a'", false),
        ("path = '/a/b'", "path = '/a/{x}'", false),
        ("path = '/a/{x}'", "path = '/a/{*x}'", false),
        ("path = '/a/{x}'", "path = '/a/'", false),
        ("path = '/a'\nmethods = ['GET']", "path = '/a'", false),
        ("path = '/a'\nhosts = ['*.example']", "path = '/a'\nhosts = ['example']", false),
        ("path = '/a'\nheaders.b = '1'", "path = '/a'\nheaders.b = '*'", false),
    ] {
        let parsed =
            parse(&format!("[[route]]\nname = 'a'\n{TO}{first}\n[[route]]\nname = 'b'\n{TO}{second}"));
        assert_eq!(
            parsed.err().map(|it| it.reason.contains("no request reaches b")),
            is_hidden.then_some(true),
            "{second}"
        );
    }
    assert_refused(
        &format!("{ROUTE}{TO}[[route]]\nname = 'a'\npath = '/b'\n{TO}"),
        5,
        "another route has the name",
    );
}

#[test]
fn the_numbers_of_routes_and_targets_are_limited() {
    let routes = |count, services| {
        let route =
            |n: usize| format!("[[route]]\nname = 'r{n}'\npath = '/{n}'\nto.service = 's{}'\n", n % services);
        (0..count).map(route).collect::<String>()
    };
    assert_eq!(parse(&routes(1_000, 1)).unwrap().names().len(), 1_000);
    assert_refused(&routes(1_001, 1), 4_001, "at most 1000 routes");
    assert_refused(&routes(401, 401), 1_601, "at most 400");
}

#[test]
fn the_examples_of_the_manual_have_no_mistake() {
    let pages = [
        include_str!("../../../../docs/guide/proxy.md"),
        include_str!("../../../../docs/guide/callers.md"),
        include_str!("../../../../docs/guide/proxy-login.md"),
        include_str!("../../../../docs/guide/openapi.md"),
        include_str!("../../../../docs/reference/entities.md"),
        include_str!("../../../../docs/reference/proxy-routes.md"),
    ];
    let blocks = pages.iter().flat_map(|page| page.split("```toml\n").skip(1));
    let texts: Vec<_> = blocks.map(|block| block.split("```").next().unwrap()).collect();
    assert_eq!(texts.len(), 8);
    for text in texts {
        let parsed = if text.contains("[[route]]") {
            parse_as_written(text)
        } else {
            parse(&format!("{ROUTE}{text}"))
        };
        parsed.expect(text);
    }
}
