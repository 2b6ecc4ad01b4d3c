//! Executes the commands of a script.

use std::collections::BTreeSet;

use crate::protocol::Input;
use crate::sim::scenario::dialect::Dialect;
use crate::sim::scenario::error::CommandError;
use crate::sim::scenario::script_command::{
    ApplicationControl, DeliveryOrder, DirectedCut, DiskControl, LinkChange, ScriptCommand, ScriptLine,
    SnapshotControl, Stores,
};
use crate::sim::scenario::scripted_cluster::{ScriptedCluster, write_in_words};
use crate::sim::scenario::selection::Selection;
use crate::types::{LogIndex, NodeId, Timestamp};

impl<P: Dialect> ScriptedCluster<P> {
    /// Does what a line says, and what the machines have to do at once because of it.
    pub(super) fn perform(&mut self, order: ScriptLine<P>) -> Result<(), CommandError> {
        self.transcript.verbosity = order.verbosity;
        match order.command {
            ScriptCommand::Start { configs, down, stores } => self.start(configs, &down, stores)?,
            ScriptCommand::Settle => self.settle(Timestamp::NEVER)?,
            ScriptCommand::Advance { time, aim } => {
                let reached = self.advance(time, aim.as_ref())?;
                if aim.is_some() && !reached {
                    self.transcript.say(format!("not within {time:?}"));
                }
            }
            ScriptCommand::Delay(delay) => self.wire.delay = delay,
            ScriptCommand::Deliver(selection, manner) => self.deliver_chosen(&selection, manner)?,
            ScriptCommand::Drop(selection) => self.drop_chosen(&selection),
            ScriptCommand::Hold(selection) => self.wire.hold(selection),
            ScriptCommand::Release(selection) => {
                if !self.wire.release(selection.as_ref()) {
                    self.transcript.say("nothing was held like that".to_owned());
                }
            }
            ScriptCommand::Cut(cuts) => self.for_each_path(&cuts, |wire, from, to| wire.cut(from, to)),
            ScriptCommand::Heal(cuts) => self.for_each_path(&cuts, |wire, from, to| wire.heal(from, to)),
            ScriptCommand::Link(a, b, link) => self.tell_ends(a, b, link)?,
            ScriptCommand::Crash { node, writes, records } => self.crash(node, writes, records)?,
            ScriptCommand::Restart { node, settings } => self.restart(node, &settings)?,
            ScriptCommand::Wipe(node, loss) => self.dead(node).map(|at| self.replace_disk(at, loss))?,
            ScriptCommand::Pause(node) => self.living(node).map(|at| self.controls[at].is_paused = true)?,
            ScriptCommand::Resume(node) => self.living(node).map(|at| self.controls[at].is_paused = false)?,
            ScriptCommand::Disk(node, disk) => self.treat_disk(node, disk)?,
            ScriptCommand::Application(node, gate) => {
                let at = self.living(node)?;
                self.controls[at].application_is_held = gate == ApplicationControl::Hold;
            }
            ScriptCommand::Snapshots(node, snapshots) => {
                let at = self.living(node)?;
                self.controls[at].snapshots_are_held = snapshots == SnapshotControl::Hold;
                self.controls[at].snapshots_fail = snapshots == SnapshotControl::Fail;
            }
            ScriptCommand::Ask(asks) => {
                for ask in asks {
                    let at = self.active(ask.node)?;
                    self.ask(at, ask.label, ask.command);
                }
            }
            ScriptCommand::Show(view, nodes) => self.show(nodes.as_ref(), |node| P::show(&view, node))?,
            ScriptCommand::ShowDisks(nodes) => self.show(nodes.as_ref(), disk_in_words)?,
            ScriptCommand::ShowMessages(selection) => self.show_messages(&selection),
            ScriptCommand::ShowPaths => {
                for path in std::mem::take(&mut self.paths) {
                    self.transcript.say(path.to_owned());
                }
            }
            ScriptCommand::Conclude => self.finish(),
        }
        self.drain()
    }

    fn start(
        &mut self,
        configs: Vec<P::Config>,
        down: &BTreeSet<NodeId>,
        stores: Stores,
    ) -> Result<(), CommandError> {
        if !self.nodes.is_empty() {
            return Err(CommandError::StartedBefore);
        }
        self.populate(configs, stores);
        for &node in down {
            self.position(node)?;
        }
        for at in 0..self.nodes.len() {
            if !down.contains(&self.nodes[at].id) {
                self.boot(at);
            }
        }
        Ok(())
    }

    fn deliver_chosen(&mut self, selection: &Selection, manner: DeliveryOrder) -> Result<(), CommandError> {
        let mut places = self.wire.find(selection);
        let receivers = places.iter().filter_map(|&place| self.wire.at(place)).map(|packet| packet.to);
        if let Some(paused) = receivers.into_iter().find(|&node| self.is_paused(node)) {
            return Err(CommandError::Paused(paused));
        }
        if places.is_empty() {
            self.transcript.say("no such message is in flight".to_owned());
        }
        if manner == DeliveryOrder::Copied {
            let copies: Vec<_> = places.iter().filter_map(|&place| self.wire.at(place).cloned()).collect();
            copies.into_iter().for_each(|packet| self.deliver(packet));
            return Ok(());
        }
        // From the last place to the first, so that places stay what they are.
        places.reverse();
        let mut packets: Vec<_> = places.into_iter().filter_map(|place| self.wire.take(place)).collect();
        if manner == DeliveryOrder::InOrder {
            packets.reverse();
        }
        packets.into_iter().for_each(|packet| self.deliver(packet));
        Ok(())
    }

