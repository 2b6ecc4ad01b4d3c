//! Fences one end of each broken link, so that the other members serve as if the network were whole.
//!
//! 1. A member without a link to a peer asks a third one whether that peer runs. If it does, the link is at fault.
//!    That leaves out a link which has never worked, and which the member does not need.
//! 2. Members report broken links, and a disk that stores nothing, to the voters.
//! 3. The leader of the first map chooses the fences, and writes a row. Members pass that row on.
//! 4. A fenced member hands over what it leads, unless only fenced voters of the group reach a majority.
//!
//! A fence only moves duties. The member still votes and keeps its copies, so no guarantee depends on it.
//!
//! The same reports and row *demote* a member that is slow, or that an operator has drained of leaders. It only stops leading.

mod leaders;
pub(crate) mod link_history;
pub(crate) mod row;
pub(crate) mod state;
