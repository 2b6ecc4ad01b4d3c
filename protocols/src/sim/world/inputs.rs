//! Delivers inputs and timeouts to a simulated machine, at once or after a pause.
//!
//! What a machine answers is carried out in `world/effects.rs`.

use crate::protocol::{Effect, Input, LogWork};
use crate::sim::application::Application;
use crate::sim::disk::Synced;
use crate::sim::disk_image::{Snapshot, Write};
use crate::sim::event::{Job, NodeInput};
use crate::sim::invariant::Happening;
use crate::sim::subject::Subject;
use crate::sim::trace::in_words;
use crate::sim::violation::Violation;
use crate::sim::world::event_loop::{Step, World};

impl<P: Subject, A: Application> World<P, A> {
    /// Lets something come to the process it is for, if that still lives.
    pub(crate) fn arrive(
        &mut self,
        node: usize,
        life: u64,
        arrival: NodeInput<P>,
    ) -> Result<Step, Violation> {
        let it = &mut self.nodes[node];
        let Some(process) = it.process.as_mut().filter(|_| it.life == life) else { return Ok(Step::World) };
        let paused = process.paused_until.is_some();
        let words = self.config.trace_words;
        self.note(node, arrival.kind(), arrival.digest(), || {
            if words { in_words(&arrival) } else { String::new() }
        });
        // The disk works on while the process does not.
        let arrival = match arrival {
            NodeInput::SyncEnds => {
                self.happenings.push(Happening::Durable);
                NodeInput::SyncSeen(self.nodes[node].disk.finish_sync())
            }
            other => other,
        };
        if paused {
            self.process(node).backlog.push(arrival);
        } else {
            self.take(node, arrival)?;
        }
        Ok(Step::Node(node))
    }

    fn take(&mut self, node: usize, arrival: NodeInput<P>) -> Result<(), Violation> {
        match arrival {
            NodeInput::Message { from, session, message } => {
                self.input(node, Input::Message { from, session, message })
            }
            NodeInput::Command { token, command } => {
                self.happenings.push(Happening::Asked(token));
                self.process(node).interpreter.questions.open(token, String::new());
                self.input(node, Input::Command { token, command })
            }
            NodeInput::SyncEnds => Ok(()),
            NodeInput::SyncSeen(outcome) => self.hear_sync(node, outcome),
            NodeInput::JobEnds => self.end_job(node),
            NodeInput::SnapshotWritten(snapshot) => {
                let before = self.nodes[node].disk.waiting().last().map(Write::id);
                match before {
                    Some(before) => self.process(node).frozen.push((before, snapshot)),
                    None => self.save_snapshot(node, snapshot)?,
                }
                Ok(())
            }
            NodeInput::SnapshotArrives { from, message, snapshot } => {
                let meta = snapshot.meta.clone();
                self.process(node).received.insert(from, snapshot);
                self.input(node, Input::SnapshotReceived { from, message: Box::new(message), meta })
            }
            NodeInput::SnapshotSent { to, index, delivered } => {
                self.input(node, Input::SnapshotSent { to, index, delivered })
            }
            NodeInput::Load { request, from, to, max_bytes } => {
                let records = self.nodes[node].disk.load(self.now, from, to, max_bytes);
                self.input(node, Input::Loaded { request, records })
            }
            NodeInput::Keys(reading) => match self.nodes[node].disk.read_keys(reading) {
                Some(read) => self.input(node, read),
                None => Ok(()),
            },
            NodeInput::Peer { peer, session: Some(session) } => {
                self.input(node, Input::Reachable { peer, session })
            }
            NodeInput::Peer { peer, session: None } => {
                self.input(node, Input::Unreachable { peer })?;
                self.suspect(node, peer)
            }
            NodeInput::Doubt { peer } if self.is_linked(node, peer) => Ok(()),
            NodeInput::Doubt { peer } => self.suspect(node, peer),
            NodeInput::Space(available) => self.input(node, Input::Space { available }),
        }
    }

    fn hear_sync(&mut self, node: usize, outcome: Synced) -> Result<(), Violation> {
        match outcome {
            Synced::Failed => {
                self.process(node).interpreter.fail();
                self.input(node, Input::WriteFailed)
            }
            Synced::Durable(id, installed) => {
                for snapshot in installed {
                    self.push_job(node, Job::Install(snapshot));
                }
                self.process(node).interpreter.persisted(id);
                self.release(node)?;
                self.sync(node);
                self.input(node, Input::Persisted(id))?;
                let due: Vec<_> =
                    self.process(node).frozen.extract_if(.., |(before, _)| *before <= id).collect();
                due.into_iter().try_for_each(|(_, snapshot)| self.save_snapshot(node, snapshot))
            }
        }
    }

    fn save_snapshot(&mut self, node: usize, snapshot: Snapshot) -> Result<(), Violation> {
        let kept = self.nodes[node].disk.save_snapshot(self.now, &snapshot);
        self.input(node, snapshot.written(kept))
    }

    /// Looks whether a machine ran into its deadline.
    pub(crate) fn timer(&mut self, node: usize) -> Result<Step, Violation> {
        let now = self.now;
        let Some(process) = self.nodes[node].process.as_mut() else { return Ok(Step::World) };
        if process.armed != Some(now) || process.paused_until.is_some() {
            return Ok(Step::World);
        }
        process.armed = None;
        let deadline = process.interpreter.machine.next_deadline();
        if deadline.is_some_and(|deadline| deadline <= process.clock.local(now)) {
            self.note(node, "timeout", 0, String::new);
            self.input(node, Input::Timeout)?;
            return Ok(Step::Node(node));
        }
        self.arm(node);
        Ok(Step::World)
    }

    /// Hands one input to a machine and carries out what it answers.
    pub(crate) fn input(&mut self, node: usize, input: Input<P>) -> Result<(), Violation> {
        let now = self.now;
        let process = self.process(node);
        let local = process.clock.local(now);
        process.interpreter.handle(local, input, &mut process.outbox);
        let leads = process.interpreter.machine.leads();
        let elected = leads && !std::mem::replace(&mut process.leads, leads);
        let effects = process.outbox.take();
        for path in process.outbox.take_reached() {
            *self.reached.entry(path).or_default() += 1;
        }
        for effect in effects {
            let admitted = match effect {
                // A simulated disk installs a snapshot in the order of its writes, so that none has to wait for it.
                Effect::Log(LogWork::InstallSnapshot { .. }) => Some(effect),
                other => self.process(node).interpreter.admit(other),
            };
            if let Some(effect) = admitted {
                self.carry_out(node, effect)?;
            }
        }
        self.arm(node);
        if elected && now < self.coups.0 {
            self.depose(node);
        }
        Ok(())
    }
}
