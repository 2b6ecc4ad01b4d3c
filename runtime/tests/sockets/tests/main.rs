//! Tests of `synod_app::sockets`: on simulated nodes, and a few on a real port.

mod harness;
mod reads;
