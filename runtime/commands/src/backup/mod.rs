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

pub use blocking::{PIECES_MAX, on_thread};
pub use command::BackupCommand;
pub use coverage::CLOCK_OFFSET_MAX;
pub use description::{Description, STANDARD_STREAM};
pub use destination::Destination;
pub use listing::{
    BEFORE, ListedBackup, ListedState, PARTIAL, TAG, after, list, name_suffix, parse_name, tag_of,
};
pub use location::BackupLocation;
pub use newest::newest_complete;
pub(crate) use newest::newest_point;
pub(crate) use point::PointReader;
pub use progress::bar;
pub use report::utc;
pub(crate) use report::{described, left_out, parts_table, warn_of_gaps};
pub use report::{warn_of_damage, warn_of_differing};
pub(crate) use restore_time::RestoreTime;
pub use stored::StoredBackup;
