//! Lists: columns, totals and placed indexes, awaited and live.

mod live;
mod queries;
mod sweep;
mod tickets;
