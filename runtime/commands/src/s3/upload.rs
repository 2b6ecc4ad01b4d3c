//! A multipart upload, which holds one part in memory. All parts but the last have one size, as R2 requires.

use std::io::{self, ErrorKind};
use std::time::Duration;

use rusty_s3::Method;

use super::bucket::{Bucket, S3Request, elements, header};

const PARTS_MAX: usize = 10_000;
const EXISTS: &str = "it is there already, and this command replaces nothing";
/// The metadata by which an upload recognises its own object.
const NONCE: &str = "x-amz-meta-synod-upload";
const ABORT_TIMEOUT: Duration = Duration::from_secs(5);

/// An object that exists only after [`complete`](Self::complete). Dropping it before that aborts the upload.
pub(crate) struct Upload {
    bucket: Bucket,
    key: String,
    id: String,
    nonce: String,
    buffer: Vec<u8>,
    /// The entity tags of the parts that the store has.
    tags: Vec<String>,
    is_complete: bool,
}

impl Upload {
    pub(crate) fn new(bucket: Bucket, key: String) -> io::Result<Self> {
        let object = S3Request { key: &key, ..Default::default() };
        match bucket.send(Method::Head, object) {
            Ok(_) => return Err(io::Error::other(EXISTS)),
            Err(error) if error.kind() == ErrorKind::Other => return Err(error),
            // A key that may only write gets 403. Any other cause fails the next request too, with a message.
            Err(_) => {}
        }
        let nonce = getrandom::u64().map_err(|error| io::Error::other(error.to_string()))?.to_string();
        let id = initiate(&bucket, &key, &nonce)?;
        Ok(Self { bucket, key, id, nonce, buffer: Vec::new(), tags: Vec::new(), is_complete: false })
    }

    /// Begins again. Sent parts need a new upload, because Ceph completes none with fewer parts than it has received.
    pub(crate) fn rewind(&mut self) -> io::Result<()> {
        self.buffer.clear();
        if !self.tags.is_empty() {
            self.abort();
            self.id = initiate(&self.bucket, &self.key, &self.nonce)?;
            self.tags.clear();
        }
        Ok(())
    }

    pub(crate) fn append(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            let room = self.bucket.part_bytes - self.buffer.len();
            if room == 0 {
                self.send_part()?;
            }
            let (first, rest) = bytes.split_at(room.min(bytes.len()));
            self.buffer.extend_from_slice(first);
            bytes = rest;
        }
        Ok(())
    }

    pub(crate) fn complete(mut self) -> io::Result<()> {
        self.send_part()?;
        let part =
            |(number, tag)| format!("<Part><PartNumber>{number}</PartNumber><ETag>{tag}</ETag></Part>");
        let parts: Vec<String> = (1..).zip(&self.tags).map(part).collect();
        let body = format!("<CompleteMultipartUpload>{}</CompleteMultipartUpload>", parts.concat());
        let object = S3Request { key: &self.key, ..Default::default() };
        // Some stores refuse or ignore the condition.
        if self.bucket.send(Method::Head, object).is_ok() {
            return Err(io::Error::other(EXISTS));
        }
        let post = |headers: &[(&str, &str)]| {
            let request =
                S3Request { query: &[("uploadId", &self.id)], headers, body: body.as_bytes(), ..object };
            self.bucket.document(Method::Post, request, "CompleteMultipartUploadResult")
        };
        let outcome = match post(&[("if-none-match", "*")]) {
            Err(error) if error.kind() == ErrorKind::Unsupported => post(&[]),
            outcome => outcome,
        };
        // If only the answer was lost, the retry fails although the object exists.
        if let Err(error) = outcome
            && !self.bucket.send(Method::Head, object).is_ok_and(|it| header(&it, NONCE) == Some(&self.nonce))
        {
            return Err(error);
        }
        self.is_complete = true;
        Ok(())
    }

    fn send_part(&mut self) -> io::Result<()> {
        if self.tags.len() == PARTS_MAX {
            return Err(io::Error::other("it needs more than 10,000 parts: raise backup.s3.part_mib"));
        }
        let number = (self.tags.len() + 1).to_string();
        let query = &[("partNumber", number.as_str()), ("uploadId", &self.id)];
        let request = S3Request { key: &self.key, query, body: &self.buffer, ..Default::default() };
        let answer = self.bucket.send(Method::Put, request)?;
        let tag = header(&answer, "etag").ok_or_else(|| io::Error::other("the store sent no ETag"))?;
        self.tags.push(tag.to_owned());
        self.buffer.clear();
        Ok(())
    }

    fn abort(&self) {
        let query = &[("uploadId", self.id.as_str())];
        let request = S3Request { key: &self.key, query, timeout: Some(ABORT_TIMEOUT), ..Default::default() };
        // Parts that stay are no object, and the bucket's lifecycle rule removes them.
        let _ = self.bucket.send(Method::Delete, request);
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        if !self.is_complete {
            self.abort();
        }
    }
}

/// Returns the id of a new upload.
fn initiate(bucket: &Bucket, key: &str, nonce: &str) -> io::Result<String> {
    let mut headers = bucket.encryption();
    headers.push((NONCE, nonce));
    let request = S3Request { key, query: &[("uploads", "")], headers: &headers, ..Default::default() };
    let answer = bucket.document(Method::Post, request, "InitiateMultipartUploadResult")?;
    elements(&answer, "UploadId").pop().ok_or_else(|| io::Error::other("the store sent no UploadId"))
}
