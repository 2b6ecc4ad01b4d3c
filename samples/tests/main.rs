//! The integration tests of the samples, in one binary. A new file in this folder needs a line here.

mod manual;
mod register;
mod rolling;
mod samples;
