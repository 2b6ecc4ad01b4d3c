//! Collections that grow from nothing to one, not to four: most of a machine's hold one thing at a time, and there may be thousands of
//! machines.

use std::collections::VecDeque;

/// A collection that makes room.
pub(crate) trait GrowExact {
    /// Makes room for one thing if there is room for none.
    fn make_room(&mut self);
}

impl<T> GrowExact for Vec<T> {
    fn make_room(&mut self) {
        if self.capacity() == 0 {
            self.reserve_exact(1);
        }
    }
}

impl<T> GrowExact for VecDeque<T> {
    fn make_room(&mut self) {
        if self.capacity() == 0 {
            self.reserve_exact(1);
        }
    }
}
