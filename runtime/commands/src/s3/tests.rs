//! Uploads to a mock that gives scripted answers.

use std::io::{BufRead, BufReader, ErrorKind, Read, Write};
use std::net::TcpListener;
use std::path::Path;
use std::sync::mpsc::{self, Receiver};
use std::{fs, thread};

use super::bucket::{Bucket, error_kind, is_url};
use super::upload::Upload;

/// A part of the expected request, then the status and the body of its answer.
type Exchange = (&'static str, u16, &'static str);

const ABSENT: Exchange = ("HEAD", 404, "");
const BEGUN: Exchange = ("uploads", 200, "<UploadId>7</UploadId></InitiateMultipartUploadResult>");
const KEY: &str = "access_key_id = 'a'\nsecret_access_key = 'b'";

/// A bucket with parts of 4 bytes, and the requests that it has answered. An unexpected request ends the mock.
fn mock(key: &str, script: Vec<Exchange>) -> (Bucket, Receiver<String>) {
    let (listener, (sender, requests)) = (TcpListener::bind("127.0.0.1:0").unwrap(), mpsc::channel());
    let table = format!("endpoint = 'http://{}'\n{key}", listener.local_addr().unwrap());
    thread::spawn(move || {
        for (expected, status, answer) in script {
            let (mut reader, mut request) = (BufReader::new(listener.accept().unwrap().0), String::new());
            while reader.read_line(&mut request).unwrap() > 2 {}
            let length =
                request.lines().find_map(|it| it.strip_prefix("content-length: ")?.parse::<u64>().ok());
            (&mut reader).take(length.unwrap_or(0)).read_to_string(&mut request).unwrap();
            assert!(request.contains(expected), "{expected}: {request}");
            sender.send(request).unwrap();
            let head =
                format!("connection: close\r\netag: 1\r\ndate: noon\r\ncontent-length: {}", answer.len());
            reader
                .get_mut()
                .write_all(format!("HTTP/1.1 {status} -\r\n{head}\r\n\r\n{answer}").as_bytes())
                .unwrap();
        }
    });
    let (mut bucket, _) = Bucket::parse(Path::new("s3://kept"), &toml::from_str(&table).unwrap()).unwrap();
    bucket.part_bytes = 4;
    (bucket, requests)
}

#[test]
fn a_second_copy_has_a_new_upload_with_equal_parts_and_outlasts_passing_refusals() {
    let script = vec![
        ABSENT,
        BEGUN,
        ("\nfirs", 200, ""),
        ("DELETE", 200, ""),
        BEGUN,
        ("\nthe ", 400, "<Code>RequestTimeout</Code>"),
        ("\nthe ", 200, ""),
        ("\nseco", 200, ""),
        ("\nnd", 200, ""),
        ABSENT,
        ("if-none-match", 400, "<Code>NotImplemented</Code>"),
        ("<PartNumber>3", 200, "</CompleteMultipartUploadResult>"),
    ];
    let (bucket, requests) = mock(KEY, script);
    let mut upload = Upload::new(bucket, "a".to_owned()).unwrap();
    for copy in ["first", "the second"] {
        upload.rewind().unwrap();
        upload.append(copy.as_bytes()).unwrap();
    }
    upload.complete().unwrap();
    assert!(!requests.try_iter().last().unwrap().contains("if-none-match"));
}

#[test]
fn an_object_that_appeared_during_the_upload_stays_without_the_condition() {
    let (bucket, _requests) =
        mock(KEY, vec![ABSENT, BEGUN, ("PUT", 200, ""), ("HEAD", 200, ""), ("DELETE", 200, "")]);
    let error = Upload::new(bucket, "a".to_owned()).unwrap().complete().unwrap_err().to_string();
    assert!(error.contains("it is there already"), "{error}");
}

