//! Tests of the configuration centre.

mod documents;
mod failing_disk;
mod program;
mod readers;
mod releases;
mod restarts;
mod sweep;
mod versions;
