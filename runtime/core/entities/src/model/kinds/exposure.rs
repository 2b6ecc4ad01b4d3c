//! The kinds that are open to clients or to the API gateway, and their messages that take the caller.

use synod_actors::actor::{RuledMessage, number_of};
use synod_protocols::vec_map::VecMap;

/// Who may call the kinds of a program from outside the cluster.
#[derive(Clone, Default)]
pub(crate) struct Exposures(VecMap<String, Exposure>);

#[derive(Clone, Default)]
pub(crate) struct Exposure {
    pub(crate) is_for_clients: bool,
    pub(crate) is_for_gateway: bool,
    /// The id of each message and workflow, and whether it takes the caller.
    pub(crate) messages: Vec<(&'static str, bool)>,
    /// The messages by their numbers.
    ruled: Vec<(u32, RuledMessage)>,
}

impl Exposures {
    pub(crate) fn of(&self, kind: &str) -> Option<&Exposure> {
        self.0.lookup(kind)
    }

    pub(crate) fn entry(&mut self, kind: &str) -> &mut Exposure {
        self.0.entry(kind.to_owned(), Exposure::default)
    }

    pub(crate) fn add_ruled(&mut self, kind: &str, id: &str, message: &RuledMessage) {
        self.entry(kind).ruled.push((number_of(id), message.clone()));
    }

    pub(crate) fn ruled(&self, kind: &str, message: u32) -> Option<&RuledMessage> {
        self.of(kind)?.ruled.iter().find(|(number, _)| *number == message).map(|(_, it)| it)
    }

    /// Opens a kind, and returns the program's mistake if it must not.
    pub(crate) fn open(&mut self, kind: &str, open: fn(&mut Exposure)) -> Option<String> {
        if self.of(kind).is_none() {
            return Some(format!("no kind of entities is called {kind:?}"));
        }
        let exposure = self.entry(kind);
        open(exposure);
        let reason = match exposure.messages.iter().find(|(_, takes_caller)| *takes_caller) {
            Some((id, _)) => format!("they could choose the caller of {id}"),
            None if exposure.is_for_gateway => "it is for the gateway alone".to_owned(),
            None => return None,
        };
        exposure.is_for_clients.then(|| format!("the kind {kind:?} cannot be open to clients: {reason}"))
    }
}
