//! Maps the name of an entity to its shard. Entities of a kind such as `account@tenant` are placed by the start of their id.
//!
//! The name alone decides, so all routers agree without knowing the kind. No release accepted an `@` in a kind, so no stored entity moves.

use synod_protocols::shard;

/// The shard of the entity `kind/id`.
pub(crate) fn shard_of(name: &[u8], shards: u32) -> u32 {
    shard::shard_of(placement_key(name).unwrap_or(name), shards)
}

/// The id up to its first colon, if the kind has a placement key.
pub(crate) fn placement_key(name: &[u8]) -> Option<&[u8]> {
    let at = name.iter().position(|byte| matches!(byte, b'@' | b'/')).filter(|at| name[*at] == b'@')?;
    let id = name[at..].splitn(2, |byte| *byte == b'/').nth(1)?;
    id.split(|byte| *byte == b':').next()
}

/// Says what is wrong if a program lacks the `stored` kind, and hosts it with another placement.
pub(crate) fn changed_placement(stored: &str, hosted: &[String]) -> Option<String> {
    let other = hosted.iter().find(|kind| kind.split('@').next() == stored.split('@').next())?;
    hosted.iter().all(|kind| kind != stored).then(|| {
        format!(
            "the kind {other:?} does not have the entities of {stored:?}, because a placement key cannot change: \
             host both kinds until you have copied and erased them"
        )
    })
}
