//! `synod lab quorum`: what each choice of W and R costs and gives, measured on the machine of the quorum store.
//!
//! Bailis et al., "Probabilistically Bounded Staleness for Practical Partial Quorums" (VLDB 2012).

mod replicas;
mod report;
mod scripts;
mod staleness;

pub(super) use report::run;
