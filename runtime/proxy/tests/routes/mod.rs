//! The document of routes, and what a gateway does under it.

mod callers;
mod documents;
mod entrance;
mod failures;
mod fit;
mod gateway;
mod health;
mod identity;
mod json;
mod key_sets;
mod limits;
mod live;
mod live_shares;
mod login;
mod matching;
mod messages;
mod openapi;
mod origin;
mod program_port;
mod refusals;
mod renamed_kinds;
mod sign_in;
mod strict;
mod sweep;
mod tls;
mod traces;
