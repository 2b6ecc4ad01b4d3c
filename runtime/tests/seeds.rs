//! The seeds of a sweep, which `SYNOD_SEEDS=A..B` chooses. `.ci/run` looks for the line that this prints.

pub(crate) use synod::sim::seeds as seeds_or;
