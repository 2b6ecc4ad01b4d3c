//! The local asks that wait for an actor's answer, with their deadlines, wakers and results. Part of the actor's mailbox.
//!
//! No timer per ask, no channel and no memory of its own: entering one costs what appending its message to the mailbox costs. Who finds out
//! that a deadline has passed is the node's sweeper. Asks over a link stand in `links::requests::pending`.

use std::num::NonZeroU32;
use std::sync::Arc;
use std::task::Waker;

use synod_protocols::Timestamp;
use synod_wire::error::{AskError, Cause};

use super::local_message::LocalMessage;
use crate::overload::OpenCall;

/// Names one ask of one mailbox, and never another one later.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct AskId {
    place: u32,
    generation: NonZeroU32,
}

/// An ask that was entered.
pub(crate) struct NewAsk {
    pub(crate) ask: AskId,
    /// Its deadline, if that is earlier than any that was known.
    pub(crate) due: Option<Timestamp>,
}

/// What became of an ask.
pub(crate) enum AskEvent {
    /// The box in which the message went holds the answer: the ask is over.
    Answered(Box<dyn LocalMessage>),
    /// The box holds where the answer will come.
    Begun(Box<dyn LocalMessage>),
    /// There will be no answer: the ask is over.
    Failed(AskError),
}

/// Whom to wake, and what became of an ask that has failed since.
type ExpiredAsk = (Option<Waker>, Option<AskEvent>);

/// The table.
#[derive(Default)]
pub(crate) struct AskTable {
    places: Vec<AskSlot>,
    free: Vec<u32>,
    /// Not later than the earliest deadline; `None` when none is known.
    due: Option<Timestamp>,
}

struct AskSlot {
    generation: NonZeroU32,
    asker: Option<Asker>,
}

/// Who asked. Dropped without a lock: it may hold the last of a task, or of an answer.
pub(crate) struct Asker {
    deadline: Timestamp,
    /// `None` when it has been woken and has not looked since.
    task: Option<Waker>,
    event: Option<AskEvent>,
    /// Set for the first call of an HTTP request.
    open_call: Option<Arc<OpenCall>>,
}

impl AskTable {
    /// Enters an ask.
    pub(crate) fn enter(&mut self, deadline: Timestamp, task: &Waker) -> NewAsk {
        let place = self.free.pop().unwrap_or_else(|| {
            self.places.push(AskSlot { generation: NonZeroU32::MIN, asker: None });
            self.places.len() as u32 - 1
        });
        let vacant = &mut self.places[place as usize];
        vacant.asker = Some(Asker { deadline, task: Some(task.clone()), event: None, open_call: None });
        let sooner = deadline != Timestamp::NEVER && self.due.is_none_or(|due| deadline < due);
        if sooner {
            self.due = Some(deadline);
        }
        NewAsk { ask: AskId { place, generation: vacant.generation }, due: sooner.then_some(deadline) }
    }

    /// Whether its asker waits and nothing has become of it.
    pub(crate) fn holds(&mut self, ask: AskId) -> bool {
        self.find(ask).is_some_and(|asker| asker.event.is_none())
    }

    pub(crate) fn allow_refusal(&mut self, ask: AskId, open_call: &Arc<OpenCall>) {
        if let Some(asker) = self.find(ask) {
            asker.open_call = Some(open_call.clone());
        }
    }

    /// The deadline of an ask whose asker still waits, and its call if that may be refused.
    pub(crate) fn terms(&mut self, ask: AskId) -> Option<(Timestamp, Option<Arc<OpenCall>>)> {
        let asker = self.find(ask).filter(|asker| asker.event.is_none())?;
        Some((asker.deadline, asker.open_call.clone()))
    }

    /// Keeps what became of an ask until its asker looks, and gives whom to wake; gives it back when the asker has left or the ask has
    /// failed.
    pub(crate) fn tell(&mut self, ask: AskId, event: AskEvent) -> Result<Option<Waker>, AskEvent> {
        match self.find(ask) {
            Some(asker) if !matches!(asker.event, Some(AskEvent::Failed(_))) => {
                asker.event = Some(event);
                Ok(asker.task.take())
            }
            _ => Err(event),
        }
    }

    /// What became of an ask; while there is nothing, or only the beginning of an answer, the asker goes on waiting, in this task.
    pub(crate) fn look(&mut self, ask: AskId, task: &Waker) -> Option<AskEvent> {
        let asker = self.find(ask)?;
        let event = asker.event.take();
        if let None | Some(AskEvent::Begun(_)) = event {
            match &mut asker.task {
                Some(known) => known.clone_from(task),
                unknown => *unknown = Some(task.clone()),
            }
            return event;
        }
        self.leave(ask);
        event
    }

    /// The ask is over.
    pub(crate) fn leave(&mut self, ask: AskId) -> Option<Asker> {
        let place = self.places.get_mut(ask.place as usize);
        let place = place.filter(|place| place.generation == ask.generation)?;
        let asker = place.asker.take()?;
        // A place that has had so many is left empty for good.
        if let Some(next) = place.generation.checked_add(1) {
            place.generation = next;
            self.free.push(ask.place);
        }
        Some(asker)
    }

