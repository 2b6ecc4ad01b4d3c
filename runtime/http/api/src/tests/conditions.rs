//! `If-Match`, `If-None-Match` and what else RFC 9110 says of parts and versions of values.

use actix_web::http::Method;
use actix_web::test::TestRequest;

use super::http::Node;

/// A request with these headers.
fn request(method: &str, path: &str, headers: &[(&'static str, &str)]) -> TestRequest {
    let method = Method::from_bytes(method.as_bytes()).unwrap();
    let request = TestRequest::default().method(method).uri(path).set_payload("new");
    headers.iter().fold(request, |request, header| request.append_header(*header))
}

#[actix_web::test]
async fn conditions_on_the_entity_tag_hold_for_reads_and_writes() {
    // The key `a` was written last at index 2, and 1 was its first write; `b` is absent.
    for (method, path, headers, status) in [
        ("GET", "/kv/a", &[][..], 200),
        ("GET", "/kv/a", &[("If-None-Match", "\"2\"")], 304),
        ("HEAD", "/kv/a", &[("If-None-Match", "\"1\", W/\"2\"")], 304),
        ("GET", "/kv/a", &[("If-None-Match", "\"1\"")], 200),
        ("GET", "/kv/a", &[("If-None-Match", "*")], 304),
        ("GET", "/kv/a", &[("If-Match", "\"1\"")], 412),
        ("HEAD", "/kv/a", &[("If-Match", "W/\"2\"")], 412),
        ("GET", "/kv/a", &[("If-Match", "\"1\",\"2\"")], 200),
        ("GET", "/kv/b", &[("If-Match", "\"2\"")], 404),
        ("GET", "/kv/b", &[("If-None-Match", "*")], 404),
        ("GET", "/kv?prefix=a", &[("If-None-Match", "\"2\"")], 304),
        ("GET", "/kv/a", &[("If-Modified-Since", "Fri, 31 Dec 9999 23:59:59 GMT")], 200),
        ("GET", "/kv/a", &[("If-Unmodified-Since", "Thu, 01 Jan 1970 00:00:00 GMT")], 200),
        ("PUT", "/kv/a", &[("If-Unmodified-Since", "Thu, 01 Jan 1970 00:00:00 GMT")], 200),
        ("GET", "/kv/a", &[("Range", "bytes=0-0")], 200),
        ("GET", "/kv/a", &[("Range", "bytes=0-0"), ("If-Range", "\"2\"")], 200),
        ("GET", "/kv/a", &[("If-None-Match", "2")], 400),
        ("PUT", "/kv/a", &[("If-Match", "\"2\"")], 200),
        ("PUT", "/kv/a", &[("If-Match", "\"1\", \"2\"")], 200),
        ("PUT", "/kv/a", &[("If-Match", "\"1\"")], 412),
        ("PUT", "/kv/a", &[("If-Match", "\"1\", \"3\"")], 412),
        ("PUT", "/kv/a", &[("If-Match", "W/\"2\"")], 412),
        ("PUT", "/kv/a", &[("If-Match", "*")], 200),
        ("PUT", "/kv/a?ttl=9", &[("If-Match", "*")], 200),
        ("PUT", "/kv/b", &[("If-Match", "*")], 412),
        ("PUT", "/kv/b?ttl=9", &[("If-Match", "*")], 412),
        ("PUT", "/kv/b", &[("If-Match", "\"2\"")], 412),
        ("PUT", "/kv/b", &[("If-None-Match", "*")], 201),
        ("PUT", "/kv/b?ttl=9", &[("If-None-Match", "*")], 201),
        ("PUT", "/kv/a", &[("If-None-Match", "*")], 412),
        ("PUT", "/kv/a", &[("If-None-Match", "\"1\"")], 200),
        ("PUT", "/kv/a", &[("If-None-Match", "\"1\", \"2\"")], 412),
        ("PUT", "/kv/a", &[("If-None-Match", "\"2\", \"3\"")], 412),
        ("PUT", "/kv/b", &[("If-None-Match", "\"1\", \"2\"")], 201),
        ("PUT", "/kv/a", &[("If-Match", "\"2\""), ("If-None-Match", "\"2\"")], 412),
        ("PUT", "/kv/a?expect_index=2", &[("If-Match", "\"2\"")], 400),
        ("PUT", "/kv/a", &[("If-Match", "2")], 400),
        ("PUT", "/kv/a", &[("Content-Range", "bytes 0-2/3")], 400),
        ("DELETE", "/kv/a", &[("If-Match", "\"2\"")], 204),
        ("DELETE", "/kv/a", &[("If-Match", "\"1\"")], 412),
        ("DELETE", "/kv/a", &[("If-Match", "*")], 204),
        ("DELETE", "/kv/a", &[("If-None-Match", "*")], 412),
        ("DELETE", "/kv/a", &[("If-None-Match", "\"2\"")], 412),
        ("DELETE", "/kv/a", &[("If-None-Match", "\"1\"")], 204),
        ("DELETE", "/kv/b", &[("If-Match", "*")], 404),
        ("DELETE", "/kv/b", &[("If-Match", "\"2\"")], 404),
        ("DELETE", "/kv/b", &[("If-None-Match", "*")], 404),
        ("POST", "/txn", &[("If-Match", "\"2\"")], 400),
        ("PUT", "/groups/x", &[("If-None-Match", "*")], 400),
    ] {
        let node = Node::new();
        node.put("/kv/a", "old").await;
        node.put("/kv/a", "old").await;
        let answer = node.ask(request(method, path, headers)).await;
        assert_eq!(answer.status.as_u16(), status, "{method} {path} {headers:?}");
        let kept = node.get("/kv/a").await;
        let writes =
            ["PUT", "DELETE"].contains(&method) && path.starts_with("/kv/a") && (200..300).contains(&status);
        assert_eq!(kept.body != "old", writes, "{method} {path} {headers:?}");
        let is_read = ["GET", "HEAD"].contains(&method) && [200, 304].contains(&status);
        if is_read {
            assert_eq!(answer.header("ETag"), Some("\"2\""), "{method} {path} {headers:?}");
        }
        if status == 304 {
            assert!(answer.body.is_empty());
        }
    }
}

#[actix_web::test]
async fn the_entity_tag_of_a_write_is_that_of_what_is_read() {
    let node = Node::new();
    let written = node.put("/kv/a", "v").await;
    assert_eq!(written.header("ETag"), Some("\"1\""));
    let failed = node.ask(request("PUT", "/kv/a", &[("If-Match", "\"7\"")])).await;
    assert_eq!((failed.status.as_u16(), failed.header("ETag")), (412, Some("\"1\"")));
    assert_eq!(failed.json()["outcome"], "not_executed");
    let written = node.ask(request("PUT", "/kv/a", &[("If-Match", "*")])).await;
    let tag = written.header("ETag").unwrap();
    assert_eq!(node.get("/kv/a").await.header("ETag"), Some(tag));
}
