//! An actor: each node keeps the names of its latest additions, in memory.

use synod_app::prelude::*;

const NAMES_MAX: usize = 10;

#[derive(Default)]
pub struct Recent {
    names: Vec<String>,
}

#[actor("recent")]
impl Recent {
    pub fn record(&mut self, name: String) {
        self.names.retain(|other| *other != name);
        self.names.insert(0, name);
        self.names.truncate(NAMES_MAX);
    }

    pub fn names(&self) -> Vec<String> {
        self.names.clone()
    }
}
