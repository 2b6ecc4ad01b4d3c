//! Tests of `synod_app::sockets`: on simulated nodes, and a few on a real port.

mod channels;
mod connections;
mod harness;
mod reads;
mod real_port;
mod session_program;
mod sweep;
