//! A base and its segments fold into the backup that the cluster would have given, without what was erased since.

mod erasures;
mod files;
mod place_faults;
mod points;
mod savers;
mod sweep;