    fn drop_chosen(&mut self, selection: &Selection) {
        let mut places = self.wire.find(selection);
        if places.is_empty() {
            self.transcript.say("no such message is in flight".to_owned());
        }
        places.reverse();
        let mut packets: Vec<_> = places.into_iter().filter_map(|place| self.wire.take(place)).collect();
        packets.reverse();
        packets.into_iter().for_each(|packet| self.lose(packet, "dropped"));
    }

    fn for_each_path(
        &mut self,
        cuts: &[DirectedCut],
        command: impl Fn(&mut crate::sim::scenario::wire::Wire<P>, NodeId, NodeId),
    ) {
        let ids: Vec<NodeId> = self.nodes.iter().map(|node| node.id).collect();
        for (&from, &to) in ids.iter().flat_map(|from| ids.iter().map(move |to| (from, to))) {
            if from != to && cuts.iter().any(|cut| cut.matches(from, to)) {
                command(&mut self.wire, from, to);
            }
        }
    }

    fn tell_ends(&mut self, a: NodeId, b: NodeId, link: LinkChange) -> Result<(), CommandError> {
        self.session = match link {
            LinkChange::Up => self.session.next(),
            LinkChange::Down => self.session,
        };
        for (node, peer) in [(a, b), (b, a)] {
            let at = self.position(node)?;
            let input = match link {
                LinkChange::Up => Input::Reachable { peer, session: self.session },
                LinkChange::Down => Input::Unreachable { peer },
            };
            self.input(at, input);
            let process = self.nodes[at].process.as_mut().filter(|_| link == LinkChange::Down);
            if process.is_some_and(|process| process.watched.remove(&peer)) {
                self.input(at, Input::Suspected { peer });
            }
        }
        Ok(())
    }

    fn crash(&mut self, node: NodeId, writes: usize, records: usize) -> Result<(), CommandError> {
        let at = self.living(node)?;
        self.kill(at, writes, records);
        Ok(())
    }

    fn restart(&mut self, node: NodeId, settings: &[(String, String)]) -> Result<(), CommandError> {
        let at = self.dead(node)?;
        for (name, value) in settings {
            P::tune(&mut self.nodes[at].config, name, value)?;
        }
        self.boot(at);
        Ok(())
    }

    fn treat_disk(&mut self, node: NodeId, disk: DiskControl) -> Result<(), CommandError> {
        let at = self.position(node)?;
        match disk {
            DiskControl::Hold => self.controls[at].disk_is_held = true,
            DiskControl::Go => self.controls[at].disk_is_held = false,
            DiskControl::Sync(writes) => {
                self.active(node)?;
                if self.nodes[at].disk.waiting().len() > 0 {
                    self.sync(at, writes);
                } else {
                    self.transcript.say("no write waits".to_owned());
                }
            }
            DiskControl::Fail => self.nodes[at].disk.fail_next_sync(),
            DiskControl::Fill | DiskControl::Free => {
                self.nodes[at].disk.fill(disk == DiskControl::Fill);
                self.input(at, Input::Space { available: disk == DiskControl::Free });
            }
        }
        Ok(())
    }

    fn show(
        &mut self,
        nodes: Option<&BTreeSet<NodeId>>,
        words: impl Fn(&crate::sim::node::Node<P, crate::sim::scenario::page::Page>) -> String,
    ) -> Result<(), CommandError> {
        for &node in nodes.into_iter().flatten() {
            self.position(node)?;
        }
        for node in self.nodes.iter().filter(|node| nodes.is_none_or(|nodes| nodes.contains(&node.id))) {
            self.transcript.say(format!("{:?} {}", node.id, words(node)));
        }
        Ok(())
    }

    fn show_messages(&mut self, selection: &Selection) {
        for place in self.wire.find(selection) {
            let Some(packet) = self.wire.at(place) else { continue };
            let held = if self.wire.is_held(packet) { " (held)" } else { "" };
            self.transcript.say(format!("{:?} -> {:?} {}{held}", packet.from, packet.to, packet.words()));
        }
    }

    fn living(&self, node: NodeId) -> Result<usize, CommandError> {
        let at = self.position(node)?;
        if self.nodes[at].is_up() { Ok(at) } else { Err(CommandError::Down(node)) }
    }

    /// A living node that is not paused.
    fn active(&self, node: NodeId) -> Result<usize, CommandError> {
        let at = self.living(node)?;
        if self.controls[at].is_paused { Err(CommandError::Paused(node)) } else { Ok(at) }
    }

    fn dead(&self, node: NodeId) -> Result<usize, CommandError> {
        let at = self.position(node)?;
        if self.nodes[at].is_up() { Err(CommandError::Up(node)) } else { Ok(at) }
    }
}

fn disk_in_words<P: Dialect>(node: &crate::sim::node::Node<P, crate::sim::scenario::page::Page>) -> String {
    let image = node.disk().durable();
    let mut parts: Vec<String> = image.recover().cells.iter().map(P::record).collect();
    if let Some(snapshot) = image.snapshot() {
        parts.push(format!("snapshot {}@{}", snapshot.meta.index, snapshot.meta.term));
    }
    let entries = (image.base().0 + 1..=image.last_index().0).map(LogIndex);
    parts.extend(entries.filter_map(|index| image.entry(index)).map(P::record));
    let held = if parts.is_empty() { "nothing".to_owned() } else { parts.join(", ") };
    let waiting: Vec<String> = node.disk().waiting().map(write_in_words).collect();
    let broken = if node.disk().has_failed() { "; it has failed" } else { "" };
    match waiting.is_empty() {
        true => format!("has on disk {held}{broken}"),
        false => format!("has on disk {held}; not synced: {}{broken}", waiting.join("; ")),
    }
}
