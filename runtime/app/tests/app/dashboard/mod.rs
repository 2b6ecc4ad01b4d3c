//! Tests of the dashboard and the topology.

mod pages;
mod topology;
