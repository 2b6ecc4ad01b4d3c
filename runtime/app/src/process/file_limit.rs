//! Raises the limit of open files. Connections, the segments of the log and snapshots share it.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// macOS reports no hard limit, and may refuse a soft one above 10,240.
const FALLBACK_LIMITS: [u64; 4] = [65_536, 10_240, 4_096, 1_024];

/// Takes as many as the operating system lets this process have; gives how many that is.
pub(crate) fn raise_limit() -> usize {
    raise(getrlimit(Resource::Nofile), |limit| setrlimit(Resource::Nofile, limit).is_ok());
    let limit = getrlimit(Resource::Nofile).current;
    limit.map_or(usize::MAX, |limit| usize::try_from(limit).unwrap_or(usize::MAX))
}

/// Tries the hard limit, then smaller ones, until `set` accepts one. It never lowers the limit.
fn raise(limit: Rlimit, mut set: impl FnMut(Rlimit) -> bool) {
    let Some(before) = limit.current else { return };
    let fallbacks = FALLBACK_LIMITS.into_iter().filter(|files| *files > before).map(Some);
    for current in [limit.maximum].into_iter().chain(fallbacks) {
        if set(Rlimit { current, ..limit }) {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_system_that_refuses_its_hard_limit_is_asked_for_less() {
        for (before, maximum, accepted, expected) in [
            (1_024, Some(500_000), 500_000, 500_000),
            (256, None, 24_576, 10_240),
            (20_000, None, 24_576, 20_000),
            (256, None, 256, 256),
        ] {
            let mut now = before;
            raise(Rlimit { current: Some(before), maximum }, |limit| {
                assert_eq!(limit.maximum, maximum);
                limit.current.filter(|files| *files <= accepted).inspect(|files| now = *files).is_some()
            });
            assert_eq!(now, expected);
        }
    }
}
