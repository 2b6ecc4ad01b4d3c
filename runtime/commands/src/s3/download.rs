//! Reads an object, and continues at the same byte after a connection broke.

use std::io::{self, Read};

use rusty_s3::Method;
use ureq::BodyReader;

use super::bucket::{Bucket, S3Request, header};

pub(crate) struct Download {
    bucket: Bucket,
    key: String,
    /// The entity tag, so that all bytes are of one version.
    tag: Option<String>,
    body: BodyReader<'static>,
    position: u64,
    pub(crate) length: Option<u64>,
}

impl Download {
    pub(crate) fn new(bucket: Bucket, key: String) -> io::Result<Self> {
        let answer = bucket.send(Method::Get, S3Request { key: &key, ..Default::default() })?;
        let (tag, length) = (header(&answer, "etag").map(str::to_owned), answer.body().content_length());
        Ok(Self { bucket, key, tag, body: answer.into_body().into_reader(), position: 0, length })
    }

    fn resume(&mut self, cause: io::Error) -> io::Result<()> {
        let Some(tag) = &self.tag else { return Err(cause) };
        let range = format!("bytes={}-", self.position);
        let headers = &[("if-match", tag.as_str()), ("range", &range)];
        let answer =
            self.bucket.send(Method::Get, S3Request { key: &self.key, headers, ..Default::default() })?;
        if answer.status() != 206 {
            return Err(cause);
        }
        self.body = answer.into_body().into_reader();
        Ok(())
    }
}

impl Read for Download {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read =
            self.body.read(buffer).or_else(|cause| self.resume(cause).and_then(|()| self.body.read(buffer)));
        // With the kind `UnexpectedEof`, a broken connection would be reported as a truncated backup.
        let count = read.map_err(io::Error::other)?;
        self.position += count as u64;
        Ok(count)
    }
}
