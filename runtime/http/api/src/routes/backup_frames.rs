//! The frames of `GET /backup/all?frames=true`: a kind `u8`, a length `u32` in little-endian, and that many bytes.
//!
//! HTTP cannot report an error after the status line, and a silent connection looks like a dead node. Frames carry both beside the file.

use std::io::{self, Read};

use bytes::{BufMut, Bytes, BytesMut};

/// The next bytes of the file. An empty one is a heartbeat.
const DATA: u8 = 0;
/// The cause of a failure, in UTF-8. It is the last frame.
const FAILURE: u8 = 1;
/// Maximum length of a cause that a reader keeps.
const FAILURE_BYTES_MAX: u64 = 16 << 10;

/// Gives the file that the frames contain. A reported failure becomes an error with its sentence.
pub struct BackupFrameReader<R> {
    frames: R,
    /// The unread bytes of the present frame.
    left: u64,
}

/// The frame for a piece of the file, or for the error that ends it.
pub(super) fn frame(piece: io::Result<Bytes>) -> Bytes {
    let (kind, body) = piece.map_or_else(|error| (FAILURE, error.to_string().into()), |data| (DATA, data));
    let mut frame = BytesMut::with_capacity(5 + body.len());
    frame.put_u8(kind);
    frame.put_u32_le(u32::try_from(body.len()).expect("the pieces of a backup are far below 4 GiB"));
    frame.put_slice(&body);
    frame.freeze()
}

impl<R: Read> BackupFrameReader<R> {
    /// Reads the body of an answer.
    pub fn new(frames: R) -> Self {
        Self { frames, left: 0 }
    }
}

impl<R: Read> Read for BackupFrameReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.left == 0 {
            let (mut kind, mut length) = ([0], [0; 4]);
            if self.frames.read(&mut kind)? == 0 {
                return Ok(0);
            }
            self.frames.read_exact(&mut length)?;
            let length = u64::from(u32::from_le_bytes(length));
            match kind {
                [DATA] => self.left = length,
                [FAILURE] => {
                    let mut cause = Vec::new();
                    (&mut self.frames).take(length.min(FAILURE_BYTES_MAX)).read_to_end(&mut cause)?;
                    return Err(io::Error::other(String::from_utf8_lossy(&cause).into_owned()));
                }
                _ => return Err(io::Error::other("the answer is no backup of a whole cluster")),
            }
        }
        let read = (&mut self.frames).take(self.left).read(buffer)?;
        self.left -= read as u64;
        Ok(read)
    }
}
