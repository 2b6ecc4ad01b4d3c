//! The service mesh on real processes. `.ci/mesh_check.py` adds socket.io, gRPC and renewals under load.

mod callers;
mod changes;
mod input;
mod site;
