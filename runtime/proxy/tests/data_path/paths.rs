//! The one spelling of a path.

use synod_proxy::internal::data_path::normalise_path;

use super::harness::{Rig, assert_has};

#[test]
fn a_path_has_one_spelling() {
    for (path, normal) in [
        ("/", "/"),
        ("/a/b.c/", "/a/b.c/"),
        ("//a///b//", "/a/b/"),
        ("/a/./b/.", "/a/b/"),
        ("/a/b/../c", "/a/c"),
        ("/a/..", "/"),
        ("/a//../b", "/b"),
        ("/a/%2e%2E/b", "/b"),
        ("/%61dmin/%7e", "/admin/~"),
        ("/.well-known/...", "/.well-known/..."),
        ("/a%3fb%2fc%20", "/a%3Fb%2Fc%20"),
        ("/%252e%252e/a", "/%252e%252e/a"),
        ("/ä\\{", "/%C3%A4%5C%7B"),
        ("/a;v=1,2:@", "/a;v=1,2:@"),
    ] {
        assert_eq!(normalise_path(path).unwrap(), normal, "{path}");
        assert_eq!(normalise_path(normal).unwrap(), normal);
    }
}

#[test]
fn a_path_with_two_readings_is_refused() {
    for path in [
        "*",
        "/..",
        "/a/../../b",
        "/%",
        "/%4",
        "/%zz",
        "/%00",
        "/a/..%2fb",
        "/a%5c..",
        "/a\\..\\b",
        "/a/..;/b",
    ] {
        assert_eq!(normalise_path(path).unwrap_err().cause, "bad_path", "{path}");
    }
}

#[tokio::test]
async fn the_instance_gets_the_normal_path_and_the_query_as_it_was() {
    let rig = Rig::start("").await;
    let head = rig.passed("GET /x/../%61//b?q=%2e/../ HTTP/1.1\r\nhost: a\r\n\r\n").await;
    assert_has(&head, &["GET /a/b?q=%2e/../ HTTP/1.1"]);
    let head = rig.passed("GET http://b:1/c?d HTTP/1.1\r\nhost: a\r\n\r\n").await;
    assert_has(&head, &["GET /c?d HTTP/1.1", "\nhost: b:1\r"]);
}

#[tokio::test]
async fn an_encoded_slash_passes_only_if_it_is_allowed() {
    let request = "GET /a%2fb HTTP/1.1\r\nhost: a\r\n\r\n";
    let rig = Rig::start("").await;
    assert_has(&rig.client(request).await.rest().await, &["400", "proxy.allow_encoded_slashes"]);
    assert_has(&Rig::start("allow_encoded_slashes = true").await.passed(request).await, &["GET /a%2Fb "]);
}
