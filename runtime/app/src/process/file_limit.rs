//! Raises the limit of open files. Connections, the segments of the log and snapshots share it.

use rustix::process::{Resource, getrlimit, setrlimit};

/// Takes as many as the operating system lets this process have; gives how many that is.
pub(crate) fn raise_limit() -> usize {
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    // Where that is refused, it stays as it was.
    let _ = setrlimit(Resource::Nofile, limit);
    let limit = getrlimit(Resource::Nofile).current;
    limit.map_or(usize::MAX, |limit| usize::try_from(limit).unwrap_or(usize::MAX))
}
