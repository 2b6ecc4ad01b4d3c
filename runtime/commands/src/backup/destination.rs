//! The place to which a backup is written: a file, an object in a bucket, or standard output.

use std::fs::File;
use std::io::{self, IsTerminal, Read, Write};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};

use super::description::STANDARD_STREAM;
use super::target::Target;
use crate::failure::Failure;
use crate::s3::{Bucket, S3Settings, Upload, is_url};

/// A file or an object appears only with [`keep`](Self::keep).
pub struct Destination {
    writer: DestinationWriter,
    /// Names the place in errors.
    pub(super) name: PathBuf,
    /// The bytes of the last copy.
    pub(super) length: u64,
}

enum DestinationWriter {
    File(Target),
    Object(Box<Upload>),
    Output(File),
}

impl Destination {
    /// The place that a user has named. `config` is the node's file that may have `[backup.s3]`.
    pub fn at(place: &Path, config: Option<&Path>) -> Result<Self, Failure> {
        if place == Path::new(STANDARD_STREAM) {
            Self::output()
        } else if is_url(place) {
            let (bucket, key) = Bucket::of_object(place, &S3Settings::read(config)?)?;
            Self::object(place, bucket, key)
        } else {
            Self::file(place)
        }
    }

    pub(crate) fn file(path: &Path) -> Result<Self, Failure> {
        let target = Target::new(path)?;
        Ok(Self { name: target.part().to_owned(), writer: DestinationWriter::File(target), length: 0 })
    }

    pub(crate) fn object(url: &Path, bucket: Bucket, key: String) -> Result<Self, Failure> {
        let upload = Upload::new(bucket, key).map_err(|error| Failure::at(url, "write it", error))?;
        Ok(Self { name: url.to_owned(), writer: DestinationWriter::Object(Box::new(upload)), length: 0 })
    }

    /// Standard output, unless it is a terminal.
    pub(super) fn output() -> Result<Self, Failure> {
        if io::stdout().is_terminal() {
            return Err(Failure::new("standard output is a terminal: redirect it, or name a file"));
        }
        let (name, output) = (PathBuf::from("standard output"), io::stdout().as_fd().try_clone_to_owned());
        let output = output.map_err(|error| Failure::at(&name, "write it", error))?;
        Ok(Self { name, writer: DestinationWriter::Output(output.into()), length: 0 })
    }

    pub(super) fn can_begin_again(&self) -> bool {
        !matches!(self.writer, DestinationWriter::Output(_))
    }

    /// The path of a file that is not yet kept.
    pub fn part(&self) -> Option<&Path> {
        matches!(self.writer, DestinationWriter::File(_)).then_some(&self.name)
    }

    /// Writes the bytes that `verify` reads from `source`, in place of an earlier copy.
    pub fn copy<T>(
        &mut self,
        source: &mut dyn Read,
        verify: impl FnOnce(&mut dyn Read, &Path) -> T,
    ) -> Result<T, Failure> {
        let write: &mut dyn FnMut(&[u8]) -> io::Result<()> = match &mut self.writer {
            DestinationWriter::File(target) => {
                let mut file = target.begin()?;
                &mut move |bytes| file.write_all(bytes)
            }
            DestinationWriter::Object(upload) => {
                upload.rewind().map_err(|error| Failure::at(&self.name, "write it", error))?;
                &mut |bytes| upload.append(bytes)
            }
            DestinationWriter::Output(file) => &mut |bytes| file.write_all(bytes),
        };
        let mut copied = Copied { source, write, length: 0, unwritten: None };
        let verified = verify(&mut copied, &self.name);
        self.length = copied.length;
        copied.unwritten.map_or(Ok(verified), |error| Err(Failure::at(&self.name, "write it", error)))
    }

    /// Makes the backup durable, under its name.
    pub fn keep(self) -> Result<(), Failure> {
        let kept = match self.writer {
            DestinationWriter::File(target) => return target.keep(),
            DestinationWriter::Object(upload) => upload.complete(),
            DestinationWriter::Output(file) if file.metadata().is_ok_and(|it| it.is_file()) => {
                file.sync_all()
            }
            DestinationWriter::Output(_) => Ok(()),
        };
        kept.map_err(|error| Failure::at(&self.name, "write it", error))
    }
}

impl Write for Destination {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match &mut self.writer {
            DestinationWriter::File(target) => target.as_file().write(bytes),
            DestinationWriter::Object(upload) => upload.append(bytes).map(|()| bytes.len()),
            DestinationWriter::Output(file) => file.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// A reader that also writes each byte that it reads.
struct Copied<'a> {
    source: &'a mut dyn Read,
    write: &'a mut dyn FnMut(&[u8]) -> io::Result<()>,
    length: u64,
    unwritten: Option<io::Error>,
}

impl Read for Copied<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.source.read(buffer)?;
        if let Err(error) = (self.write)(&buffer[..read]) {
            self.unwritten = Some(error);
            return Err(io::Error::other("the backup was not written"));
        }
        self.length += read as u64;
        Ok(read)
    }
}