#[test]
fn a_small_object_is_one_request() {
    let refused = ("if-none-match", 501, "");
    let (bucket, requests) = mock(KEY, vec![("\nfirst", 200, ""), refused, ("\nsecond", 200, "")]);
    bucket.put_new("a", b"first").unwrap();
    assert!(requests.try_recv().unwrap().contains("if-none-match"));
    bucket.put_new("b", b"second").unwrap();
    assert!(!requests.try_iter().last().unwrap().contains("if-none-match"));
}

#[test]
fn a_listing_goes_on_after_its_last_name_and_past_an_empty_page() {
    let first =
        "<Contents><Key>p/a</Key><Size>3</Size></Contents><IsTruncated>true</IsTruncated></ListBucketResult>";
    let empty =
        "<IsTruncated>true</IsTruncated><NextContinuationToken>7</NextContinuationToken></ListBucketResult>";
    let last = "<Contents><Size>5</Size><Key>p/c</Key></Contents><Contents><Key>p/b</Key><Size>4</Size></Contents></ListBucketResult>";
    let script =
        vec![("GET", 200, first), ("start-after=p%2Fa", 200, empty), ("continuation-token=7", 200, last)];
    let (bucket, _requests) = mock(KEY, script);
    let [first, last] = ["", "a"].map(|after| bucket.page("p/", "", after).unwrap());
    assert_eq!([first.is_last, last.is_last], [false, true]);
    assert_eq!([first.names, last.names].concat(), ["a", "b", "c"]);
    assert_eq!([first.sizes, last.sizes].concat(), [3, 4, 5]);
}

#[test]
fn the_end_of_an_object_comes_also_from_a_store_that_ignores_the_range() {
    let (bucket, _requests) = mock(KEY, vec![("range: bytes=-3", 206, "end"), ("GET", 200, "the end")]);
    for _ in 0..2 {
        assert_eq!(bucket.get_end("a", 3).unwrap(), b"end");
    }
}

#[test]
fn each_request_has_the_present_key_of_the_file() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let key = format!("credentials_file = '{}'", file.path().display());
    let (bucket, _requests) = mock(&key, vec![("Token=first", 200, ""), ("Token=second", 200, "")]);
    let profile = std::env::var("AWS_PROFILE").unwrap_or_else(|_| "default".to_owned());
    for token in ["first", "second"] {
        let text =
            format!("[{profile}]\naws_access_key_id=a\naws_secret_access_key=b\naws_session_token={token}");
        fs::write(file.path(), text).unwrap();
        bucket.delete("a").unwrap();
    }
}

#[test]
fn an_expired_request_names_the_clock() {
    let (bucket, _requests) = mock(KEY, vec![("DELETE", 403, "<Message>Request has expired</Message>")]);
    let error = bucket.delete("a").unwrap_err().to_string();
    assert!(error.ends_with("expired; check this machine's clock (the store's time is noon)"), "{error}");
}

#[test]
fn the_code_of_an_error_decides_before_its_status() {
    for (status, code, kind) in [
        (400, "IncompleteBody", ErrorKind::Other),
        (409, "OperationAborted", ErrorKind::Other),
        (503, "", ErrorKind::Other),
        (200, "NotImplemented", ErrorKind::Unsupported),
        (404, "NoSuchKey", ErrorKind::NotFound),
        (412, "PreconditionFailed", ErrorKind::InvalidInput),
    ] {
        assert_eq!(error_kind(status, &format!("<Code>{code}</Code>")), kind, "{status} {code}");
    }
}

#[test]
fn a_mistyped_url_is_no_path() {
    for place in [
        "s3:/b",
        "S3:b",
        "s3//b",
        "s3;//b",
        "s3/:b",
        " s3://b",
        "'s3://b'",
        "gs:/b",
        "://b",
        "arn:aws:s3:::b",
    ] {
        assert!(is_url(Path::new(place)), "{place}");
    }
    for place in ["s3", "s3/b", "./s3:/b", "/s3:/b", "shop-12:00.backup", "-"] {
        assert!(!is_url(Path::new(place)), "{place}");
    }
}
