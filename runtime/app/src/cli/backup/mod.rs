//! The command `backup`, and the reading and writing of its files.

mod blocking;
mod cluster;
mod command;
mod coverage;
mod description;
mod destination;
mod listing;
mod location;
mod newest;
mod online;
mod place;
mod place_reader;
mod point;
mod progress;
mod report;
mod restore_time;
mod scratch;
mod stored;
mod target;

pub(crate) use blocking::{PIECES_MAX, on_thread};
pub use command::BackupCommand;
pub(crate) use coverage::CLOCK_OFFSET_MAX;
pub(crate) use description::{Description, STANDARD_STREAM};
pub(crate) use destination::Destination;
pub(crate) use listing::{
    BEFORE, ListedBackup, ListedState, PARTIAL, TAG, after, list, name_suffix, parse_name, tag_of,
};
pub(crate) use location::BackupLocation;
pub(crate) use newest::{newest_complete, newest_point};
pub(crate) use point::PointReader;
pub(crate) use progress::bar;
pub use report::utc;
pub(crate) use report::{described, left_out, parts_table, warn_of_damage, warn_of_differing, warn_of_gaps};
pub(crate) use restore_time::RestoreTime;
pub(crate) use stored::StoredBackup;
