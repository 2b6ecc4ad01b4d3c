//! Tests of the topology, and of the broadcast on which it rests.

mod broadcast;
mod figures;
mod network;
mod surveys;
