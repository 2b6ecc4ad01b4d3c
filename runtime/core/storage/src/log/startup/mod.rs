//! Creates, opens and repairs a log.

pub(crate) mod create;
pub(crate) mod open;
pub(crate) mod origin;
pub(crate) mod redirected_disk;
pub(crate) mod repair;
pub(crate) mod salvage;
pub(crate) mod scan;
