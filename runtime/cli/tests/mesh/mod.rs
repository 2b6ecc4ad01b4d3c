//! The service mesh on real processes. `.ci/clients/mesh_clients.py` adds socket.io, gRPC and renewals under load.

mod callers;
mod changes;
mod input;
mod site;