    /// Fails the asks that have waited for too long; gives whom to wake, what nobody will see, and when to come again.
    pub(crate) fn expire(&mut self, now: Timestamp) -> (Vec<ExpiredAsk>, Option<Timestamp>) {
        let (mut late, mut due) = (Vec::new(), None);
        for asker in self.places.iter_mut().filter_map(|place| place.asker.as_mut()) {
            if asker.deadline <= now {
                if let None | Some(AskEvent::Begun(_)) = asker.event {
                    let timeout = AskEvent::Failed(AskError::unknown(Cause::Timeout));
                    late.push((asker.task.take(), asker.event.replace(timeout)));
                }
            } else if asker.deadline != Timestamp::NEVER {
                due = Some(due.map_or(asker.deadline, |due: Timestamp| due.min(asker.deadline)));
            }
        }
        self.due = due;
        (late, due)
    }

    fn find(&mut self, ask: AskId) -> Option<&mut Asker> {
        let place = self.places.get_mut(ask.place as usize)?;
        place.asker.as_mut().filter(|_| place.generation == ask.generation)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STOPPED: AskError = AskError::not_executed(Cause::Stopped);
    const LATE: AskError = AskError::unknown(Cause::Timeout);

    fn enter(asks: &mut AskTable, deadline: u64) -> (AskId, Option<Timestamp>) {
        let NewAsk { ask, due } = asks.enter(Timestamp(deadline), Waker::noop());
        (ask, due)
    }

    fn fault(asks: &mut AskTable, ask: AskId) -> Option<AskError> {
        match asks.look(ask, Waker::noop()) {
            Some(AskEvent::Failed(fault)) => Some(fault),
            _ => None,
        }
    }

    #[test]
    fn the_late_are_told_and_the_rest_wait() {
        let mut asks = AskTable::default();
        let (first, due) = enter(&mut asks, 20);
        assert_eq!(due, Some(Timestamp(20)));
        let (second, due) = enter(&mut asks, 10);
        assert_eq!(due, Some(Timestamp(10)));
        let (third, due) = enter(&mut asks, 10);
        assert_eq!(due, None, "that moment is known");
        let (patient, due) = enter(&mut asks, Timestamp::NEVER.0);
        assert_eq!(due, None);
        assert!(asks.leave(third).is_some());
        let (late, due) = asks.expire(Timestamp(10));
        assert_eq!((late.len(), due), (1, Some(Timestamp(20))));
        assert_eq!([fault(&mut asks, first), fault(&mut asks, second)], [None, Some(LATE)]);
        let (late, due) = asks.expire(Timestamp(u64::MAX - 1));
        assert_eq!((late.len(), due), (1, None));
        assert_eq!([fault(&mut asks, first), fault(&mut asks, patient)], [Some(LATE), None]);
        assert_eq!(
            enter(&mut asks, 30).1,
            Some(Timestamp(30)),
            "nothing is known of deadlines that have gone"
        );
    }

    #[test]
    fn what_went_wrong_is_told_to_the_one_who_asked() {
        let mut asks = AskTable::default();
        let (gone, _) = enter(&mut asks, 10);
        assert!(asks.leave(gone).is_some());
        let (heir, _) = enter(&mut asks, 10);
        assert_ne!(gone, heir);
        assert!(asks.holds(heir) && !asks.holds(gone));
        assert!(asks.tell(gone, AskEvent::Failed(STOPPED)).is_err());
        assert_eq!(fault(&mut asks, heir), None, "it was another one's");
        assert!(asks.tell(heir, AskEvent::Failed(STOPPED)).is_ok_and(|task| task.is_some()));
        assert!(asks.tell(heir, AskEvent::Failed(LATE)).is_err());
        assert!(asks.expire(Timestamp(10)).0.is_empty());
        assert_eq!(fault(&mut asks, heir), Some(STOPPED), "the first fault stands");
        assert!(!asks.holds(heir));
        assert_eq!(asks.places.len(), 1, "places are used again");
    }

    #[test]
    fn an_answer_that_has_begun_comes_in_time_or_not_at_all() {
        struct Nothing;
        impl LocalMessage for Nothing {
            fn id(&self) -> &'static str {
                "nothing"
            }
        }
        let mut asks = AskTable::default();
        let (seen, _) = enter(&mut asks, 10);
        assert!(asks.tell(seen, AskEvent::Begun(Box::new(Nothing))).is_ok());
        assert!(matches!(asks.look(seen, Waker::noop()), Some(AskEvent::Begun(_))));
        assert!(asks.holds(seen));
        assert_eq!(asks.expire(Timestamp(10)).0.len(), 1);
        assert_eq!(fault(&mut asks, seen), Some(LATE));
        let (unseen, _) = enter(&mut asks, 20);
        assert!(asks.tell(unseen, AskEvent::Begun(Box::new(Nothing))).is_ok());
        assert_eq!(asks.expire(Timestamp(20)).0.len(), 1);
        assert_eq!(fault(&mut asks, unseen), Some(LATE));
    }
}
