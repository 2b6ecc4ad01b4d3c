//! An upload to a store that fails at the end. `.ci/checks/s3_backups.py` has the tests with a real one.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::mpsc::{self, Sender};
use std::{fs, thread};

use crate::site::Site;

#[test]
#[ignore = "slow"]
fn an_error_after_the_status_200_fails_the_backup_and_aborts_its_upload() {
    let (site, listener) = (Site::new(), TcpListener::bind("127.0.0.1:0").unwrap());
    drop(site.start("east", &[]));
    let (config, address) =
        (fs::read_to_string(site.path("east.toml")).unwrap(), listener.local_addr().unwrap());
    let table = format!("endpoint = 'http://{address}'\naccess_key_id = 'a'\nsecret_access_key = 'b'");
    fs::write(site.path("east.toml"), format!("{config}[backup.s3]\n{table}")).unwrap();
    let (sender, requests) = mpsc::channel();
    thread::spawn(move || listener.incoming().for_each(|stream| answer(&stream.unwrap(), &sender)));
    site.refuses("backup s3://kept/a --map --config east.toml", "InternalError");
    assert!(requests.try_iter().any(|line| line.starts_with("DELETE") && line.contains("uploadId=7")));
}

fn answer(mut stream: &TcpStream, requests: &Sender<String>) {
    let mut reader = BufReader::new(stream);
    let head: Vec<_> = reader.by_ref().lines().map(Result::unwrap).take_while(|it| !it.is_empty()).collect();
    let length = head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    io::copy(&mut reader.take(length.unwrap_or(0)), &mut io::sink()).unwrap();
    requests.send(head[0].clone()).unwrap();
    let (status, body) = match head[0].split_once(' ').unwrap() {
        ("HEAD", _) => (404, ""),
        ("POST", url) if url.contains("uploadId") => (200, "<Error><Code>InternalError</Code></Error>"),
        ("POST", _) => {
            (200, "<InitiateMultipartUploadResult><UploadId>7</UploadId></InitiateMultipartUploadResult>")
        }
        _ => (200, ""),
    };
    let headers = format!("connection: close\r\netag: \"1\"\r\ncontent-length: {}", body.len());
    write!(stream, "HTTP/1.1 {status} -\r\n{headers}\r\n\r\n{body}").unwrap();
}
