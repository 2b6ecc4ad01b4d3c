//! Tests of the language and the scripted cluster, with a protocol of a few lines.

mod commands;
mod echo;
mod language;
