//! Tests of the configuration centre.

mod documents;
mod program;
mod readers;
mod releases;
mod restarts;
mod sweep;
mod versions;
